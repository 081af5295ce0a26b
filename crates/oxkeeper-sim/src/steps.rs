//! Shows the outputs and the result of each step of a server to the checks, and lets the faults
//! and clients react that wait for such a moment.

use oxkeeper_proto::quorum::{PacketKind, ServerState};
use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_replica::Output;
use oxkeeper_zab::{DiskRequest, PortRequest, Proposal, Zab};

use crate::check::delivery::Entry;
use crate::check::{exact, recovery, roles, tree};
use crate::grey::faults;
use crate::narration;
use crate::server::Seen;
use crate::violation::Violation;
use crate::world::World;

/// What one step has changed in a server.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    /// Its role before the step.
    pub before: Seen,
    /// Its role after the step.
    pub seen: Seen,
    /// The last zxid of its tree.
    pub zxid: Zxid,
    /// The digest of its tree and its sessions.
    pub digest: u64,
    /// Why its last role has ended, in this step or an earlier one.
    pub loss: Option<&'static str>,
}

impl Step {
    /// Why the server has begun an election in this step, if it has.
    pub fn election_cause(&self) -> Option<&'static str> {
        let is_looking = |seen: Seen| seen.state == ServerState::Looking;
        self.loss.filter(|_| !is_looking(self.before) && is_looking(self.seen))
    }
}

impl World<'_> {
    /// Handles an output that `server` is about to perform.
    pub fn observe_output(&mut self, server: usize, output: &Output) -> Result<(), Violation> {
        self.narrate(|cluster| cluster.describe_output(server, output));
        match output {
            Output::Disk(request) => return self.observe_request(server, request),
            Output::Port(PortRequest::StopListening) => self.streams_go_on(server),
            Output::Port(PortRequest::ToLearner(link, packet)) => {
                let me = &self.cluster.servers[server];
                let leads =
                    !me.foreign && me.process.as_ref().is_some_and(|it| !it.port.is_master());
                if packet.known_kind() == Some(PacketKind::NewLeader) {
                    faults::stall_join(self, *link);
                } else if packet.known_kind() == Some(PacketKind::UpToDate)
                    && leads
                    && let Some(epoch) = self.ledger.deliveries.announced(server)
                {
                    self.leader_established(server, epoch)?;
                }
            }
            _ => {}
        }
        self.checks.check_output(&self.cluster, &mut self.ledger, &mut self.summary, server, output)
    }

    /// Handles a request of `server` to its disk.
    pub fn observe_request(
        &mut self,
        server: usize,
        request: &DiskRequest,
    ) -> Result<(), Violation> {
        self.checks.check_request(
            &self.cluster,
            &mut self.ledger,
            &mut self.summary,
            server,
            request,
        )?;
        if let DiskRequest::Append(proposal) = request
            && !self.cluster.servers[server].foreign
        {
            self.trace.mix(&[server as u64, proposal.zxid.0 as u64, Entry::of(proposal).hash]);
            if self.ledger.is_proposer(&self.cluster, server, proposal.zxid) {
                self.observe_proposal(server, proposal);
            }
        }
        Ok(())
    }

    fn observe_proposal(&mut self, server: usize, proposal: &Proposal) {
        let Ok(Payload { header, txn, .. }) = Payload::decode(&proposal.payload) else { return };
        self.note(|| {
            let zxid = narration::zxid(proposal.zxid);
            let kind = OpCode::from_code(header.kind);
            let session = header.client_id;
            format!(
                "s{} proposes {zxid}: {kind:?} of {session:#x}, xid {}",
                server + 1,
                header.cxid
            )
        });
        if header.kind == OpCode::CloseSession.code() && header.cxid == 0 {
            self.aim_at_expiry(header.client_id);
        } else if matches!(txn, Txn::CreateSession { timeout_ms: 0 }) {
            self.aim_at_ending(header.client_id);
        }
    }

    /// Handles the state in which a step has left `server`.
    pub fn observe_step(&mut self, server: usize) -> Result<(), Violation> {
        recovery::check_identity(&self.cluster, server)?;
        self.classify(server);
        let Some(step) = self.record_step(server) else { return Ok(()) };
        recovery::check_founder(&self.cluster, server, step)?;
        if let Some(cause) = step.election_cause() {
            self.summary.count_loss(cause);
            self.note(|| format!("s{} has left its role: {cause}", server + 1));
            if cause == roles::ZXIDS_USED_UP {
                // The next leader gives every session its full time again.
                let quiet = self.cluster.now + self.cluster.plan.quiet_within_us();
                self.cluster.plan.give_up = self.cluster.plan.give_up.max(quiet);
            }
        }
        if step.seen.leads()
            && !step.before.leads()
            && !self.cluster.servers[server].foreign
            && !self.cluster.awaits_member_list()
            && let Some(epoch) = self.cluster.servers[server].zab().map(Zab::epoch)
        {
            self.note(|| format!("s{} leads epoch {epoch}", server + 1));
            self.leader_established(server, epoch)?;
        }
        self.checks.check_step(&self.cluster, &mut self.ledger, &mut self.summary, server, step)?;
        let now_ms = self.cluster.clocks(server).mono_ms;
        if let Some(process) = &mut self.cluster.servers[server].process {
            process.has_heard_of_data |= process.has_mail_of_data && !process.has_mail();
            let checked = process.diagnostics.step(&process.shared, now_ms, &mut self.summary);
            checked.map_err(|broken| broken.by(format_args!("s{}", server + 1)))?;
        }
        // The server may still refuse that client, or delay its reads.
        if exact::offers_inexact_tree(&self.cluster, &self.ledger, server) {
            self.visit(server);
        }
        Ok(())
    }

    /// Notes the role of a server, and adds its tree to the trace.
    fn record_step(&mut self, server: usize) -> Option<Step> {
        let process = self.cluster.servers[server].process.as_mut()?;
        let replica = process.replica();
        let state = replica.zab().map_or(ServerState::Leading, Zab::state);
        let seen = Seen { state, serving: replica.is_serving() };
        let loss = replica.zab().and_then(Zab::last_loss).map(roles::name_of);
        let holds_clients = replica.holds_clients();
        let before = std::mem::replace(&mut process.seen, seen);
        let held_clients = std::mem::replace(&mut process.holds_clients, holds_clients);
        if before != seen || held_clients {
            process.changed_at = self.cluster.now;
        }
        let has_clients = process.clients.values().any(|it| !it.client.is_closing());
        if held_clients && seen.serving && has_clients {
            self.summary.count_event("clients held through an election");
        }
        let state = process.shared.state.read();
        let step =
            Step { before, seen, zxid: state.last_zxid(), digest: tree::digest(&state), loss };
        self.trace.mix(&[self.cluster.now, server as u64, step.zxid.0 as u64, step.digest]);
        Some(step)
    }
}
