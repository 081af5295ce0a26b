//! The actions that run `oxkeeper` in a pod.

use std::time::Duration;

use oxkeeper_admin::admin_server::DEFAULT_PORT;
use oxkeeper_operator_core::api::{Phase, TlsMode};
use oxkeeper_operator_core::model::{ACTION_LIMIT, Identity, OBSERVATION_LIMIT, Ordinal};
use serde_json::Value;
use tokio::time::sleep;

use super::members::Member;
use super::observe::Pass;
use super::worker::Worker;
use crate::error::{Error, Result};
use crate::exec::exec;
use crate::objects::{POD, items, text};

/// A membership change waits more than once, and must give up within [`ACTION_LIMIT`].
const CHANGE_TIMEOUT: &str = "--timeout=4s";
/// The limit of `members rebalance`, which finishes its last round after its own timeout.
const REBALANCE_LIMIT: Duration = Duration::from_secs(40);
/// The limit of a task's command, which copies all data.
const TASK_LIMIT: Duration = Duration::from_secs(30 * 60);
/// The time between two checks that a task's command is still worth waiting for.
const TASK_CHECK_PERIOD: Duration = Duration::from_secs(10);

/// The flags with which a command uses the certificate of its pod.
const TLS_FLAGS: [&str; 3] = [
    "--ca=/etc/zookeeper/tls/ca.crt",
    "--cert=/etc/zookeeper/tls/tls.crt",
    "--key=/etc/zookeeper/tls/tls.key",
];

impl Worker {
    pub async fn scale(&self, pass: &Pass, pod: Ordinal, members: u32) -> Result<()> {
        let words = ["members", "scale", &members.to_string(), CHANGE_TIMEOUT];
        self.command(member(pass, pod)?, &words, time_left(pass)).await.map(drop)
    }

    pub async fn transfer_leader(&self, pass: &Pass, to: Ordinal) -> Result<()> {
        let member = member(pass, to)?;
        let words = ["members", "transfer-leader", &member.id().to_string(), CHANGE_TIMEOUT];
        self.command(member, &words, time_left(pass)).await.map(drop)
    }

    pub async fn rebalance(&self, pass: &Pass, pod: Ordinal) -> Result<()> {
        let words = ["members", "rebalance", "--timeout=25s"];
        let result = self.command(member(pass, pod)?, &words, REBALANCE_LIMIT).await;
        // A command that still runs does not change the members, so it needs no lock.
        result.map(drop).map_err(|error| Error::Other(error.to_string()))
    }

    /// Requests a recovery. It is safe to repeat, so only a refusal ends the task.
    pub async fn recover(&self, pass: &Pass, pod: Ordinal, task: &Identity) -> Result<()> {
        let words = ["recover", "--yes", "--wait=10s"];
        let result = self.task_command(member(pass, pod)?, &words, task).await;
        if let Err(error @ (Error::Command { code: 1 | 2, .. } | Error::ExecForbidden)) = &result {
            self.end_task(task, Phase::Failed, error.to_string()).await?;
            return Err(Error::Other(error.to_string()));
        }
        result.map(drop)
    }

    /// Uploads a snapshot, and ends the task.
    pub async fn snapshot(&self, pass: &Pass, pod: Ordinal, task: &Identity) -> Result<()> {
        match self.upload(member(pass, pod)?, task).await {
            Ok(message) => self.end_task(task, Phase::Succeeded, message).await,
            Err(error) => {
                self.end_task(task, Phase::Failed, error.to_string()).await?;
                // An upload that still runs does not change the ensemble, so it needs no lock.
                Err(Error::Other(error.to_string()))
            }
        }
    }

