//! When sessions may end on the servers' own account.
//!
//! A leader may close a session only when it has not been told, for longer than the session's timeout by
//! its own clock, that its client was heard; and must within a tick then. It is told by its own
//! connections, by a client that turns to it or (revalidation) to a learner of it, by the creation of the
//! session, and by each answer of a learner to a ping, which speaks of all that the learner has heard
//! since its last one. To a new leader all sessions are as if just heard, or are heard later
//! after a silent leader. A session may also get its timeout from the last probe of a silent learner.
//! A former leader that returns in time passes on what it knew, and the timeouts continue from there.
//! Source: `docs/spec/client-protocol.md` 2.9.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use oxkeeper_proto::Epoch;

use crate::net::ConnId;
use crate::violation::{Rule, Violation};

/// Slack of the upper bound, in ms: clocks count in whole ones.
const SLACK_MS: u64 = 3;
/// What a learner heard so shortly before its last report it may report once more, in ms.
const REPORTED_TWICE_MS: u64 = 2;
/// The answer of a leader about a session, or the session itself, may come behind so many reports.
const ANSWERED_AFTER: u32 = 12;
/// The most steps that a leader may need for its overdue sessions if it checks one in each step.
const MAX_EXPIRY_STEPS: usize = 64;

#[derive(Clone, Copy, Debug)]
struct Life {
    /// The leader knows since then, for sure.
    known_ms: u64,
    /// The previous value of `known_ms`.
    known_before_ms: u64,
    /// As `known_ms`, but 0 if the leader has only inherited the session.
    heard_ms: u64,
    /// It may have been told as late as this.
    perhaps_ms: u64,
    /// Apache ZooKeeper would not have started the timeout of this inherited session earlier.
    inherited_ms: u64,
    /// Until then its client may have been locked out, because the leader heard no quorum.
    locked_out_ms: u64,
    /// The shortest timeout that the leader may use.
    timeout_ms: u64,
    /// The longest timeout that the leader may use.
    longest_ms: u64,
    closing: bool,
    /// It is being closed in steps, and its closeSession is still to come.
    in_steps: bool,
    /// Its timeout has ended, and its expiry may still be waiting to be proposed.
    overdue: bool,
    /// The number of the leader's steps without congestion after which that is no longer so.
    overdue_steps: usize,
}

/// A client's connection to a learner.
#[derive(Clone, Copy, Debug)]
struct Heard {
    server: usize,
    incarnation: u64,
    session: i64,
    at_ms: u64,
    /// Not told the leader yet.
    news: bool,
    ended: bool,
}

/// A session that a learner has asked its leader about.
#[derive(Clone, Copy, Debug)]
struct Asked {
    session: i64,
    /// So many since.
    reports: u32,
    /// It may be reported once more until then.
    until_ms: u64,
}

/// An answer to a ping, on its way.
#[derive(Debug)]
struct Report {
    news: Vec<i64>,
    repeated: Vec<i64>,
}

/// Signs of life and where they are known.
#[derive(Debug, Default)]
pub struct Lives {
    /// By server that leads: sessions.
    leaders: BTreeMap<usize, BTreeMap<i64, Life>>,
    /// The same for each former leader, as of the end of its role.
    former: BTreeMap<usize, BTreeMap<i64, Life>>,
    heard: BTreeMap<ConnId, Heard>,
    /// Sessions that a learner has asked its leader about, or for: once the answer is there, their clients count as heard, also of a connection that is let go before the next report.
    asked: BTreeMap<(usize, u64), Vec<Asked>>,
    /// When each server reported last.
    reported: BTreeMap<(usize, u64), u64>,
    /// By link from a learner to its leader.
    reports: BTreeMap<ConnId, VecDeque<Report>>,
    /// For each leader and link, when its lease probes arrived.
    probes: BTreeMap<usize, BTreeMap<ConnId, Vec<u64>>>,
    /// For each leader, when a quorum was last known to follow it.
    followed_ms: BTreeMap<usize, u64>,
    /// Sessions whose end was proposed, or may be waiting to be proposed.
    pub ending: BTreeSet<i64>,
    /// The ends that an operator has asked of a server, which may begin to lead in the same step.
    early_ends: BTreeSet<(usize, i64)>,
    /// The session whose expiry was proposed last.
    pub last_expiry: Option<i64>,
    /// The sessions of which a leader may have heard since the rule about dead clients last looked.
    pub newly_touched: BTreeSet<i64>,
    /// The shortest and the longest timeout with which each session was resumed, in ms.
    renegotiated: BTreeMap<i64, (u64, u64)>,
    /// Leaders that had a reason to hold proposals back after their last step.
    congested: BTreeSet<usize>,
    /// For each leader, the milliseconds in a row in which it ran and had an overdue session.
    late_at: BTreeMap<usize, BTreeSet<u64>>,
    /// Sessions whose creation was proposed. All others are local sessions.
    pub global: BTreeSet<i64>,
    /// Reports of observers that each observer master has yet to pass on, each with the number of
    /// its own reports that come before.
    relayed: BTreeMap<usize, Vec<(usize, Report)>>,
    /// For each observer master and epoch, the former leader whose deadlines it has passed on.
    pub relayed_deadlines: BTreeMap<(usize, Epoch), usize>,
}

