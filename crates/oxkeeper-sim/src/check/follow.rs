//! Where the checks of the client side look on: at steps of servers, at their proposals, at their
//! connections.

use oxkeeper_node::PortEvent;
use oxkeeper_proto::extensions::DEADLINES;
use oxkeeper_proto::failover::CONFIRMATION;
use oxkeeper_proto::ids::session_password;
use oxkeeper_proto::quorum::{Packet, PacketKind, RevalidateReply, RevalidateRequest};
use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{Decode, Epoch, OpCode, Reader, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_zab::{Proposal, Zab};

use crate::check::leases::is_probe;
use crate::check::output::{frames, op_of};
use crate::check::tree;
use crate::narration;
use crate::net::ConnId;
use crate::server::{Mail, Seen};
use crate::violation::{Rule, Violation};
use crate::world::World;

impl World<'_> {
    /// After each step of a server: what is committed becomes history.
    pub fn follow(
        &mut self,
        server: usize,
        before: Seen,
        seen: Seen,
        epoch: Epoch,
    ) -> Result<(), Violation> {
        let now_ms = self.clocks(server).mono_ms;
        let checks = &mut self.checks.clients;
        for entry in self.checks.deliveries.committed_since(checks.history.count()) {
            checks.commit(entry.zxid, &self.checks.members)?;
        }
        self.follow_expiries();
        let delay_ms =
            if seen.leads() && !before.leads() { self.allowed_expiry_delay_ms() } else { 0 };
        let checks = &mut self.checks.clients;
        if before.serving && !seen.serving {
            checks.lives.serves_no_more(server);
        }
        if !seen.leads() {
            checks.epochs.remove(&server);
            checks.lives.doubt_last_step(server, now_ms);
            checks.lives.leads_no_more(server);
            return Ok(());
        }
        if !before.leads() {
            let begin = Zxid::new(epoch, 0).0;
            checks.begin_to_lead(server, now_ms, begin);
            if let Some(process) = &self.servers[server].process {
                let earliest_ms =
                    now_ms + process.lease.apache_elects_at.saturating_sub(self.now) / 1000;
                checks.lives.delay_inherited(server, earliest_ms, now_ms + delay_ms);
                let me = (server, self.servers[server].incarnation);
                if self.checks.leaders.get(&epoch.wrapping_sub(1)) == Some(&me) {
                    checks.lives.continue_timeouts((server, now_ms), (server, now_ms));
                }
                if now_ms < earliest_ms {
                    self.summary.count_event("expiry delayed after a silent leader");
                }
            }
            checks.epochs.insert(server, epoch);
            // What it has proposed in this very step.
            for payload in checks.history.logged_in(epoch) {
                checks.session_proposed(server, now_ms, &payload)?;
            }
            // Another may have led since without its knowing.
            if checks.history.between(begin, i64::MAX).is_empty() {
                self.compare_tree(server)?;
            }
        }
        self.follow_clock(server)
    }

    /// The same, of a server without others: what it has applied is committed.
    pub fn follow_alone(&mut self, server: usize, applied: Zxid) -> Result<(), Violation> {
        let checks = &mut self.checks.clients;
        for zxid in checks.history.logged_until(applied) {
            checks.commit(zxid, &self.checks.members)?;
        }
        let serves = self.servers[server].process.as_ref().is_some_and(|it| it.seen.serving);
        if serves && !checks.lives.is_leader(server) {
            // A restore has ended.
            let now_ms = self.clocks(server).mono_ms;
            self.checks.clients.begin_to_lead(server, now_ms, applied.0);
            self.compare_tree(server)?;
        }
        self.follow_clock(server)
    }

    /// A server without others begins with a history that ends at `last`.
    pub fn follow_start_alone(&mut self, last: Zxid) -> Result<(), Violation> {
        let now_ms = self.clocks(0).mono_ms;
        let checks = &mut self.checks.clients;
        checks.history.forget_behind(last);
        checks.restores.retain(|zxid, _| *zxid <= last.0);
        for zxid in checks.history.logged_until(last) {
            checks.commit(zxid, &self.checks.members)?;
        }
        // Like a new leader, a restarted server owes no deletes to a closeSession of its last run.
        checks.must_repeat = None;
        checks.begin_to_lead(0, now_ms, last.0);
        self.compare_tree(0)
    }

    /// A leader has looked at its clock.
    fn follow_clock(&mut self, server: usize) -> Result<(), Violation> {
        let now_ms = self.clocks(server).mono_ms;
        let Some(process) = &self.servers[server].process else { return Ok(()) };
        let applied = process.shared.state.read().last_zxid();
        let replica = process.replica();
        let drains = replica.is_transferring() || replica.zab().is_some_and(Zab::is_restoring);
        if replica.has_parked_requests() {
            self.summary.count_event("steps with parked requests");
        }
        let checks = &mut self.checks.clients;
        checks.stood.insert(server, applied.0);
        for accepted in process.clients.values().filter(|it| it.client.heard_ms() == now_ms) {
            checks.lives.answered(server, now_ms, accepted.client.session());
        }
        if !self.runs_standalone(server) {
            let followed_ms = self.quorum_followed_ms(server);
            self.checks.clients.lives.quorum_followed(
                server,
                now_ms,
                followed_ms,
                self.plan.tick_ms,
            );
        }
        let may_hold_back = self.may_hold_back(server, now_ms, applied);
        let checks = &mut self.checks.clients;
        checks.lives.congestion(server, now_ms, may_hold_back);
        if drains {
            // It proposes nothing any more, and no end of a session.
            return Ok(());
        }
        match self.plan.work.maintenance.expiry_checks {
            1 => checks.lives.none_stays_late(server, now_ms, self.plan.tick_ms),
            _ => checks.lives.none_is_late(server, now_ms, self.plan.tick_ms),
        }
    }

    /// A server that begins to lead has the tree that the history makes.
    fn compare_tree(&self, server: usize) -> Result<(), Violation> {
        let Some(process) = &self.servers[server].process else { return Ok(()) };
        let state = process.shared.state.read();
        match tree::difference(&state, &self.checks.clients.model) {
            None => Ok(()),
            Some(difference) => Err(Rule::CommittedHistory
                .broken(format!("s{} begins to lead, but {difference}", server + 1))),
        }
    }

    /// Is there still something that the leader should delete on its own account, and soon?
    pub fn is_reaping(&self) -> bool {
        let soon = self.plan.work.reap_interval_ms < 10_000;
        let leads = |server: &usize| {
            self.servers[*server].process.as_ref().is_some_and(|process| process.seen.leads())
        };
        soon && (0..self.servers.len()).filter(leads).any(|server| {
            let now_ms = self.clocks(server).wall_ms;
            self.checks.clients.model.overdue(now_ms).is_some()
        })
    }

    /// At the end every server has the tree that the history makes.
    pub fn check_trees(&self) -> Result<(), Violation> {
        for (index, server) in self.servers.iter().enumerate() {
            let Some(process) = &server.process else { continue };
            let state = process.shared.state.read();
            if let Some(difference) = tree::difference(&state, &self.checks.clients.model) {
                return Err(
                    Rule::Durability.broken(format!("at the end, at s{}: {difference}", index + 1))
                );
            }
        }
        Ok(())
    }

    /// A server hands a proposal to its disk.
    pub fn follow_proposal(&mut self, server: usize, proposal: &Proposal) -> Result<(), Violation> {
        let (now, is_standalone) = (self.clocks(server), self.runs_standalone(server));
        let checks = &mut self.checks.clients;
        checks.history.log(proposal.zxid, &proposal.payload);
        let Ok(Payload { header, txn, .. }) = Payload::decode(&proposal.payload) else {
            return Ok(());
        };
        if header.kind == OpCode::CreateSession.code()
            && checks.lives.global.insert(header.client_id)
            && checks.presented.contains_key(&header.client_id)
        {
            self.summary.count_event("local session upgraded");
        }
        let leads = checks.epochs.get(&server) == Some(&proposal.zxid.epoch());
        if !leads && !is_standalone {
            return Ok(());
        }
        let Some(process) = &self.servers[server].process else { return Ok(()) };
        let after = process.shared.state.read().last_zxid().0;
        let before = checks.stood.get(&server).copied().unwrap_or(after);
        checks.prepared_at.insert(proposal.zxid.0, (before, after));
        if !self.plan.features.has_extensions(server) {
            checks.prepared_without_extensions.insert(proposal.zxid.0);
        }
        if checks.lives.is_overdue(server, now.mono_ms, header.client_id) {
            checks.prepared_overdue.insert(proposal.zxid.0);
        }
        if header.time_ms != now.wall_ms {
            return Err(Rule::Semantics.broken(format!(
                "s{} proposes {} at {}, and says {}",
                server + 1,
                proposal.zxid,
                now.wall_ms,
                header.time_ms
            )));
        }
        checks.lives.last_expiry = None;
        checks.session_proposed(server, now.mono_ms, &proposal.payload)?;
        if let Some(session) = checks.lives.last_expiry
            && !self.controls.banned.contains(&session)
        {
            self.check_expiry(server, session)?;
        }
        self.follow_proposed_bytes(proposal.queued_bytes());
        let closes = matches!(txn, Txn::CloseSession { .. } | Txn::CreateSession { timeout_ms: 0 });
        let (zxid, bytes) = (proposal.zxid, proposal.queued_bytes());
        self.checks.leader_roles.proposes(server, zxid, now.mono_ms, bytes, closes);
        self.note(|| {
            let (zxid, session) = (narration::zxid(proposal.zxid), header.client_id);
            let (xid, kind) = (header.cxid, OpCode::from_code(header.kind));
            format!("s{} proposes {zxid}: {kind:?} of {session:#x}, xid {xid}", server + 1)
        });
        if header.kind == OpCode::CloseSession.code() && header.cxid == 0 {
            self.aim_at_expiry(header.client_id);
        } else if matches!(txn, Txn::CreateSession { timeout_ms: 0 }) {
            self.aim_at_ending(header.client_id);
        }
        Ok(())
    }

    /// A learner sends a packet to its leader.
    pub fn follow_packet(&mut self, server: usize, packet: &Packet) {
        let (incarnation, now) = (self.servers[server].incarnation, self.clocks(server));
        match packet.known_kind() {
            _ if is_report(packet) => {}
            _ if is_probe(packet) => return,
            Some(PacketKind::FollowerInfo) => return self.follow_introduction(server),
            Some(PacketKind::Revalidate | PacketKind::Request) => {
                let lives = &mut self.checks.clients.lives;
                if let Some(session) = session_of(packet).or_else(|| new_session_of(packet)) {
                    lives.asks(server, incarnation, session);
                }
                return;
            }
            _ => return,
        }
        let Some(process) = &self.servers[server].process else { return };
        let Some(link) = process.port.leader() else { return };
        if self.conns.get(&link).is_some_and(|conn| conn.open[0]) {
            let clients = process.clients.values().map(|accepted| &accepted.client);
            let connected = clients.map(|client| (client.session(), client.heard_ms()));
            let lives = &mut self.checks.clients.lives;
            lives.reports(link, server, incarnation, now.mono_ms, connected);
        }
    }

    /// A server is about to handle this: what a leader learns of its sessions from it.
    pub fn follow_mail(&mut self, server: usize, zab: Option<&Zab>, mails: &[Mail]) {
        let incarnation = self.servers[server].incarnation;
        let now_ms = self.clocks(server).mono_ms;
        let Some(process) = &mut self.servers[server].process else { return };
        let lives = &mut self.checks.clients.lives;
        process.lease.leader_heard_before_step = process.lease.leader_heard_at;
        let mut pings = 0;
        let mut former = None;
        for mail in mails {
            if let Mail::Port { event: PortEvent::FromLearner(link, packets), .. } = mail {
                packets.iter().for_each(|it| self.checks.leader_roles.receives(server, *link, it));
            }
            match mail {
                Mail::Port { event: PortEvent::FromLeader(packets), .. } => {
                    pings += packets.iter().filter(|packet| is_ping(packet)).count();
                    for session in packets.iter().filter_map(revalidated_session) {
                        lives.asks(server, incarnation, session);
                    }
                    if packets.iter().any(is_ping) {
                        process.lease.leader_heard_at = self.now;
                    }
                }
                Mail::Port { event: PortEvent::FromLearner(link, packets), .. }
                    if !lives.is_leader(server) =>
                {
                    let state = process.shared.state.read();
                    let known =
                        |session| process.port.is_master() && state.session(session).is_some();
                    for _ in packets.iter().filter(|packet| is_report(packet)) {
                        lives.report_arrives_at_master(*link, server, pings, known);
                    }
                    if packets.iter().any(has_deadlines)
                        && let Some(zab) = zab
                        && let Some(observer) = zab.learner(*link)
                    {
                        let master = (server, zab.epoch());
                        lives.relayed_deadlines.insert(master, observer.server as usize - 1);
                    }
                }
                Mail::Port { event: PortEvent::FromLearner(link, packets), .. } => {
                    for packet in packets {
                        match packet.known_kind() {
                            _ if is_report(packet) => lives.report_arrives(*link, server, now_ms),
                            _ if has_deadlines(packet) => {
                                // The network forgets a closed link before its last packets are read.
                                let sender = zab.and_then(|zab| zab.learner(*link));
                                former = sender.zip(zab).map(|(sender, zab)| {
                                    let from = (sender.server as usize - 1, zab.epoch());
                                    *lives.relayed_deadlines.get(&from).unwrap_or(&from.0)
                                });
                            }
                            _ if is_probe(packet) => lives.probe_arrives(*link, server, now_ms),
                            Some(PacketKind::Revalidate) => {
                                if let Some(session) = session_of(packet) {
                                    lives.touched(server, now_ms, session);
                                }
                            }
                            _ => {}
                        }
                    }
                }
                Mail::Input(Input::Connect { session, password, .. })
                    if *password == Some(session_password(*session)) =>
                {
                    match self.controls.banned.contains(session) {
                        true => lives.answered(server, now_ms, *session),
                        false => lives.touched(server, now_ms, *session),
                    }
                    if !lives.is_leader(server) {
                        lives.asks(server, incarnation, *session);
                    }
                }
                _ => {}
            }
        }
        if let Some(former) = former.map(|former| (former, self.clocks(former).mono_ms)) {
            self.summary.count_event("session deadlines passed on");
            self.checks.clients.lives.continue_timeouts((server, now_ms), former);
        }
    }

    /// A server has taken these frames from a client's connection.
    pub fn follow_frames(&mut self, server: usize, conn: ConnId, session: i64, taken: &[u8]) {
        if frames(taken).any(|frame| !matches!(op_of(frame), Some(OpCode::Auth | OpCode::Sasl))) {
            let (incarnation, now) = (self.servers[server].incarnation, self.clocks(server));
            let lives = &mut self.checks.clients.lives;
            lives.heard(conn, server, incarnation, session, now.mono_ms);
        }
    }
}

