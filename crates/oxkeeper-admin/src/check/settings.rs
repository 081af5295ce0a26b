//! Loads the configuration file as the server does, and warns of settings that are rarely intended.

use std::fs;
use std::path::{Path, PathBuf};

use oxkeeper_config::properties::{self, Property};
use oxkeeper_config::{
    self as config, Form, Invocation, Level as Loudness, LoadError, Place, ServerConfig, Warning,
    WarningKind,
};
use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::{Finding, Level};

const OF: &str = "settings";

/// What the server would make of this file; none if it would not start at all.
pub fn check(
    path: &Path,
    properties: &[String],
    config_only: bool,
) -> (Option<ServerConfig>, Vec<Finding>) {
    // Not told of by the server: where this is typed is another directory than where the server starts.
    let absolute = std::path::absolute(path);
    let path = absolute.as_deref().unwrap_or(path);
    let words = properties.iter().cloned().chain([path.display().to_string()]);
    let loaded = Invocation::parse(words)
        .map_err(|error| refusal(error.to_string()))
        .and_then(|invocation| load(&invocation, path, config_only));
    let ((config, warnings), missing) = match loaded {
        Ok(loaded) => loaded,
        Err(finding) => return (None, vec![finding]),
    };
    let mut findings = vec![Finding::ok(OF, summary(path, &config))];
    findings.extend(missing);
    findings.extend(warnings.into_iter().filter_map(to_finding));
    findings.extend(lint(&config));
    (Some(config), findings)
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

type Loaded = (ServerConfig, Vec<Warning>);

fn refusal(error: String) -> Finding {
    Finding::problem(OF, error, "correct this first: the server will not start")
}

/// Without a `myid` the rest is read all the same, as if this were the first member.
fn load(
    invocation: &Invocation,
    path: &Path,
    config_only: bool,
) -> Result<(Loaded, Option<Finding>), Finding> {
    match ServerConfig::load(invocation) {
        Ok(loaded) => return Ok((loaded, None)),
        Err(LoadError::MissingMyId { .. }) => {}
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
    let (mut config, warnings) = load_as_first(invocation, path).map_err(refusal)?;
    if config_only {
        return Ok(((config, warnings), None));
    }
    if let Some(quorum) = &mut config.quorum {
        // Nobody knows which member this is, so nothing of it can be looked at.
        quorum.me = 0;
    }
    let missing = format!("{} is missing", config.data.data_dir.join("myid").display());
    let remedy =
        "write this server's id into it, the N of its server.N line. For example: echo 1 > myid";
    Ok(((config, warnings), Some(Finding::problem(OF, missing, remedy))))
}

/// Reads a copy of the file that names a directory with a `myid`.
fn load_as_first(invocation: &Invocation, path: &Path) -> Result<Loaded, String> {
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let text = fs::read(path).map_err(|error| failed(&error))?;
    let entries = properties::parse_file(&text).map_err(|error| failed(&error))?;
    // A line is appended to the copy, so it cannot keep the encoding of the original.
    let encoding_warning = config::encoding_warning(&path.display().to_string(), &text);
    let (text, _) = oxkeeper_files::text::normalize(&text).map_err(|error| failed(&error))?;
    // Only this user may enter it: the copy may have passwords in it.
    let dir = tempfile::tempdir().map_err(|error| failed(&error))?;
    let copy = dir.path().join("zoo.cfg");
    write_copy(path, &copy, &text, &entries).map_err(|error| failed(&error))?;
    let original =
        |text: &str| text.replace(&copy.display().to_string(), &path.display().to_string());
    let properties = invocation.properties.clone();
    let invocation = Invocation { form: Form::File(copy.clone()), properties };
    let loaded = ServerConfig::load(&invocation);
    let (mut config, mut warnings) = loaded.map_err(|error| original(&error.to_string()))?;
    for warning in &mut warnings {
        warning.text = original(&warning.text);
    }
    warnings.splice(..0, encoding_warning);
    // The copy names the directory twice, and the server says so.
    let lines = text.iter().filter(|byte| **byte == b'\n').count();
    warnings.retain(|warning| {
        !matches!(warning.kind, WarningKind::DuplicateKey(Place::Line(_, line)) if line as usize == lines + 3)
    });
    let data_dir = PathBuf::from(value(&entries, "dataDir").unwrap_or_default());
    config.data.log_dir =
        value(&entries, "dataLogDir").map_or_else(|| data_dir.clone(), PathBuf::from);
    config.data.data_dir = data_dir;
    config.file = Some(path.to_owned());
    Ok((config, warnings))
}

/// The copy, and beside it the id of the first member.
fn write_copy(
    path: &Path,
    copy: &Path,
    text: &[u8],
    entries: &[Property],
) -> Result<(), Box<dyn std::error::Error>> {
    let mut members = EnsembleConfig::default();
    let dynamic =
        value(entries, "dynamicConfigFile").map(fs::read).transpose()?.unwrap_or_default();
    for entry in entries.iter().chain(&properties::parse_file(&dynamic)?) {
        if entry.key.starts_with("server.") {
            members.set(entry.key.trim(), entry.value.trim(), true)?;
        }
    }
    let first = members.servers.keys().next().ok_or("the file has no server.N line")?;
    let dir = copy.parent().ok_or("the temporary copy has no parent directory")?;
    fs::write(dir.join("myid"), first.to_string())?;
    // The last of several entries counts.
    let own = format!("\n\ndataDir={}\n", properties::escape(&dir.to_string_lossy())).into_bytes();
    fs::write(copy, [text, &own].concat())?;
    // Whether others may read the passwords in it is a matter of the original.
    Ok(fs::set_permissions(copy, path.metadata()?.permissions())?)
}

fn value(entries: &[Property], key: &str) -> Option<String> {
    let entry = entries.iter().rev().find(|entry| entry.key.trim() == key)?;
    Some(entry.value.clone()).filter(|value| !value.is_empty())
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
