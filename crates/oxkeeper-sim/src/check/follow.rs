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
use crate::check::ledger::Ledger;
use crate::check::output::{frames, op_of};
use crate::check::{Checks, leaders, tree};
use crate::cluster::Cluster;
use crate::net::ConnId;
use crate::run::Summary;
use crate::server::Mail;
use crate::steps::Step;
use crate::violation::{Rule, Violation};

impl Ledger {
    /// Whether `server` runs, and logs `zxid` as the leader of its epoch or as a standalone server.
    pub fn is_proposer(&self, cluster: &Cluster, server: usize, zxid: Zxid) -> bool {
        let leads = self.clients.epochs.get(&server) == Some(&zxid.epoch());
        cluster.servers[server].is_up() && (leads || cluster.runs_standalone(server))
    }
}

impl Checks {
    /// After each step of a server: what is committed becomes history.
    pub fn follow(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        Step { before, seen, .. }: Step,
        epoch: Epoch,
    ) -> Result<(), Violation> {
        let now_ms = cluster.clocks(server).mono_ms;
        let checks = &mut ledger.clients;
        for entry in ledger.deliveries.committed_since(checks.history.count()) {
            checks.commit(entry.zxid, &ledger.members)?;
        }
        self.leases.follow_expiries(cluster, ledger);
        let delay_ms = if seen.leads() && !before.leads() {
            self.leases.allowed_expiry_delay_ms(cluster)
        } else {
            0
        };
        let checks = &mut ledger.clients;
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
            if cluster.servers[server].is_up() {
                let earliest_ms = now_ms
                    + self.leases.processes[server].apache_elects_at.saturating_sub(cluster.now)
                        / 1000;
                checks.lives.delay_inherited(server, earliest_ms, now_ms + delay_ms);
                let me = (server, cluster.servers[server].incarnation);
                if ledger.leaders.get(&epoch.wrapping_sub(1)) == Some(&me) {
                    checks.lives.continue_timeouts((server, now_ms), (server, now_ms));
                }
                if now_ms < earliest_ms {
                    summary.count_event("expiry delayed after a silent leader");
                }
            }
            checks.epochs.insert(server, epoch);
            // What it has proposed in this very step.
            for payload in checks.history.logged_in(epoch) {
                checks.session_proposed(server, now_ms, &payload)?;
                if !cluster.plan.features.has_extensions(server) {
                    let zxid = Payload::decode(&payload).map(|it| it.header.zxid);
                    checks.prepared_without_extensions.extend(zxid);
                }
            }
            // Another may have led since without its knowing.
            if checks.history.between(begin, i64::MAX).is_empty() {
                compare_tree(cluster, ledger, server)?;
            }
        }
        follow_clock(cluster, ledger, summary, server)
    }

    /// A server hands a proposal to its disk.
    pub fn follow_proposal(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        proposal: &Proposal,
    ) -> Result<(), Violation> {
        let now = cluster.clocks(server);
        let is_proposer = ledger.is_proposer(cluster, server, proposal.zxid);
        let checks = &mut ledger.clients;
        checks.history.log(proposal.zxid, &proposal.payload);
        let Ok(Payload { header, txn, .. }) = Payload::decode(&proposal.payload) else {
            return Ok(());
        };
        if header.kind == OpCode::CreateSession.code()
            && checks.lives.global.insert(header.client_id)
            && checks.presented.contains_key(&header.client_id)
        {
            summary.count_event("local session upgraded");
        }
        let process = cluster.servers[server].process.as_ref();
        let Some(process) = process.filter(|_| is_proposer) else { return Ok(()) };
        let after = process.shared.state.read().last_zxid().0;
        let before = checks.stood.get(&server).copied().unwrap_or(after);
        checks.prepared_at.insert(proposal.zxid.0, (before, after));
        if !cluster.plan.features.has_extensions(server) {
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
            && !ledger.banned.contains(&session)
        {
            self.grey.check_expiry(cluster, ledger, server, session)?;
        }
        self.grey.writes.follow_proposed_bytes(cluster, proposal.queued_bytes());
        let closes = matches!(txn, Txn::CloseSession { .. } | Txn::CreateSession { timeout_ms: 0 });
        let (zxid, bytes) = (proposal.zxid, proposal.queued_bytes());
        ledger.leader_roles.proposes(server, zxid, now.mono_ms, bytes, closes);
        Ok(())
    }

    /// A learner sends a packet to its leader.
    pub fn follow_packet(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        server: usize,
        packet: &Packet,
    ) {
        let (incarnation, now) = (cluster.servers[server].incarnation, cluster.clocks(server));
        match packet.known_kind() {
            _ if is_report(packet) => {}
            _ if is_probe(packet) => return,
            Some(PacketKind::FollowerInfo) => {
                return self.leases.follow_introduction(cluster, server);
            }
            Some(PacketKind::Revalidate | PacketKind::Request) => {
                let lives = &mut ledger.clients.lives;
                if let Some(session) = session_of(packet).or_else(|| new_session_of(packet)) {
                    lives.asks(server, incarnation, session);
                }
                return;
            }
            _ => return,
        }
        let Some(process) = &cluster.servers[server].process else { return };
        let Some(link) = process.port.leader() else { return };
        if cluster.conns.get(&link).is_some_and(|conn| conn.open[0]) {
            let clients = process.clients.values().map(|accepted| &accepted.client);
            let connected = clients.map(|client| (client.session(), client.heard_ms()));
            let lives = &mut ledger.clients.lives;
            lives.reports(link, server, incarnation, now.mono_ms, connected);
        }
    }

    /// A server is about to handle this: what a leader learns of its sessions from it.
    pub fn follow_mail(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        zab: Option<&Zab>,
        mails: &[Mail],
    ) {
        let incarnation = cluster.servers[server].incarnation;
        let now_ms = cluster.clocks(server).mono_ms;
        let Some(process) = &cluster.servers[server].process else { return };
        let lives = &mut ledger.clients.lives;
        self.leases.processes[server].leader_heard_before_step =
            self.leases.processes[server].leader_heard_at;
        let mut pings = 0;
        let mut former = None;
        for mail in mails {
            if let Mail::Port { event: PortEvent::FromLearner(link, packets), .. } = mail {
                packets.iter().for_each(|it| ledger.leader_roles.receives(server, *link, it));
            }
            match mail {
                Mail::Port { event: PortEvent::FromLeader(packets), .. } => {
                    pings += packets.iter().filter(|packet| is_ping(packet)).count();
                    for session in packets.iter().filter_map(revalidated_session) {
                        lives.asks(server, incarnation, session);
                    }
                    if packets.iter().any(is_ping) {
                        self.leases.processes[server].leader_heard_at = cluster.now;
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
                    match ledger.banned.contains(session) {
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
        if let Some(former) = former.map(|former| (former, cluster.clocks(former).mono_ms)) {
            summary.count_event("session deadlines passed on");
            ledger.clients.lives.continue_timeouts((server, now_ms), former);
        }
    }
}

/// The same, of a server without others: what it has applied is committed.
pub fn follow_alone(
    cluster: &Cluster,
    ledger: &mut Ledger,
    summary: &mut Summary,
    server: usize,
    applied: Zxid,
) -> Result<(), Violation> {
    let checks = &mut ledger.clients;
    for zxid in checks.history.logged_until(applied) {
        checks.commit(zxid, &ledger.members)?;
    }
    let serves = cluster.servers[server].process.as_ref().is_some_and(|it| it.seen.serving);
    if serves && !checks.lives.is_leader(server) {
        // A restore has ended.
        let now_ms = cluster.clocks(server).mono_ms;
        ledger.clients.begin_to_lead(server, now_ms, applied.0);
        compare_tree(cluster, ledger, server)?;
    }
    follow_clock(cluster, ledger, summary, server)
}

/// A server without others begins with a history that ends at `last`.
pub fn follow_start_alone(
    cluster: &Cluster,
    ledger: &mut Ledger,
    last: Zxid,
) -> Result<(), Violation> {
    let now_ms = cluster.clocks(0).mono_ms;
    let checks = &mut ledger.clients;
    checks.history.forget_behind(last);
    checks.restores.retain(|zxid, _| *zxid <= last.0);
    for zxid in checks.history.logged_until(last) {
        checks.commit(zxid, &ledger.members)?;
    }
    // Like a new leader, a restarted server owes no deletes to a closeSession of its last run.
    checks.must_repeat = None;
    checks.begin_to_lead(0, now_ms, last.0);
    compare_tree(cluster, ledger, 0)
}

/// A leader has looked at its clock.
fn follow_clock(
    cluster: &Cluster,
    ledger: &mut Ledger,
    summary: &mut Summary,
    server: usize,
) -> Result<(), Violation> {
    let now_ms = cluster.clocks(server).mono_ms;
    let Some(process) = &cluster.servers[server].process else { return Ok(()) };
    let applied = process.shared.state.read().last_zxid();
    let replica = process.replica();
    let drains = replica.is_transferring() || replica.zab().is_some_and(Zab::is_restoring);
    if replica.has_parked_requests() {
        summary.count_event("steps with parked requests");
    }
    let checks = &mut ledger.clients;
    checks.stood.insert(server, applied.0);
    for accepted in process.clients.values().filter(|it| it.client.heard_ms() == now_ms) {
        checks.lives.answered(server, now_ms, accepted.client.session());
    }
    if !cluster.runs_standalone(server) {
        let followed_ms = leaders::quorum_followed_ms(cluster, ledger, server);
        ledger.clients.lives.quorum_followed(server, now_ms, followed_ms, cluster.plan.tick_ms);
    }
    let may_hold_back = leaders::may_hold_back(cluster, ledger, server, now_ms, applied);
    let checks = &mut ledger.clients;
    checks.lives.congestion(server, now_ms, may_hold_back);
    if drains {
        // It proposes nothing any more, and no end of a session.
        return Ok(());
    }
    match cluster.plan.work.maintenance.expiry_checks {
        1 => checks.lives.none_stays_late(server, now_ms, cluster.plan.tick_ms),
        _ => checks.lives.none_is_late(server, now_ms, cluster.plan.tick_ms),
    }
}

/// A server that begins to lead has the tree that the history makes.
fn compare_tree(cluster: &Cluster, ledger: &Ledger, server: usize) -> Result<(), Violation> {
    let Some(process) = &cluster.servers[server].process else { return Ok(()) };
    let state = process.shared.state.read();
    match tree::difference(&state, &ledger.clients.model) {
        None => Ok(()),
        Some(difference) => Err(Rule::CommittedHistory
            .broken(format!("s{} begins to lead, but {difference}", server + 1))),
    }
}

/// A server has taken these frames from a client's connection.
pub fn follow_frames(
    cluster: &Cluster,
    ledger: &mut Ledger,
    server: usize,
    conn: ConnId,
    session: i64,
    taken: &[u8],
) {
    if frames(taken).any(|frame| !matches!(op_of(frame), Some(OpCode::Auth | OpCode::Sasl))) {
        let (incarnation, now) = (cluster.servers[server].incarnation, cluster.clocks(server));
        let lives = &mut ledger.clients.lives;
        lives.heard(conn, server, incarnation, session, now.mono_ms);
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