impl Lives {
    /// A leader begins to serve with these sessions and timeouts.
    pub fn leads(
        &mut self,
        server: usize,
        now_ms: u64,
        sessions: impl Iterator<Item = (i64, i32)>,
    ) {
        let mut lives = BTreeMap::new();
        for (session, timeout_ms) in sessions {
            let in_steps = timeout_ms == 0;
            let mut life = Life::new(now_ms, timeout_ms);
            life.allow(self.renegotiated.get(&session));
            lives.insert(session, Life { closing: in_steps, in_steps, heard_ms: 0, ..life });
            self.ending.extend(in_steps.then_some(session));
        }
        self.leaders.insert(server, lives);
        self.probes.remove(&server);
        self.followed_ms.remove(&server);
        for (_, session) in Vec::from_iter(self.early_ends.extract_if(.., |it| it.0 == server)) {
            self.may_end(server, session);
        }
    }

    /// The timeouts of the sessions that a new leader has inherited start within these times.
    pub fn delay_inherited(&mut self, server: usize, earliest_ms: u64, latest_ms: u64) {
        for (_, life) in self.leaders.get_mut(&server).into_iter().flatten() {
            life.inherited_ms = earliest_ms;
            life.perhaps_ms = life.perhaps_ms.max(latest_ms);
        }
    }

    /// Notes after a leader's step when a quorum last followed it. If none has answered for about
    /// half of a session's timeout, and its client was alive before, the timeout may start again.
    pub fn quorum_followed(&mut self, server: usize, now_ms: u64, at_ms: u64, tick_ms: u64) {
        // A leader that is a quorum by itself is no quorum while its process is paused.
        let at_ms = at_ms.min(now_ms);
        let known_ms = self.followed_ms.entry(server).or_insert(at_ms);
        let since_ms = std::mem::replace(known_ms, at_ms.max(now_ms.min(*known_ms)));
        let gap_ms = now_ms.saturating_sub(since_ms);
        if gap_ms <= tick_ms / 3 {
            return;
        }
        for (_, life) in self.leaders.get_mut(&server).into_iter().flatten() {
            let was_alive = since_ms <= life.perhaps_ms + life.longest_ms * 2 / 3 + tick_ms;
            if was_alive && life.timeout_ms / 2 <= gap_ms + tick_ms / 2 {
                life.locked_out_ms = now_ms;
            }
        }
    }

    /// A leader takes a lease probe from a link.
    pub fn probe_arrives(&mut self, link: ConnId, server: usize, now_ms: u64) {
        self.probes.entry(server).or_default().entry(link).or_default().push(now_ms);
    }

    /// The last probe of any learner that fell silent before the client's next ping was overdue.
    fn last_probe_before_silence(&self, server: usize, life: &Life, tick_ms: u64) -> u64 {
        let overdue_ms = life.perhaps_ms + life.longest_ms * 2 / 3 + tick_ms;
        let links = self.probes.get(&server).into_iter().flat_map(BTreeMap::values);
        let silences = links.filter_map(|times| {
            let is_last = |at: &usize| {
                times.get(at + 1).is_none_or(|next| times[*at] + life.timeout_ms / 3 <= *next)
            };
            (0..times.partition_point(|ms| *ms <= overdue_ms)).rfind(is_last).map(|at| times[at])
        });
        silences.max().unwrap_or(0)
    }

