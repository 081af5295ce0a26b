//! The order in which members are replaced, and the commands for systemd, Docker and Kubernetes.

use std::path::Path;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::HostPort;
use serde_json::json;

use super::systemd::Service;
use crate::answers::Mode;
use crate::ensemble::{Ensemble, Server};

/// What runs the servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    /// A unit on each host
    Systemd,
    /// Docker Compose
    Docker,
    /// A StatefulSet
    Kubernetes,
}

/// A member to replace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// `server 3`
    pub name: String,
    /// What it was when it was asked.
    pub role: String,
    /// Host, service or pod, as others find it.
    pub host: String,
    /// Its client address, if that is known.
    pub address: Option<HostPort>,
}

impl Member {
    /// Its server id; `None` for a standalone server.
    pub fn id(&self) -> Option<ServerId> {
        self.name.strip_prefix("server ")?.parse().ok()
    }
}

/// Returns the members that do not run Oxkeeper: observers, then followers, and the leader last.
/// In this order, a migration causes only one election.
pub fn order(ensemble: &Ensemble) -> Vec<Member> {
    let rank = |server: &Server| match server.mode() {
        Some(Mode::Observer) => 0,
        _ if server.leads() => 2,
        _ => 1,
    };
    let mut servers: Vec<&Server> =
        ensemble.servers.iter().filter(|server| !server.is_ours()).collect();
    servers.sort_by_key(|server| (rank(server), server.id));
    let peer = |server: &Server| {
        let spec = ensemble.config.as_ref()?.servers.get(&server.id?)?;
        Some(spec.addresses.first()?.host.clone())
    };
    let member = |server: &Server| Member {
        name: server.name(),
        role: server
            .mode()
            .map_or(if server.leads() { "leader" } else { "no answer" }, Mode::name)
            .to_owned(),
        host: peer(server)
            .or_else(|| Some(server.address.as_ref()?.host.clone()))
            .unwrap_or_else(|| "its host".to_owned()),
        address: server.address.clone(),
    };
    servers.into_iter().map(member).collect()
}

/// This release as an image, where nothing else is said.
pub const IMAGE: &str = concat!("oxkeeper:", env!("CARGO_PKG_VERSION"));

/// First name of a host: a pod, or a service of Compose.
fn short(host: &str) -> &str {
    match host.parse::<std::net::IpAddr>() {
        Ok(_) => host,
        Err(_) => host.split('.').next().unwrap_or(host),
    }
}

/// `zk-2` of a StatefulSet is `zk`.
fn set_of(pod: &str) -> &str {
    pod.rsplit_once('-').map_or(pod, |(set, _)| set)
}

/// Replaces the image, the command and the probes, because those of other images need a shell.
///
/// No probe may need a quorum. Without `publishNotReadyAddresses`, the name of a pod that is not
/// ready does not resolve, and with `OrderedReady`, the next pod is not even created.
fn pod_patch(image: &str, port: u16) -> String {
    let open = |period: u32, failures: u32| json!({"tcpSocket": {"port": port}, "periodSeconds": period, "failureThreshold": failures});
    let values = [
        ("image", json!(image)),
        ("command", json!(["oxkeeper", "start"])),
        ("args", json!([])),
        // Loading a large snapshot may take its time.
        ("startupProbe", open(2, 900)),
        ("livenessProbe", open(10, 6)),
        ("readinessProbe", open(2, 3)),
    ];
    let lines = values.map(|(key, value)| {
        let path = format!("/spec/template/spec/containers/0/{key}");
        json!({"op": "add", "path": path, "value": value}).to_string()
    });
    format!("[{}]", lines.join(",\n "))
}

/// Makes a pod anew from the template in a file, and waits for it.
fn pod_from(file: &str, pod: &str) -> Vec<String> {
    vec![
        format!("kubectl patch statefulset {} --type=json --patch-file={file}", set_of(pod)),
        format!("kubectl delete pod {pod}"),
        format!(
            "until kubectl wait --for=condition=Ready pod/{pod} --timeout=5m; do sleep 1; done"
        ),
    ]
}

/// When a set replaces its pods.
fn strategy(set: &str, rule: &str) -> String {
    format!("kubectl patch statefulset {set} -p '{{\"spec\":{{\"updateStrategy\":{{{rule}}}}}}}'")
}

