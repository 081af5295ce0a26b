//! Adding, changing and removing members.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use oxkeeper_client::{Error as ClientError, ErrorCode, ReconfigRequest};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, Role, ServerSpec};

use super::view::View;
use super::{Membership, joining, plaintext, refused};
use crate::Error;
use crate::answers::Mode;
use crate::ensemble::{Server, State, voters_in};
use crate::text::server_list;

/// The pause between two queries while a change waits.
const PAUSE: Duration = Duration::from_millis(100);
/// The beginning of the error for a refused reconfig request.
const CHANGE_REFUSED: &str = "the servers refused the membership change";

/// Adds servers, or changes the role or the addresses of members.
pub fn add(ensemble: &Membership, lines: &[String], force: bool) -> Result<View, Error> {
    let joining = joining::parse(lines)?;
    let before = ensemble.look()?;
    joining::check_client_ports(&joining, &before.config, ensemble.inspector.access.is_tls())?;
    plaintext::check_none_opens(ensemble, &before, &joining)?;
    join(ensemble, &before, &joining, force)
}

/// Makes the servers of `joining` members, and waits until they serve in their roles.
fn join(
    ensemble: &Membership,
    before: &View,
    joining: &EnsembleConfig,
    force: bool,
) -> Result<View, Error> {
    let mut after = before.config.clone();
    after.servers.extend(joining.servers.clone());
    let request = joining::request(joining, &after)?;
    wait_for_joiners(ensemble, before, &ensemble.view_of(after.clone()))?;
    check_quorum(&ensemble.view_of(after), force)?;
    reconfigure(ensemble, &request)?;
    let look = || {
        // The committed member list has no TLS addresses.
        let mut config = ensemble.config()?;
        for (id, spec) in &mut config.servers {
            spec.secure_client = joining.servers.get(id).and_then(|it| it.secure_client.clone());
        }
        Ok::<_, Error>(ensemble.view_of(config))
    };
    let ids: Vec<_> = joining.servers.keys().copied().collect();
    wait_until(ensemble, &format!("{} to serve in the new role", server_list(&ids)), || {
        look().is_ok_and(|view| ids.iter().all(|id| has_its_role(&view, *id)))
    })?;
    look()
}

/// Removes members.
pub fn remove(ensemble: &Membership, ids: &[ServerId], force: bool) -> Result<View, Error> {
    let before = ensemble.look()?;
    if let Some(id) = ids.iter().find(|id| !before.config.servers.contains_key(id)) {
        return Err(Error::invalid(format!("server {id} is not a member"))
            .hint("`oxkeeper members` lists the members."));
    }
    let mut config = before.config.clone();
    config.servers.retain(|id, _| !ids.contains(id));
    let remaining =
        before.servers.iter().filter(|server| !server.id.is_some_and(|id| ids.contains(&id)));
    let after = View { config, servers: remaining.cloned().collect() };
    check_quorum(&after, force)?;
    let leaving: Vec<_> = ids.iter().map(ToString::to_string).collect();
    let (leaving, version) = (Some(leaving.join(",").into()), before.config.version);
    reconfigure(ensemble, &ReconfigRequest { joining: None, leaving, members: None, version })?;
    wait_until(ensemble, "a leader", || {
        let Ok(view) = ensemble.look() else { return false };
        let unknown = voters_in(&view.config, &view.servers, &[State::Unknown]);
        view.leader().is_some() || (!unknown.is_empty() && view.servers.iter().any(Server::serves))
    })?;
    ensemble.look()
}

/// The result of [`scale`], with the members afterwards.
#[derive(Debug)]
pub enum Scaled {
    /// Members were added.
    Up(View),
    /// Members were removed. They follow without a vote until they are stopped.
    Down(View),
    /// The ensemble had that size already.
    Unchanged(View),
}