    /// Whether the server serves as a leader.
    pub fn is_leader(&self, server: usize) -> bool {
        self.leaders.contains_key(&server)
    }

    /// A leader's role has ended in the step at `now_ms`, perhaps before it read that step's reports.
    pub fn doubt_last_step(&mut self, server: usize, now_ms: u64) {
        for (_, life) in self.leaders.get_mut(&server).into_iter().flatten() {
            if life.known_ms == now_ms {
                life.known_ms = life.known_before_ms;
            }
        }
    }

    /// It does not lead any more.
    pub fn leads_no_more(&mut self, server: usize) {
        self.former.extend(self.leaders.remove_entry(&server));
    }

    /// A leader gets the deadlines of a former one. Each comes with the time on its own clock.
    pub fn continue_timeouts(
        &mut self,
        (server, now_ms): (usize, u64),
        (former, former_ms): (usize, u64),
    ) {
        let (Some(lives), Some(earlier)) =
            (self.leaders.get_mut(&server), self.former.get(&former))
        else {
            return;
        };
        let convert = |ms: u64| (now_ms + ms).saturating_sub(former_ms + SLACK_MS);
        for (session, life) in lives {
            let Some(earlier) = earlier.get(session) else { continue };
            // A later heartbeat does not revive a session whose expiry was only waiting its turn.
            let known_ms = if earlier.overdue { 0 } else { convert(earlier.known_ms) };
            life.known_ms = life.known_ms.min(known_ms).max(life.heard_ms);
            // The former leader may have extended the timeout up to its return.
            life.locked_out_ms = life.locked_out_ms.max(now_ms).max(convert(earlier.perhaps_ms));
            life.inherited_ms = life.inherited_ms.min(convert(earlier.inherited_ms));
        }
    }

    /// A leader has answered a handshake, which may count as a sign of life.
    pub fn answered(&mut self, server: usize, now_ms: u64, session: i64) {
        self.touch(server, now_ms, session, false);
    }

    /// A server's role has ended. It may tell its next leader what it has not reported yet, but
    /// need not.
    pub fn serves_no_more(&mut self, server: usize) {
        let ended: Vec<_> = self.heard.extract_if(.., |_, heard| heard.server == server).collect();
        for (_, heard) in ended {
            // The first report may repeat a client that has disconnected since the last report.
            let reports = if heard.news { 0 } else { ANSWERED_AFTER };
            let asked = Asked { session: heard.session, reports, until_ms: 0 };
            self.asked.entry((server, heard.incarnation)).or_default().push(asked);
        }
        for (_, report) in self.relayed.get_mut(&server).into_iter().flatten() {
            report.repeated.append(&mut report.news);
        }
    }

    /// A leader proposes a new session.
    pub fn created(&mut self, server: usize, now_ms: u64, session: i64, timeout_ms: i32) {
        if let Some(lives) = self.leaders.get_mut(&server) {
            let mut life = Life::new(now_ms, timeout_ms);
            life.allow(self.renegotiated.get(&session));
            lives.insert(session, life);
        }
    }

    /// A client asks a server that grants `timeout_ms` to resume its session. A leader may or may
    /// not learn of that; [`Rule::LiveSession`] says when it must.
    pub fn renegotiates(&mut self, session: i64, timeout_ms: i32) {
        let ms = timeout_ms as u64;
        let range = self.renegotiated.entry(session).or_insert((ms, ms));
        *range = (range.0.min(ms), range.1.max(ms));
        for life in self.leaders.values_mut().filter_map(|lives| lives.get_mut(&session)) {
            life.allow(Some(range));
        }
    }

    /// The sessions whose end a leader has not proposed, each with its longest timeout in ms.
    pub fn open_sessions(&self, server: usize) -> impl Iterator<Item = (i64, u64)> {
        let lives = self.leaders.get(&server).into_iter().flatten();
        lives.filter(|(_, life)| !life.closing).map(|(session, life)| (*session, life.longest_ms))
    }

