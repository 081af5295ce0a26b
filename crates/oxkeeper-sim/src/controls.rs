//! An operator who closes sessions, limits rates and spreads clients while the faults go on.
//!
//! Source: `docs/spec/controls.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::num::NonZeroU64;
use std::sync::mpsc::{self, Receiver};

use oxkeeper_proto::OpCode;
use oxkeeper_replica::control::{Answer, Closing, Control, Request};
use oxkeeper_replica::rate_limits::{Rate, Target};
use oxkeeper_replica::{Client, Input};

use crate::check::output::{frames, op_of};
use crate::clients::port::address;
use crate::net::ConnId;
use crate::server::Mail;
use crate::violation::{Rule, Violation};
use crate::world::{Event, World};

/// The time between the operator's steps, in µs. It is short, as the simulated session timeouts are.
const ROUND: u64 = 60_000;
/// The requests that an earlier limit may have let through, one for each connection of a client.
const CARRIED_OVER: u64 = 4;

/// The operator's state, and the observations for [`Rule::Controls`].
#[derive(Debug, Default)]
pub struct Controls {
    /// The close in progress, and the answers to its last round.
    closing: Option<(Closing, Receiver<Answer>)>,
    /// The sessions that the operator has begun to close.
    pub banned: BTreeSet<i64>,
    /// The connections that were open when their server was asked to shed clients.
    pub sheddable: BTreeSet<ConnId>,
    /// The limits by server, incarnation and client address.
    limits: BTreeMap<(usize, u64, IpAddr), Limit>,
    /// For each delayed connection, since when its next request waits and until when, in µs.
    delays: BTreeMap<ConnId, (u64, u64)>,
    /// The true time for which the task of each delayed connection was last scheduled.
    timers: BTreeMap<ConnId, u64>,
}

#[derive(Debug)]
struct Limit {
    per_second: u64,
    since_ms: u64,
    /// The served requests, without those that have waited for the longest allowed time.
    served: u64,
}

