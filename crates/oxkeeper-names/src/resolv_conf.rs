//! The resolver's settings, with the defaults and limits that glibc applies to `/etc/resolv.conf`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use std::{env, io};

use hickory_proto::ProtoError;
use hickory_proto::rr::{Label, Name};
use oxkeeper_common::bounded;

use crate::literal;

/// glibc ignores `nameserver` lines after this many.
const MAX_SERVERS: usize = 3;
/// Longest wait for one server, in seconds. It is shorter than glibc's default of 5, so that the
/// third server is still asked within the time limit of a lookup.
const MAX_TIMEOUT_S: u32 = 2;
/// glibc's upper limit for the option `attempts`.
const MAX_ATTEMPTS: u32 = 5;
/// glibc's upper limit for the option `ndots`.
const MAX_NDOTS: u32 = 15;

/// The settings for one lookup.
pub(crate) struct ResolvConf {
    /// The servers in the order in which they are asked. There is at least one.
    pub servers: Vec<SocketAddr>,
    /// How long one server may take to answer.
    pub timeout: Duration,
    /// How often each server is asked before the lookup fails.
    pub attempts: u32,
    /// The option `use-vc`: queries use TCP.
    pub tcp: bool,
    /// False with the option `no-aaaa`.
    pub ipv6: bool,
    search: Vec<Name>,
    ndots: u32,
    no_tld_query: bool,
    /// The reason why the server on this machine is used, for error messages.
    fallback: Option<String>,
}

impl ResolvConf {
    /// Reads the file and the variables `LOCALDOMAIN` and `RES_OPTIONS`, which override it. A file
    /// that cannot be read counts as empty.
    pub fn read(path: &Path, port: u16) -> ResolvConf {
        let (mut text, problem) = match bounded::read(path) {
            Ok(text) => (text, "it has no nameserver line".to_owned()),
            Err(error) => (Vec::new(), error.to_string()),
        };
        for (variable, keyword) in [("LOCALDOMAIN", "search"), ("RES_OPTIONS", "options")] {
            if let Ok(value) = env::var(variable) {
                text.extend(format!("\n{keyword} {value}").into_bytes());
            }
        }
        let system = rustix::system::uname();
        let mut conf = ResolvConf::parse(&text, &system.nodename().to_string_lossy(), port);
        conf.fallback = conf.fallback.map(|_| format!("{}: {problem}", path.display()));
        conf
    }

    /// Parses the text of the file on the machine `hostname`. Malformed lines are skipped.
    pub fn parse(text: &[u8], hostname: &str, port: u16) -> ResolvConf {
        let (file, _) = resolv_conf::Config::parse_with_errors(text);
        let servers = file.nameservers.iter().take(MAX_SERVERS);
        let mut servers: Vec<_> =
            servers.filter_map(|ip| literal::parse(&ip.to_string(), port)?.ok()).collect();
        let fallback = servers.is_empty().then(|| "there is no nameserver line".to_owned());
        if fallback.is_some() {
            servers.push((Ipv4Addr::LOCALHOST, port).into());
        }
        let mut search: Vec<&str> = file.get_last_search_or_domain().map(String::as_str).collect();
        // The host's own domain counts only if the file names none.
        if search.is_empty() {
            search.extend(hostname.split_once('.').map(|(_, domain)| domain));
        }
        let domain = |text| if text == "." { Some(Name::root()) } else { dns_name(text).ok() };
        ResolvConf {
            servers,
            timeout: Duration::from_secs(file.timeout.clamp(1, MAX_TIMEOUT_S).into()),
            attempts: file.attempts.clamp(1, MAX_ATTEMPTS),
            tcp: file.use_vc,
            ipv6: !file.no_aaaa,
            search: search.into_iter().filter_map(domain).collect(),
            ndots: file.ndots.min(MAX_NDOTS),
            no_tld_query: file.no_tld_query,
            fallback,
        }
    }

    /// The absolute names that `name` may stand for, in the order in which they are tried.
    pub fn candidates(&self, name: &Name) -> Vec<Name> {
        if name.is_fqdn() {
            return vec![name.clone()];
        }
        let dots = u32::from(name.num_labels()).saturating_sub(1);
        let root = Name::root();
        let first = (dots >= self.ndots).then_some(&root);
        let last = (dots > 0 || !self.no_tld_query || self.search.is_empty()).then_some(&root);
        let mut candidates = Vec::new();
        for domain in first.into_iter().chain(&self.search).chain(last) {
            // A name that becomes too long with a domain cannot exist in it.
            if let Ok(candidate) = name.clone().append_domain(domain)
                && !candidates.contains(&candidate)
            {
                candidates.push(candidate);
            }
        }
        candidates
    }

    /// Names the servers for an error message.
    pub fn describe_servers(&self) -> String {
        let servers: Vec<_> = self.servers.iter().map(|server| server.ip().to_string()).collect();
        let reason = self.fallback.as_ref().map_or(String::new(), |reason| format!(" ({reason})"));
        format!("the DNS servers {}{reason}", servers.join(", "))
    }
}

/// Converts `host` to a DNS name. Letters beyond ASCII are written in punycode; underscores, which
/// container engines put into names, stay as they are.
pub(crate) fn dns_name(host: &str) -> io::Result<Name> {
    let relative = host.strip_suffix('.').unwrap_or(host);
    let label = |label: &str| match label.is_ascii() {
        true => Label::from_ascii(label),
        false => Label::from_utf8(label),
    };
    let labels: Result<Vec<_>, _> = relative.split('.').map(label).collect();
    let wrong = |_: ProtoError| {
        let text = "it is not a valid host name: each part between dots must have 1 to 63 letters, \
             digits, '-' or '_'";
        io::Error::new(io::ErrorKind::InvalidInput, text)
    };
    let mut name = labels.and_then(Name::from_labels).map_err(wrong)?;
    name.set_fqdn(relative.len() < host.len());
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_tried_in_the_order_of_glibc() {
        for (file, host, expected) in [
            ("search a.test b.test", "zk", "zk.a.test. zk.b.test. zk."),
            ("search a.test", "zk.x", "zk.x. zk.x.a.test."),
            ("search a.test\noptions ndots:2", "zk.x", "zk.x.a.test. zk.x."),
            ("search a.test", "zk.", "zk."),
            ("", "zk", "zk.own.test. zk."),
            ("domain a.test\nsearch b.test", "zk", "zk.b.test. zk."),
            ("search b.test\ndomain a.test", "zk", "zk.a.test. zk."),
            ("search .", "zk", "zk."),
            ("search -- . a.test.", "zk", "zk. zk.a.test."),
            ("search a.test\noptions no-tld-query", "zk", "zk.a.test."),
        ] {
            let conf = ResolvConf::parse(file.as_bytes(), "host.own.test", 53);
            let names = conf.candidates(&dns_name(host).unwrap());
            let names: Vec<_> = names.iter().map(Name::to_ascii).collect();
            assert_eq!(names.join(" "), expected, "{file}");
        }
    }

    #[test]
    fn the_first_three_valid_servers_count() {
        let file = "# größe\r\nnameserver x\nnameserver 127.0.0.2\r\nnameserver ::1%lo\n\
                    nameserver 127.0.0.3 # third\nnameserver 127.0.0.4";
        let conf = ResolvConf::parse(file.as_bytes(), "host", 53);
        assert_eq!(conf.describe_servers(), "the DNS servers 127.0.0.2, ::1, 127.0.0.3");
    }
}
