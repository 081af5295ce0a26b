//! Asks the member's own server and the other members, with commands that need no whitelist.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_api::report::Report;
use oxkeeper_client::{Access, ConnectString, HostPort};
use oxkeeper_config::{Outgoing, QuorumConfig, ServerConfig};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_storage::real_disk::is_locked;
use tokio::time::sleep;

use super::Outcome;
use crate::Error;
use crate::ensemble::{Inspector, Server, Unreachable};
use crate::join_all;

/// The pause between two rounds of questions while the command waits.
const POLL: Duration = Duration::from_millis(200);

/// The members at one moment.
#[derive(Clone, Debug, Default)]
pub struct Members {
    /// The members according to this member's configuration.
    pub config: EnsembleConfig,
    /// The id of this member.
    pub me: ServerId,
    /// Whether an Oxkeeper server has this member's data directory open.
    pub is_running: bool,
    /// The answers from this member's client port.
    pub own: Server,
    /// The answers of the other members.
    pub others: Vec<Server>,
}

impl Members {
    /// The report of the server that has this member's data directory open.
    pub fn own_report(&self) -> Option<&Report> {
        self.own.report.as_ref().filter(|_| self.is_running)
    }

    /// Whether this member's server leads or follows a quorum.
    pub fn own_is_in_quorum(&self) -> bool {
        is_in_quorum(&self.own) && (self.is_running || !self.own.is_ours())
    }

    /// The ensemble id of another member, from its own report or as this member has heard it.
    pub fn ensemble_of<'a>(&'a self, server: &'a Server) -> Option<&'a str> {
        if let Some(report) = &server.report {
            return report.ensemble_id.as_deref();
        }
        let foreign = &self.own_report()?.foreign_members;
        let heard = foreign.iter().find(|member| Some(member.server_id) == server.id)?;
        Some(&heard.ensemble_id)
    }

    /// Whether this member and those others for which `counts` is true are a quorum.
    pub fn is_quorum_with(&self, counts: impl Fn(&Server) -> bool) -> bool {
        let other = |id| self.others.iter().any(|other| other.id == Some(id) && counts(other));
        self.config.is_quorum(|id| id == self.me || other(id))
    }
}

/// Whether a server leads or follows a quorum. A leader with `leaderServes=no` does, too.
pub fn is_in_quorum(server: &Server) -> bool {
    server.report.as_ref().map_or(server.serves(), |report| report.in_quorum)
}

/// Whether a server answers at its client port.
pub fn answers(server: &Server) -> bool {
    server.address.is_some() && server.unreachable.is_none()
}

/// Whether a server is certainly not running. One that merely does not answer may be behind a
/// firewall that lets only the members' own ports through.
fn is_down(server: &Server) -> bool {
    server.unreachable == Some(Unreachable::Refused)
}

/// Knows where the members are, and how to ask them.
#[derive(Debug)]
pub struct Asker {
    inspector: Arc<Inspector>,
    config: EnsembleConfig,
    me: ServerId,
    /// This member's client port; `None` if it has none.
    own: Option<HostPort>,
    snapshot_dir: PathBuf,
    /// How long a member may take to notice that it has lost its quorum.
    notice_limit: Duration,
}

impl Asker {
    /// Prepares the queries. `named` are further client addresses, for members whose address the
    /// configuration leaves open. `limit` is the timeout of one query.
    pub fn new(
        config: &ServerConfig,
        quorum: &QuorumConfig,
        named: Vec<HostPort>,
        access: Access,
        limit: Duration,
    ) -> Asker {
        let secure = config.secure_client.as_ref().filter(|_| access.is_tls());
        let own = secure.or(config.client.as_ref()).map(local_address);
        let connect = ConnectString { servers: named, chroot: String::new() };
        let ticks = quorum.sync_limit.saturating_add(2);
        Asker {
            inspector: Arc::new(Inspector { connect, access, admins: Vec::new(), limit }),
            config: EnsembleConfig::clone(quorum.members.committed()),
            me: quorum.me,
            own,
            snapshot_dir: config.data.snapshot_dir(),
            notice_limit: Duration::from_millis(config.tick_ms.saturating_mul(ticks)),
        }
    }