/// Whether a leader's packet asks for the sessions that the learner has heard.
fn is_ping(packet: &Packet) -> bool {
    packet.known_kind() == Some(PacketKind::Ping) && packet.data.as_deref() != Some(CONFIRMATION)
}

/// Whether a learner's packet answers such a ping.
fn is_report(packet: &Packet) -> bool {
    packet.known_kind() == Some(PacketKind::Ping) && packet.data.is_some()
}

/// The session that a leader's packet confirms.
fn revalidated_session(packet: &Packet) -> Option<i64> {
    let is_reply = packet.known_kind() == Some(PacketKind::Revalidate);
    let reply =
        RevalidateReply::decode(&mut Reader::new(packet.data.as_deref().filter(|_| is_reply)?))
            .ok()?;
    reply.valid.then_some(reply.session)
}

/// Which session a learner asks about.
fn session_of(revalidate: &Packet) -> Option<i64> {
    if revalidate.known_kind() != Some(PacketKind::Revalidate) {
        return None;
    }
    let data = revalidate.data.as_deref().unwrap_or_default();
    RevalidateRequest::from_bytes(data).ok().map(|request| request.session)
}

/// Which session a learner asks its leader to create.
fn new_session_of(request: &Packet) -> Option<i64> {
    let mut reader = Reader::new(request.data.as_deref().unwrap_or_default());
    let session = reader.long().ok()?;
    let _cxid = reader.int().ok()?;
    (reader.int().ok()? == OpCode::CreateSession.code()).then_some(session)
}

fn has_deadlines(packet: &Packet) -> bool {
    packet.kind == DEADLINES && packet.data.as_ref().is_some_and(|data| !data.is_empty())
}
