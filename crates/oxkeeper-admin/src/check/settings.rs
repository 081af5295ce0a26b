//! Loads the configuration file as the server does, and warns of settings that are rarely intended.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use oxkeeper_common::bounded;
use oxkeeper_config::{
    Invocation, Level as Loudness, LoadError, Loaded, Place, ServerConfig, Warning, WarningKind,
    properties, read_my_id,
};
use oxkeeper_proto::ServerId;

use super::rights;
use crate::{Finding, Level};

const OF: &str = "settings";

/// What the server would make of this file; none if it would not start at all.
pub fn check(
    path: &Path,
    properties: &[String],
    config_only: bool,
) -> (Option<Loaded>, Vec<Finding>) {
    // Not told of by the server: where this is typed is another directory than where the server starts.
    let absolute = std::path::absolute(path);
    let path = absolute.as_deref().unwrap_or(path);
    let words = properties.iter().cloned().chain([path.display().to_string()]);
    let loaded = Invocation::parse(words)
        .map_err(|error| refusal(error.to_string()))
        .and_then(|invocation| load(&invocation, path, config_only));
    report(path, loaded)
}

/// Checks a file that is meant for the member `id` on another host.
pub fn check_as_member(path: &Path, id: ServerId) -> Vec<Finding> {
    let loaded = Loaded::read_as_member(path, &[], id).map(|loaded| (loaded, Vec::new()));
    report(path, loaded.map_err(|error| refusal(error.to_string()))).1
}

fn report(
    path: &Path,
    loaded: Result<(Loaded, Vec<Finding>), Finding>,
) -> (Option<Loaded>, Vec<Finding>) {
    let (loaded, about_members) = match loaded {
        Ok(loaded) => loaded,
        Err(finding) => return (None, vec![finding]),
    };
    let mut findings = vec![Finding::ok(OF, summary(path, &loaded.config))];
    findings.extend(about_members);
    findings.extend(loaded.warnings.iter().cloned().filter_map(to_finding));
    findings.extend(lint(&loaded.config));
    (Some(loaded), findings)
}

fn to_finding(warning: Warning) -> Option<Finding> {
    let level = match (warning.kind, warning.level) {
        // The summary already says that the server is standalone.
        (WarningKind::Standalone, _) | (_, Loudness::Info) => return None,
        (WarningKind::Unusable, _) => Level::Problem,
        _ => Level::Warning,
    };
    Some(Finding { level, of: OF, what: warning.text, remedy: None })
}

fn refusal(error: String) -> Finding {
    Finding::problem(OF, error, "correct this first: the server will not start")
}

/// Loads the file as the member that `myid` names, or else as any member.
fn load(
    invocation: &Invocation,
    path: &Path,
    config_only: bool,
) -> Result<(Loaded, Vec<Finding>), Finding> {
    match Loaded::read(invocation) {
        Ok(loaded) => return Ok((loaded, Vec::new())),
        Err(LoadError::MissingMyId { .. }) => {}
        // Only the server's user may enter the data directory of a packaged server.
        Err(LoadError::Setting { place: Place::File(file), .. })
            if config_only
                && file.ends_with("/myid")
                && bounded::read(&file)
                    .is_err_and(|it| it.kind() != std::io::ErrorKind::FileTooLarge) => {}
        Err(
            LoadError::Unreadable { path: file, .. }
            | LoadError::Setting { place: Place::File(file), .. },
        ) if rights::is_denied(Path::new(&file)) => {
            let user = rights::current_user();
            let what = format!("{user} may not read {file}, so the configuration cannot be loaded");
            let remedy = "if that user runs the server, correct the owner and the permissions. \
                          Otherwise run this command with sudo, or as the user that does";
            return Err(Finding::problem(OF, what, remedy));
        }
        Err(error @ LoadError::NotAMember { .. }) => {
            let mut backup = path.as_os_str().to_owned();
            backup.push(".bak");
            let backup = PathBuf::from(backup);
            if !backup.is_file() {
                return Err(refusal(error.to_string()));
            }
            let remedy = format!(
                "if this server was removed, or was restarted before `oxkeeper members add`, it \
                 has stored a member list without itself. To join, restore its own list from {}",
                backup.display()
            );
            return Err(Finding::problem(OF, error.to_string(), remedy));
        }
        Err(error) => return Err(refusal(error.to_string())),
    }
    let (mut loaded, mut findings) =
        load_as_any_member(invocation, path).map_err(|error| refusal(error.to_string()))?;
    if config_only {
        return Ok((loaded, findings));
    }
    if let Some(quorum) = &mut loaded.config.quorum {
        // Nobody knows which member this is, so nothing of it can be looked at.
        quorum.me = 0;
    }
    let missing = format!("{} is missing", loaded.config.data.data_dir.join("myid").display());
    let remedy = "write this server's id into it, the N of the server.N line that names this host";
    findings.insert(0, Finding::problem(OF, missing, remedy));
    Ok((loaded, findings))
}

