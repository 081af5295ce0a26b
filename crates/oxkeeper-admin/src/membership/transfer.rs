//! Transfers leadership to another member, without an election.

use std::thread::sleep;
use std::time::{Duration, Instant};

use oxkeeper_client::{ConnectString, Error as ClientError, ErrorCode, OpCode};
use oxkeeper_proto::ServerId;

use super::view::View;
use super::{Membership, open, refused};
use crate::Error;

/// How long the leader may go on before it is clear that it does.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The result of [`transfer_leader`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// This server was the leader already.
    AlreadyLeads(ServerId),
    /// This server leads now, and the transfer took this long.
    Done(ServerId, Duration),
}

/// Asks the leader to let `transferee` lead, and waits until another member does.
pub fn transfer_leader(
    ensemble: &Membership,
    transferee: Option<ServerId>,
) -> Result<Transfer, Error> {
    let view = ensemble.look()?;
    let leader = view.leader().ok_or_else(|| Error::failed("no member says that it leads"))?;
    if transferee == Some(leader) {
        return Ok(Transfer::AlreadyLeads(leader));
    }
    if let Some(transferee) = transferee.filter(|transferee| !view.config.is_voter(*transferee)) {
        return Err(Error::invalid(format!(
            "server {transferee} is no participant: it cannot lead"
        )));
    }
    let address = view
        .member(leader)
        .and_then(|leader| leader.address.clone())
        .ok_or_else(|| Error::failed(format!("leader {leader} tells no address for clients")))?;
    let connect = ConnectString { servers: vec![address], chroot: String::new() };
    let session = open(connect, &ensemble.inspector.access)?;
    let since = Instant::now();
    match session.wait(session.client().request(OpCode::Handover, &transferee.unwrap_or(-1))) {
        Ok(_) => {}
        Err(ClientError::Refused(ErrorCode::Unimplemented)) => {
            return Err(Error::failed(format!("leader {leader} cannot give leadership away"))
                .hint("Apache's servers do not know how: stop it, and the others elect"));
        }
        Err(ClientError::Refused(ErrorCode::BadArguments)) => {
            return Err(Error::failed(format!(
                "server {} does not follow the leader now",
                transferee.unwrap_or_default()
            )));
        }
        Err(error) => return Err(refused(&format!("leader {leader} refuses"), &error)),
    }
    let next = wait_for_another(&view, ensemble, leader).ok_or_else(|| {
        Error::failed(format!("server {leader} still leads after {TIMEOUT:?}"))
            .hint("its log says why: a server of Apache's, for one, cannot be given leadership")
    })?;
    Ok(Transfer::Done(next, since.elapsed()))
}

fn wait_for_another(view: &View, ensemble: &Membership, leader: ServerId) -> Option<ServerId> {
    let end = Instant::now() + TIMEOUT;
    while Instant::now() < end {
        for id in view.config.voters().filter(|id| *id != leader) {
            if ensemble.ask_again(view.member(id)?).mode() == Some("leader") {
                return Some(id);
            }
        }
        sleep(Duration::from_millis(5));
    }
    None
}
