//! Reads the zoo.cfg of an existing member, and adapts its text to another host.
//!
//! The file is used because a running server reports neither all its settings nor its passwords.
//! Whatever cannot be copied is added to a list `missing`, which never shows a password.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use oxkeeper_cli_common::Failure;
use oxkeeper_common::bounded;
use oxkeeper_config::catalog::{self, Kind};
use oxkeeper_config::properties::{self, ParseError, escape, escape_key};
use oxkeeper_proto::ensemble::EnsembleConfig;

use super::directory::{cannot, read_if_present};
use super::plan::{AUTH_FILE, JAAS_FILE, JAAS_KEY, Member, Plan, SERVER_CERTIFICATE};
use crate::certs::authority::ANCHOR;
use crate::certs::revocation::LIST;

/// Settings that describe one server, or that turn off a protection of its data for one start.
const NOT_SHARED: [&str; 6] = [
    "peerType",
    "oxkeeper.availabilityZone",
    "oxkeeper.acceptLostTail",
    "oxkeeper.acceptEmptyVoters",
    "oxkeeper.skipLoneChecks",
    "snapshot.trust.empty",
];
/// Settings with the address on which a port listens.
const ADDRESSES: [&str; 4] = [
    "clientPortAddress",
    "secureClientPortAddress",
    "admin.serverAddress",
    "metricsProvider.httpHost",
];
/// Settings with a path to which the server writes.
const WRITTEN: [&str; 3] = ["dataDir", "dataLogDir", "oxkeeper.audit.file"];

type Settings = BTreeMap<String, String>;

/// The configuration of an existing member.
pub struct Present {
    /// Its zoo.cfg.
    pub path: PathBuf,
    text: Vec<u8>,
    settings: Settings,
    /// The member list that its server uses, or an empty one if that is unknown.
    members: EnsembleConfig,
}

impl Present {
    /// Reads the zoo.cfg or the directory that was copied from a running member.
    pub fn read_copy(path: &Path) -> Result<Present, Failure> {
        let mut copy =
            Present::read(if path.is_dir() { path.join("zoo.cfg") } else { path.into() })?;
        if !copy.settings.contains_key("dynamicConfigFile") {
            copy.members = members_in(&copy.path, &copy.settings)?;
        }
        Ok(copy)
    }

    /// Reads the most recently changed zoo.cfg in the plan's directory. That of `host` is the last
    /// choice, because a lost host has missed the changes of the member list.
    pub fn newest(plan: &Plan, host: &str, missing: &mut Vec<String>) -> Option<Present> {
        let file_of = |host: &str| plan.dir.join(host).join("zoo.cfg");
        let mut all = Vec::new();
        for path in plan.members.iter().map(|member| file_of(&member.host)) {
            match Present::read(path.clone()) {
                Ok(file) => all.push(file),
                Err(_) => missing.push(format!("{}, which is missing or invalid.", path.display())),
            }
        }
        let changed = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();
        all.sort_by_cached_key(|file| (file.path != file_of(host), changed(&file.path)));
        let newest = all.pop()?;
        let wanted = newest.for_host(plan, host);
        for other in all {
            let theirs = other.for_host(plan, host);
            let keys = wanted.keys().chain(theirs.keys());
            let keys = keys.filter(|key| wanted.get(*key) != theirs.get(*key));
            let keys = Vec::from_iter(BTreeSet::from_iter(keys.map(|key| escape(key))));
            if !keys.is_empty() {
                let (path, keys) = (other.path.display(), keys.join(", "));
                missing.push(format!("The settings in which {path} differs: {keys}."));
            }
        }
        Some(newest)
    }

