//! The client port: bytes to [`Client`], its inputs to the replica, its output to the connection.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use oxkeeper_proto::keeper::Features;
use oxkeeper_replica::client::remove_some_watches;
use oxkeeper_replica::flow::pause::{Limit, Pause};
use oxkeeper_replica::{Client, ClientOutput, Connection, Input, Service, Written};

use crate::check::output::Replies;
use crate::check::{connections, exact, follow};
use crate::clients::wide_xids::narrow_frames;
use crate::features::Feature;
use crate::net::{ConnId, Message};
use crate::server::Mail;
use crate::violation::Violation;
use crate::world::{Due, Event, World};

/// A ping that arrives this much later than it is due still counts as punctual, in µs.
const PING_JITTER: u64 = 5_000;

/// The bytes that a task reads beyond a grant, at least. They hold the head of a request.
const MIN_READ: usize = 64;

/// An accepted connection.
#[derive(Debug)]
pub struct Accepted {
    /// As the server sees it.
    pub client: Arc<Client>,
    input: Vec<u8>,
    /// The beginning of a reply that the server sends in parts. The checks need whole frames.
    partial_reply: Vec<u8>,
    /// When it was accepted, in µs.
    pub opened_at: u64,
    /// Bytes have arrived since its task last ran.
    arrived: bool,
    /// The length to which its task may read the input, if the server is short of memory.
    allowed: usize,
    replies: Replies,
    /// When bytes last arrived, in µs.
    arrived_at: u64,
    /// Since when bytes have arrived at least every third of the session timeout, in µs.
    punctual_since: u64,
    /// The server's count of lease disconnects when the connection's task last left it open.
    pub lease_disconnects: u64,
}

/// Address of a client's machine, by its number in the network.
pub fn address(node: usize) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, node as u8))
}

/// Puts `partial` before `output`, and moves an incomplete last frame back to it. Returns whether
/// there is one.
fn keep_partial_frame(partial: &mut Vec<u8>, output: &mut Vec<u8>) -> bool {
    output.splice(..0, partial.drain(..));
    let mut whole = 0;
    while let Some((len, rest)) = output[whole..].split_first_chunk()
        && let Some(frame) = rest.get(..u32::from_be_bytes(*len) as usize)
    {
        whole += 4 + frame.len();
    }
    *partial = output.split_off(whole);
    !partial.is_empty()
}

/// The connections that a server has woken during the current event.
pub type Woken = Arc<Mutex<Vec<ConnId>>>;

/// A connection whose task the world runs as an event.
struct Scheduled {
    conn: ConnId,
    woken: Woken,
}

impl Connection for Scheduled {
    fn wake(&self) {
        self.woken.lock().unwrap_or_else(PoisonError::into_inner).push(self.conn);
    }

    fn write(&self, _: &dyn ClientOutput) -> Written {
        Written::NotAll
    }
}