    /// Asks all members at the same time.
    async fn ask(&self) -> Members {
        let mut servers = match &self.own {
            // An inferred address must not count as proof that a member is down.
            Some(own) => self.inspector.locate(&self.config, own).await.0,
            None => {
                let unknown = |id: &ServerId| Server { id: Some(*id), ..Server::default() };
                self.config.servers.keys().map(unknown).collect()
            }
        };
        let by_name = servers.extract_if(.., |server| server.id == Some(self.me)).last();
        servers.push(Server { id: Some(self.me), address: self.own.clone(), ..Server::default() });
        let asked = servers.into_iter().map(|server| self.inspector.clone().introduce(server));
        let mut others = join_all(asked).await;
        let mut own = others.pop().expect("this member was added last");
        // A certificate is usually valid for the member's host name, but not for loopback.
        if let (Some(Unreachable::Certificate(_)), Some(by_name)) = (&own.unreachable, by_name) {
            own = Some(self.inspector.clone().introduce(by_name).await)
                .filter(answers)
                .unwrap_or(own);
        }
        let (config, me) = (self.config.clone(), self.me);
        Members { config, me, is_running: is_locked(&self.snapshot_dir), own, others }
    }

    /// Asks the members, and again for a short time while their answers are about to change.
    ///
    /// A leader whose followers' machines have just failed claims to serve for `syncLimit` ticks.
    /// A server that is still loading its data does not answer, and an ensemble that has just
    /// formed may not have confirmed its id.
    pub async fn settled(&self) -> Members {
        let start = Instant::now();
        loop {
            let members = self.ask().await;
            let is_unsettled = match members.own_is_in_quorum() {
                true => !members.is_quorum_with(is_in_quorum),
                false => {
                    let mut reports =
                        members.others.iter().filter_map(|other| other.report.as_ref());
                    (members.is_running && members.own.unreachable.is_some())
                        || reports.any(|report| report.in_quorum && report.ensemble_id.is_none())
                }
            };
            if !is_unsettled || self.notice_limit <= start.elapsed() {
                return members;
            }
            sleep(POLL).await;
        }
    }

    /// Waits until the running server has carried out the request, for at most `limit`. Returns
    /// early if it has taken the request up and too few members run for it to go on.
    pub async fn wait(&self, limit: Duration) -> (Outcome, Members) {
        let start = Instant::now();
        loop {
            let members = self.ask().await;
            let is_recovering = members.own_report().is_some_and(|report| report.recovering);
            let is_late = limit <= start.elapsed();
            if members.own_is_in_quorum() && !is_recovering {
                if members.own_report().is_some_and(|report| report.recovery_dropped) {
                    return (Outcome::Dropped, members);
                }
                let own = members.own_report().and_then(|report| report.ensemble_id.as_deref());
                let has_joined = |server: &Server| {
                    is_in_quorum(server)
                        && members.ensemble_of(server).is_none_or(|id| Some(id) == own)
                };
                if is_late || members.others.iter().filter(|other| answers(other)).all(has_joined) {
                    return (Outcome::Recovered, members);
                }
            } else if is_recovering && !members.is_quorum_with(|other| !is_down(other)) {
                return (Outcome::Requested, members);
            } else if is_late {
                // A server that does not report may have taken the request up all the same.
                let is_ignored = answers(&members.own) && !is_recovering && !limit.is_zero();
                return (
                    if is_ignored { Outcome::NotTakenUp } else { Outcome::Requested },
                    members,
                );
            }
            sleep(POLL).await;
        }
    }
}

/// Access with the server's own keys, for members that take clients over TLS only.
pub fn own_keys(outgoing: &Outgoing) -> Result<Access, Error> {
    let Some(tls) = outgoing.clients.clone() else { return Ok(Access::default()) };
    let mut tls = tls.map_err(Error::invalid)?;
    // The member's own certificate is not for the loopback address at which it is asked.
    tls.check_server_name = false;
    tls.check_revocation = false;
    Access::default().with_tls(&tls).map_err(|error| {
        Error::invalid(format!(
            "cannot use the server's TLS key store and trust store to query the members: {error}"
        ))
    })
}

/// The address at which this machine reaches a listener of its own.
pub fn local_address(listener: &HostPort) -> HostPort {
    let host = match listener.host.parse::<IpAddr>() {
        Ok(IpAddr::V4(ip)) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.to_string(),
        Ok(IpAddr::V6(ip)) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.to_string(),
        _ => listener.host.clone(),
    };
    HostPort { host, port: listener.port }
}
