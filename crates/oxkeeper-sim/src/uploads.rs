//! Continuous backup: every member runs the production uploader against a store with faults, and
//! an operator prunes and verifies meanwhile.
//!
//! The uploaders are futures, which are polled when the store answers. They have an RNG stream of
//! their own, so they change a run only through the snapshots that they ask for and the logs that
//! they keep. [`crate::check::uploaded`] judges the result.

pub(crate) mod agent;
pub(crate) mod clone;
pub mod faults;
pub(crate) mod faulty_store;
pub mod member;
mod operator;
#[cfg(test)]
mod scripts;

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use oxkeeper_backup::Manifest;
use oxkeeper_backup::age::Ages;
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::{Role, Settings};
use oxkeeper_proto::Zxid;

use self::agent::Agent;
use self::clone::ClonedServer;
use self::faulty_store::{Condition, Limits, Request, SlowStore};
use self::member::Member;
use crate::features::Feature;
use crate::overheard;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::violation::Violation;
use crate::world::{Event, World};

/// Selects an RNG stream of its own.
const STREAM: u64 = 0x7570_6c6f_6164_7321;
/// The rounds that the backup may need after the faults. Taking over after lost races, and giving
/// up a timeline, take many.
const SETTLING_ROUNDS: u64 = 150;
/// A backup that has a backlog must advance within this many rounds.
const PROGRESS_ROUNDS: u64 = 60;

/// A user of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// The uploader of the server with this index.
    Member(usize),
    /// The uploader of a server on a copied disk.
    Clone,
    /// The commands that prune and verify.
    Operator,
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Actor::Member(server) => write!(f, "s{}", server + 1),
            Actor::Clone => f.write_str("the clone"),
            Actor::Operator => f.write_str("the operator"),
        }
    }
}

/// An event of the backup.
#[derive(Clone, Copy, Debug)]
pub enum UploadEvent {
    /// All uploaders continue.
    Tick,
    /// The operator begins a prune or a verification.
    Maintain,
    /// The request with this number takes effect at the store.
    Arrives(u64),
    /// The answer to the request with this number reaches its actor.
    Answer(u64),
    /// The store's condition changes.
    Weather,
}

type Task<T> = Pin<Box<dyn Future<Output = T>>>;

/// The continuous backup of a run.
pub struct Uploads {
    /// The objects.
    pub objects: MemoryStore,
    /// Whether a member with a damaged log of Apache ZooKeeper's has uploaded. Nothing proves that
    /// such a log is complete where an epoch ends.
    pub has_unproven_source: bool,
    /// The last committed zxid that a recovery has kept, and the first zxid after the recovery.
    pub forgotten: Option<(Zxid, Zxid)>,
    pub(crate) clone: Option<ClonedServer>,
    pub(crate) limits: Limits,
    /// The last time at which the store was full or not [`Condition::Healthy`], in µs.
    pub(crate) troubled_at: u64,
    /// How far back a restore must be possible, in ms.
    pub(crate) retention_ms: u64,
    /// The server of which most processes are configured with a shorter retention.
    pub(crate) misconfigured: Option<usize>,
    /// Whether that server has been the only voter, and so could shorten the retention.
    pub(crate) may_shorten: bool,
    /// The requests that are on their way or not answered yet.
    requests: BTreeMap<u64, (Actor, Request)>,
    rng: Rng,
    store: SlowStore,
    condition: Condition,
    pub settings: Settings,
    hold_limit: u64,
    members: Vec<Option<Member>>,
    operator: Option<Task<()>>,
    /// The ages of snapshots, as the operator has counted them.
    ages: Ages,
    /// A manifest and the number of a chain, which the running prune of a full store must delete.
    must_free: Option<(Manifest, usize)>,
    /// Whether the store's condition is always [`Condition::Healthy`].
    is_reliable: bool,
    has_synchronized_clocks: bool,
    sent: u64,
}

impl fmt::Debug for Uploads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Uploads").field("condition", &self.condition).finish_non_exhaustive()
    }
}

