//! An operator who closes sessions, limits rates and spreads clients while the faults go on.
//!
//! Source: `docs/spec/controls.md`.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::mpsc;
use std::sync::mpsc::Receiver;

use oxkeeper_api::control::{Answer, Closing, Control};
use oxkeeper_api::rate::{Rate, Target};
use oxkeeper_replica::Input;
use oxkeeper_replica::control::Request;

use crate::check::controls;
use crate::clients::port::address;
use crate::net::ConnId;
use crate::server::Mail;
use crate::violation::Violation;
use crate::world::{Event, World};

/// The time between the operator's steps, in µs. It is short, as the simulated session timeouts are.
const ROUND: u64 = 60_000;

/// The operator's state.
#[derive(Debug, Default)]
pub struct Controls {
    /// The close in progress, and the answers to its last round.
    closing: Option<(Closing, Receiver<Answer>)>,
    /// The true time for which the task of each delayed connection was last scheduled.
    timers: BTreeMap<ConnId, u64>,
}

impl World<'_> {
    /// Lets the task of a delayed connection run again at the true time `at`.
    pub fn resume_at(&mut self, conn: ConnId, at: u64) {
        self.summary.count_event("request delayed by a rate limit");
        if self
            .controls
            .timers
            .insert(conn, at)
            .is_none_or(|old| old != at || at <= self.cluster.now)
        {
            self.after(at.saturating_sub(self.cluster.now).max(100), Event::ClientTask { conn });
        }
    }
}

/// The operator's next step.
pub fn control_step(world: &mut World<'_>) -> Result<(), Violation> {
    let has_ended = world.cluster.plan.faults_end <= world.cluster.now;
    if has_ended && world.controls.closing.is_none() {
        for node in world.cluster.clients.iter().map(|client| client.node).collect::<Vec<_>>() {
            control_all(world, &Control::Limit(Target::Address(address(node)), Rate::default()));
        }
        return Ok(());
    }
    world.after(ROUND, Event::Control);
    continue_closing(world)?;
    // Bystanders are left alone, because they show that nobody else suffers.
    let clients = world.cluster.plan.clients + world.cluster.plan.applications.len();
    let client = &world.cluster.clients[world.rng.below(clients as u64) as usize];
    let (session, node) = (client.session.id, client.node);
    match world.rng.below(60 * world.cluster.plan.time_scale) {
        _ if has_ended => {}
        0..3 if session != 0 && world.controls.closing.is_none() => {
            world.ledger.banned.insert(session);
            let answers = control_all(world, &Control::Ban(vec![session]));
            world.controls.closing = Some((Closing::new([session], false), answers));
        }
        3..5 => {
            let requests = NonZeroU64::new(world.rng.pick(&[0, 2, 10, 40]));
            let bytes = NonZeroU64::new(world.rng.pick(&[0, 0, 2000]));
            let target = Target::Address(address(node));
            control_all(world, &Control::Limit(target, Rate { requests, bytes }));
        }
        5 => drop(control_all(world, &Control::Shed { count: 1, min_age_ms: 500 })),
        _ => {}
    }
    Ok(())
}

fn control_all(world: &mut World<'_>, control: &Control) -> Receiver<Answer> {
    world.note(|| format!("the operator sends {control:x?}"));
    let (sender, answers) = mpsc::channel();
    for server in 0..world.cluster.servers.len() {
        let sender = sender.clone();
        let reply = Box::new(move |answer: Result<Answer, String>| {
            // The operator may have stopped waiting.
            let _ = sender.send(answer.expect("the operator stays within all limits"));
        });
        let request = Request { control: control.clone(), caller: None, reply };
        world.mail(server, Mail::Input(Input::Control(Box::new(request))));
    }
    answers
}

fn continue_closing(world: &mut World<'_>) -> Result<(), Violation> {
    let Some((mut closing, answers)) = world.controls.closing.take() else { return Ok(()) };
    for session in closing.advance(&answers.try_iter().collect::<Vec<_>>()) {
        controls::check_ended(&world.cluster, session)?;
        world.summary.count_event("banned session ended early");
        control_all(world, &Control::End(vec![session]));
    }
    let remaining = closing.remaining();
    if remaining.is_empty() {
        world.summary.count_event("session closed by an operator");
    } else {
        world.controls.closing = Some((closing, control_all(world, &Control::Ban(remaining))));
    }
    Ok(())
}
