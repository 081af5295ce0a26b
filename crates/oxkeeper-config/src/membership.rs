//! Reads the members of the ensemble and this server's id, and decides whether it runs standalone.
//!
//! Source: `docs/spec/operations.md` 1.2, 1.3, 1.6, 1.7.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use oxkeeper_common::{bounded, text};
use oxkeeper_names as names;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{ConfigError, EnsembleConfig, HostPort, Role};

use super::properties;
use super::settings::{Place, Setting, Settings};
use super::surprises::PropertiesFile;
use super::{DataConfig, LoadError, Warning};

/// The members, and the line of the configuration that defines each of them.
pub(super) struct Membership {
    pub(super) ensemble: EnsembleConfig,
    places: BTreeMap<ServerId, Place>,
}

fn is_member_key(key: &str) -> bool {
    key.starts_with("server.") || key.starts_with("group") || key.starts_with("weight")
}

/// Reads the members from zoo.cfg, or from the dynamic file that it names.
pub(super) fn read(
    settings: &Settings,
    text: &[properties::Property],
    data: &DataConfig,
) -> Result<Membership, LoadError> {
    let multi = settings.property("multiAddress.enabled").is_some_and(Setting::is_true);
    let Some(dynamic) = settings.get("dynamicConfigFile") else {
        let members = text.iter().filter(|p| is_member_key(&p.key) || p.key == "version");
        return parse(&settings.file, members, multi);
    };
    if let Some((key, setting)) = settings.entries.iter().find(|(key, _)| is_member_key(key)) {
        return Err(setting.wrong(
            format!("parameter: {key} must be in a separate dynamic config file"),
            format!("Move it to {}, or remove dynamicConfigFile", dynamic.text),
        ));
    }
    let membership = read_dynamic(settings, dynamic, multi)?;
    // A failed copy or template leaves an empty file, with which Apache ZooKeeper runs standalone.
    if membership.ensemble.servers.is_empty() {
        let message = format!("the dynamic configuration file {} names no server", dynamic.text);
        let hint = "Restore its server.N lines, or remove dynamicConfigFile to run standalone";
        if data.snapshot_dir().join("currentEpoch").exists() {
            let message =
                format!("{message}, but the data directory belongs to an ensemble member");
            return Err(dynamic.wrong(message, hint));
        }
        settings.warn(Warning::warn(format!("{}: {message}. {hint}", dynamic.place)));
    }
    Ok(membership)
}

fn read_dynamic(
    settings: &Settings,
    setting: &Setting,
    multi: bool,
) -> Result<Membership, LoadError> {
    let file = &setting.text;
    let bytes = bounded::read(file).map_err(|error| {
        setting.wrong(
            format!("cannot read the dynamic configuration file {file}: {error}"),
            "Correct the path or the file's permissions",
        )
    })?;
    let parsed = PropertiesFile::parse(file, &bytes)?;
    parsed.warnings().into_iter().for_each(|warning| settings.warn(warning));
    let entries = parsed.properties();
    for entry in &entries {
        let (message, hint) = match entry.key.as_str() {
            "version" => (
                "dynamic file shouldn't have version inside".to_owned(),
                "Remove the line; the version is the suffix of the file name",
            ),
            key if !is_member_key(key) => (
                format!("Unrecognised parameter: {key}"),
                "Move it to zoo.cfg; this file may contain only server.N, group.N and weight.N",
            ),
            _ => continue,
        };
        return Err(LoadError::at(file, entry.line, message, hint));
    }
    let mut membership =
        parse(file, entries.iter(), multi).map_err(|error| parsed.explain(error))?;
    let name = Path::new(file).file_name().and_then(|name| name.to_str()).unwrap_or("");
    let suffix = name.rsplit_once('.').map_or("", |(_, suffix)| suffix);
    membership.ensemble.version = i64::from_str_radix(suffix, 16).unwrap_or(0);
    Ok(membership)
}