impl Uploads {
    /// The backup of the run `seed`, before anything is uploaded.
    pub fn new(seed: u64, plan: &Plan) -> Uploads {
        let mut rng = Rng::new(seed ^ STREAM);
        let mut settings = Settings {
            snapshot_log_bytes: rng.pick(&[2_000, 1 << 30]),
            object_bytes: rng.pick(&[1_000, 20_000, 1 << 20]),
            index_entries: rng.pick(&[2, 3, 8]),
            ..Settings::new(
                String::new(),
                0,
                rng.pick(&[150, 400]) * plan.time_scale,
                rng.pick(&[1_500, 5_000]) * plan.time_scale,
            )
        };
        if plan.features.has(Feature::BackupFaults) && !rng.one_in(3) {
            // Fewer rounds keep most of these runs cheap.
            settings.interval_ms = 600 * plan.time_scale;
        }
        let is_large = plan.shape.large_values || plan.features.has(Feature::HugeMultis);
        if is_large && plan.features.has(Feature::BackupFaults) {
            // A store that stays slow would need hours for thousands of small parts.
            settings.object_bytes *= 100;
        }
        let retention_ms = rng.pick(&[1, 2_000, 5_000, 8_000]) * plan.time_scale;
        settings.policy.retention_ms = Some(retention_ms);
        Uploads {
            objects: MemoryStore::default(),
            has_unproven_source: false,
            forgotten: None,
            clone: None,
            limits: Limits::default(),
            troubled_at: 0,
            retention_ms,
            misconfigured: (plan.features.has(Feature::BackupFaults) && seed.is_multiple_of(3))
                .then(|| (seed / 3) as usize % plan.servers()),
            may_shorten: false,
            requests: BTreeMap::new(),
            store: SlowStore::default(),
            condition: Condition::Healthy,
            settings,
            hold_limit: rng.pick(&[0, 50_000, u64::MAX]),
            members: (0..plan.servers()).map(|_| None).collect(),
            operator: None,
            ages: Ages::default(),
            must_free: None,
            has_synchronized_clocks: faults::has_synchronized_clocks(seed, plan),
            is_reliable: plan.features.has(Feature::BackupFaults) && rng.one_in(2),
            sent: 0,
            rng,
        }
    }

    /// The upload interval in µs.
    pub(crate) fn interval_us(&self) -> u64 {
        self.settings.interval_ms * 1000
    }

    /// The usual time between two uploads in µs: the interval, or five requests of a slow store.
    pub(crate) fn round_us(&self) -> u64 {
        self.interval_us().max(5 * self.limits.latency_us)
    }

    /// The time between two runs of an idle uploader, in µs.
    pub(crate) fn tick_us(&self) -> u64 {
        (self.interval_us() / 5).max(self.limits.latency_us / 2)
    }

    /// The uploader of an actor, if it has one now.
    pub(crate) fn agent(&self, actor: Actor) -> Option<&Agent> {
        match actor {
            Actor::Member(server) => self.members[server].as_ref().map(|member| &member.agent),
            Actor::Clone => self.clone.as_ref()?.agent.as_ref(),
            Actor::Operator => None,
        }
    }

    /// The actors that can have an uploader.
    pub(crate) fn servers(&self) -> impl Iterator<Item = Actor> + use<> {
        (0..self.members.len()).map(Actor::Member).chain([Actor::Clone])
    }

    /// The members that consider themselves the active uploader, each with its index.
    pub(crate) fn uploaders(&self) -> impl Iterator<Item = (usize, &Agent)> {
        (0..self.members.len())
            .filter_map(|server| Some((server, self.agent(Actor::Member(server))?)))
            .filter(|(_, agent)| agent.status.role == Role::Uploading)
    }
}

fn poll<T>(task: &mut Task<T>) -> Poll<T> {
    task.as_mut().poll(&mut Context::from_waker(Waker::noop()))
}