    /// A leader learns that a session's client was heard.
    pub fn touched(&mut self, server: usize, now_ms: u64, session: i64) {
        self.touch(server, now_ms, session, true);
    }

    fn touch(&mut self, server: usize, now_ms: u64, session: i64, for_sure: bool) {
        let lives = self.leaders.get_mut(&server);
        if let Some(life) = lives.and_then(|lives| lives.get_mut(&session)) {
            life.perhaps_ms = life.perhaps_ms.max(now_ms);
            self.newly_touched.insert(session);
            // A client that returns after its session has rightly expired cannot revive it.
            if for_sure && !life.closing {
                if life.known_ms < now_ms {
                    life.known_before_ms = life.known_ms;
                }
                life.known_ms = life.known_ms.max(now_ms);
                life.heard_ms = life.known_ms;
            }
        }
    }

    /// A server has taken a request of this session from that connection.
    pub fn heard(
        &mut self,
        conn: ConnId,
        server: usize,
        incarnation: u64,
        session: i64,
        now_ms: u64,
    ) {
        if self.leaders.contains_key(&server) {
            return self.touched(server, now_ms, session);
        }
        let heard = Heard { server, incarnation, session, at_ms: now_ms, news: true, ended: false };
        self.heard.insert(conn, heard);
    }

    /// A learner asks its leader about a session, or for a new one.
    pub fn asks(&mut self, server: usize, incarnation: u64, session: i64) {
        self.asked.entry((server, incarnation)).or_default().push(Asked {
            session,
            reports: 0,
            until_ms: 0,
        });
    }

    /// A client's connection has ended.
    pub fn ended(&mut self, conn: ConnId) {
        if let Some(heard) = self.heard.get_mut(&conn) {
            heard.ended = true;
        }
    }

    /// A learner answers a ping on its link. `connected`: the sessions that it serves, and when it heard of
    /// each; that a session was opened or resumed there it may report as well.
    pub fn reports(
        &mut self,
        link: ConnId,
        server: usize,
        incarnation: u64,
        now_ms: u64,
        connected: impl Iterator<Item = (i64, u64)>,
    ) {
        let last = self.reported.insert((server, incarnation), now_ms).unwrap_or(0);
        // The first report to a leader may repeat or omit what the learner heard before.
        let first = !self.reports.contains_key(&link);
        // A connection without a session waits for its handshake, and is reported meanwhile.
        let mut has_handshake = false;
        let connected = connected.inspect(|(session, _)| has_handshake |= *session == 0);
        let recent =
            connected.filter(|(_, heard_ms)| first || last <= heard_ms + REPORTED_TWICE_MS);
        let repeated = recent.map(|(session, _)| session).collect();
        let mut report = Report { news: Vec::new(), repeated };
        if let Some(asked) = self.asked.get_mut(&(server, incarnation)) {
            report.repeated.extend(asked.iter().map(|asked| asked.session));
            asked.retain_mut(|asked| {
                asked.reports += u32::from(!has_handshake);
                if asked.reports <= ANSWERED_AFTER {
                    asked.until_ms = now_ms + REPORTED_TWICE_MS;
                }
                now_ms <= asked.until_ms
            });
        }
        for heard in self.heard.values_mut() {
            if (heard.server, heard.incarnation) != (server, incarnation) {
                continue;
            }
            if std::mem::take(&mut heard.news) && !first {
                report.news.push(heard.session);
            } else if last <= heard.at_ms + REPORTED_TWICE_MS {
                report.repeated.push(heard.session);
            }
        }
        if let Some(relayed) = self.relayed.get_mut(&server) {
            relayed.retain_mut(|(before, observed)| {
                if let Some(fewer) = before.checked_sub(1) {
                    *before = fewer;
                    return true;
                }
                report.repeated.append(&mut observed.repeated);
                let list = if first { &mut report.repeated } else { &mut report.news };
                list.append(&mut observed.news);
                false
            });
        }
        let recent = |heard: &Heard| now_ms <= heard.at_ms + REPORTED_TWICE_MS;
        self.heard.retain(|_, heard| !heard.ended || heard.server != server || recent(heard));
        self.reports.entry(link).or_default().push_back(report);
    }