    fn read(path: PathBuf) -> Result<Present, Failure> {
        let (text, settings) = read_settings(&path)?;
        if !settings.contains_key("dataDir") {
            return Err(invalid(&path, "it is not a zoo.cfg, because it has no dataDir"));
        }
        // The setting has the path on the member's host, so the copy is found by its name.
        let dynamic = settings.get("dynamicConfigFile").and_then(|it| Path::new(it).file_name());
        let members = match dynamic.map(|name| path.with_file_name(name)).filter(|it| it.exists()) {
            Some(file) => members_in(&file, &read_settings(&file)?.1)?,
            None => EnsembleConfig::default(),
        };
        Ok(Present { path, text, settings, members })
    }

    /// Returns the member's JAAS file, if it is next to its zoo.cfg and suits `host` too. One with
    /// Kerberos does not, because it names the member's own principal.
    pub fn jaas(&self, plan: &Plan, host: &str) -> Result<Option<Vec<u8>>, Failure> {
        let installed = plan.installed(&Member { id: 0, host: host.to_owned() }, JAAS_FILE);
        if self.for_host(plan, host).get(JAAS_KEY) != Some(&installed) {
            return Ok(None);
        }
        let content = read_if_present(&self.path.with_file_name(JAAS_FILE))?;
        Ok(content.filter(|it| !String::from_utf8_lossy(it).contains("Krb5LoginModule")))
    }

    /// Brings the members, directories and ports of `plan` up to date, for the printed steps.
    pub fn update(&self, plan: &mut Plan) {
        let value = |key: &str| self.settings.get(key).cloned();
        let port = |key: &str| value(key)?.parse::<NonZeroU16>().ok();
        let options = &mut plan.options;
        options.set = self.settings.clone().into_iter().collect();
        options.data_dir = value("dataDir").unwrap_or_default();
        options.data_log_dir = value("dataLogDir");
        options.backup = value("oxkeeper.backup.url");
        options.admin_port = port("admin.serverPort").unwrap_or(options.admin_port);
        let metrics = port("metricsProvider.httpsPort").or(port("metricsProvider.httpPort"));
        options.metrics_port = metrics.unwrap_or(options.metrics_port);
        let other = self.members.servers.values().next();
        let plaintext = other.and_then(|it| NonZeroU16::new(it.client.as_ref()?.port));
        let client =
            if options.tls { port("secureClientPort") } else { plaintext.or(port("clientPort")) };
        options.client_port = client.or(options.client_port);
        if let Some(peer) = other.and_then(|other| other.addresses.first()) {
            options.quorum_port = peer.quorum_port.try_into().unwrap_or(options.quorum_port);
            options.election_port = peer.election_port.try_into().unwrap_or(options.election_port);
        }
        plan.stored = self.members.clone();
    }

    /// Returns the settings without the member list, and with the addresses and paths of `host`.
    fn for_host(&self, plan: &Plan, host: &str) -> Settings {
        let is_local = plan.options.local;
        let translate = |key: &str, value: &str| {
            let is_general = oxkeeper_names::is_wildcard(value)
                || Member { id: 0, host: value.to_owned() }.is_loopback();
            let below_home = value.strip_prefix(&self.settings["dataDir"]);
            match below_home.filter(|rest| is_local && (rest.is_empty() || rest.starts_with('/'))) {
                Some(rest) => plan.path(host) + rest,
                None if ADDRESSES.contains(&key) && (is_local || !is_general) => host.to_owned(),
                None => value.to_owned(),
            }
        };
        let shared = self.settings.iter().filter(|(key, _)| !is_membership(key));
        shared.map(|(key, value)| (key.clone(), translate(key, value))).collect()
    }