impl Platform {
    /// What is done once, before the first member.
    pub fn prepare(self, members: &[Member], image: &str) -> Vec<String> {
        match self {
            Platform::Systemd => vec![
                "# On each host. If Oxkeeper is not installed yet, run this in the directory of \
                 its executable:"
                    .to_owned(),
                "command -v oxkeeper || sudo install -m 755 oxkeeper /usr/local/bin/oxkeeper"
                    .to_owned(),
            ],
            // The default name has no registry, so a pull would look for it on Docker Hub.
            Platform::Docker if image == IMAGE => vec![
                "# Load or build the image first, or name the one in your registry with --image."
                    .to_owned(),
                format!("docker image inspect {image} > /dev/null"),
            ],
            Platform::Docker => vec![format!("docker pull {image}")],
            Platform::Kubernetes => {
                let first = members.first();
                let set = set_of(first.map_or("zk-0", |member| short(&member.host)));
                let address = first.and_then(|member| member.address.as_ref());
                let port = address.map_or(2181, |address| address.port);
                vec![
                    "# From now on, a pod is replaced only when you delete it.".to_owned(),
                    strategy(set, "\"type\":\"OnDelete\",\"rollingUpdate\":null"),
                    "# Save the current pod template, and write the new one. The first container \
                     must be the server.".to_owned(),
                    "[ -e apache.json ] || printf '[{\"op\":\"replace\",\"path\":\"/spec/template\",\"value\":%s}]' \\".to_owned(),
                    format!(
                        "  \"$(kubectl get statefulset {set} -o jsonpath='{{.spec.template}}')\" > apache.json"
                    ),
                    format!("cat > oxkeeper.json <<'END'\n{}\nEND", pod_patch(image, port)),
                ]
            }
        }
    }

    /// Replaces one member. `config` is the absolute path of its configuration, if that is known.
    pub fn replace(self, member: &Member, image: &str, config: Option<&Path>) -> Vec<String> {
        let host = short(&member.host);
        match self {
            Platform::Systemd => {
                let usual = Service::default();
                let config = config.map_or(usual.config, Path::to_owned);
                Service { config, unit: usual.unit }.replace(member)
            }
            Platform::Docker => vec![
                format!("# In compose.yaml, set the image of the service {host} to {image}. Then:"),
                format!("docker compose up -d --no-deps {host}"),
            ],
            Platform::Kubernetes => pod_from("oxkeeper.json", host),
        }
    }

    /// Rolls one member back to Apache ZooKeeper.
    pub fn back(self, member: &Member) -> Vec<String> {
        let host = short(&member.host);
        match self {
            Platform::Systemd => Service::default().roll_back(member),
            Platform::Docker => vec![
                format!(
                    "# In compose.yaml, restore the previous image of the service {host}. Then:"
                ),
                format!("docker compose up -d --no-deps {host}"),
            ],
            Platform::Kubernetes => pod_from("apache.json", host),
        }
    }

    /// What is done once all members are replaced.
    pub fn finish(self, members: &[Member]) -> Vec<String> {
        match (self, members.first()) {
            (Platform::Kubernetes, Some(member)) => vec![
                "# Also copy the changes in oxkeeper.json into your own manifest, or its next \
                 apply undoes them."
                    .to_owned(),
                strategy(set_of(short(&member.host)), "\"type\":\"RollingUpdate\""),
            ],
            _ => Vec::new(),
        }
    }

    /// The command that verifies all members, run where their names resolve.
    pub fn verify(self, addresses: &str, image: &str) -> String {
        let verify = format!("oxkeeper migrate verify --connect {addresses}");
        match self {
            Platform::Kubernetes => format!(
                "kubectl run oxkeeper --image={image} --restart=Never --rm -i --command -- \\\n  {verify}"
            ),
            _ => verify,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answers::Summary;

    #[test]
    fn the_leader_is_last_and_observers_are_first() {
        let server = |id, mode: &str| Server {
            id: Some(id),
            summary: Summary { mode: Mode::read(mode), ..Summary::default() },
            ..Server::default()
        };
        let mut ours = server(5, "follower");
        ours.summary.version = Some("3.9.5-oxkeeper-0.1.0".to_owned());
        let servers = vec![
            server(1, "leader"),
            server(3, "follower"),
            server(2, "follower"),
            server(4, "observer"),
            ours,
        ];
        let names: Vec<_> = order(&Ensemble { config: None, servers })
            .into_iter()
            .map(|member| member.name)
            .collect();
        assert_eq!(names, ["server 4", "server 2", "server 3", "server 1"]);
    }
}
