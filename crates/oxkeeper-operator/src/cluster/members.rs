//! Asks the servers for their state, with four-letter commands at the client port.
//!
//! No session is opened, because that would be a write. The pod's IP address is used, because its
//! DNS record may still point to its predecessor.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use oxkeeper_admin::answers::{self, Mode, Phase};
use oxkeeper_admin::ensemble::{Server, Unreachable, is_ours, read_srvr};
use oxkeeper_api::report;
use oxkeeper_api::report::{GuardLevel, Report};
use oxkeeper_client::words;
use oxkeeper_client::{Access, HostPort, Target};
use oxkeeper_operator_core::api::{Cluster, TlsMode};
use oxkeeper_operator_core::model::{Answer, Ordinal, Pod, Role};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;
use serde_json::Value;
use tokio::time::timeout;

use super::certificate::Secrets;
use crate::objects::{items, text};
use crate::tls::{Source, host_name};

/// The time in which a server must answer all commands.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// The TLS settings that each pod last accepted. They bridge the time until a changed Secret has
/// reached the pod, or a broken one is repaired.
pub type Accepted = HashMap<Ordinal, Access>;

/// The server of one pod. Its settings are the pod's own, which may differ from the spec.
#[derive(Default)]
pub struct Member {
    pub name: String,
    pub ordinal: Ordinal,
    /// The server id of pod 0.
    first_id: ServerId,
    /// The client port, if the pod has an address.
    pub target: Option<Target>,
    pub tls: TlsMode,
    /// The certificate that the pod mounts.
    pub source: Option<Source>,
    /// The server's container in the pod's spec.
    pub container: Value,
    /// The name of the pod's node.
    pub node: String,
    /// The server's answers, if it gave them.
    pub server: Option<Server>,
}

/// The answers of one server.
#[derive(Default)]
struct Reply {
    server: Server,
    /// The participants in its member list, from its report or else from `conf`.
    voters: Vec<ServerId>,
}

/// Asks all servers in parallel, and stores their answers in `members` and `pods`.
pub async fn ask_all(
    members: &mut [Member],
    pods: &mut [Pod],
    secrets: &Secrets,
    accepted: &mut Accepted,
) {
    let asked = members.iter().map(|it| timeout(ANSWER_LIMIT, it.ask(secrets, accepted)));
    let results = join_all(asked).await;
    for ((member, pod), result) in members.iter_mut().zip(pods).zip(results) {
        let result = result.unwrap_or_else(|_| Err(format!("timeout after {ANSWER_LIMIT:?}")));
        pod.answer = result.and_then(|(reply, access)| {
            let answer = member.interpret(&reply, pod.template.revision.is_empty())?;
            member.server = Some(reply.server);
            accepted.insert(member.ordinal, access);
            Ok(answer)
        });
    }
}

impl Member {
    pub fn of(cluster: &Cluster, pod: &Pod, object: &Value) -> Member {
        let port_of = |container: &Value| {
            let port = items(&container["ports"]).iter().find(|port| port["name"] == "client")?;
            u16::try_from(port["containerPort"].as_u64()?).ok()
        };
        let containers = &object["spec"]["containers"];
        let container = items(containers).iter().find(|it| port_of(it).is_some());
        let container = container.unwrap_or(&containers[0]);
        let port = port_of(container).unwrap_or(cluster.spec.ports.client);
        // The address of a pod that has ended may already belong to another.
        let has_ended = matches!(text(&object["status"]["phase"]), "Succeeded" | "Failed");
        let ip = text(&object["status"]["podIP"]).parse().ok().filter(|_| !has_ended);
        let host = host_name(cluster, &pod.identity.name);
        Member {
            name: pod.identity.name.clone(),
            ordinal: pod.ordinal,
            first_id: cluster.spec.layout.myid_offset.into(),
            target: ip.map(|ip| Target { host, address: SocketAddr::new(ip, port) }),
            tls: pod.template.tls,
            source: Source::mounted_by(object).filter(|_| pod.template.tls != TlsMode::Plain),
            container: container.clone(),
            node: text(&object["spec"]["nodeName"]).to_owned(),
            server: None,
        }
    }