/// Reads `<zoo.cfg>.dynamic.next`: a proposed membership, which this server may have acknowledged.
/// Returns `None` if there is no such file.
pub(super) fn read_next(settings: &Settings) -> Result<Option<EnsembleConfig>, LoadError> {
    let file = format!("{}.dynamic.next", settings.file);
    let hint = "The file records a membership change that this server may have acknowledged. Copy it \
         from another member, or remove it if all other members are running and agree on the \
         membership";
    let wrong = |error: &dyn std::fmt::Display| {
        let message = format!("cannot read the proposed membership: {error}");
        LoadError::of_file(&file, message, hint)
    };
    match text::read(&file) {
        Ok(text) => EnsembleConfig::parse(&text).map(Some).map_err(|error| wrong(&error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(wrong(&error)),
    }
}

fn parse<'a>(
    file: &str,
    entries: impl Iterator<Item = &'a properties::Property>,
    multi: bool,
) -> Result<Membership, LoadError> {
    let mut ensemble = EnsembleConfig::default();
    let mut places = BTreeMap::new();
    let mut lines: BTreeMap<String, u32> = BTreeMap::new();
    for entry in entries {
        // `server.1` and `server.01` are the same server.
        let id = entry.key.strip_prefix("server.").and_then(|id| id.trim().parse::<i64>().ok());
        let name = id.map_or(entry.key.clone(), |id| format!("server.{id}"));
        if let Some(first) = lines.insert(name.clone(), entry.line) {
            let message = format!("{name} is defined twice, on lines {first} and {}", entry.line);
            let hint = "Give every server its own id, and keep one line for each";
            return Err(LoadError::at(file, entry.line, message, hint));
        }
        let wrong = |error: ConfigError| {
            LoadError::at(file, entry.line, format!("{}: {error}", entry.key), hint_for(&error))
        };
        ensemble.set(&entry.key, &entry.value, multi).map_err(wrong)?;
        if let Some(id) = id {
            places.insert(id, Place::Line(file.to_owned(), entry.line));
        }
    }
    let membership = Membership { ensemble, places };
    membership.check_addresses()?;
    membership.check_groups(file)?;
    Ok(membership)
}

fn hint_for(error: &ConfigError) -> &'static str {
    match error {
        ConfigError::Form(_) => {
            "Write server.N=host:quorumPort:electionPort, for example server.1=zk1:2888:3888"
        }
        ConfigError::PeerType(_) => "The role must be participant or observer",
        ConfigError::BadPort(_) => "A port must be a number from 0 to 65535",
        ConfigError::EqualPorts(_) => "Choose two different ports",
        ConfigError::MultiAddress(_) => {
            "Keep one address, or set multiAddress.enabled=true on all servers"
        }
        ConfigError::Parameter(_) => "The keys for members are server.N, group.N and weight.N",
        ConfigError::Number { .. } => {
            "Server ids, group ids and weights must be whole numbers, as in server.1"
        }
    }
}

impl Membership {
    fn place(&self, id: ServerId) -> Place {
        self.places.get(&id).cloned().unwrap_or(Place::File("the configuration".to_owned()))
    }

