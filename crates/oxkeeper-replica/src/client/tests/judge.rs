//! Judges the memory for replies on generated pipelines, under a small budget.
//!
//! Each seed connects many clients that send reads of every kind between writes and syncs. Some
//! read slowly, some vanish, and the server closes some. In half of the seeds, znodes grow
//! meanwhile. A connection's task runs only when it is woken, so a lost wake-up looks like a
//! deadlock. The rules:
//!
//! - The budget stays within its bound, and counts all large output.
//! - A client that reads gets every reply, unless it is closed for an outgrown one.
//! - Each reply shows the tree at its zxid, which lies between the session's adjacent writes.
//! - A closed connection ends, and all accounts return to zero with the last one.
//!
//! The simulator has neither sockets that fill nor znodes of this size.
//! `JUDGE_SEEDS=2000 cargo test -p oxkeeper-replica judge -- --nocapture` runs more seeds, and
//! prints the totals.

mod workload;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use oxkeeper_state::apply::Outcome;
use oxkeeper_state::watch::Notifier;

use super::back_pressure::Peer;
use super::keeper::read_flags;
use super::turns::NOTIFICATION;
use super::*;
use crate::flow::limits::FlowLimits;
use workload::{Change, LARGEST_REPLY, Random, Request};

/// The budget for replies, in bytes.
const LIMIT: usize = 1 << 20;
/// Output of this many bytes must count towards the budget.
const LARGE: usize = 64 << 10;
const CLIENTS: u64 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reader {
    Fast,
    Slow,
    /// Reads nothing, and disconnects at some time.
    Vanishing,
}

/// A connection with its task, its socket and its client.
struct Link {
    peer: Peer,
    reader: Reader,
    is_keeper: bool,
    /// The requests, whose xids are their indexes.
    requests: Vec<Request>,
    /// The output that the task has taken, and how much of it the socket has not accepted.
    taken: Vec<u8>,
    unwritten: usize,
    /// Whether the connection ends after `taken`.
    is_last_output: bool,
    received: Vec<u8>,
    is_due: bool,
    /// The bytes at the start of the input that the task has read from the socket.
    arrived: usize,
    is_closed_by_server: bool,
    has_ended: bool,
}

impl Link {
    fn connect(shared: &Shared, id: u64, is_keeper: bool) -> Peer {
        let mut peer = Peer::new(shared, id);
        if is_keeper {
            read_flags(&mut peer, 1);
            peer.run(shared);
            peer.receive();
            peer.client.output_written();
        }
        peer
    }

    /// The complete replies, without their length prefixes.
    fn replies(&self) -> Vec<&[u8]> {
        let mut rest = &self.received[..];
        let frames = std::iter::from_fn(|| {
            let (len, after) = rest.split_first_chunk()?;
            let (frame, after) = after.split_at_checked(u32::from_be_bytes(*len) as usize)?;
            rest = after;
            Some(frame)
        });
        frames.filter(|frame| !frame.starts_with(&NOTIFICATION.to_be_bytes())).collect()
    }
}

struct Run {
    shared: Shared,
    random: Random,
    grows: bool,
    links: Vec<Link>,
    /// The writes and syncs that the replica has not completed.
    in_flight: VecDeque<Input>,
    /// Every change so far. The one at index `i` has the zxid `i + 1`.
    history: Vec<Change>,
    peak: usize,
    /// The rules that were broken.
    findings: BTreeSet<&'static str>,
}

fn server(settings: ClientPortSettings) -> Shared {
    let shared = Shared::new(State::new(1), settings, 1);
    shared.set_service(crate::shared::Service::Full);
    shared
}

fn zxid_of(reply: &[u8]) -> i64 {
    i64::from_be_bytes(reply[4..12].try_into().unwrap())
}