    /// Returns the zoo.cfg of `member`. It keeps the comments and the order of this one.
    pub fn adapt(
        &self,
        plan: &Plan,
        member: &Member,
        missing: &mut Vec<String>,
    ) -> Result<Vec<u8>, Failure> {
        let unreadable = |error| invalid(&self.path, error);
        let mut text = properties::remove_entries(&self.text, is_membership).map_err(unreadable)?;
        for (key, value) in self.for_host(plan, &member.host) {
            let is_same = value == self.settings[&key];
            let would_collide = plan.options.local
                && is_same
                && WRITTEN.contains(&key.as_str())
                && key != "dataDir";
            if would_collide || NOT_SHARED.contains(&key.as_str()) {
                missing.push(format!("{key}, which applies to only one server."));
                text = properties::remove_entries(&text, |it| it == key).map_err(unreadable)?;
                continue;
            }
            if !is_same {
                text = replace(&text, &key, &value).map_err(unreadable)?;
            }
            missing.extend(note(plan, member, &key, &value, is_same));
        }
        text.extend(member_lines(plan, member, missing).bytes());
        Ok(text)
    }
}

/// Says what the user must still do for a setting. `is_same` is false if its value was adapted.
fn note(plan: &Plan, member: &Member, key: &str, value: &str, is_same: bool) -> Option<String> {
    let is_path =
        catalog::find(key).is_some_and(|it| it.kind == Kind::Path) || key.ends_with(".crl.files");
    let files = [
        (SERVER_CERTIFICATE, plan.options.tls),
        (ANCHOR, plan.options.tls),
        (LIST, plan.has_revocation_list),
        (JAAS_FILE, plan.jaas.is_some()),
    ];
    let is_generated =
        files.iter().any(|(name, is_written)| *is_written && value == plan.installed(member, name));
    if is_path && !is_generated && !WRITTEN.contains(&key) && key != "oxkeeper.backup.url" {
        Some(format!("The file {}, which {} names.", escape(value), escape(key)))
    } else if !is_same && !plan.options.local {
        Some(format!("The address in {key}. It is now {value}."))
    } else if key == "DigestAuthenticationProvider.superDigest" && value != plan.super_digest {
        Some(format!(
            "The super user's password, which is not that of the first run. Make sure that the \
             settings are from this ensemble, and that {AUTH_FILE} is up to date."
        ))
    } else {
        None
    }
}

fn member_lines(plan: &Plan, member: &Member, missing: &mut Vec<String>) -> String {
    if plan.stored.servers.contains_key(&member.id) {
        let stored = plan.stored.to_string();
        let lines = stored.lines().filter(|line| !line.starts_with("version="));
        return lines.flat_map(|line| [line, "\n"]).collect();
    }
    if !plan.stored.groups.is_empty() {
        missing.push("The group.N and weight.N lines, which must include the new server.".into());
    }
    plan.members.iter().map(|member| plan.member_line(member) + "\n").collect()
}

fn is_membership(key: &str) -> bool {
    catalog::find_numbered(key).is_some() || ["dynamicConfigFile", "version"].contains(&key)
}

fn members_in(path: &Path, settings: &Settings) -> Result<EnsembleConfig, Failure> {
    let mut members = EnsembleConfig::default();
    for (key, value) in settings.iter().filter(|(key, _)| catalog::find_numbered(key).is_some()) {
        members.set(key, value, true).map_err(|error| invalid(path, error))?;
    }
    Ok(members)
}

fn read_settings(path: &Path) -> Result<(Vec<u8>, Settings), Failure> {
    let text = bounded::read(path).map_err(cannot("read", path))?;
    let entries = properties::parse_file(&text).map_err(|error| invalid(path, error))?;
    Ok((text, entries.into_iter().map(|entry| (entry.key, entry.value)).collect()))
}

/// Replaces all entries of `key` by one, at the position of the first.
fn replace(text: &[u8], key: &str, value: &str) -> Result<Vec<u8>, ParseError> {
    let first = properties::parse_file(text)?.into_iter().find(|entry| entry.key == key);
    let mut text = properties::remove_entries(text, |it| it == key)?;
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    let at: usize =
        lines.take(first.map_or(0, |entry| entry.line as usize - 1)).map(<[u8]>::len).sum();
    text.splice(at..at, format!("{}={}\n", escape_key(key), escape(value)).into_bytes());
    Ok(text)
}

fn invalid(path: &Path, cause: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot use {}: {cause}", path.display()))
}
