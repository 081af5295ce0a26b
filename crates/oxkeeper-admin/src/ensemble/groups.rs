//! Sorts the servers by their state and by their ensemble, and names groups of them.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;

use super::{Server, Unreachable};
use crate::answers::Mode;
use crate::text::{join_names, server_list};

/// What is known about one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It is standalone, or it leads, follows or observes a quorum.
    Serving,
    /// It answered that it is not serving, or that it serves reads only.
    NotServing,
    /// Its client port refuses connections, and nothing else shows that it is running.
    Down,
    /// It could not be asked. It may be healthy.
    Unknown,
}

impl State {
    /// Returns the state of a server that has been asked.
    pub fn of(server: &Server) -> State {
        match &server.unreachable {
            _ if server.is_working() => State::Serving,
            Some(Unreachable::Refused) => State::Down,
            Some(_) => State::Unknown,
            None if server.is_known() => State::NotServing,
            None => State::Unknown,
        }
    }
}

/// Returns the ids of the participants whose state is one of `states`. One that runs as an
/// observer does not serve as a participant.
pub(crate) fn voters_in(
    config: &EnsembleConfig,
    servers: &[Server],
    states: &[State],
) -> Vec<ServerId> {
    let of = |it: &Server| match it.mode() {
        Some(Mode::Observer) => State::NotServing,
        _ => State::of(it),
    };
    let state = |id| servers.iter().find(|server| server.id == Some(id)).map(of);
    config.voters().filter(|id| states.contains(&state(*id).unwrap_or(State::Unknown))).collect()
}

/// Returns the members of each ensemble id, as they report it themselves or as others have heard
/// them. Servers of different ensembles may have the same id.
pub(crate) fn ensembles_among(servers: &[Server]) -> BTreeMap<&str, Vec<ServerId>> {
    let reports = || servers.iter().filter_map(|server| server.report.as_ref());
    // A member's own report is newer than what others have heard of it.
    let heard: BTreeMap<_, _> = (reports().flat_map(|report| &report.foreign_members))
        .filter(|foreign| reports().all(|report| report.server_id != Some(foreign.server_id)))
        .map(|foreign| (foreign.server_id, foreign.ensemble_id.as_str()))
        .collect();
    let own = reports().filter_map(|report| report.server_id.zip(report.ensemble_id.as_deref()));
    let mut ensembles: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (server, id) in own.chain(heard).collect::<BTreeSet<_>>() {
        ensembles.entry(id).or_default().push(server);
    }
    ensembles
}

/// Lists servers by their ids as [`server_list`] does, or by their names if an id is unknown.
pub fn name_list(servers: &[&Server]) -> String {
    match servers.iter().map(|server| server.id).collect::<Option<Vec<_>>>() {
        Some(ids) => server_list(&ids),
        None => join_names(&servers.iter().map(|server| server.name()).collect::<Vec<_>>()),
    }
}