impl World<'_> {
    /// Something arrived at the server's end.
    pub fn client_bytes_arrived(&mut self, id: ConnId, message: Message) {
        let Some(conn) = self.cluster.conns.get(&id) else { return };
        let (node, server) = (conn.nodes[0], conn.nodes[1]);
        let mono_ms = self.cluster.clocks(server).mono_ms;
        let Some(process) = &mut self.cluster.servers[server].process else { return };
        match message {
            Message::Opened => {
                let peer = SocketAddr::new(address(node), 1000);
                let task = Arc::new(Scheduled { conn: id, woken: self.woken.clone() });
                let client = Arc::new(Client::new(id, peer, mono_ms, task));
                let lease_disconnects = process.lease_disconnects();
                process.clients.insert(
                    id,
                    Accepted {
                        client,
                        input: Vec::new(),
                        partial_reply: Vec::new(),
                        opened_at: self.cluster.now,
                        arrived: false,
                        allowed: MIN_READ,
                        arrived_at: self.cluster.now,
                        punctual_since: self.cluster.now,
                        lease_disconnects,
                        replies: Replies::default(),
                    },
                );
            }
            Message::Bytes(bytes) => {
                if let Some(accepted) = process.clients.get_mut(&id) {
                    accepted.input.extend(bytes);
                    accepted.arrived = true;
                    let interval = accepted.client.timeout_ms() as u64 * 1000 / 3;
                    if accepted.arrived_at + interval + PING_JITTER < self.cluster.now {
                        accepted.punctual_since = self.cluster.now;
                    }
                    accepted.arrived_at = self.cluster.now;
                }
                let delay = self.rng.below(200);
                self.after(delay, Event::ClientTask { conn: id });
            }
            Message::End => self.unregister(server, id),
            Message::Vote(_) => {}
        }
    }

    /// Schedules the tasks of the connections that were woken.
    pub fn schedule_woken(&mut self) {
        let woken = std::mem::take(&mut *self.woken.lock().unwrap_or_else(PoisonError::into_inner));
        for conn in woken {
            let delay = self.rng.below(300);
            self.after(delay, Event::ClientTask { conn });
        }
    }

    /// The connection's task runs once.
    pub fn client_task(&mut self, id: ConnId) -> Result<(), Violation> {
        let Some(conn) = self.cluster.conns.get(&id).filter(|conn| conn.open[1]) else {
            return Ok(());
        };
        let (server, incarnation) = (conn.nodes[1], conn.incarnations[1]);
        if !self.cluster.servers[server].is_running(incarnation) {
            return Ok(());
        }
        if self.cluster.servers[server].paused_until > self.cluster.now {
            let delay = self.cluster.servers[server].paused_until - self.cluster.now;
            self.after(delay, Event::ClientTask { conn: id });
            return Ok(());
        }
        let foreign = self.cluster.servers[server].foreign;
        if foreign
            && let Some(link) =
                self.cluster.clients[conn.nodes[0] - self.cluster.servers.len()].link_of(id)
        {
            link.foreign = true;
        }
        let mono_ms = self.cluster.clocks(server).mono_ms;
        let Some(process) = &mut self.cluster.servers[server].process else { return Ok(()) };
        let lease_disconnects = process.lease_disconnects();
        let Some(accepted) = process.clients.get_mut(&id) else { return Ok(()) };
        let (mut inputs, mut output) = (Vec::new(), Vec::new());
        let client = accepted.client.clone();
        let served = client.session() != 0 && !client.is_closing();
        let queued = client.queued();
        // Every other connection finds the server busy, and leaves its input in the socket.
        let is_busy = self.cluster.plan.features.has(Feature::Flow) && id.is_multiple_of(2);
        let seen = accepted.input.len().min(if is_busy { accepted.allowed } else { usize::MAX });
        let input = &accepted.input[..seen];
        let progress = client.on_input(&process.shared, input, mono_ms * 1000, &mut inputs);
        let reads_on = progress.pause.is_none() && seen < accepted.input.len();
        let free = process.shared.settings.flow.free_bytes.max(MIN_READ);
        let more = if progress.pause.is_none() { free } else { 0 };
        accepted.allowed = ((seen - progress.consumed).max(progress.granted) + more).max(free);
        let mut taken: Vec<u8> = accepted.input.drain(..progress.consumed).collect();
        if client.is_closed_by_guard() {
            self.ledger.closed_by_guard.insert(id);
        }
        if client.awaits_pinned_read() {
            self.summary.count_event("read pinned before a write");
        }
        let (stalled, reads_at) = self.cluster.faults.stalled_reader;
        let closing =
            (stalled != id || reads_at <= self.cluster.now) && client.take_output(&mut output);
        let has_next_part = !output.is_empty() && client.has_backlog();
        if keep_partial_frame(&mut accepted.partial_reply, &mut output) && client.is_in_long_reply()
        {
            self.summary.count_event("Keeper reply sent in parts");
        }
        if !client.is_closing() {
            accepted.lease_disconnects = lease_disconnects;
        }
        let punctual_since = accepted.punctual_since;
        let answers = served
            && !closing
            && !foreign
            && !taken.is_empty()
            && !output.is_empty()
            && process.shared.service() != Service::ReadOnly;
        let exhausts_budget = process.shared.output_budget.is_exhausted();
        let narrow = client.has_wide_xids().then(|| narrow_frames(&output));
        let replies = narrow.as_deref().unwrap_or(&output);
        if served && narrow.is_some() {
            taken = narrow_frames(&taken);
        }
        let zxid = process.shared.state.read().last_zxid().0;
        if accepted.replies.has_long_list(replies, queued, zxid) {
            self.summary.count_event("Keeper list built while the tree changed");
        }
        if closing
            && process.seen.serving
            && client.keeper_features() == Features::ALL
            && process.shared.keeper_features() != Features::ALL
        {
            self.summary.count_event("connection closed for its promise of Keeper writes");
        }
        if served {
            accepted.replies.taken(&taken);
        }
        let limit = self.cluster.plan.features.flow_limits.output_bytes;
        let checked = accepted.replies.check(replies, limit);
        checked.map_err(|broken| broken.by(format_args!("s{}", server + 1)))?;
        if std::mem::take(&mut accepted.arrived) && progress.pause.is_some() && served {
            // Pings stay unparsed while the connection is held back.
            client.keep_alive(mono_ms);
            self.ledger.clients.lives.heard(id, server, incarnation, client.session(), mono_ms);
            self.summary.count_event("connection held back");
        }
        if served {
            self.follow_set_watches(server, id, &client);
            let mut resume_us = progress.pause.and_then(Pause::until_us);
            if matches!(progress.pause.and_then(Pause::limit), Some(Limit::Fairness | Limit::Guard))
                && let Some(at_us) = resume_us.take()
            {
                // The checks of rate limits do not apply, because other events also end these pauses.
                let delay = (at_us.div_ceil(1000) - mono_ms) * 1000;
                self.after(delay, Event::ClientTask { conn: id });
            }
            if let Some(at) = self.checks.rates.follow_rate(
                &self.cluster,
                &mut self.ledger,
                server,
                &client,
                &taken,
                resume_us,
            )? {
                self.resume_at(id, at);
            }
            follow::follow_frames(
                &self.cluster,
                &mut self.ledger,
                server,
                id,
                client.session(),
                &taken,
            );
        }
        if answers {
            self.checks.leases.check_not_expired(
                &self.cluster,
                &self.ledger,
                server,
                client.session(),
                client.timeout_ms(),
                punctual_since,
            )?;
        }
        connections::check_admitted(&self.cluster, &self.ledger, server)?;
        connections::check_flow(
            &self.cluster,
            &mut self.summary,
            server,
            &client,
            inputs.len(),
            progress.pause,
        )?;
        if progress.holds_grant {
            self.summary.count_event("request granted before it arrived");
        }
        if reads_on {
            self.after(10, Event::ClientTask { conn: id });
        }
        if exhausts_budget {
            self.summary.count_event("output budget exhausted");
        }
        if progress.reads > 0 {
            exact::check_read_tree(&self.cluster, &self.ledger, server)?;
        }
        if (closing || progress.close.is_some()) && !foreign {
            connections::check_close(&self.cluster, &self.ledger, server, id)?;
        }
        for input in inputs {
            self.mail(server, Mail::Input(input));
        }
        if progress.close.is_some() {
            self.unregister(server, id);
            return Ok(());
        }
        if !output.is_empty() {
            self.send(id, 0, Message::Bytes(output));
            if progress.pause.is_some() || client.has_large_output() {
                // The task goes on when the socket has taken the output. Until then, large output
                // counts against the budget of all connections.
                let delay = self.rng.below(if client.has_large_output() { 30_000 } else { 2_000 });
                self.after(delay, Event::ClientTask { conn: id });
            }
        } else if has_next_part {
            // The socket has taken a part that completes no frame.
            self.after(10, Event::ClientTask { conn: id });
        }
        if closing {
            self.unregister(server, id);
        }
        Ok(())
    }

    /// Tells the check of the connection's watches how far an unfinished setWatches has come, and
    /// in which state, because the wire does not show that.
    fn follow_set_watches(&mut self, server: usize, id: ConnId, client: &Client) {
        let Some(paths) = client.watches_set_so_far() else { return };
        let Some(process) = &self.cluster.servers[server].process else { return };
        let zxid = process.shared.state.read().last_zxid().0;
        let Some(conn) = self.cluster.conns.get(&id) else { return };
        if let Some(link) =
            self.cluster.clients[conn.nodes[0] - self.cluster.servers.len()].link_of(id)
        {
            link.watching.note_step(zxid, paths);
            self.summary.count_event("setWatches in steps");
        }
    }

    /// Ends the connections of a server that are still waiting for their session. Each is closing
    /// before the replica handles what is in its mailbox now.
    pub fn end_handshakes(&mut self, server: usize) {
        let Some(process) = &self.cluster.servers[server].process else { return };
        let waiting = process.clients.iter().filter(|(_, it)| it.client.session() == 0);
        for id in waiting.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.summary.count_event("connection ended as its session arrived");
            self.unregister(server, id);
        }
    }

    fn unregister(&mut self, server: usize, id: ConnId) {
        let Some(process) = &mut self.cluster.servers[server].process else { return };
        if let Some(accepted) = process.clients.remove(&id) {
            let client = &accepted.client;
            self.trace.line(self.cluster.now, || format!("s{} has closed {client:?}", server + 1));
            self.ledger.clients.lives.ended(id);
            client.disconnected_keeping_watches(&process.shared);
            if !remove_some_watches(&process.shared, id) {
                process.unwatching.push(id);
            }
            self.mail(server, Mail::Input(Input::Disconnected(accepted.client)));
        }
        self.close_end(id, 1);
    }

    /// Closes connections that were silent for too long.
    pub fn reap_idle(&mut self, server: usize) {
        self.after_for(server, 1_000_000, Due::ReapIdle);
        let mono_ms = self.cluster.clocks(server).mono_ms;
        let Some(process) = &mut self.cluster.servers[server].process else { return };
        // Much slower than a real server, so that the watches fire while they are being removed.
        process.unwatching.retain(|id| !remove_some_watches(&process.shared, *id));
        let mut late = Vec::new();
        for (id, accepted) in &process.clients {
            let limit_ms = match accepted.client.session() {
                0 => 3_000,
                _ => accepted.client.timeout_ms().max(0) as u64,
            };
            if accepted.client.heard_ms() + limit_ms < mono_ms {
                accepted.client.close();
                late.push(*id);
            }
        }
        for conn in late {
            self.after(1, Event::ClientTask { conn });
        }
    }
}