    /// Returns the server's `myid`.
    pub fn id(&self) -> ServerId {
        self.first_id + ServerId::from(self.ordinal)
    }

    /// Returns the server's answers, and the settings with which it gave them.
    async fn ask(&self, secrets: &Secrets, accepted: &Accepted) -> Result<(Reply, Access), String> {
        let target = self.target.as_ref().ok_or("the pod has no IP address")?;
        let mut candidates = vec![Access::default()];
        if self.tls == TlsMode::Only {
            candidates = secrets.candidates(self.source.as_ref());
            candidates.extend(accepted.get(&self.ordinal).filter(|it| it.is_tls()).cloned());
        }
        let mut first_error = None;
        for access in candidates {
            match self.query(&access, target).await {
                Ok(reply) => return Ok((reply, access)),
                Err(error) => first_error = first_error.or(Some(error.to_string())),
            }
        }
        Err(first_error.unwrap_or_else(|| "it requires TLS, and its Secret is unusable".to_owned()))
    }

    async fn query(&self, access: &Access, target: &Target) -> Result<Reply, Unreachable> {
        let srvr = words::ask(access, target, "srvr").await?;
        let address = Some(HostPort { host: self.name.clone(), port: target.address.port() });
        let mut server = Server { address, summary: read_srvr(&srvr)?, ..Server::default() };
        if server.may_have_report() {
            server
                .add_report(&words::ask(access, target, report::COMMAND).await.unwrap_or_default());
            // Without an id, messages name the pod.
            server.id = None;
        }
        let mut voters = server.reported().voters.clone();
        if voters.is_empty() && server.serves() {
            let conf = words::ask(access, target, "conf").await?;
            let config = answers::membership(&conf).and_then(|it| EnsembleConfig::parse(it).ok());
            voters.extend(config.iter().flat_map(EnsembleConfig::voters));
        }
        Ok(Reply { server, voters })
    }

    fn interpret(&self, reply: &Reply, may_be_apache: bool) -> Result<Answer, String> {
        let Reply { server, voters } = reply;
        let ordinal = |id: &ServerId| u8::try_from(id.checked_sub(self.first_id)?).ok();
        let mut voters = (voters.iter().map(|id| ordinal(id).map(Ordinal::from)))
            .collect::<Option<Vec<_>>>()
            .ok_or("its member list has a server id that no pod can have")?;
        voters.sort_unstable();
        let voters = Some(voters).filter(|voters| !voters.is_empty());
        let Some(report) = &server.report else {
            let version = server.summary.version.as_deref();
            if !version.map_or(may_be_apache && server.rejects_report, |it| !is_ours(it)) {
                return Err("it is loading its data, or is too busy to report its state".to_owned());
            }
            let (role, zxid) = (role(server.mode()), server.summary.zxid.map(|zxid| zxid.0));
            return Ok(Answer { role, is_apache: true, zxid, voters, ..Answer::default() });
        };
        if let Some(other) = report.server_id.filter(|id| *id != self.id()) {
            return Err(format!("server {other} answers in place of server {}", self.id()));
        }
        let role = match report.mode {
            _ if report.cut_off_ms.is_some() => Role::NotServing,
            // A member keeps its mode while it holds its clients during a change of the leader.
            _ if report.server_id.is_some() && !report.in_quorum => Role::NotServing,
            None if server.leads_without_clients() => Role::Leader,
            mode => role(mode),
        };
        // An empty member gets as far as synchronization with a survivor that refuses its vote.
        let is_joining = report.phase.is_some_and(|phase| phase != Phase::Broadcast);
        let guard = server.evidence().and_then(|it| it.guard.as_ref());
        let guard = guard.filter(|it| it.mode == "enforce");
        Ok(Answer {
            role,
            is_apache: false,
            is_empty: !report.has_history() && is_joining,
            zxid: report.zxid.map(|zxid| zxid.0.0),
            ensemble_id: report.ensemble_id.clone(),
            voters,
            is_recovering: report.recovering,
            has_last_copy: report.set_aside.iter().any(|history| history.needs_attention),
            is_disk_full: guard.is_some_and(|it| it.disk.own_level >= GuardLevel::Short),
            damage: damage(report),
        })
    }
}