    /// A leader takes the next answer to a ping from a link.
    pub fn report_arrives(&mut self, link: ConnId, server: usize, now_ms: u64) {
        let Some(report) = self.reports.get_mut(&link).and_then(VecDeque::pop_front) else {
            return;
        };
        for session in report.news {
            self.touch(server, now_ms, session, true);
        }
        for session in report.repeated {
            self.touch(server, now_ms, session, false);
        }
    }

    /// An observer master takes the next answer to a ping from a link. It passes on the sessions
    /// that it knows, after it has answered `pings` pings of its leader that arrived earlier.
    pub fn report_arrives_at_master(
        &mut self,
        link: ConnId,
        server: usize,
        pings: usize,
        known: impl Fn(i64) -> bool,
    ) {
        let Some(mut report) = self.reports.get_mut(&link).and_then(VecDeque::pop_front) else {
            return;
        };
        report.repeated.extend(report.news.extract_if(.., |session| !known(*session)));
        self.relayed.entry(server).or_default().push((pings, report));
    }

    /// A leader proposes the end of a session; `own_account`: nobody has asked for it.
    pub fn ends(
        &mut self,
        server: usize,
        now_ms: u64,
        session: i64,
        own_account: bool,
    ) -> Result<(), Violation> {
        self.ending.insert(session);
        let Some(lives) = self.leaders.get_mut(&server) else { return Ok(()) };
        let Some(life) = lives.get_mut(&session) else {
            // A client may ask for an end that came already.
            return match own_account {
                false => Ok(()),
                true => Err(Rule::Sessions.broken(format!(
                    "s{} lets {session:#x} expire, which is no session",
                    server + 1
                ))),
            };
        };
        if std::mem::take(&mut life.in_steps) {
            return Ok(());
        }
        if own_account && !life.overdue && now_ms <= life.known_ms + life.timeout_ms {
            return Err(Rule::Sessions.broken(format!(
                "s{} lets {session:#x} expire {} ms after it was heard; its timeout is {} ms",
                server + 1,
                now_ms - life.known_ms,
                life.timeout_ms
            )));
        }
        if own_account && !life.overdue && now_ms <= life.inherited_ms + life.timeout_ms {
            return Err(Rule::ExpiryDelay.broken(format!(
                "s{} lets {session:#x} expire at least {} ms earlier than Apache ZooKeeper would",
                server + 1,
                life.inherited_ms + life.timeout_ms - now_ms
            )));
        }
        if own_account && life.closing {
            return Err(Rule::Sessions
                .broken(format!("s{} lets {session:#x} expire a second time", server + 1)));
        }
        life.closing = true;
        self.last_expiry = own_account.then_some(session);
        Ok(())
    }

    /// An operator asks a leader to end a session before its timeout.
    pub fn may_end(&mut self, server: usize, session: i64) {
        if let Some(life) = self.leaders.get_mut(&server).and_then(|it| it.get_mut(&session)) {
            life.overdue = true;
            life.overdue_steps = usize::MAX;
            self.ending.insert(session);
        } else {
            self.early_ends.insert((server, session));
        }
    }

    /// A leader has begun to close a session in steps, which [`Self::ends`] has checked.
    pub fn ends_in_steps(&mut self, server: usize, session: i64) {
        let lives = self.leaders.get_mut(&server);
        lives
            .and_then(|lives| lives.get_mut(&session))
            .into_iter()
            .for_each(|it| it.in_steps = true);
    }

    /// Whether this leader is closing a session in steps.
    pub fn closes_in_steps(&self, server: usize) -> bool {
        self.leaders.get(&server).is_some_and(|lives| lives.values().any(|life| life.in_steps))
    }