    /// No two servers may have the same host and port.
    fn check_addresses(&self) -> Result<(), LoadError> {
        let mut owners: BTreeMap<(String, u16), ServerId> = BTreeMap::new();
        for (&id, spec) in &self.ensemble.servers {
            for address in spec.quorum_addresses().chain(spec.election_addresses()) {
                let key = (address.canonical().host.to_lowercase(), address.port);
                match owners.insert(key, id) {
                    Some(other) if other != id => {
                        return Err(LoadError::Setting {
                            place: self.place(id),
                            message: format!(
                                "server.{id} has the address {address}, which server.{other} ({}) \
                                 also has",
                                self.place(other)
                            ),
                            hint: "Give every server its own host, or its own ports".to_owned(),
                        });
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// With groups, every participant is in exactly one.
    fn check_groups(&self, file: &str) -> Result<(), LoadError> {
        let message = match (self.ensemble.misgrouped(), self.ensemble.unweighted()) {
            (None, None) => return Ok(()),
            (Some((voter, 0)), _) => format!("Server {voter} is not in a group"),
            (Some((server, _)), _) => format!("Server {server} is in multiple groups"),
            (None, Some(server)) => {
                format!("Server {server} is in a group, but is not a participant and has no weight")
            }
        };
        let hint = "List every participant, and no other server, in exactly one group.N line";
        Err(LoadError::of_file(file, message, hint))
    }

    /// Checks the numbers of participants and observers. Returns whether this server is part of an
    /// ensemble.
    pub(super) fn is_distributed(&self, settings: &Settings) -> Result<bool, LoadError> {
        let standalone = settings.boolean("standaloneEnabled")?;
        let voters = self.ensemble.voters().count();
        let observers = self.ensemble.servers.len() - voters;
        let wrong =
            |message: &str, hint: &str| Err(LoadError::of_file(&settings.file, message, hint));
        match voters {
            0 if !standalone => {
                return wrong(
                    "standaloneEnabled = false then number of participants should be >0",
                    "Add server.N lines, or remove standaloneEnabled=false",
                );
            }
            0 if observers > 0 => {
                return wrong(
                    "Observers w/o participants is an invalid configuration",
                    "Make at least one server a participant",
                );
            }
            0 => {}
            1 if standalone => {
                settings.warn(Warning::error(
                    "Invalid configuration, only one server specified (ignoring). The server runs \
                     standalone. Add more server.N lines, or set standaloneEnabled=false for an \
                     ensemble of one",
                ));
                if observers > 0 {
                    return wrong(
                        "Observers w/o quorum is an invalid configuration",
                        "Add participants, or set standaloneEnabled=false",
                    );
                }
            }
            1 | 2 => settings.warn(Warning::warn(
                "No server failure will be tolerated. You need at least 3 servers.",
            )),
            even if even % 2 == 0 => settings.warn(Warning::warn(
                "Non-optimal configuration, consider an odd number of servers.",
            )),
            _ => {}
        }
        for (&id, setting) in &self.places {
            if !(1..=255).contains(&id) {
                settings.warn(Warning::warn(format!(
                    "{setting}: server ids should be from 1 to 255, because session ids can \
                     collide otherwise. Give server {id} an id in that range"
                )));
            }
        }
        Ok(voters > 1 || (voters > 0 && !standalone))
    }

    /// Returns the client address in this server's `server.N` line, or else `fixed`, which comes
    /// from `clientPort` and `clientPortAddress`. Fails if the two disagree.
    pub(super) fn client_address(
        &self,
        me: Option<ServerId>,
        fixed: Option<HostPort>,
    ) -> Result<Option<HostPort>, LoadError> {
        let Some((me, spec)) = me.and_then(|me| Some((me, self.ensemble.servers.get(&me)?))) else {
            return Ok(fixed);
        };
        let (Some(dynamic), Some(fixed)) = (&spec.client, &fixed) else {
            return Ok(spec.client.clone().or(fixed));
        };
        let same = match names::is_wildcard(&fixed.host) {
            true => fixed.port == dynamic.port,
            false => is_same_place(fixed, dynamic),
        };
        if same {
            return Ok(Some(dynamic.clone()));
        }
        Err(LoadError::Setting {
            place: self.place(me),
            message: format!(
                "client address for this server (id = {me}) in static config file is {fixed} is \
                 different from client address found in dynamic file: {dynamic}"
            ),
            hint: "Remove clientPort and clientPortAddress, or the client address after the \
                 semicolon in the server.N line"
                .to_owned(),
        })
    }

    /// This server's address for clients that speak TLS, if the members' list has one.
    pub(super) fn secure_client_address(&self, me: Option<ServerId>) -> Option<HostPort> {
        self.ensemble.servers.get(&me?)?.secure_client.clone()
    }

    /// This server's role; the members' list wins over `peerType`.
    pub(super) fn role(&self, me: ServerId, settings: &Settings) -> Result<Role, LoadError> {
        let listed = self.ensemble.servers.get(&me).map_or(Role::Observer, |spec| spec.role);
        let Some(hint) = peer_type(settings)? else { return Ok(listed) };
        if hint != listed {
            let name = |role| match role {
                Role::Participant => "PARTICIPANT",
                Role::Observer => "OBSERVER",
            };
            settings.warn(Warning::warn(format!(
                "Peer type from servers list ({}) doesn't match peerType ({}). Defaulting to \
                 servers list. Correct or remove peerType.",
                name(listed),
                name(hint)
            )));
        }
        Ok(listed)
    }
}

/// Whether both addresses are the same, after resolving host names. A name that does not resolve
/// yet is assumed to match.
fn is_same_place(one: &HostPort, other: &HostPort) -> bool {
    let in_numbers = |address: &HostPort| {
        address.host.contains(':') || address.host.parse::<std::net::IpAddr>().is_ok()
    };
    let same = one.canonical() == other.canonical();
    if same || one.port != other.port || in_numbers(one) && in_numbers(other) {
        return same;
    }
    match (names::resolve_blocking(one), names::resolve_blocking(other)) {
        (Ok(one), Ok(other)) => one.iter().any(|address| other.contains(address)),
        _ => true,
    }
}

/// The value of `peerType`.
pub(super) fn peer_type(settings: &Settings) -> Result<Option<Role>, LoadError> {
    let Some(setting) = settings.get("peerType") else { return Ok(None) };
    match setting.text.to_ascii_lowercase().as_str() {
        "participant" => Ok(Some(Role::Participant)),
        "observer" => Ok(Some(Role::Observer)),
        other => Err(setting.wrong(
            format!("Unrecognised peertype: {other}"),
            "Write peerType=participant or peerType=observer",
        )),
    }
}

/// Reads the id on the first non-blank line of `<data_dir>/myid`. Returns `None` if there is no
/// such file.
pub fn read_my_id(data_dir: &Path) -> Result<Option<ServerId>, LoadError> {
    const HINT: &str = "The file must contain only this server's id, the N of its server.N line";
    let path = data_dir.join("myid");
    let file = path.display().to_string();
    let text = match text::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        // `dataDir` itself is judged later.
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(None),
        Err(error)
            if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::FileTooLarge) =>
        {
            return Err(LoadError::of_file(&file, error.to_string(), HINT));
        }
        Err(error) => {
            let hint = "Make the file readable by the user that runs the server";
            return Err(LoadError::of_file(&file, format!("cannot read the file: {error}"), hint));
        }
    };
    let Some(line) = text.lines().map(str::trim).find(|line| !line.is_empty()) else {
        return Err(LoadError::of_file(&file, "the file is empty", HINT));
    };
    line.parse().map(Some).map_err(|_| {
        let message = format!("serverid {} is not a number", line.escape_debug());
        LoadError::of_file(&file, message, HINT)
    })
}
