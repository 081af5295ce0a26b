//! Derives the identity of a pod from its host name: its ordinal and its DNS domain.
//!
//! Source: `docs/spec/kubernetes.md` 1, 4.1.

use oxkeeper_common::bounded;
use oxkeeper_config::properties::Property;

/// The host that a server runs on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// First label of its name.
    pub name: String,
    /// The rest; empty if it has none.
    pub domain: String,
}

/// A pod of a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// Name of the set.
    pub set: String,
    /// Number in the set, from 0.
    pub ordinal: u32,
}

impl Host {
    /// This host.
    pub fn this() -> Host {
        let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
        // Without the file there is no domain, as with a file that does not name this host.
        Host::new(&name, &bounded::read_to_string("/etc/hosts").unwrap_or_default())
    }

    /// The host called `name` where `hosts` is the text of `/etc/hosts`: its domain is that of the
    /// first name in the first line that names it.
    fn new(name: &str, hosts: &str) -> Host {
        let full = match name.contains('.') {
            true => name,
            false => canonical(name, hosts).unwrap_or(name),
        };
        let domain = full.split_once('.').map_or("", |(_, domain)| domain);
        let short = name.split('.').next().unwrap_or(name);
        Host { name: short.to_owned(), domain: domain.trim_matches('.').to_owned() }
    }

    /// The number of the server that has the name of this host among those of a configuration, or that is alone there.
    pub fn server_among(&self, entries: &[Property]) -> Option<String> {
        let server = |entry: &'_ Property| {
            let id = entry.key.strip_prefix("server.")?.to_owned();
            Some((id, entry.value.split(':').next().unwrap_or_default().to_owned()))
        };
        let servers: Vec<(String, String)> = entries.iter().filter_map(server).collect();
        let full = format!("{}.{}", self.name, self.domain);
        let is_short = |name: &str| {
            name == "0.0.0.0" || name.split('.').next().is_some_and(|label| label == self.name)
        };
        let only = |is_here: &dyn Fn(&str) -> bool| {
            let mut found = servers.iter().filter(|(_, name)| is_here(name));
            found.next().filter(|_| found.next().is_none()).map(|(id, _)| id.clone())
        };
        only(&|name| name == full).or_else(|| only(&is_short)).or_else(|| match &servers[..] {
            [] => Some("1".to_owned()),
            [(id, _)] => Some(id.clone()),
            _ => None,
        })
    }

    /// Which pod this is; an error if the name has no ordinal.
    pub fn pod(&self) -> Result<Pod, String> {
        let parts = self.name.rsplit_once('-');
        let pod = parts.and_then(|(set, ordinal)| {
            let digits = ordinal.bytes().all(|byte| byte.is_ascii_digit());
            Some(Pod { set: set.to_owned(), ordinal: ordinal.parse().ok().filter(|_| digits)? })
        });
        pod.ok_or_else(|| {
            format!(
                "cannot derive the server id from the host name '{}', which is not of the form \
                 <name>-<ordinal>. Run the server in a StatefulSet, or give the container a host \
                 name such as zk-0. A standalone server (--servers=1) can have any name",
                self.name
            )
        })
    }

    /// Whether `name` is the DNS name of a pod with another name, or in another namespace.
    pub fn is_other_pod(&self, name: &str) -> bool {
        let pod_and_namespace = |name: &str| match name.split('.').collect::<Vec<_>>()[..] {
            [pod, _service, namespace, "svc", ..] => Some(format!("{pod}.{namespace}")),
            _ => None,
        };
        let own = pod_and_namespace(&format!("{}.{}", self.name, self.domain));
        own.zip(pod_and_namespace(name)).is_some_and(|(own, other)| own != other)
    }

    /// Domain of the servers, where `cluster` (if given) takes the place of what follows `.svc.`.
    pub fn domain_in(&self, cluster: Option<&str>) -> String {
        match (cluster, self.domain.split_once(".svc.")) {
            (Some(cluster), Some((service, _))) => format!("{service}.svc.{cluster}"),
            (Some(cluster), None) if self.domain.ends_with(".svc") => {
                format!("{}.{cluster}", self.domain)
            }
            _ => self.domain.clone(),
        }
    }
}

