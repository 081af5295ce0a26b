//! Adding, changing and removing members.

use std::thread::sleep;
use std::time::{Duration, Instant};

use oxkeeper_client::{Error as ClientError, ReconfigRequest};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, Role, ServerSpec};

use super::view::View;
use super::{Membership, refused};
use crate::Error;
use crate::ensemble::Server;

/// Between two looks at a server.
const PAUSE: Duration = Duration::from_millis(100);

/// Adds servers, or gives members another part or other addresses.
pub fn add(ensemble: &Membership, lines: &[String], force: bool) -> Result<View, Error> {
    let joining = parse(lines)?;
    let before = ensemble.look()?;
    let mut after = before.config.clone();
    after.servers.extend(joining.servers.clone());
    wait_for_joiners(ensemble, &before, &ensemble.view_of(after.clone()))?;
    let after = ensemble.view_of(after);
    check_quorum(&after, force)?;
    let text: Vec<_> = lines.iter().map(|line| line.trim().to_owned()).collect();
    reconfigure(ensemble, &before.config, Some(text.join(",")), None)?;
    let ids: Vec<_> = joining.servers.keys().copied().collect();
    wait_until(ensemble, "the members do not serve as they should", |view| {
        ids.iter().all(|id| plays_its_part(view, *id))
    })?;
    ensemble.look()
}

/// Removes members.
pub fn remove(ensemble: &Membership, ids: &[ServerId], force: bool) -> Result<View, Error> {
    let before = ensemble.look()?;
    if let Some(id) = ids.iter().find(|id| !before.config.servers.contains_key(id)) {
        return Err(Error::invalid(format!("server {id} is no member")));
    }
    let mut config = before.config.clone();
    config.servers.retain(|id, _| !ids.contains(id));
    let remaining =
        before.servers.iter().filter(|server| !server.id.is_some_and(|id| ids.contains(&id)));
    let after = View { config, servers: remaining.cloned().collect() };
    check_quorum(&after, force)?;
    let leaving: Vec<_> = ids.iter().map(ToString::to_string).collect();
    reconfigure(ensemble, &before.config, None, Some(leaving.join(",")))?;
    wait_until(ensemble, "no member leads", |view| view.leader().is_some())?;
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
        return Err(Error::failed("the members are not participants with numbers in a row")
            .hint("say which to change: oxkeeper members add, or remove"));
    }
    if wanted < last {
        return remove(ensemble, &(wanted + 1..=last).collect::<Vec<_>>(), force).map(Scaled::Down);
    }
    let spec = &before.config.servers[&last];
    let lines =
        (last + 1..=wanted).map(|id| Some(format!("server.{id}={}", sibling(spec, id - last)?)));
    match lines.collect::<Option<Vec<_>>>() {
        Some(lines) if !lines.is_empty() => add(ensemble, &lines, force).map(Scaled::Up),
        Some(_) => Ok(Scaled::Unchanged(before)),
        None => Err(Error::failed(format!("the name of server {last} does not end in a number"))
            .hint("say where the new servers are: oxkeeper members add")),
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

fn parse(lines: &[String]) -> Result<EnsembleConfig, Error> {
    let mut config = EnsembleConfig::default();
    for line in lines {
        let wrong = |why: String| {
            Error::invalid(format!("'{line}' is no server: {why}")).hint(
                "write it as in zoo.cfg: server.4=host:2888:3888;2181, an observer as \
                 server.4=host:2888:3888:observer;2181",
            )
        };
        let (key, value) =
            line.split_once('=').ok_or_else(|| wrong("there is no '='".to_owned()))?;
        if !key.trim().starts_with("server.") {
            return Err(wrong("it does not begin with server.ID=".to_owned()));
        }
        config.set(key.trim(), value.trim(), true).map_err(|error| wrong(error.to_string()))?;
    }
    if let Some((id, _)) = config.servers.iter().find(|(_, spec)| spec.client.is_none()) {
        return Err(Error::invalid(format!("server {id} has no client port"))
            .hint("add it behind a semicolon: …:3888;2181"));
    }
    Ok(config)
}

/// A server that is to vote must have what the others have, and show it by following the leader.
fn wait_for_joiners(ensemble: &Membership, before: &View, after: &View) -> Result<(), Error> {
    let members = after.config.servers.keys().zip(&after.servers);
    for (id, joiner) in members.filter(|(id, _)| !before.config.servers.contains_key(id)) {
        let end = Instant::now() + ensemble.timeout;
        loop {
            let state = ensemble.ask_again(joiner);
            if state.mode().is_some() {
                break;
            }
            if end < Instant::now() {
                let what = if state.is_known() && state.unreachable.is_none() {
                    "runs, and follows nobody"
                } else {
                    "does not answer"
                };
                return Err(Error::failed(format!("server {id} {what}: nothing was changed")).hint(
                    "start it first, with its own server line and those of the members in its zoo.cfg, and its \
                     id in myid",
                ));
            }
            sleep(PAUSE);
        }
    }
    Ok(())
}

fn check_quorum(after: &View, force: bool) -> Result<(), Error> {
    if force || after.config.is_quorum(|id| after.serves(id)) {
        return Ok(());
    }
    let voters = after.config.voters();
    let missing: Vec<_> = voters.filter(|id| !after.serves(*id)).map(|id| id.to_string()).collect();
    Err(Error::failed(format!(
        "there would be no quorum: of the participants after the change, {} do not serve. Nothing was changed",
        missing.join(", ")
    ))
    .hint("start them, or remove them, too; --force leaves it to the servers"))
}

fn reconfigure(
    ensemble: &Membership,
    before: &EnsembleConfig,
    joining: Option<String>,
    leaving: Option<String>,
) -> Result<(), Error> {
    let request = ReconfigRequest {
        joining: joining.map(Into::into),
        leaving: leaving.map(Into::into),
        members: None,
        version: before.version,
    };
    match ensemble.session.wait(ensemble.session.client().reconfig(&request)) {
        Ok(_) => Ok(()),
        // The server asked may change its part with the change, and closes its connections.
        Err(ClientError::ConnectionLoss(_)) if ensemble.config()?.version != before.version => {
            Ok(())
        }
        Err(error) => Err(refused("the servers refuse the change", &error)),
    }
}

fn plays_its_part(view: &View, id: ServerId) -> bool {
    let mode = view.member(id).and_then(Server::mode);
    match view.config.servers.get(&id).map(|spec| spec.role) {
        Some(Role::Observer) => mode == Some("observer"),
        _ => matches!(mode, Some("leader" | "follower")),
    }
}

/// Looks until all is as it should be.
fn wait_until(
    ensemble: &Membership,
    problem: &str,
    done: impl Fn(&View) -> bool,
) -> Result<(), Error> {
    let end = Instant::now() + ensemble.timeout;
    loop {
        // A server that changes its part serves nobody for a moment.
        if ensemble.look().is_ok_and(|view| done(&view)) {
            return Ok(());
        }
        if end < Instant::now() {
            let waited = ensemble.timeout;
            return Err(Error::failed(format!(
                "the change is made, but {problem} after {waited:?}"
            ))
            .hint("oxkeeper members shows what each does; their logs say why"));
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