impl World<'_> {
    /// The operator's next step.
    pub fn control_step(&mut self) -> Result<(), Violation> {
        let has_ended = self.plan.faults_end <= self.now;
        if has_ended && self.controls.closing.is_none() {
            for node in self.clients.iter().map(|client| client.node).collect::<Vec<_>>() {
                self.control_all(&Control::Limit(Target::Address(address(node)), Rate::default()));
            }
            return Ok(());
        }
        self.after(ROUND, Event::Control);
        self.continue_closing()?;
        // Bystanders are left alone, because they show that nobody else suffers.
        let clients = self.plan.clients + self.plan.applications.len();
        let client = &self.clients[self.rng.below(clients as u64) as usize];
        let (session, node) = (client.session.id, client.node);
        match self.rng.below(60 * self.plan.time_scale) {
            _ if has_ended => {}
            0..3 if session != 0 && self.controls.closing.is_none() => {
                self.controls.banned.insert(session);
                let answers = self.control_all(&Control::Ban(vec![session]));
                self.controls.closing = Some((Closing::new([session], false), answers));
            }
            3..5 => {
                let requests = NonZeroU64::new(self.rng.pick(&[0, 2, 10, 40]));
                let bytes = NonZeroU64::new(self.rng.pick(&[0, 0, 2000]));
                let target = Target::Address(address(node));
                self.control_all(&Control::Limit(target, Rate { requests, bytes }));
            }
            5 => drop(self.control_all(&Control::Shed { count: 1, min_age_ms: 500 })),
            _ => {}
        }
        Ok(())
    }

    fn control_all(&mut self, control: &Control) -> Receiver<Answer> {
        self.note(|| format!("the operator sends {control:x?}"));
        let (sender, answers) = mpsc::channel();
        for server in 0..self.servers.len() {
            let sender = sender.clone();
            let reply = Box::new(move |answer: Result<Answer, String>| {
                // The operator may have stopped waiting.
                let _ = sender.send(answer.expect("the operator stays within all limits"));
            });
            let request = Request { control: control.clone(), caller: None, reply };
            self.mail(server, Mail::Input(Input::Control(Box::new(request))));
        }
        answers
    }

    fn continue_closing(&mut self) -> Result<(), Violation> {
        let Some((mut closing, answers)) = self.controls.closing.take() else { return Ok(()) };
        for session in closing.advance(&answers.try_iter().collect::<Vec<_>>()) {
            let mut applications = self.clients.iter().filter(|it| it.application.is_some());
            if applications.any(|it| it.session.id == session && it.working().is_some()) {
                let what = format!("{session:#x} is ended while its client trusts a connection");
                return Err(Rule::Controls.broken(what));
            }
            self.summary.count_event("banned session ended early");
            self.control_all(&Control::End(vec![session]));
        }
        let remaining = closing.remaining();
        if remaining.is_empty() {
            self.summary.count_event("session closed by an operator");
        } else {
            self.controls.closing = Some((closing, self.control_all(&Control::Ban(remaining))));
        }
        Ok(())
    }

    /// Tells the checks about a control that `server` is about to handle.
    pub fn follow_control(&mut self, server: usize, mail: &Mail) {
        let Mail::Input(Input::Control(request)) = mail else { return };
        match &request.control {
            Control::End(sessions) => {
                sessions.iter().for_each(|it| self.checks.clients.lives.may_end(server, *it));
            }
            Control::Shed { .. } => {
                let open = self.servers[server].process.iter().flat_map(|it| it.clients.keys());
                self.controls.sheddable.extend(open);
            }
            Control::Limit(Target::Address(address), rate) => {
                let per_second = rate.requests.map_or(u32::MAX.into(), NonZeroU64::get);
                let limit = Limit { per_second, since_ms: self.clocks(server).mono_ms, served: 0 };
                let key = (server, self.servers[server].incarnation, *address);
                self.controls.limits.insert(key, limit);
            }
            _ => {}
        }
    }

    /// Checks the requests that a connection's task has taken against its limit, and lets the task
    /// run again at `resume_us`.
    pub fn follow_rate(
        &mut self,
        server: usize,
        client: &Client,
        taken: &[u8],
        resume_us: Option<u64>,
    ) -> Result<(), Violation> {
        use OpCode::{Auth, CloseSession, Ping, SetWatches, SetWatches2};
        let (now_ms, incarnation) = (self.clocks(server).mono_ms, self.servers[server].incarnation);
        let Controls { limits, delays, .. } = &mut self.controls;
        let Some(limit) = limits.get_mut(&(server, incarnation, client.peer.ip())) else {
            return Ok(());
        };
        if client.identities().iter().any(|id| id.is_super()) && resume_us.is_none() {
            // No limit applies to the super user.
            return Ok(());
        }
        let longest = client.timeout_ms() as u64 * 1000 / 6;
        for op in frames(taken).filter_map(op_of).filter(|_| !client.is_closing()) {
            let is_overdue =
                delays.remove(&client.id).is_some_and(|(from, to)| from + longest <= to);
            let is_exempt = [Auth, CloseSession, Ping, SetWatches, SetWatches2].contains(&op);
            limit.served += u64::from(!is_overdue && !is_exempt);
        }
        if limit.per_second * (now_ms - limit.since_ms + 1000) / 1000 + CARRIED_OVER < limit.served
        {
            return Err(Rule::Controls.broken(format!("{client:?} exceeds {limit:?} at {now_ms}")));
        }
        let Some(resume_us) = resume_us else { return Ok(()) };
        let (since_us, _) = *delays.entry(client.id).or_insert((now_ms * 1000, resume_us));
        if since_us + longest < resume_us {
            return Err(Rule::Controls.broken(format!("{client:?} is delayed for too long")));
        }
        self.summary.count_event("request delayed by a rate limit");
        self.checks.clients.lives.heard(client.id, server, incarnation, client.session(), now_ms);
        let at = self.when(server, resume_us.div_ceil(1000));
        if self.controls.timers.insert(client.id, at).is_none_or(|old| old != at || at <= self.now)
        {
            self.after(at.saturating_sub(self.now).max(100), Event::ClientTask { conn: client.id });
        }
        Ok(())
    }
}