/// Adds the servers that follow the last, or removes the last ones.
pub fn scale(ensemble: &Membership, count: u32, force: bool) -> Result<Scaled, Error> {
    let before = ensemble.look()?;
    let ids: Vec<_> = before.config.servers.keys().copied().collect();
    let (first, last) = (ids[0], ids[ids.len() - 1]);
    let wanted = first + i64::from(count) - 1;
    if last - first + 1 != ids.len() as i64 || before.config.voters().count() != ids.len() {
        return Err(Error::failed(
            "cannot scale: the members are not all participants with consecutive ids",
        )
        .hint("Use `oxkeeper members add` or `oxkeeper members remove` instead."));
    }
    if wanted < last {
        return remove(ensemble, &(wanted + 1..=last).collect::<Vec<_>>(), force).map(Scaled::Down);
    }
    let spec = &before.config.servers[&last];
    let siblings = (last + 1..=wanted).map(|id| Some((id, sibling(spec, id - last)?)));
    match siblings.collect::<Option<BTreeMap<_, _>>>() {
        Some(servers) if !servers.is_empty() => {
            let joining = EnsembleConfig { servers, ..EnsembleConfig::default() };
            join(ensemble, &before, &joining, force).map(Scaled::Up)
        }
        Some(_) => Ok(Scaled::Unchanged(before)),
        None => Err(Error::failed(format!(
            "cannot derive the names of new servers: the host name of server {last} does not end \
             in a number, as zk-2 does"
        ))
        .hint("Name the new servers with `oxkeeper members add`.")),
    }
}

/// The server whose number in the set, at the end of its host's first label, is higher by `distance`.
fn sibling(spec: &ServerSpec, distance: i64) -> Option<ServerSpec> {
    let mut spec = spec.clone();
    for address in &mut spec.addresses {
        let (label, domain) = match address.host.split_once('.') {
            Some((label, domain)) => (label, format!(".{domain}")),
            None => (&*address.host, String::new()),
        };
        let (set, ordinal) = label.rsplit_once('-')?;
        let ordinal = ordinal.parse::<i64>().ok()? + distance;
        address.host = format!("{set}-{ordinal}{domain}");
    }
    Some(spec)
}

/// Waits until each new server follows the leader, which shows that it has the data.
fn wait_for_joiners(ensemble: &Membership, before: &View, after: &View) -> Result<(), Error> {
    let members = after.config.servers.keys().zip(&after.servers);
    let joiners = members.filter(|(id, _)| !before.config.servers.contains_key(id));
    for (id, joiner) in joiners.filter(|(_, joiner)| !joiner.serves()) {
        check_reconfig_enabled(ensemble)?;
        (ensemble.progress)(&format!("Waiting for server {id} to synchronize with the leader"));
        let end = Instant::now() + ensemble.timeout;
        loop {
            let state = ensemble.ask_again(joiner);
            if state.serves() {
                break;
            }
            if end < Instant::now() || !state.is_known() {
                return Err(joiner_not_ready(*id, &state));
            }
            sleep(PAUSE);
        }
    }
    Ok(())
}

/// Fails if the servers have `reconfigEnabled=false`, in which case waiting for a joiner is futile.
///
/// No query reveals that setting. The leader checks it before anything else, though, so this sends
/// a reconfig that cannot succeed: it changes nothing, and it expects an impossible version.
fn check_reconfig_enabled(ensemble: &Membership) -> Result<(), Error> {
    let probe = ReconfigRequest { joining: None, leaving: None, members: None, version: i64::MAX };
    match ensemble.session.wait(ensemble.session.client().reconfig(&probe)) {
        Err(error @ ClientError::Refused(ErrorCode::ReconfigDisabled)) => {
            Err(refused(CHANGE_REFUSED, &error))
        }
        _ => Ok(()),
    }
}

fn joiner_not_ready(id: ServerId, joiner: &Server) -> Error {
    let at = joiner.address.as_ref().map(|address| format!("{address}: ")).unwrap_or_default();
    let setup = format!(
        "Its zoo.cfg needs reconfigEnabled=true, the server.N lines of the members and its own \
         line, and its myid file must contain {id}."
    );
    let reason = joiner.unreachable.as_ref().map(|reason| format!("{at}{reason}.\n"));
    let reason = reason.unwrap_or_default();
    let (what, hint) = match State::of(joiner) {
        State::Down => (
            "does not answer",
            format!(
                "{reason}Start it first. {setup}\nIf it was restarted before it was added, it \
                 exits with \"My id {id} not in the peer list\", because it has stored the \
                 ensemble's member list. Copy its zoo.cfg.bak to zoo.cfg and start it again."
            ),
        ),
        State::Unknown => {
            ("could not be asked", format!("{reason}Name its client address in --connect."))
        }
        State::NotServing | State::Serving => (
            "is running, but does not follow the leader",
            format!("{setup}\nRead its log. If it is still copying data, use a longer --timeout."),
        ),
    };
    Error::failed(format!("server {id} {what}: nothing was changed")).hint(hint)
}

