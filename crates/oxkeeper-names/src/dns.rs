//! Looks a host up in the DNS, trying names and servers in the order in which glibc does.
//!
//! Servers are asked one after the other. The first one that answers decides, also when it says
//! that the name does not exist. The next is asked only after a timeout, a closed port or an error
//! code. This matters where a company's server is listed first and a public one second.
//!
//! `hickory-resolver` 0.26 cannot do this. With servers in a fixed order, it never gets past a first
//! one that is silent or answers REFUSED. It also waits out a closed port, and an unanswered AAAA
//! query in each search domain.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use oxkeeper_proto::ensemble::HostPort;
use tokio::time::timeout;

use crate::exchange;
use crate::resolv_conf::{ResolvConf, dns_name};

/// After one address family has settled the result, the other gets this long to add addresses.
const OTHER_FAMILY: Duration = Duration::from_millis(250);

/// The reason why a query gave no records.
enum Miss {
    /// NXDOMAIN: the name does not exist.
    NoName,
    /// The name exists, but has no record of this type.
    NoRecords,
    /// The server responded with an error code such as SERVFAIL or REFUSED.
    Failed(ResponseCode),
    /// The server did not respond.
    Unreachable(io::Error),
}

impl Miss {
    /// Ranks the reasons. A lookup reports the highest, since a failure may have hidden the name.
    fn rank(&self) -> u8 {
        match self {
            Miss::NoName => 0,
            Miss::NoRecords => 1,
            Miss::Failed(_) => 2,
            Miss::Unreachable(_) => 3,
        }
    }

    fn into_error(self, kind: &str, conf: &ResolvConf) -> io::Error {
        let servers = conf.describe_servers();
        match self {
            Miss::NoName => io::Error::new(ErrorKind::NotFound, "there is no such name in DNS"),
            Miss::NoRecords => {
                io::Error::new(ErrorKind::NotFound, format!("DNS has no {kind} record for it"))
            }
            Miss::Failed(code) => io::Error::other(format!("{servers} returned an error: {code}")),
            Miss::Unreachable(error) => {
                // Callers take ConnectionRefused for a refusal by the host that they dial.
                let is_late = error.kind() == ErrorKind::TimedOut;
                let kind = if is_late { ErrorKind::TimedOut } else { ErrorKind::Other };
                io::Error::new(kind, format!("no answer from {servers}: {error}"))
            }
        }
    }
}

/// Returns the addresses of `host`, IPv4 first. The list is not empty.
pub(crate) async fn addresses(host: &str, conf: &ResolvConf) -> io::Result<Vec<IpAddr>> {
    let ask = |server, name| async move { addresses_from(server, &name, conf).await };
    search(host, conf, "A or AAAA", ask).await
}

/// Returns the targets of the SRV records of `name`, sorted and without a trailing dot.
pub(crate) async fn services(name: &str, conf: &ResolvConf) -> io::Result<Vec<HostPort>> {
    let ask = |server, name| async move { records(server, &name, RecordType::SRV, conf).await };
    let target = |record| match record {
        // The target "." says that there is no such service.
        RData::SRV(srv) if !srv.target.is_root() && srv.port != 0 => {
            let host = srv.target.to_ascii().trim_end_matches('.').to_owned();
            Some(HostPort { host, port: srv.port })
        }
        _ => None,
    };
    let mut found: Vec<_> =
        search(name, conf, "SRV", ask).await?.into_iter().filter_map(target).collect();
    found.sort_by_key(ToString::to_string);
    found.dedup();
    if found.is_empty() { Err(Miss::NoRecords.into_error("SRV", conf)) } else { Ok(found) }
}

/// Tries `host` with each search domain, until `ask` finds records of the type `kind`.
async fn search<T, F: Future<Output = Result<T, Miss>>>(
    host: &str,
    conf: &ResolvConf,
    kind: &str,
    ask: impl Fn(SocketAddr, Name) -> F,
) -> io::Result<T> {
    let name = dns_name(host)?;
    let mut worst = Miss::NoName;
    // RFC 6761 reserves this top-level domain for names that never exist.
    if name.iter().next_back().is_some_and(|label| label.eq_ignore_ascii_case(b"invalid")) {
        return Err(worst.into_error(kind, conf));
    }
    let mut servers = conf.servers.clone();
    let mut search_ended = false;
    for candidate in conf.candidates(&name) {
        let is_searched = candidate.num_labels() > name.num_labels();
        if is_searched && search_ended {
            continue;
        }
        let ask = |server| ask(server, candidate.clone());
        match in_order(&mut servers, conf.attempts, ask).await {
            Ok(found) => return Ok(found),
            Err(miss) => {
                // The name may exist in this domain, so a later domain must not answer for it.
                search_ended |= is_searched && matches!(miss, Miss::Unreachable(_));
                worst = std::cmp::max_by_key(worst, miss, Miss::rank);
            }
        }
    }
    Err(worst.into_error(kind, conf))
}

