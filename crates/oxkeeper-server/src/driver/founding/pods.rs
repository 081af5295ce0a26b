//! Finds the pods of this server's StatefulSet, including those that its configuration lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use oxkeeper_common::bounded;
use oxkeeper_names as names;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_zab::Membership;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The variable that names a file with the current number of pods. It is a file, because a changed
/// flag or variable would restart all pods.
const POD_COUNT_FILE: &str = "OXKEEPER_POD_COUNT_FILE";
/// The number of ordinals that are looked up beyond the pods that are known to exist. If the pods
/// that are found among them have data, it does not matter how many more there are.
const LOOKAHEAD: ServerId = 8;
/// Maximum time for connecting to a pod.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// The result of looking for one pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probe {
    /// It is this pod, or it has an election connection, so it was not probed.
    Connected,
    /// It accepts connections.
    Open,
    /// It has an address at which no server listens.
    Closed,
    /// It has no DNS record.
    NoRecord,
    /// The cluster's DNS gave this error, so it is unknown whether the pod exists.
    DnsError(String),
    /// It has an address, and connecting gave this error.
    Failed(String),
}

/// The names and addresses of the pods.
pub struct Pods {
    me: ServerId,
    /// The server id of the pod with ordinal 0.
    lowest: ServerId,
    /// The election addresses of the configured members.
    listed: BTreeMap<ServerId, HostPort>,
    /// The text before and after the ordinal in a host name, if further pods can exist.
    pattern: Option<(String, String)>,
    client_port: u16,
    count_file: Option<PathBuf>,
    /// Outside Kubernetes, all names may be in `/etc/hosts`, and there need not be a DNS server.
    has_cluster_dns: bool,
}

impl Pods {
    /// Returns `None` if `me` is not among the members.
    pub fn new(me: ServerId, members: &Membership, client_port: u16) -> Option<Pods> {
        let listed: BTreeMap<_, _> = (members.committed().servers.iter())
            .filter_map(|(id, spec)| Some((*id, spec.election_addresses().next()?)))
            .collect();
        let lowest = *listed.keys().next()?;
        let host = &listed.get(&me)?.host;
        let (label, domain) = host.split_at(host.find('.').unwrap_or(host.len()));
        let is_service = domain.contains(".svc");
        let pattern = label
            .strip_suffix(&format!("-{}", me.checked_sub(lowest)?))
            .filter(|_| is_service || members.is_dynamic())
            .map(|set| (format!("{set}-"), domain.to_owned()));
        let count_file = std::env::var_os(POD_COUNT_FILE).filter(|path| !path.is_empty());
        Some(Pods {
            me,
            lowest,
            listed,
            pattern,
            client_port,
            count_file: count_file.map(PathBuf::from),
            has_cluster_dns: is_service && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some(),
        })
    }

    /// The number of members at the first start. A pod that joins lists them, and then itself.
    pub fn first_count(&self) -> usize {
        (self.lowest..=ServerId::MAX).take_while(|id| self.is_listed(*id)).count()
    }

    /// Whether the configuration with which this server started has the server `id`.
    pub fn is_listed(&self, id: ServerId) -> bool {
        self.listed.contains_key(&id)
    }

    /// The election address of the server `id`, if it is configured or follows from its ordinal.
    pub fn address(&self, id: ServerId) -> Option<HostPort> {
        self.listed.get(&id).cloned().or_else(|| {
            let (set, domain) = self.pattern.as_ref()?;
            let ordinal = u8::try_from(id.checked_sub(self.lowest)?).ok()?;
            let port = self.listed.get(&self.me)?.port;
            Some(HostPort { host: format!("{set}{ordinal}{domain}"), port })
        })
    }

    /// Names the server `id` for the log.
    pub fn name(&self, id: ServerId) -> String {
        match self.address(id) {
            Some(address) => format!("server {id} ({})", address.host),
            None => format!("server {id}"),
        }
    }

    /// Probes every pod from ordinal 0 to the highest one that exists, in parallel. At least
    /// `min_count` pods are taken to exist.
    ///
    /// # Errors
    ///
    /// Fails if the file with the number of pods cannot be read.
    pub async fn search(
        &self,
        connected: &BTreeSet<ServerId>,
        min_count: u8,
    ) -> Result<BTreeMap<ServerId, Probe>, String> {
        let count =
            self.declared_count()?.max(self.first_count() as ServerId).max(min_count.into());
        let last_known = self.lowest.saturating_add(count - 1);
        let ids = (self.lowest..=last_known.saturating_add(LOOKAHEAD)).chain([self.me]);
        let (mut found, mut probes) = (BTreeMap::new(), JoinSet::new());
        for id in ids {
            let is_connected = id == self.me || connected.contains(&id);
            found.insert(id, if is_connected { Probe::Connected } else { Probe::NoRecord });
            if let Some(address) = self.address(id).filter(|_| !is_connected) {
                let probe = probe(address, self.client_port, self.has_cluster_dns);
                probes.spawn(async move { (id, probe.await) });
            }
        }
        while let Some(probed) = probes.join_next().await {
            let (id, probe) = probed.map_err(|error| error.to_string())?;
            found.insert(id, probe);
        }
        while let Some(last) = found.last_entry()
            && last_known < *last.key()
            && *last.get() == Probe::NoRecord
        {
            last.remove();
        }
        Ok(found)
    }

    /// The number of pods according to [`POD_COUNT_FILE`], or 0 without that variable.
    fn declared_count(&self) -> Result<ServerId, String> {
        let Some(path) = &self.count_file else { return Ok(0) };
        let count = bounded::read_to_string(path)
            .map_err(|error| error.to_string())
            .and_then(|text| text.trim().parse::<u8>().map_err(|error| error.to_string()));
        count.map(ServerId::from).map_err(|error| {
            let path = path.display();
            format!("the number of pods cannot be read from {POD_COUNT_FILE}={path} ({error})")
        })
    }
}

/// Tries the client port of the pod with this election address. A standalone server and a server
/// that is loading its data have opened only that port.
async fn probe(mut address: HostPort, client_port: u16, has_cluster_dns: bool) -> Probe {
    if has_cluster_dns && address.host.contains(".svc.") && !address.host.ends_with('.') {
        // With a wildcard record in a search domain, every pod would seem to exist.
        address.host.push('.');
    }
    let mut socket = match names::resolve(&address).await.as_deref() {
        Ok([socket, ..]) => *socket,
        Err(error) if has_cluster_dns && error.kind() != ErrorKind::NotFound => {
            return Probe::DnsError(error.to_string());
        }
        _ => return Probe::NoRecord,
    };
    // On a loopback address, the client port would be this server's own.
    if !socket.ip().is_loopback() {
        socket.set_port(client_port);
    }
    let connected = timeout(CONNECT_TIMEOUT, names::connect_socket(socket)).await;
    match connected.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())) {
        Ok(_) => Probe::Open,
        Err(error) => match error.kind() {
            ErrorKind::ConnectionRefused | ErrorKind::HostUnreachable => Probe::Closed,
            _ => Probe::Failed(error.to_string()),
        },
    }
}
