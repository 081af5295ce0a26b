//! Learners agree that their leader is silent, and decide whether to keep clients connected.
//!
//! Source: `docs/spec/failover.md`.

use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::quorum::{Notification, ServerState};
use oxkeeper_proto::{Epoch, ServerId};

use super::{Role, Zab};
use crate::election::Vote;
use crate::error::{Lost, Misbehaved};
use crate::{Failover, Hold, LinkId, Output};

impl Zab {
    /// This server's own failover settings.
    pub fn failover(&self) -> Failover {
        self.core.config.failover
    }

    /// The earliest time at which a new leader may start the timeouts of inherited sessions, in ms.
    ///
    /// After a leader went silent, this is when Apache ZooKeeper would have elected a new leader.
    /// Until then, members that missed the election may still answer their clients' pings.
    pub fn expiry_start_ms(&self) -> u64 {
        self.core.expiry_start_ms
    }

    /// The latest time at which a quorum is known to have followed this leader, in ms. No later
    /// leader can have begun before it. With `oxkeeper.leaderTimeout=0`, a connected follower is
    /// assumed to stay for `syncLimit`, as in Apache ZooKeeper.
    ///
    /// The learner on the link `asking` always counts as following, because that learner can check
    /// this itself. Returns `u64::MAX` if no other voter is needed for a quorum.
    pub fn quorum_followed_ms(&self, asking: Option<LinkId>) -> Option<u64> {
        let Role::Leading(leader) = &self.role else { return None };
        leader.quorum_followed_ms(&self.core, asking)
    }

    /// How many epochs ago this server led, if Apache ZooKeeper would not have replaced it yet, and
    /// the present leader is an Oxkeeper server.
    pub fn epochs_since_leadership(&self) -> Option<Epoch> {
        let (core, (epoch, until_ms)) = (&self.core, self.last_leadership?);
        let applies = core.leader.reads_capabilities && core.now_ms < until_ms;
        core.current.checked_sub(epoch).filter(|_| applies)
    }

    /// Notes whether the role that ends is a leadership that Apache ZooKeeper might have continued.
    pub(super) fn note_end_of_leadership(&mut self, lost: &Lost) {
        let core = &self.core;
        if let Role::Leading(leader) = &self.role
            && leader.serving()
        {
            let followed_ms = match lost {
                Lost::NoQuorum => leader.last_followed_ms(core),
                Lost::HandedOver(_) => leader.has_quick_failover(core).then_some(core.now_ms),
                _ => None,
            };
            self.last_leadership = followed_ms.map(|ms| (core.current, core.apache_elects_ms(ms)));
        }
    }

    /// Leader: announces this leader timeout for a while, if it is longer than the present one. Call
    /// it if an earlier leader turns out to be alive, because the cause of its silence may return.
    pub fn raise_leader_timeout(&mut self, timeout_ms: u32) {
        if let Role::Leading(leader) = &mut self.role {
            leader.raise_timeout(&self.core, timeout_ms);
        }
    }

    /// Leader: records that the learner on `link` still followed at `at_ms`.
    pub fn note_followed(&mut self, link: LinkId, at_ms: u64) {
        if let Role::Leading(leader) = &mut self.role
            && let Some(link) = leader.links.get_mut(&link)
        {
            link.echoed(at_ms);
        }
    }