/// Refuses a change unless the participants that are known to serve are a quorum afterwards.
fn check_quorum(after: &View, force: bool) -> Result<(), Error> {
    let voters = |states: &[State]| voters_in(&after.config, &after.servers, states);
    let is_quorum = |ids: Vec<ServerId>| after.config.is_quorum(|id| ids.contains(&id));
    if force || is_quorum(voters(&[State::Serving])) {
        return Ok(());
    }
    if after.config.voters().next().is_none() {
        return Err(Error::invalid("the change would leave no participant. Nothing was changed"));
    }
    if is_quorum(voters(&[State::Serving, State::Unknown])) {
        return Err(Error::failed(format!(
            "cannot confirm that a quorum remains after the change, because {} could not be \
             asked. Nothing was changed",
            server_list(&voters(&[State::Unknown]))
        ))
        .hint("Name all members in --connect, or use --force to leave the check to the leader."));
    }
    let missing = voters(&[State::Down, State::NotServing]);
    Err(Error::failed(format!(
        "there would be no quorum after the change, because {} {} not serving. Nothing was changed",
        server_list(&missing),
        if missing.len() == 1 { "is" } else { "are" }
    ))
    .hint("Start the missing servers, or remove them first. --force skips this check."))
}

fn reconfigure(ensemble: &Membership, request: &ReconfigRequest<'_>) -> Result<(), Error> {
    (ensemble.progress)("Waiting for the leader to commit the change");
    match ensemble.session.wait(ensemble.session.client().reconfig(request)) {
        Ok(_) => Ok(()),
        // A server closes its connections if the change gives it another role.
        Err(ClientError::ConnectionLoss(_)) if ensemble.config()?.version != request.version => {
            Ok(())
        }
        Err(error @ (ClientError::ConnectionLoss(_) | ClientError::Timeout)) => {
            Err(Error::failed(format!("the change may or may not have been made: {error}"))
                .hint("Run `oxkeeper members` to see the member list."))
        }
        Err(error) => Err(refused(CHANGE_REFUSED, &error)),
    }
}

/// Whether a member serves in its configured role. True if it has no address to be asked at.
fn has_its_role(view: &View, id: ServerId) -> bool {
    let Some(member) = view.member(id).filter(|member| member.is_known()) else { return true };
    match view.config.servers.get(&id).map(|spec| spec.role) {
        Some(Role::Observer) => member.mode() == Some(Mode::Observer),
        _ => member.leads() || member.mode() == Some(Mode::Follower),
    }
}

/// Polls `done`, which must tolerate failed queries while a server changes its role. `goal`
/// completes the words "Waiting for".
fn wait_until(ensemble: &Membership, goal: &str, done: impl Fn() -> bool) -> Result<(), Error> {
    (ensemble.progress)(&format!("Waiting for {goal}"));
    let end = Instant::now() + ensemble.timeout;
    loop {
        if done() {
            return Ok(());
        }
        if end < Instant::now() {
            return Err(Error::failed(format!(
                "the change was committed, but the wait for {goal} timed out after {:?}",
                ensemble.timeout
            ))
            .hint(
                "Run `oxkeeper status`, and read the logs of the servers that are not serving.",
            ));
        }
        sleep(PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_pod_of_a_set_is_where_its_name_says() {
        let text =
            "server.3=zk-2.zk-hs.default.svc.cluster.local:2888:3888:participant;0.0.0.0:2181";
        let spec = &EnsembleConfig::parse(text).unwrap().servers[&3];
        assert_eq!(
            sibling(spec, 2).unwrap().to_string(),
            "zk-4.zk-hs.default.svc.cluster.local:2888:3888:participant;0.0.0.0:2181"
        );
        let other = &EnsembleConfig::parse("server.1=10.0.0.1:2888:3888;2181").unwrap().servers[&1];
        assert!(sibling(other, 1).is_none());
    }
}
