//! Keeps a pod without data from founding a second ensemble.
//!
//! The pod asks the other pods on the election port, because that port is open between members
//! under every network policy, and with any TLS and SASL settings. [`oxkeeper_node::founding`]
//! decides. Meanwhile the server runs as usual, so it answers probes and can join an ensemble.
//! Source: `docs/spec/kubernetes.md` 8.6, 8.7.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_node::founding::Decision;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_zab::{Input as ZabInput, Zab};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

pub use self::backup::BackupCheck;
use self::pods::{Pods, Probe};
use self::survey::Survey;
use crate::base::mailbox::Mailbox;
use crate::config::members_file::MembersFile;
use crate::config::{POD_CONFIG_HEADER, ServerConfig, is_consented};
use crate::driver::task::Event;
use crate::quorum::election_links::{ElectionEvent, ElectionLinks};

mod backup;
mod pods;
mod survey;

/// The variable that lets an empty server begin without asking the other pods or its backup.
const ALLOW_NEW_ENSEMBLE: &str = "OXKEEPER_ALLOW_NEW_ENSEMBLE";
/// The time between two decisions.
const DECISION_INTERVAL: Duration = Duration::from_millis(100);
/// The time between two attempts to reach the servers that are not connected.
const CONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// A wait is logged once it has lasted this long, which an ordinary start does not.
const FIRST_WARNING: Duration = Duration::from_secs(4);
/// The time after which an unchanged reason for waiting is logged again.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// Decides for one pod, until it has data, whether it may help to found an ensemble.
pub struct Founding {
    pods: Pods,
    members_file: Option<MembersFile>,
    survey: Mutex<Survey>,
    backup: Option<Arc<BackupCheck>>,
}

impl Founding {
    /// Returns `None` unless the server is a member with the generated configuration of a pod.
    pub fn of_pod(
        config: &ServerConfig,
        backup: Option<Arc<BackupCheck>>,
    ) -> Option<Arc<Founding>> {
        let quorum =
            config.quorum.as_ref().filter(|_| config.text.starts_with(POD_CONFIG_HEADER))?;
        let members_file = MembersFile::from_env();
        let is_allowed = is_consented(ALLOW_NEW_ENSEMBLE);
        if is_allowed && members_file.is_some() {
            tracing::warn!("{ALLOW_NEW_ENSEMBLE} is ignored, because this pod has a members file");
        } else if is_allowed {
            tracing::warn!(
                "{ALLOW_NEW_ENSEMBLE} is set, so this pod can start a second ensemble if it loses \
                 its data. Remove the variable once the ensemble has formed"
            );
            return None;
        }
        let client = config.client.as_ref().or(config.secure_client.as_ref())?;
        let pods = Pods::new(quorum.me, &quorum.members, client.port)?;
        let survey = Survey::new(quorum.me, pods.first_count(), quorum.members.is_dynamic());
        Some(Arc::new(Founding { pods, members_file, survey: Mutex::new(survey), backup }))
    }

    /// Records an event of the election port.
    pub fn note(&self, event: &ElectionEvent) {
        self.survey.lock().note(event);
    }

    /// Runs until the server has data.
    pub async fn run(self: Arc<Self>, mailbox: Arc<Mailbox<Event>>) {
        if is_empty(&mailbox).await {
            tokio::select! {
                () = self.keep_deciding(&mailbox) => {}
                () = self.keep_searching(&mailbox) => {}
            }
        }
        give(&mailbox, ZabInput::MayFound(true));
    }

    async fn keep_deciding(&self, mailbox: &Mailbox<Event>) {
        let started = Instant::now();
        let mut may_found = false;
        let mut warned = (String::new(), started);
        while is_empty(mailbox).await {
            let waited = started.elapsed();
            let (decision, unanswered) = {
                let mut survey = self.survey.lock();
                let decision = survey.decide(waited.as_millis() as u64);
                let awaits_backup = self.backup.as_ref().is_some_and(|it| it.wait().is_some());
                if may_found != (decision == Decision::Found && !awaits_backup) {
                    may_found = !may_found;
                    give(mailbox, ZabInput::MayFound(may_found));
                    survey.ask_again();
                    if may_found {
                        tracing::info!("No pod has reported data, so a new ensemble may form");
                    }
                }
                for peer in survey.peers_to_ask() {
                    give(mailbox, ZabInput::SendVote(peer));
                }
                (decision, survey.describe(|id| self.pods.name(id)))
            };
            if let Some(advice) = advice(decision).filter(|_| FIRST_WARNING <= waited)
                && (warned.0 != unanswered || WARNING_INTERVAL <= warned.1.elapsed())
            {
                tracing::warn!(
                    "This pod has no data, and does not start a new ensemble: {unanswered}. \
                     {advice}. See \"Empty pods\" in the manual"
                );
                warned = (unanswered, Instant::now());
            }
            sleep(DECISION_INTERVAL).await;
        }
    }