impl World<'_> {
    /// Starts the actors, if the run has a continuous backup.
    pub fn start_uploads(&mut self) {
        let Some(uploads) = &mut self.uploads else { return };
        self.cluster.plan.give_up += SETTLING_ROUNDS * uploads.interval_us();
        if uploads.has_synchronized_clocks {
            self.cluster.servers.iter_mut().for_each(|server| server.clock.synchronize());
        }
        let first_change = if uploads.is_reliable { self.cluster.plan.faults_end } else { 500_000 };
        let (interval_ms, retention_ms) = (uploads.settings.interval_ms, uploads.retention_ms);
        self.note(|| format!("backup: every {interval_ms} ms, kept for {retention_ms} ms"));
        self.after(0, Event::Backup(UploadEvent::Tick));
        self.after(300_000, Event::Backup(UploadEvent::Maintain));
        self.after(first_change, Event::Backup(UploadEvent::Weather));
    }

    /// Handles an event of the backup.
    pub fn upload_event(&mut self, event: UploadEvent) -> Result<(), Violation> {
        let mut uploads = self.uploads.take().expect("only a backup has such events");
        let result = self.handle_upload_event(&mut uploads, event);
        self.uploads = Some(uploads);
        result
    }

    fn handle_upload_event(
        &mut self,
        uploads: &mut Uploads,
        event: UploadEvent,
    ) -> Result<(), Violation> {
        if uploads.condition != Condition::Healthy || uploads.limits.capacity.is_some() {
            uploads.troubled_at = self.cluster.now;
        }
        match event {
            UploadEvent::Weather => {
                if self.cluster.now < self.cluster.plan.faults_end {
                    uploads.condition = Condition::draw(&mut uploads.rng);
                    let lasts = uploads.rng.between(200_000, 3_000_000);
                    let lasts = lasts.min(self.cluster.plan.faults_end - self.cluster.now);
                    self.after(lasts, Event::Backup(UploadEvent::Weather));
                } else {
                    (uploads.condition, uploads.limits.capacity) = (Condition::Healthy, None);
                }
                self.note(|| format!("backup: the store is {:?}", uploads.condition));
                Ok(())
            }
            UploadEvent::Arrives(request) => {
                let (actor, sent) = uploads.requests.get_mut(&request).expect("it was sent");
                let (actor, change) = (*actor, sent.arrive(&uploads.objects, uploads.limits));
                uploads.requests.retain(|_, (_, request)| !request.is_done());
                let Some(change) = change else { return Ok(()) };
                self.note(|| format!("backup: {change:?} by {actor}"));
                // A slow store gets as long as it needs for a backlog, provided that it shrinks.
                if self.checks.backup.check_store_change(
                    &self.cluster,
                    &self.ledger,
                    &mut self.summary,
                    uploads,
                    actor,
                    &change,
                )? && uploads.limits.latency_us > 0
                {
                    let until = self.cluster.now + PROGRESS_ROUNDS * uploads.round_us();
                    self.cluster.plan.give_up = self.cluster.plan.give_up.max(until);
                }
                Ok(())
            }
            UploadEvent::Answer(request) => {
                let (actor, sent) = uploads.requests.get_mut(&request).expect("it was sent");
                let actor = *actor;
                sent.answer();
                uploads.requests.retain(|_, (_, request)| !request.is_done());
                self.poll_actor(uploads, actor)
            }
            UploadEvent::Tick => {
                self.after(uploads.tick_us(), Event::Backup(event));
                self.checks.backup.record_moment(&self.cluster, &self.ledger, uploads);
                self.use_clone(uploads);
                uploads.servers().try_for_each(|actor| self.poll_actor(uploads, actor))
            }
            UploadEvent::Maintain => {
                uploads.operator = Some(self.maintain(uploads)?);
                self.poll_actor(uploads, Actor::Operator)
            }
        }
    }

    fn poll_actor(&mut self, uploads: &mut Uploads, actor: Actor) -> Result<(), Violation> {
        let is_traced = self.trace.recording;
        let describe = |it: &Uploads| it.agent(actor).filter(|_| is_traced).map(Agent::describe);
        let before = describe(uploads);
        match actor {
            Actor::Member(server) => self.poll_member(uploads, server),
            Actor::Clone => self.poll_clone(uploads),
            Actor::Operator => {
                if uploads.operator.take_if(|task| poll(task).is_ready()).is_some() {
                    if let Some((manifest, chain)) = uploads.must_free.take() {
                        self.checks.backup.check_freed(
                            &self.ledger,
                            &mut self.summary,
                            uploads,
                            &manifest,
                            chain,
                        )?;
                    }
                    self.after(5 * uploads.round_us(), Event::Backup(UploadEvent::Maintain));
                }
            }
        }
        if let Some(status) = describe(uploads).filter(|after| Some(after) != before.as_ref()) {
            self.note(|| format!("backup: {actor} is {status}"));
        }
        for mut request in uploads.store.take_requests() {
            let (arrives, answered) =
                request.plan(uploads.condition, uploads.limits, &mut uploads.rng);
            uploads.sent += 1;
            uploads.requests.insert(uploads.sent, (actor, request));
            self.after(arrives, Event::Backup(UploadEvent::Arrives(uploads.sent)));
            self.after(answered, Event::Backup(UploadEvent::Answer(uploads.sent)));
        }
        let warning = overheard::take();
        if let Some(warning) = &warning {
            self.note(|| format!("backup: {actor} warns: {warning}"));
        }
        self.checks.backup.check_alarms(
            &self.cluster,
            &self.ledger,
            &mut self.summary,
            uploads,
            actor,
            warning,
        )?;
        self.checks.backup.check_status(
            &self.cluster,
            &self.ledger,
            &mut self.summary,
            uploads,
            actor,
        )
    }

    /// Checks the backup as it is at this moment, if the run has one.
    pub fn check_backup(&mut self) -> Result<(), Violation> {
        let Some(uploads) = &self.uploads else { return Ok(()) };
        self.checks.backup.check_uploaded(&self.cluster, &self.ledger, &mut self.summary, uploads)
    }

    /// Describes what the backup must still achieve before the run can end, if anything.
    pub fn unfinished_backup(&self) -> Option<String> {
        self.checks.backup.unfinished(&self.cluster, &self.ledger, self.uploads.as_ref()?)
    }
}