/// Returns the names in the PTR records of `ip`, without a trailing dot.
pub(crate) async fn names(ip: IpAddr, conf: &ResolvConf) -> Vec<String> {
    let name = Name::from(ip);
    let ask = |server| records(server, &name, RecordType::PTR, conf);
    let found = in_order(&mut conf.servers.clone(), conf.attempts, ask).await.unwrap_or_default();
    let text = |record| match record {
        RData::PTR(name) => Some(name.0.to_ascii().trim_end_matches('.').to_owned()),
        _ => None,
    };
    found.into_iter().filter_map(text).collect()
}

/// Asks one server after the other until one answers. A server that is unreachable moves to the
/// end of `servers`, so that a lookup waits for it once and not for each search domain.
async fn in_order<T, F: Future<Output = Result<T, Miss>>>(
    servers: &mut Vec<SocketAddr>,
    attempts: u32,
    ask: impl Fn(SocketAddr) -> F,
) -> Result<T, Miss> {
    let mut last = Miss::NoName;
    for server in servers.repeat(attempts as usize) {
        match ask(server).await {
            Err(miss @ Miss::Failed(_)) => last = miss,
            Err(miss @ Miss::Unreachable(_)) => {
                servers.retain(|other| *other != server);
                servers.push(server);
                if !matches!(last, Miss::Failed(_)) {
                    last = miss;
                }
            }
            answer => return answer,
        }
    }
    Err(last)
}

/// Asks one server for the addresses of both families at once.
async fn addresses_from(
    server: SocketAddr,
    name: &Name,
    conf: &ResolvConf,
) -> Result<Vec<IpAddr>, Miss> {
    let v4 = records(server, name, RecordType::A, conf);
    let v6 = async {
        match conf.ipv6 {
            true => records(server, name, RecordType::AAAA, conf).await,
            false => Err(Miss::NoRecords),
        }
    };
    tokio::pin!(v4, v6);
    // Some servers and firewalls never answer for AAAA, and some wrongly answer NXDOMAIN for it.
    let (v4, v6) = tokio::select! {
        v4 = &mut v4 => match v4 {
            Ok(_) | Err(Miss::NoName) => (v4, briefly(v6).await),
            Err(_) => (v4, v6.await),
        },
        v6 = &mut v6 => match v6 {
            Ok(_) => (briefly(v4).await, v6),
            Err(_) => (v4.await, v6),
        },
    };
    match (v4, v6) {
        (Err(Miss::NoName), Err(_)) => Err(Miss::NoName),
        (Err(v4), Err(v6)) => Err(std::cmp::max_by_key(v4, v6, Miss::rank)),
        (v4, v6) => Ok([v4, v6].iter().flatten().flatten().filter_map(RData::ip_addr).collect()),
    }
}

async fn briefly<T>(answer: impl Future<Output = Result<T, Miss>>) -> Result<T, Miss> {
    timeout(OTHER_FAMILY, answer).await.unwrap_or(Err(Miss::NoRecords))
}

/// Asks one server for the records of one type. The list is not empty.
async fn records(
    server: SocketAddr,
    name: &Name,
    kind: RecordType,
    conf: &ResolvConf,
) -> Result<Vec<RData>, Miss> {
    let response = exchange::ask(server, Query::query(name.clone(), kind), conf.tcp);
    let response = timeout(conf.timeout, response).await;
    let response = response.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
    let response = response.map_err(Miss::Unreachable)?;
    let header = response.metadata;
    match header.response_code {
        ResponseCode::NoError => {}
        ResponseCode::NXDomain => return Err(Miss::NoName),
        code => return Err(Miss::Failed(code)),
    }
    // A server that neither knows the zone nor recurses has only referred to other servers.
    if response.answers.is_empty() && !header.authoritative && !header.recursion_available {
        return Err(Miss::Failed(ResponseCode::Refused));
    }
    // The server has followed aliases, and the answer lists them before the records.
    let records = response.answers.into_iter().map(|record| record.data);
    let records: Vec<_> = records.filter(|data| data.record_type() == kind).collect();
    if records.is_empty() { Err(Miss::NoRecords) } else { Ok(records) }
}