    /// Whether this learner may send a PING with the zxid `UNSOLICITED`.
    pub fn may_report_unsolicited(&self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.serving())
    }

    /// Returns false if this server is a voter without election connections to a quorum. Always
    /// true for an observer, which opens election connections only while it looks for a leader.
    pub fn may_reach_quorum(&self) -> bool {
        let (me, members) = (self.core.config.me, &self.core.members);
        let reaches = |id| id == me || self.election.is_connected(id);
        !members.is_voter(me) || members.is_quorum_of_either(reaches)
    }

    /// Checks the leader's silence. While it exceeds the timeout, each check notifies the voters.
    pub(super) fn check_leader_silence(&mut self, out: &mut Vec<Output>) {
        let Role::Learning(learner) = &mut self.role else { return };
        let was_silent = learner.silence.is_too_long();
        if !learner.silence.check(self.core.now_ms) {
            return;
        }
        let suspects = learner.suspects_leader(&self.core);
        if !was_silent {
            let outlook = match (suspects, self.core.disk_idle()) {
                (true, _) => {
                    "It will be replaced if a majority of the members confirms that".into()
                }
                (false, true) => format!(
                    "This server's recent fsyncs were slow, so it waits for a silence of {} ms",
                    self.core.slow_fsyncs_wait_ms()
                ),
                (false, false) => {
                    "While this server's disk is busy, it waits until syncLimit".into()
                }
            };
            tracing::info!(
                "Leader {} has been silent for {} ms (oxkeeper.leaderTimeout). {outlook}",
                learner.leader,
                learner.silence.timeout_ms
            );
        }
        if !suspects {
            return;
        }
        let vote = Vote {
            leader: learner.leader,
            peer_epoch: self.core.claimed_history().0.into(),
            ..self.vote
        };
        self.election.suspect(&self.core.members, vote, out);
        self.leave_silent_leader(out);
    }

    /// Answers a learner that reports a silent leader, if this server has already left that leader.
    pub(super) fn answer_suspicion(&self, from: ServerId, n: &Notification, out: &mut Vec<Output>) {
        let has_left = match &self.role {
            // This server has no vote to send yet, and the learner will ask again.
            Role::Stopping => false,
            // Send no vote: it would replace this server's own SUSPECTING notification.
            Role::Learning(learner)
                if learner.leader == n.leader && learner.silence.is_too_long() =>
            {
                false
            }
            _ => self.leader() != Some(n.leader) || n.peer_epoch < self.vote.peer_epoch,
        };
        if has_left && self.core.members.contains(from) && !self.abstains() {
            self.election.send_vote(&self.core.members, from, (self.state(), self.vote), out);
        }
    }

    /// Records whether the voter `from` has lost contact with the leader that this server follows.
    pub(super) fn note_suspicion(
        &mut self,
        from: ServerId,
        n: &Notification,
        out: &mut Vec<Output>,
    ) {
        let Role::Learning(learner) = &mut self.role else { return };
        if !self.core.members.is_voter(from) {
            return;
        }
        if n.state == SUSPECTING && n.leader == learner.leader {
            learner.join_suspicion(&self.core);
        }
        if learner.silence.timeout_ms == 0 {
            return;
        }
        let epoch = i64::from(self.core.current);
        let has_lost = match ServerState::from_code(n.state) {
            Some(ServerState::Looking) => true,
            Some(_) => n.leader != learner.leader || learner.leader_epoch() < n.peer_epoch,
            None => n.state == SUSPECTING && epoch <= n.peer_epoch,
        };
        if has_lost {
            // The report expires after half the timeout, in which the sender repeats it five times.
            learner.lost_by.insert(from, self.core.now_ms + learner.silence.timeout_ms / 2);
            self.leave_silent_leader(out);
        } else {
            learner.lost_by.remove(&from);
        }
    }

    /// If this server suspects the leader, delays the expiry of sessions. Ends the role if a quorum
    /// has lost the leader too.
    fn leave_silent_leader(&mut self, out: &mut Vec<Output>) {
        let (Role::Learning(learner), core) = (&self.role, &mut self.core) else { return };
        if !learner.suspects_leader(core) {
            return;
        }
        core.delay_expiry(core.apache_elects_ms(learner.last_packet_ms()));
        let has_lost = |id| {
            id == core.config.me || learner.lost_by.get(&id).is_some_and(|ms| core.now_ms <= *ms)
        };
        if core.members.is_quorum(has_lost) {
            let (leader, ms) = (learner.leader, learner.silence.timeout_ms);
            self.election.set_silent(Some(leader));
            self.end_role(Lost::LeaderSilent { leader, ms }, out);
        }
    }

    /// How long clients may stay connected after the role ends for the reason `lost`. `None` if
    /// they may not wait for an election. The caller must check that the role was serving clients.
    pub(super) fn hold_after(&self, lost: &Lost) -> Option<Hold> {
        let (core, sync_limit_ms) = (&self.core, self.sync_limit_ms());
        let is_disk_stalled =
            core.unflushed.oldest().is_some_and(|it| it.at_ms + sync_limit_ms / 2 <= core.now_ms);
        let (limit_ms, follows_silence) = match (&self.role, lost) {
            // The next role must wait for the disk, so the clients are better off elsewhere.
            (Role::Learning(_), Lost::LeaderClosed(_)) if is_disk_stalled => return None,
            (
                Role::Learning(learner),
                Lost::LeaderClosed(_)
                | Lost::LeaderSilent { .. }
                | Lost::Leader { error: Misbehaved::Silent(_), .. },
            ) => (learner.deadline_ms(), learner.silence.is_too_long()),
            (Role::Leading(leader), Lost::NoQuorum) => {
                let followed_ms = leader.last_followed_ms(core)?;
                // With a long tick, the pause between two pings can pass for a silence.
                (followed_ms + sync_limit_ms, followed_ms + core.config.tick_ms / 2 <= core.now_ms)
            }
            (Role::Leading(_), Lost::ZxidsUsedUp | Lost::PromisedNewer { .. }) => {
                (core.now_ms + sync_limit_ms, false)
            }
            _ => return None,
        };
        let hold_ms = core.config.failover.hold_ms;
        let until_ms = if follows_silence { limit_ms } else { limit_ms.min(core.now_ms + hold_ms) };
        (hold_ms > 0 && core.leader.move_records && core.now_ms < until_ms)
            .then_some(Hold { until_ms, follows_silence })
    }
}