/// Identifies a reply without its xid. A long read may list children in another order.
fn digest(reply: &[u8]) -> (usize, u64) {
    (reply.len(), reply[4..].iter().map(|byte| u64::from(*byte)).sum())
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut random = Random::new(seed);
        let mut settings = ClientPortSettings::default();
        settings.limits.unsent_output_bytes = LIMIT;
        settings.limits.max_buffer = LIMIT / 4;
        let step_work = random.pick(&[1_000, 4_000, FlowLimits::DEFAULT.step_work]);
        settings.flow = FlowLimits {
            step_work,
            output_bytes: LIMIT / 4,
            spare_bytes: random.pick(&[0, LARGE, 16 * LIMIT]),
            upload_bytes: random.pick(&[1, 16 * LIMIT]),
            server_bytes: random.pick(&[1, 16 * LIMIT]),
            light_server_bytes: random.pick(&[1, 16 * LIMIT]),
            ..FlowLimits::DEFAULT
        };
        let mut run = Run {
            shared: server(settings),
            random,
            grows: seed % 2 == 1,
            links: Vec::new(),
            in_flight: VecDeque::new(),
            history: Vec::new(),
            peak: 0,
            findings: BTreeSet::new(),
        };
        for change in workload::tree(&mut run.random, run.grows) {
            run.apply(change);
        }
        // The instances of one application send the same requests.
        let is_herd = run.random.one_in(2);
        for id in 0..CLIENTS {
            run.connect(id, Random::new(seed * CLIENTS + if is_herd { 0 } else { id }));
        }
        run
    }

    fn connect(&mut self, id: u64, mut application: Random) {
        let is_keeper = application.one_in(3);
        let mut peer = Link::connect(&self.shared, id + 1, is_keeper);
        let requests = workload::pipeline(&mut application, is_keeper, self.grows);
        for (xid, request) in (0..).zip(&requests) {
            request.encode(xid, &mut peer.input);
        }
        let readers = [Reader::Fast, Reader::Fast, Reader::Slow, Reader::Vanishing];
        self.links.push(Link {
            peer,
            reader: self.random.pick(&readers),
            is_keeper,
            requests,
            taken: Vec::new(),
            unwritten: 0,
            is_last_output: false,
            received: Vec::new(),
            is_due: true,
            arrived: 0,
            is_closed_by_server: false,
            has_ended: false,
        });
    }

    fn apply(&mut self, change: Change) {
        let mut state = self.shared.state.write();
        let mut watches = self.shared.watches.lock();
        let notify = |id, zxid, kind, path: &str| {
            let link = &mut self.links[id as usize - 1];
            link.peer.client.notify(&self.shared, zxid, kind, path);
            link.is_due = true;
        };
        let mut notifier = Notifier::new(&mut watches, &self.shared.settings.auth, notify);
        change.apply(&mut state, &mut notifier);
        self.history.push(change);
    }

    /// Completes the oldest write or sync, as the replica does.
    fn complete(&mut self) {
        let client = match self.in_flight.pop_front() {
            Some(Input::Request { client, xid, .. }) => {
                let request = &self.links[client.id as usize - 1].requests[xid as usize];
                let Request::Write(change) = request else { panic!("{request:?} is no write") };
                self.apply(change.clone());
                client.complete(&self.shared, &self.shared.state.read(), xid, &Outcome::Deleted, 0);
                client
            }
            Some(Input::Sync { client, .. }) => {
                client.complete_sync(&self.shared, &self.shared.state.read(), 0);
                client
            }
            _ => return,
        };
        self.links[client.id as usize - 1].is_due = true;
    }

    /// Runs a connection's task if it was woken. Returns whether it did.
    fn run_task(&mut self, index: usize) -> bool {
        let link = &mut self.links[index];
        if !(link.peer.woken() | std::mem::take(&mut link.is_due)) || link.has_ended {
            return false;
        }
        if link.taken.is_empty() || link.peer.client.awaits_admission() {
            let mut inputs = Vec::new();
            let Peer { client, input, .. } = &mut link.peer;
            let progress = client.on_input(&self.shared, &input[..link.arrived], 0, &mut inputs);
            assert_eq!(progress.close, None);
            input.drain(..progress.consumed);
            link.arrived -= progress.consumed;
            self.in_flight.extend(inputs);
            if progress.pause.is_none() && link.arrived < input.len() {
                let more = self.random.pick(&[self.shared.settings.flow.free_bytes, LARGE]);
                link.arrived = input.len().min(progress.granted.max(link.arrived) + more);
                link.is_due = true;
            }
        }
        if link.taken.is_empty() {
            link.is_last_output = link.peer.client.take_output(&mut link.taken);
            link.unwritten = link.taken.len();
            if link.taken.is_empty() && link.is_last_output {
                self.end(index);
            }
        }
        true
    }

    /// Lets a client read. Returns whether it did.
    fn read(&mut self, index: usize) -> bool {
        let link = &mut self.links[index];
        if link.taken.is_empty() || link.reader == Reader::Vanishing {
            return false;
        }
        let bytes = if link.reader == Reader::Slow { 20_000 } else { usize::MAX };
        link.unwritten = link.unwritten.saturating_sub(bytes);
        if link.unwritten == 0 {
            link.received.extend(std::mem::take(&mut link.taken));
            link.peer.client.output_written();
            link.is_due = true;
            if link.is_last_output {
                self.end(index);
            }
        }
        true
    }

    fn end(&mut self, index: usize) {
        let link = &mut self.links[index];
        if !std::mem::replace(&mut link.has_ended, true) {
            link.taken = Vec::new();
            link.peer.client.disconnected(&self.shared);
        }
    }

    fn check_memory(&mut self) {
        let counted = self.shared.output_budget.charged();
        self.peak = self.peak.max(counted);
        // The light pool has half of the limit, and outgrown replies may overdraw by the whole limit.
        // The last reply that each pool admits may exceed that.
        let overdraft = LIMIT / 2 + if self.grows { LIMIT } else { 0 };
        if LIMIT + overdraft + LARGEST_REPLY + 2 * LARGE < counted {
            self.findings.insert("the replies exceed their budget");
        }
        let taken = self.links.iter().map(|link| link.taken.len());
        // The few notifications among the replies have an account of their own.
        if counted < taken.filter(|bytes| LARGE <= *bytes).map(|bytes| bytes - 1024).sum() {
            self.findings.insert("large output is not counted");
        }
    }

    /// Takes random steps, and then every step that is possible until none is left.
    fn play(&mut self) {
        for _ in 0..2_000 {
            let index = self.random.below(self.links.len());
            match self.random.below(400) {
                0 if self.links[index].reader == Reader::Vanishing => self.end(index),
                1 => {
                    let link = &mut self.links[index];
                    link.is_closed_by_server = true;
                    link.peer.client.close();
                    link.peer.client.wake();
                }
                // A flush is slow, and completes many requests at once.
                2..6 => (0..self.random.below(100)).for_each(|_| self.complete()),
                6..12 if self.grows => {
                    let changes = workload::growth(&mut self.random, self.history.len());
                    changes.into_iter().for_each(|change| self.apply(change));
                }
                12..250 => _ = self.run_task(index),
                _ => _ = self.read(index),
            }
            self.check_memory();
        }
        let mut is_busy = true;
        while std::mem::take(&mut is_busy) {
            for index in 0..self.links.len() {
                if self.links[index].reader == Reader::Vanishing {
                    self.end(index);
                }
                is_busy |= self.run_task(index) | self.read(index);
                self.check_memory();
            }
            is_busy |= !self.in_flight.is_empty();
            (0..self.in_flight.len()).for_each(|_| self.complete());
            // The replica would now drop the ended clients, and their grants with them.
            for link in self.links.iter().filter(|link| link.has_ended) {
                link.peer.client.inner.lock().pending = RequestQueue::default();
            }
            // A disconnection may have woken a task that has already had its turn.
            self.links.iter_mut().for_each(|link| link.is_due |= link.peer.woken());
            is_busy |= self.links.iter().any(|link| link.is_due && !link.has_ended);
        }
    }

    /// Checks the fate of each client. Returns how many were closed for an outgrown reply.
    fn check_clients(&self) -> Result<usize, &'static str> {
        let mut outgrown = 0;
        for link in self.links.iter().filter(|link| link.reader != Reader::Vanishing) {
            let replies = link.replies();
            let in_order = |(xid, reply): (i32, &&[u8])| reply.starts_with(&i32::to_be_bytes(xid));
            if !(0..).zip(&replies).all(in_order) {
                return Err("replies are out of order");
            }
            let unanswered = &link.requests[replies.len()..];
            if link.peer.client.is_closing() && !link.has_ended {
                return Err("a closed connection does not end");
            } else if !link.has_ended && !unanswered.is_empty() {
                return Err("a client that reads waits for ever");
            } else if link.has_ended && !link.is_closed_by_server {
                let is_before_write = unanswered.first().is_some_and(Request::is_read)
                    && !unanswered.iter().all(Request::is_read);
                if !self.grows || !is_before_write {
                    return Err("a client is closed without an outgrown reply");
                }
                outgrown += 1;
            }
        }
        Ok(outgrown)
    }

    /// Repeats the history on a server without limits, and each read at the zxid of its reply.
    /// Returns the number of reads.
    fn check_contents(&self) -> Result<usize, &'static str> {
        let mut reads = Vec::new();
        for link in &self.links {
            let mut earlier_zxid = 0;
            for (request, reply) in link.requests.iter().zip(link.replies()) {
                let is_write = matches!(request, Request::Write(_));
                if zxid_of(reply) < earlier_zxid + i64::from(is_write) {
                    return Err("a read has seen a later write of its session");
                }
                earlier_zxid = zxid_of(reply);
                reads.extend(request.is_read().then_some((link.is_keeper, request, reply)));
            }
        }
        reads.sort_by_key(|(.., reply)| zxid_of(reply));
        let mut settings = ClientPortSettings::default();
        settings.flow.step_work = usize::MAX / 2;
        let twin = server(settings);
        let mut peers = [false, true].map(|it| Link::connect(&twin, 1 + u64::from(it), it));
        let mut history = self.history.iter();
        for (is_keeper, request, reply) in &reads {
            while twin.state.read().last_zxid().0 < zxid_of(reply) {
                history.next().unwrap().apply(&mut twin.state.write(), &mut ());
            }
            let peer = &mut peers[usize::from(*is_keeper)];
            request.encode(0, &mut peer.input);
            peer.run(&twin);
            let mut expected = Vec::new();
            peer.client.take_output(&mut expected);
            if digest(&expected[4..]) != digest(reply) {
                return Err("a reply does not show the tree at its zxid");
            }
        }
        Ok(reads.len())
    }

    fn check_accounts(&mut self) -> Result<(), &'static str> {
        (0..self.links.len()).for_each(|index| self.end(index));
        self.links.clear();
        let shared = &self.shared;
        let inputs = [&shared.admission, &shared.uploads, &shared.large_reads, &shared.spare];
        let bytes = [shared.output_budget.charged(), inputs.map(|it| it.bytes()).iter().sum()];
        let pins = Vec::from_iter(std::iter::from_fn(|| shared.pins.take()));
        match (bytes, shared.outstanding(), pins.len()) {
            ([0, 0], 0, 16) => Ok(()),
            _ => Err("an account does not return to zero"),
        }
    }
}