fn canonical<'a>(name: &str, hosts: &'a str) -> Option<&'a str> {
    hosts.lines().find_map(|line| {
        let line = line.split('#').next()?;
        let mut names = line.split_whitespace().skip(1);
        let first = names.next()?;
        let is_named = first == name || names.any(|alias| alias == name);
        is_named.then_some(first)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTS: &str = "# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n\
                         10.1.0.7\tzk-1.zk-hs.default.svc.cluster.local\tzk-1\n\
                         10.1.0.7 other.example zk-1\n";

    #[test]
    fn the_domain_is_that_of_the_first_line_that_names_the_host() {
        let host = Host::new("zk-1", HOSTS);
        assert_eq!(host.domain, "zk-hs.default.svc.cluster.local");
        assert_eq!(Host::new("zk-2", HOSTS).domain, "");
        assert_eq!(Host::new("zk-1", "# 10.0.0.1 zk-1.a zk-1\n10.0.0.1 zk-1\n").domain, "");
        assert_eq!(
            Host::new("zk-1.zk-hs.x.svc.y", ""),
            Host { name: "zk-1".to_owned(), domain: "zk-hs.x.svc.y".to_owned() }
        );
    }

    #[test]
    fn a_server_is_known_by_the_name_of_its_host() {
        let among = |name: &str, domain: &str, text: &str| {
            let entries = oxkeeper_config::properties::parse_file(text.as_bytes()).unwrap();
            let host = Host { name: name.to_owned(), domain: domain.to_owned() };
            host.server_among(&entries)
        };
        let found = |id: &str| Some(id.to_owned());
        let three = "server.5=zk-0.hs:2888:3888\nserver.6=zk-1.hs:2888:3888;2181\nserver.7=zk-2.hs:2888:3888\n";
        assert_eq!(among("zk-1", "", three), found("6"));
        assert_eq!(among("4f5e6a7b8c9d", "", three), None);
        let both = "server.1=zk-0.a:2888:3888\nserver.2=zk-0.b:2888:3888\n";
        assert_eq!(among("zk-0", "b", both), found("2"));
        assert_eq!(among("zk-0", "", both), None);
        assert_eq!(among("x", "", "server.1=b:1:2\nserver.2=0.0.0.0:1:2\n"), found("2"));
        assert_eq!(among("x", "", "server.4=b:1:2\n"), found("4"));
        assert_eq!(among("x", "", "tickTime=2000\n"), found("1"));
    }

    #[test]
    fn the_domain_of_the_cluster_can_be_replaced() {
        let host = Host::new("zk-1", HOSTS);
        assert_eq!(host.domain_in(Some("corp.example")), "zk-hs.default.svc.corp.example");
        assert_eq!(host.domain_in(None), "zk-hs.default.svc.cluster.local");
        assert_eq!(Host::new("zk-1", "").domain_in(Some("corp.example")), "");
    }

    #[test]
    fn only_another_pod_name_or_namespace_shows_a_copied_volume() {
        let host = Host::new("zk-1", HOSTS);
        for name in ["zk-1.zk-hs.prod.svc.cluster.local", "old-1.old-hs.default.svc"] {
            assert!(host.is_other_pod(name), "{name}");
        }
        for name in ["zk-1.hs.default.svc.corp", "zk-1.zk-hs", "0.0.0.0", "one.default.svc.a.b"] {
            assert!(!host.is_other_pod(name), "{name}");
        }
    }

    #[test]
    fn the_ordinal_is_the_number_at_the_end() {
        let pod = |name: &str| Host::new(name, "").pod();
        assert_eq!(pod("my-zk-12"), Ok(Pod { set: "my-zk".to_owned(), ordinal: 12 }));
        for name in ["zk", "zk-", "zk-a", "4f5e6a7b8c9d", "zk-+1", "zk-99999999999"] {
            assert!(pod(name).unwrap_err().contains(name), "{name}");
        }
    }
}