/// Loads the file as the member that a `myid` next to it names, or else as the first member that
/// can use it. A file that suits several members is meant for all, so the others are reported.
fn load_as_any_member(
    invocation: &Invocation,
    path: &Path,
) -> Result<(Loaded, Vec<Finding>), LoadError> {
    let load = |id| Loaded::read_as_member(path, &invocation.properties, id);
    let ids = member_ids(path);
    let (mut suited, mut findings) = (Vec::new(), Vec::new());
    for &id in &ids {
        match obstacle(load(id)) {
            None => suited.push(id),
            Some(reason) => findings.push(Finding::warning(
                OF,
                format!("server {id} cannot use this file: {reason}"),
                "correct it, unless that server has a different file",
            )),
        }
    }
    if suited.len() < 2 {
        findings.clear();
    }
    let named = path.parent().and_then(|dir| read_my_id(dir).ok()?).filter(|id| ids.contains(id));
    // A standalone server has no members, and ignores its id.
    let id = named.into_iter().chain(suited).chain(ids).next().unwrap_or_default();
    Ok((load(id)?, findings))
}

/// Returns the first reason why a server cannot work with what it has loaded.
fn obstacle(loaded: Result<Loaded, LoadError>) -> Option<String> {
    match loaded {
        Ok(Loaded { warnings, .. }) => {
            warnings.into_iter().find(|it| it.kind == WarningKind::Unusable).map(|it| it.text)
        }
        Err(error) => Some(error.to_string()),
    }
}

/// Returns the ids of the `server.N` lines. Errors are left for the loader to report.
fn member_ids(path: &Path) -> BTreeSet<ServerId> {
    let read = |path: &Path| {
        properties::parse_file(&bounded::read(path).unwrap_or_default()).unwrap_or_default()
    };
    let mut entries = read(path);
    if let Some(dynamic) = entries.iter().rfind(|entry| entry.key == "dynamicConfigFile") {
        entries = read(Path::new(&dynamic.value));
    }
    entries.iter().filter_map(|entry| entry.key.strip_prefix("server.")?.parse().ok()).collect()
}

fn summary(path: &Path, config: &ServerConfig) -> String {
    let what = match &config.quorum {
        None => "a standalone server".to_owned(),
        Some(quorum) if quorum.me == 0 => "a member of an ensemble".to_owned(),
        Some(quorum) => {
            let members = quorum.members.committed();
            let (all, voters) = (members.servers.len(), members.voters().count());
            format!("member {} of an ensemble of {all} ({voters} voting)", quorum.me)
        }
    };
    let clients = match (&config.client, &config.secure_client) {
        (Some(client), None) => format!("clients at {client}"),
        (Some(client), Some(secure)) => format!("clients at {client}, TLS clients at {secure}"),
        (None, Some(secure)) => format!("TLS clients at {secure}"),
        (None, None) => "no client port".to_owned(),
    };
    format!("{}: {what}, {clients}", path.display())
}

/// Warns of settings that the server accepts, but that are rarely intended.
fn lint(config: &ServerConfig) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut warn = |what: String, remedy: &str| found.push(Finding::warning(OF, what, remedy));
    if !config.storage.force_sync {
        let what = "forceSync=no: acknowledged writes can be lost in a power failure";
        warn(
            what.to_owned(),
            "remove this setting. For faster writes, put dataLogDir on a faster disk",
        );
    }
    if config.storage.purge_interval.is_zero() {
        let what = "autopurge.purgeInterval is not set: old logs and snapshots will fill the disk";
        warn(what.to_owned(), "set autopurge.purgeInterval=1 to delete old files every hour");
    }
    if config.clients.max_buffer > 10 << 20 {
        let what = format!("jute.maxbuffer is {} MiB", config.clients.max_buffer >> 20);
        warn(
            what,
            "store large values elsewhere: they delay all clients, and each client needs this setting",
        );
    }
    if config.clients.max_buffer < 1024 {
        let what = format!("jute.maxbuffer limits requests to {} bytes", config.clients.max_buffer);
        warn(what, "give the size in bytes, or remove the setting");
    }
    if config.max_session_timeout_ms < 1000 {
        let what = format!("sessions expire after at most {} ms", config.max_session_timeout_ms);
        warn(what, "give tickTime and maxSessionTimeout in milliseconds");
    }
    let Some(quorum) = &config.quorum else { return found };
    let silence_ms = config.tick_ms * quorum.sync_limit;
    if silence_ms < 2000 {
        let what = format!(
            "syncLimit x tickTime is {silence_ms} ms: a short network pause can cause a leader election"
        );
        warn(what, "raise syncLimit, so that the product is 5000 to 10000 ms");
    }
    found
}