fn role(mode: Option<Mode>) -> Role {
    match mode {
        Some(Mode::Leader | Mode::Standalone) => Role::Leader,
        Some(Mode::Follower | Mode::Observer) => Role::Follower,
        _ => Role::NotServing,
    }
}

fn damage(report: &Report) -> Option<String> {
    let problem = if report.digest_mismatches.is_some() {
        "Its data differs from a leader's."
    } else if report.damaged_file.is_some() {
        "Its files are damaged, and it waits for a leader to replace them."
    } else if report.lost_tail {
        "Acknowledged transactions are missing from the end of its log."
    } else if report.set_aside.iter().any(|history| history.needs_attention) {
        "It has set aside data that may be the last copy of committed writes."
    } else {
        return None;
    };
    Some(format!("{problem} Run `oxkeeper status` in the pod for the next steps."))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Interprets an answer to `oxst` from the pod of server 1.
    fn answer(mut report: Value) -> Result<Answer, String> {
        report["format"] = 1.into();
        let mut server = Server::default();
        server.add_report(&report.to_string());
        let voters = server.reported().voters.clone();
        let member = Member { first_id: 1, ..Member::default() };
        member.interpret(&Reply { server, voters }, false)
    }

    #[test]
    fn a_leader_needs_a_quorum_but_no_clients() {
        for (report, expected) in [
            (json!({"mode": "leader"}), Role::Leader),
            (json!({"mode": "leader", "cut_off_ms": 2500}), Role::NotServing),
            (json!({"server_id": 1, "in_quorum": true, "leader": 1}), Role::Leader),
            (json!({"server_id": 1, "in_quorum": true, "leader": 2}), Role::NotServing),
            (json!({"mode": "follower", "server_id": 1, "in_quorum": false}), Role::NotServing),
            (json!({"mode": "read-only"}), Role::NotServing),
        ] {
            assert_eq!(answer(report.clone()).map(|it| it.role), Ok(expected), "{report}");
        }
    }

    #[test]
    fn a_member_without_any_history_is_empty_until_it_has_synchronized() {
        for (report, expected) in [
            (json!({"phase": "election", "epoch": 0}), true),
            (json!({"phase": "discovery", "epoch": 0}), true),
            (json!({"phase": "election", "epoch": 1}), false),
            (json!({"phase": "election", "zxid": "0x5"}), false),
            (json!({"phase": "synchronization", "epoch": 0}), true),
            (json!({"phase": "synchronization", "epoch": 1}), false),
            (json!({"phase": "broadcast"}), false),
            (json!({"mode": "standalone"}), false),
        ] {
            assert_eq!(answer(report.clone()).map(|it| it.is_empty), Ok(expected), "{report}");
        }
        let loading = Reply::default();
        assert!(Member::default().interpret(&loading, true).is_err());
    }

    #[test]
    fn a_disk_is_full_once_its_own_guard_refuses_writes() {
        for (mode, level, expected) in
            [("enforce", "short", true), ("enforce", "low", false), ("warn", "full", false)]
        {
            let guard = json!({"mode": mode, "disk": {"level": "full", "own_level": level}});
            let answer = answer(json!({"evidence": {"guard": guard}}));
            assert_eq!(answer.map(|it| it.is_disk_full), Ok(expected), "{guard}");
        }
    }

    #[test]
    fn server_ids_must_fit_the_pods() {
        let voters = |report| answer(report).map(|it| it.voters);
        assert_eq!(voters(json!({"server_id": 1, "voters": [3, 1, 2]})), Ok(Some(vec![0, 1, 2])));
        assert!(voters(json!({"server_id": 2})).is_err());
        assert!(voters(json!({"voters": [1, 4_000_000_000_u32]})).is_err());
        assert!(voters(json!({"voters": [i64::MIN]})).is_err());
    }
}
