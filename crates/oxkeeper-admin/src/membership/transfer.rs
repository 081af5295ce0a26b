//! Transfers leadership to another member, without an election.

use std::thread::sleep;
use std::time::{Duration, Instant};

use oxkeeper_client::{ConnectString, Error as ClientError, ErrorCode, OpCode};
use oxkeeper_proto::ServerId;
use serde::Serialize;

use super::view::View;
use super::{Membership, open, refused};
use crate::Error;
use crate::answers::Mode;
use crate::ensemble::State;
use crate::health;

/// How long to wait for a new leader before the transfer counts as failed.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How often the request is repeated while the old leader still leads.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The result of [`hand_over`]. Its fields are the keys of `members transfer-leader -o json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Handover {
    /// The leader before the request.
    pub previous_leader: ServerId,
    /// The leader now; `None` if it is one of the members that cannot be asked.
    pub leader: Option<ServerId>,
    /// How long the transfer took; 0 if the requested member was the leader already.
    pub elapsed_ms: u64,
}

/// Asks the leader to transfer leadership to `transferee`, or to a follower of its choice, and
/// waits until another member leads.
pub fn hand_over(ensemble: &Membership, transferee: Option<ServerId>) -> Result<Handover, Error> {
    let view = ensemble.look()?;
    if let Some(id) = transferee.filter(|id| !view.config.is_voter(*id)) {
        return Err(Error::invalid(format!("server {id} is not a participant, so it cannot lead"))
            .hint("`oxkeeper members` lists the participants."));
    }
    let leader = view.leader().and_then(|id| Some((id, view.member(id)?.address.clone()?)));
    let Some((leader, address)) = leader else {
        let mut hint = health::reasons(&view.servers);
        hint.push("The request must reach the leader. Name all members in --connect.".to_owned());
        return Err(Error::failed("the leader is not among the members that could be asked")
            .hint(hint.join("\n")));
    };
    if transferee == Some(leader) {
        return Ok(Handover { previous_leader: leader, leader: Some(leader), elapsed_ms: 0 });
    }
    if !view.serves(leader) {
        return Err(Error::failed(format!(
            "leader {leader} accepts no requests from clients (leaderServes=no)"
        ))
        .hint("Restart it instead: on SIGTERM it transfers leadership before it exits."));
    }
    let connect = ConnectString { servers: vec![address], chroot: String::new() };
    let session = open(&ensemble.inspector, connect)?;
    let since = Instant::now();
    let request = || session.client().request(OpCode::Handover, &transferee.unwrap_or(-1));
    match session.wait(request()) {
        Ok(_) => {}
        Err(ClientError::Refused(ErrorCode::Unimplemented)) => {
            return Err(Error::failed(format!("leader {leader} cannot transfer leadership")).hint(
                "Apache ZooKeeper does not support this. Restart the leader, and the other members \
                 elect a new one.",
            ));
        }
        Err(ClientError::Refused(ErrorCode::BadArguments)) => {
            let what = match transferee {
                Some(id) => format!("server {id} is not following the leader, so it cannot lead"),
                None => format!("leader {leader} has no follower that can take over"),
            };
            return Err(Error::failed(what).hint("Run `oxkeeper status` to see the followers."));
        }
        Err(error) => {
            return Err(refused(&format!("leader {leader} did not accept the transfer"), &error));
        }
    }
    (ensemble.progress)("Waiting for the new leader");
    // The leader cancels the transfer if a distant or busy transferee confirms late, but remembers
    // the confirmation. The result of a repeated request is ignored: the first may still succeed.
    let repeat = || {
        if transferee.is_some() {
            let _ = session.wait(request());
        }
    };
    let next = wait_for_another(&view, ensemble, leader, repeat)?;
    let elapsed_ms = since.elapsed().as_millis() as u64;
    Ok(Handover { previous_leader: leader, leader: next, elapsed_ms })
}

/// Returns the new leader, or `None` if `leader` follows a member that cannot be asked.
fn wait_for_another(
    view: &View,
    ensemble: &Membership,
    leader: ServerId,
    repeat_request: impl Fn(),
) -> Result<Option<ServerId>, Error> {
    let end = Instant::now() + TIMEOUT;
    let mut requested = Instant::now();
    // Members that did not answer before would only delay each round by their timeout.
    let voters: Vec<_> = view.config.voters().filter_map(|id| view.member(id)).collect();
    let askable = || voters.iter().filter(|server| State::of(server) != State::Unknown);
    let has_unknown = askable().count() < voters.len();
    loop {
        let old = view.member(leader).map(|old| ensemble.ask_again(old)).unwrap_or_default();
        let mut others = askable().filter(|server| server.id != Some(leader));
        if let Some(next) = others.find(|server| ensemble.ask_again(server).leads()) {
            return Ok(next.id);
        }
        if has_unknown && old.mode() == Some(Mode::Follower) {
            return Ok(None);
        }
        if end < Instant::now() {
            let what = match old.leads() {
                true => format!("server {leader} is still the leader after {TIMEOUT:?}"),
                false => format!("no new leader was found within {TIMEOUT:?}"),
            };
            return Err(Error::failed(what).hint(format!(
                "The log of server {leader} gives the reason. Leadership cannot be transferred to \
                 an Apache ZooKeeper server."
            )));
        }
        if old.leads() && REPEAT_INTERVAL <= requested.elapsed() {
            repeat_request();
            requested = Instant::now();
        }
        sleep(Duration::from_millis(5));
    }
}