    async fn upload(&self, member: &Member, task: &Identity) -> Result<String> {
        // Kubernetes would evict a pod whose snapshot does not fit into its small /tmp.
        if !has_variable(member, "TMPDIR") {
            return Err(Error::Other(format!(
                "{} was started before the adoption, and lacks the settings for a snapshot. Run a \
                 restart task first.",
                member.name
            )));
        }
        // The command gives a port that it has only guessed less than a second to answer.
        let admin = format!("--admin={DEFAULT_PORT}");
        let mut words = vec!["backup", "now"];
        words.extend((!has_variable(member, "OXKEEPER_ADMIN")).then_some(admin.as_str()));
        let report = self.task_command(member, &words, task).await?;
        let (zxid, timeline) = (text(&report["zxid"]), &report["timeline"]);
        Ok(format!("Added the snapshot at zxid {zxid} to timeline {timeline}."))
    }

    /// Runs a long command. The connection to a failed node stays open, so the pod is checked too.
    async fn task_command(
        &self,
        member: &Member,
        words: &[&str],
        task: &Identity,
    ) -> Result<Value> {
        // The status stands still meanwhile, so a snapshot must not hide the loss of the quorum.
        let needs_quorum = member.server.as_ref().is_some_and(|server| server.serves());
        let abandoned = async {
            loop {
                sleep(TASK_CHECK_PERIOD).await;
                if let Ok(None) = self.reread_task(task).await {
                    break "the task was deleted";
                }
                if self
                    .objects
                    .get(POD, &member.name)
                    .await
                    .is_ok_and(|pod| is_lost(pod.as_ref(), needs_quorum))
                {
                    break "the pod was deleted, or is no longer ready";
                }
            }
        };
        tokio::select! {
            result = self.command(member, words, TASK_LIMIT) => result,
            cause = abandoned => {
                let what = format!("finish the task {} in {}", task.name, member.name);
                Err(Error::Unanswered { what, cause: cause.to_owned() })
            }
        }
    }

    /// Runs a subcommand against the pod's own server, and returns its JSON output.
    async fn command(&self, member: &Member, words: &[&str], limit: Duration) -> Result<Value> {
        let mut command = [&["oxkeeper"], words, &["--output=json"]].concat();
        let needs_tls = member.tls == TlsMode::Only;
        // An adopted pod may lack these variables. `recover` finds all members in zoo.cfg.
        let address = member.target.as_ref().map(|target| match needs_tls {
            true => format!("--connect={target}"),
            false => format!("--connect=127.0.0.1:{}", target.address.port()),
        });
        if !has_variable(member, "OXKEEPER_CONNECT") && words[0] != "recover" {
            command.extend(address.as_deref());
        }
        if needs_tls && !has_variable(member, "OXKEEPER_CERT") {
            command.extend(TLS_FLAGS);
        }
        let container = text(&member.container["name"]);
        let output = exec(&self.objects, &member.name, container, &command, limit).await?;
        Ok(serde_json::from_str(&output).unwrap_or_default())
    }
}

fn member(pass: &Pass, ordinal: Ordinal) -> Result<&Member> {
    let member = pass.members.iter().find(|member| member.ordinal == ordinal);
    member.ok_or_else(|| Error::Other(format!("The pod {}-{ordinal} is gone.", pass.cluster.name)))
}

/// Returns the time for which the lock of a pass still covers its action.
fn time_left(pass: &Pass) -> Duration {
    let covered = Duration::from_secs((OBSERVATION_LIMIT + ACTION_LIMIT).unsigned_abs());
    covered.saturating_sub(pass.began.elapsed())
}

fn has_variable(member: &Member, name: &str) -> bool {
    items(&member.container["env"]).iter().any(|variable| variable["name"] == name)
}

/// Whether a pod is gone, its node has stopped reporting, or it has lost a quorum that it needs.
fn is_lost(pod: Option<&Value>, needs_quorum: bool) -> bool {
    pod.is_none_or(|pod| {
        let conditions = items(&pod["status"]["conditions"]);
        let is =
            |kind: &str| conditions.iter().any(|it| it["type"] == kind && it["status"] == "True");
        pod["metadata"]["deletionTimestamp"].is_string()
            || ((needs_quorum || is("ContainersReady")) && !is("Ready"))
    })
}
