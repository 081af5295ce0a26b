//! Injects and repairs faults of servers and of the network.

use oxkeeper_proto::identity::EnsembleId;
use oxkeeper_zab::IdentityAtStart;

use super::*;

impl World {
    pub fn start(&mut self, id: ServerId) {
        self.starts += 1;
        let (now, fresh, with_id) =
            (self.now, EnsembleId(self.starts), self.with_ids.contains(&id));
        let server = self.mut_server(id);
        if server.zab.is_some() {
            return;
        }
        let Disk { identity, recover, has_znodes, .. } = &server.disk;
        server.config.members.identity =
            with_id.then(|| IdentityAtStart { stored: identity.clone(), fresh, recover: *recover });
        server.config.members.has_znodes = with_id && *has_znodes;
        let (tree, history) = server.disk.start(server.config.commit_log_count);
        if let Some(logged) = tree.iter().rev().find_map(Proposal::members) {
            server.config.members.recover(logged);
        }
        server.tree = tree;
        let mut out = Vec::new();
        let epochs = Epochs { accepted: server.disk.accepted, current: server.disk.current };
        server.zab = Some(Zab::new(server.config.clone(), epochs, history, now, &mut out));
        self.trace.note(format!("{id} starts"));
        self.perform(id, out);
        self.election_links();
    }

    /// Ends the process; what was not flushed is lost.
    pub fn crash(&mut self, id: ServerId) {
        if !self.is_up(id) {
            return;
        }
        self.trace.note(format!("{id} crashes"));
        let server = self.mut_server(id);
        server.zab = None;
        server.disk.queue.clear();
        server.forget();
        server.connecting = None;
        server.my_link = None;
        self.check.stopped(id);
        self.slots.retain(|(from, to), _| *from != id && *to != id);
        self.break_links(|link| link.learner == id || link.leader == id);
        self.election_links();
    }

    /// A crash after which the server has an empty disk. Returns the old one.
    pub fn lose_disk(&mut self, id: ServerId) -> Disk {
        self.crash(id);
        self.check.lost_disk(id);
        self.last_sent.retain(|(from, _), _| *from != id);
        let server = self.mut_server(id);
        server.config.members.voted = Voted::default();
        std::mem::take(&mut server.disk)
    }

    /// A crash after which the log ends at `keep`, although more was durable.
    pub fn lose_tail(&mut self, id: ServerId, keep: Zxid) {
        self.crash(id);
        self.mut_server(id).disk.lose_tail(keep);
        self.trace.note(format!("{id} has lost what its log had behind {}", trace::show(keep)));
    }

    pub fn partition(&mut self, a: ServerId, b: ServerId) {
        self.cut.insert(pair(a, b));
        self.trace.note(format!("{a} and {b} are parted"));
        self.slots.remove(&(a, b));
        self.slots.remove(&(b, a));
        self.break_links(|link| pair(link.learner, link.leader) == pair(a, b));
        self.election_links();
    }

    pub fn isolate(&mut self, id: ServerId) {
        for other in self.ids() {
            if other != id {
                self.partition(id, other);
            }
        }
    }

    /// Forges votes from all servers for `leader`, whatever its history. The protocol's safety must
    /// not depend on the election.
    pub fn forge_votes(&mut self, leader: ServerId, round: i64) {
        self.trace.note(format!("all are told to elect {leader}"));
        for from in self.ids() {
            for to in self.ids() {
                if from != to && self.can_talk(from, to) {
                    let notification = alone::vote(
                        ServerState::Looking,
                        leader,
                        Zxid::new(1_000, 0),
                        round,
                        1_000,
                    );
                    self.input(to, Input::Notified { from, notification });
                }
            }
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        self.trace.note("all can talk".to_owned());
        self.election_links();
    }

    /// Breaks links and drops their packets in flight. Each end notices that in a later step.
    fn break_links(&mut self, broken: impl Fn(&Link) -> bool) {
        for link in self.links.values_mut().filter(|link| broken(link)) {
            link.to_leader.clear();
            link.to_learner.clear();
            link.to_leader.push_back(Message::Closed);
            link.to_learner.push_back(Message::Closed);
        }
        for (id, server) in &self.servers {
            if server.zab.is_none() {
                for link in self.links.values_mut() {
                    link.learner_open &= link.learner != *id;
                    link.leader_open &= link.leader != *id;
                }
            }
        }
    }

    /// Opens and closes election connections to match the current partitions and crashes.
    fn election_links(&mut self) {
        if self.mute_links {
            return;
        }
        let ids = self.ids();
        for &a in &ids {
            for &b in &ids {
                if a >= b {
                    continue;
                }
                let up = self.can_talk(a, b);
                if up == self.election_links.contains(&(a, b)) {
                    continue;
                }
                if up {
                    self.election_links.insert((a, b));
                } else {
                    self.election_links.remove(&(a, b));
                }
                for (me, peer) in [(a, b), (b, a)] {
                    if self.is_up(me) {
                        self.input(me, Input::ElectionLink { peer, up });
                        if up && let Some(last) = self.last_sent.get(&(me, peer)) {
                            self.slots.entry((me, peer)).or_insert(last.clone());
                        }
                    }
                }
            }
        }
    }
}