#[test]
fn generated_pipelines_get_their_replies_within_the_budget() {
    #[expect(clippy::disallowed_methods, reason = "the number of seeds is a test's input")]
    let seeds = std::env::var("JUDGE_SEEDS").map_or(200, |seeds| seeds.parse().unwrap());
    let mut findings = BTreeMap::<_, Vec<u64>>::new();
    let mut peaks = [0; 2];
    let mut outgrown = 0;
    let mut reads = 0;
    for seed in 0..seeds {
        let mut run = Run::new(seed);
        let mut judge = || {
            run.play();
            outgrown += run.check_clients()?;
            reads += run.check_contents()?;
            run.check_accounts()
        };
        for finding in judge().err().into_iter().chain(run.findings) {
            findings.entry(finding).or_default().push(seed);
        }
        peaks[usize::from(run.grows)] = peaks[usize::from(run.grows)].max(run.peak);
    }
    println!(
        "{seeds} seeds checked {reads} reads, and closed {outgrown} of {} clients for an outgrown \
         reply. With a limit of {LIMIT} bytes, the peak was {}, or {} while znodes grew.",
        seeds * CLIENTS,
        peaks[0],
        peaks[1]
    );
    assert!(findings.is_empty(), "these rules are broken by these seeds: {findings:?}");
    assert!(LIMIT <= peaks[0], "the workload no longer exhausts the budget");
}