    /// Looks for the other pods, and connects to those that run.
    async fn keep_searching(&self, mailbox: &Mailbox<Event>) {
        loop {
            // No ensemble is founded before the first search has ended, so the file is read first.
            if let Some(recorded) = self.members_file.as_ref().map(MembersFile::read) {
                self.survey.lock().set_recorded(recorded);
            }
            let min_count = self.survey.lock().min_count();
            let connected = self.survey.lock().connected();
            let found = self.pods.search(&connected, min_count).await;
            for (&id, probe) in found.iter().flatten() {
                // The election itself connects to the configured members.
                if matches!(probe, Probe::Open | Probe::Failed(_)) && !self.pods.is_listed(id) {
                    let address = self.pods.address(id);
                    inspect(mailbox, move |_, links| links.connect(id, address)).await;
                }
            }
            self.survey.lock().set_probes(found);
            sleep(CONNECT_INTERVAL).await;
        }
    }
}

/// Tells the operator what a waiting pod waits for. Returns `None` if the pod does not wait.
fn advice(decision: Decision) -> Option<&'static str> {
    match decision {
        Decision::Found => None,
        Decision::Join => Some(
            "It will copy the data from a leader. If the members with data cannot form a quorum, \
             start the missing ones, or run `oxkeeper recover` on one that has data",
        ),
        Decision::AwaitRecordedEnsemble => Some(
            "It will copy the data from a leader. If a majority of the members has lost its data, \
             create an OxkeeperTask with `recover`. If all have, create one with `restore`",
        ),
        Decision::AwaitAnswers => Some(
            "Pods that have not answered may hold the data. Start them, and restart any that is \
             still a standalone server",
        ),
        Decision::AwaitLatePods => Some("It waits a few more seconds for these pods"),
    }
}

/// Keeps this server connected to the voters with lower ids. Those were members before this one
/// was added, so after the loss of their data they may not know that it exists.
pub async fn connect_to_earlier_members(me: ServerId, mailbox: Arc<Mailbox<Event>>) {
    let connect = move |zab: &Zab, links: &ElectionLinks| {
        if zab.serving() && zab.members().is_voter(me) {
            zab.members().voters().filter(|id| *id < me).for_each(|id| links.connect(id, None));
        }
        zab.foreign_members()
            .into_iter()
            .map(|(id, _)| id)
            .filter(|id| *id < me)
            .collect::<Vec<_>>()
    };
    while let Some(foreign) = inspect(&mailbox, connect).await {
        // One that has founded another ensemble learns of the split from this vote.
        foreign.into_iter().for_each(|id| give(&mailbox, ZabInput::SendVote(id)));
        sleep(CONNECT_INTERVAL).await;
    }
}

fn give(mailbox: &Mailbox<Event>, input: ZabInput) {
    mailbox.push(Event::input(Input::Zab(input)));
}

/// Whether the server still has no data. A standalone server gets none while it waits.
async fn is_empty(mailbox: &Mailbox<Event>) -> bool {
    let (sender, answer) = oneshot::channel();
    mailbox.push(Event::Query(Box::new(move |replica, _| {
        let is_empty = |zab: &Zab| zab.epoch() == 0 && zab.applied() <= Zxid::ZERO;
        let _ = sender.send(replica.zab().is_none_or(is_empty));
    })));
    answer.await == Ok(true)
}

/// Runs `look` on the replica task. Returns `None` if the server has ended.
async fn inspect<T: Send + 'static>(
    mailbox: &Mailbox<Event>,
    look: impl FnOnce(&Zab, &ElectionLinks) -> T + Send + 'static,
) -> Option<T> {
    let (sender, answer) = oneshot::channel();
    mailbox.push(Event::Query(Box::new(move |replica, io| {
        if let Some((zab, links)) = replica.zab().zip(io.election.as_ref()) {
            let _ = sender.send(look(zab, links));
        }
    })));
    answer.await.ok()
}