    /// Notes after each step of a leader whether it has a reason to hold proposals back. Expiries
    /// and revalidations then wait with the requests. Without one, an expiry takes only a few steps.
    pub fn congestion(&mut self, server: usize, now_ms: u64, is_congested: bool) {
        let was_congested = self.congested.remove(&server);
        self.congested.extend(is_congested.then_some(server));
        for (session, life) in self.leaders.get_mut(&server).into_iter().flatten() {
            if life.has_timed_out(now_ms) {
                life.overdue_steps = life.overdue_steps.max(MAX_EXPIRY_STEPS);
                self.ending.insert(*session);
            }
            if is_congested || was_congested {
                life.perhaps_ms = life.perhaps_ms.max(now_ms);
            } else {
                life.overdue_steps = life.overdue_steps.saturating_sub(1);
            }
            life.overdue = life.overdue_steps > 0;
        }
    }

    /// Whether this leader may have decided on the expiry of a session.
    pub fn is_overdue(&self, server: usize, now_ms: u64, session: i64) -> bool {
        let life = self.leaders.get(&server).and_then(|lives| lives.get(&session));
        life.is_some_and(|life| life.overdue || life.has_timed_out(now_ms))
    }

    /// As [`Self::none_is_late`], for a leader that checks only one session in each millisecond.
    /// After a pause of its process, it needs several steps to catch up.
    pub fn none_stays_late(
        &mut self,
        server: usize,
        now_ms: u64,
        tick_ms: u64,
    ) -> Result<(), Violation> {
        let verdict = self.none_is_late(server, now_ms, tick_ms);
        let late_at = self.late_at.entry(server).or_default();
        if verdict.is_ok() {
            late_at.clear();
        } else {
            late_at.insert(now_ms);
        }
        if late_at.len() > MAX_EXPIRY_STEPS { verdict } else { Ok(()) }
    }

    /// A leader has looked at its clock: no session is overdue. Beside the tick that it may take to see it, a
    /// learner that lets a connection go may tell once more, at its next answer, what it has told of it.
    pub fn none_is_late(&self, server: usize, now_ms: u64, tick_ms: u64) -> Result<(), Violation> {
        let Some(lives) = self.leaders.get(&server) else { return Ok(()) };
        for (session, life) in lives {
            let is_late = |from_ms| from_ms + life.longest_ms + 2 * tick_ms + SLACK_MS < now_ms;
            if !life.closing
                && is_late(life.perhaps_ms.max(life.locked_out_ms))
                && is_late(self.last_probe_before_silence(server, life, tick_ms))
            {
                return Err(Rule::Sessions.broken(format!(
                    "s{} keeps {session:#x} for {} ms without a sign of life; its timeout is {} ms",
                    server + 1,
                    now_ms - life.perhaps_ms,
                    life.timeout_ms
                )));
            }
        }
        Ok(())
    }
}

impl Life {
    fn has_timed_out(&self, now_ms: u64) -> bool {
        self.known_ms.max(self.inherited_ms) + self.timeout_ms < now_ms
    }

    /// Widens the range of timeouts that the leader may use.
    fn allow(&mut self, range_ms: Option<&(u64, u64)>) {
        if let Some((shortest_ms, longest_ms)) = range_ms {
            self.timeout_ms = self.timeout_ms.min(*shortest_ms);
            self.longest_ms = self.longest_ms.max(*longest_ms);
        }
    }

    fn new(now_ms: u64, timeout_ms: i32) -> Life {
        let timeout_ms = timeout_ms.max(0) as u64;
        Life {
            known_ms: now_ms,
            heard_ms: now_ms,
            known_before_ms: now_ms,
            inherited_ms: 0,
            locked_out_ms: 0,
            perhaps_ms: now_ms,
            timeout_ms,
            longest_ms: timeout_ms,
            closing: false,
            in_steps: false,
            overdue: false,
            overdue_steps: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: usize = 0;
    const FOLLOWER: usize = 1;

    fn led() -> Lives {
        let mut lives = Lives::default();
        lives.leads(LEADER, 1_000, [(7, 400)].into_iter());
        lives
    }

    #[test]
    fn an_inherited_session_gets_its_timeout_after_the_delay() {
        let mut lives = led();
        lives.delay_inherited(LEADER, 1_500, 1_600);
        assert!(lives.none_is_late(LEADER, 2_200, 100).is_ok());
        assert!(lives.none_is_late(LEADER, 2_300, 100).is_err());
        assert_eq!(lives.ends(LEADER, 1_900, 7, true).unwrap_err().rule, Rule::ExpiryDelay);
        assert!(lives.ends(LEADER, 1_901, 7, true).is_ok());
    }

    #[test]
    fn a_timeout_continues_where_the_former_leader_has_left_it() {
        let mut lives = led();
        lives.leads_no_more(LEADER);
        lives.leads(FOLLOWER, 5_200, [(7, 400)].into_iter());
        assert!(lives.ends(FOLLOWER, 5_401, 7, true).is_err());
        lives.continue_timeouts((FOLLOWER, 5_300), (LEADER, 1_300));
        assert!(lives.ends(FOLLOWER, 5_390, 7, true).is_err());
        assert!(lives.ends(FOLLOWER, 5_401, 7, true).is_ok());
    }

    #[test]
    fn a_handshake_after_the_expiry_does_not_bind_the_next_leader() {
        for has_expired in [false, true] {
            let mut lives = led();
            if has_expired {
                lives.ends(LEADER, 1_401, 7, true).unwrap();
            }
            lives.touched(LEADER, 1_450, 7);
            lives.leads_no_more(LEADER);
            lives.leads(FOLLOWER, 1_500, [(7, 400)].into_iter());
            lives.continue_timeouts((FOLLOWER, 1_550), (LEADER, 1_550));
            assert_eq!(lives.ends(FOLLOWER, 1_600, 7, true).is_ok(), has_expired);
        }
    }

    #[test]
    fn only_a_silent_learner_extends_a_session() {
        let is_kept = |last_probe_ms: u64| {
            let mut lives = led();
            (1_000..=last_probe_ms).step_by(25).for_each(|ms| lives.probe_arrives(9, LEADER, ms));
            lives.none_is_late(LEADER, 1_700, 100).is_ok()
        };
        assert!(is_kept(1_200));
        assert!(!is_kept(1_700));
    }

    #[test]
    fn a_session_may_expire_when_its_timeout_is_over_and_not_before() {
        assert!(led().ends(LEADER, 1_400, 7, true).is_err());
        assert!(led().ends(LEADER, 1_401, 7, true).is_ok());
        assert!(led().ends(LEADER, 1_100, 7, false).is_ok(), "its client has asked for it");
    }

    #[test]
    fn what_a_learner_has_heard_counts_from_when_its_report_arrives() {
        let heard = |reported: bool| {
            let mut lives = led();
            // Its first word may leave out what it heard before.
            lives.reports(9, FOLLOWER, 1, 40, std::iter::empty());
            lives.report_arrives(9, LEADER, 1_000);
            lives.heard(3, FOLLOWER, 1, 7, 50);
            lives.reports(9, FOLLOWER, 1, 60, std::iter::empty());
            if reported {
                lives.report_arrives(9, LEADER, 1_300);
            }
            lives.ends(LEADER, 1_500, 7, true)
        };
        assert!(heard(true).is_err());
        assert!(heard(false).is_ok());
    }

    #[test]
    fn a_client_that_a_learner_took_and_let_go_may_have_been_reported() {
        let mut lives = led();
        lives.asks(FOLLOWER, 1, 7);
        lives.reports(9, FOLLOWER, 1, 60, std::iter::empty());
        lives.report_arrives(9, LEADER, 1_300);
        assert!(lives.none_is_late(LEADER, 1_850, 100).is_ok());
        assert!(lives.none_is_late(LEADER, 2_000, 100).is_err());
        assert!(lives.ends(LEADER, 1_500, 7, true).is_ok(), "it is not known for sure");
    }

    #[test]
    fn a_leader_that_expires_in_steps_has_a_bounded_number_of_them() {
        let mut lives = led();
        let first_late = (1_700..2_000).find(|ms| lives.none_stays_late(LEADER, *ms, 100).is_err());
        assert_eq!(first_late, Some(1_700 + MAX_EXPIRY_STEPS as u64));
    }

    #[test]
    fn a_session_that_nobody_hears_of_is_late_after_two_ticks() {
        assert!(led().none_is_late(LEADER, 1_550, 100).is_ok());
        assert!(led().none_is_late(LEADER, 1_700, 100).is_err());
    }
}
