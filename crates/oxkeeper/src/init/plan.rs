//! The choices from which an ensemble's files are generated, and the paths and addresses that follow.

use std::net::IpAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::Args;
use oxkeeper_cli_common::Failure;
use oxkeeper_config::BackupLocation;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort};
use serde::{Deserialize, Serialize};

use crate::certs::{self, authority::ANCHOR};

/// The highest server id with which TTL znodes work.
pub const MAX_ID: ServerId = 254;
/// The configuration directory of the packaged systemd unit.
pub const PACKAGE_CONFIG_DIR: &str = "/etc/oxkeeper";
/// The data directory to which the packaged systemd unit may write.
pub const PACKAGE_DATA_DIR: &str = "/var/lib/oxkeeper";
/// The file with the super user's credentials, in the format of `--auth-file`.
pub const AUTH_FILE: &str = "super.auth";
/// The shell script that exports [`Plan::environment`].
pub const ENVIRONMENT_FILE: &str = "admin.env";
/// The file with the operator's private key and certificate.
pub const ADMIN_CERTIFICATE: &str = "admin.pem";
/// The file with a server's private key and certificate.
pub const SERVER_CERTIFICATE: &str = "server.pem";

/// The JAAS file with the password with which the members authenticate each other.
pub const JAAS_FILE: &str = "jaas.conf";
/// The setting that names a JAAS file.
pub const JAAS_KEY: &str = "java.security.auth.login.config";

/// Keys that other files and the printed steps depend on, each with the flag that sets it.
const KEYS_WITH_FLAGS: [(&str, &str); 8] = [
    ("dataDir", "--data-dir"),
    ("dataLogDir", "--data-log-dir"),
    ("clientPort", "--client-port"),
    ("secureClientPort", "--tls and --client-port"),
    ("admin.serverPort", "--admin-port"),
    ("metricsProvider.httpPort", "--metrics-port"),
    ("metricsProvider.httpsPort", "--tls and --metrics-port"),
    ("oxkeeper.backup.url", "--backup"),
];

// The flags that apply to all members. They are saved for `--add`, so a new field needs a default.
#[derive(Args, Clone, Debug, Deserialize, Serialize)]
#[group(id = "settings")]
#[command(next_help_heading = "Settings of a new ensemble")]
pub struct Options {
    /// Use TLS on every port, with certificates from a new private CA
    #[arg(long)]
    pub tls: bool,
    /// Back up continuously to a shared folder, or to an s3://, gs:// or az:// URL
    #[arg(long, value_name = "URL")]
    pub backup: Option<String>,
    /// Add or change a setting of zoo.cfg. Can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub set: Vec<(String, String)>,
    /// Run all servers on this machine, each on its own address and in its own part of --dir
    #[arg(long, conflicts_with_all = ["config_dir", "data_dir", "data_log_dir"])]
    pub local: bool,
    /// Directory of zoo.cfg and the certificates on the hosts
    #[arg(long, value_name = "DIR", default_value = PACKAGE_CONFIG_DIR, value_parser = parse_directory)]
    pub config_dir: String,
    /// Directory of the data on the hosts
    #[arg(long, value_name = "DIR", default_value = PACKAGE_DATA_DIR, value_parser = parse_directory)]
    pub data_dir: String,
    /// Separate directory for the transaction log on the hosts
    #[arg(long, value_name = "DIR", value_parser = parse_directory)]
    pub data_log_dir: Option<String>,
    /// Port for clients [default: 2181, or 2281 with --tls]
    #[arg(long, value_name = "PORT")]
    pub client_port: Option<NonZeroU16>,
    /// Port for replication
    #[arg(long, value_name = "PORT", default_value = "2888")]
    pub quorum_port: NonZeroU16,
    /// Port for leader election
    #[arg(long, value_name = "PORT", default_value = "3888")]
    pub election_port: NonZeroU16,
    /// Port of the AdminServer
    #[arg(long, value_name = "PORT", default_value = "8080")]
    pub admin_port: NonZeroU16,
    /// Port for Prometheus
    #[arg(long, value_name = "PORT", default_value = "7000")]
    pub metrics_port: NonZeroU16,
}

impl Options {
    pub fn client_port(&self) -> u16 {
        self.client_port.map_or(if self.tls { 2281 } else { 2181 }, NonZeroU16::get)
    }

    /// Returns the last value that `--set` gives to `key`.
    pub fn value_of(&self, key: &str) -> Option<&str> {
        self.set.iter().rfind(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    pub fn backup_location(&self) -> Option<BackupLocation> {
        BackupLocation::parse(self.backup.as_ref()?).ok()
    }
}

/// Returns the canonical form of a host name or an IP address, which is also a safe file name.
pub fn parse_host(text: &str) -> Result<String, String> {
    let is_one_host = |host: &String| {
        !host.starts_with(['*', '-'])
            && !oxkeeper_names::is_wildcard(host)
            && host.parse::<u32>().is_err()
    };
    let host = certs::host(text).ok().filter(is_one_host);
    let host = host.ok_or("expected the name or IP address of one host, without a port")?;
    Ok(host.parse::<IpAddr>().map_or_else(|_| host.to_lowercase(), |ip| ip.to_string()))
}

fn parse_directory(text: &str) -> Result<String, String> {
    let path = text.trim_end_matches('/');
    match path.starts_with('/') && !path.contains(char::is_control) {
        true => Ok(path.to_owned()),
        false => Err("expected an absolute path".to_owned()),
    }
}

fn parse_setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    let key = key.trim();
    if let Some((_, flag)) = KEYS_WITH_FLAGS.iter().find(|(name, _)| *name == key) {
        return Err(format!("use {flag} instead"));
    }
    if key.starts_with("server.") || key == "DigestAuthenticationProvider.superDigest" {
        return Err(format!("{key} is generated, and cannot be set"));
    }
    Ok((key.to_owned(), value.trim().to_owned()))
}

/// One server of the ensemble.
#[derive(Clone, Debug)]
pub struct Member {
    pub id: ServerId,
    pub host: String,
}

impl Member {
    fn address(&self, port: impl Into<u16>) -> HostPort {
        HostPort { host: self.host.clone(), port: port.into() }
    }

    pub fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }
}

/// Everything that decides the contents of the files.
pub struct Plan {
    /// The absolute path of the directory with the generated files.
    pub dir: PathBuf,
    pub options: Options,
    pub super_digest: String,
    /// The content of the members' [`JAAS_FILE`], if they have one that suits every host.
    pub jaas: Option<Vec<u8>>,
    /// Whether the directory has a revocation list for the members.
    pub has_revocation_list: bool,
    pub members: Vec<Member>,
    /// The member list that a server has stored. It is empty if none is known.
    pub stored: EnsembleConfig,
}

impl Plan {
    /// Returns a plan without members, a JAAS file or a revocation list.
    pub fn new(dir: PathBuf, options: Options, super_digest: String) -> Plan {
        Plan {
            dir,
            options,
            super_digest,
            jaas: None,
            has_revocation_list: false,
            members: Vec::new(),
            stored: EnsembleConfig::default(),
        }
    }

    pub fn voters(&self) -> usize {
        let observers = self.stored.servers.len() - self.stored.voters().count();
        self.members.len().saturating_sub(observers)
    }

    /// Adds a member with this id, or with the next one.
    pub fn add(&mut self, host: &str, id: Option<ServerId>) -> Result<Member, Failure> {
        let highest = self.members.iter().map(|member| member.id).max().unwrap_or(0);
        let new = Member { id: id.unwrap_or(highest.saturating_add(1)), host: host.to_owned() };
        if let Some(old) = self.members.iter().find(|old| old.id == new.id || old.host == host) {
            return Err(Failure::usage(format!("{} is already server {}", old.host, old.id)).hint(
                "Every member needs its own host and its own id. For a lost host, use --rebuild.",
            ));
        }
        if new.id > MAX_ID {
            return Err(Failure::usage(format!("the id of {host} would be above {MAX_ID}")));
        }
        if !self.options.local
            && self.members.iter().any(|old| old.is_loopback() || new.is_loopback())
        {
            return Err(Failure::usage("other hosts cannot reach a member at a loopback address")
                .hint("To run all members on this machine, create the ensemble with --local."));
        }
        self.members.push(new.clone());
        Ok(new)
    }

    /// Returns the path of a generated file, or of a host's directory.
    pub fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    /// Returns the path that a configuration file has on the member's host.
    pub fn installed(&self, member: &Member, name: &str) -> String {
        match self.options.local {
            true => format!("{}/{name}", self.path(&member.host)),
            false => format!("{}/{name}", self.options.config_dir),
        }
    }

    pub fn data_dir(&self, member: &Member) -> String {
        if self.options.local { self.path(&member.host) } else { self.options.data_dir.clone() }
    }

    /// Returns the only address on which the member listens, or `None` if it listens on all.
    pub fn listen_address<'a>(&self, member: &'a Member) -> Option<&'a str> {
        (self.options.local || member.is_loopback()).then_some(member.host.as_str())
    }

    /// Returns the file that needs the credentials of a bucket, unless `--set` says where they are.
    pub fn backup_credentials(&self, member: &Member) -> Option<String> {
        let keys = ["oxkeeper.backup.credentialsFile", "oxkeeper.backup.instanceCredentials"];
        let is_bucket = matches!(self.options.backup_location()?, BackupLocation::Bucket { .. });
        (is_bucket && keys.iter().all(|key| self.options.value_of(key).is_none()))
            .then(|| self.installed(member, "backup-credentials"))
    }

    /// Returns the `server.N` line, for zoo.cfg and for `oxkeeper members add`.
    pub fn member_line(&self, member: &Member) -> String {
        if let Some(line) = self.stored.servers.get(&member.id) {
            return format!("server.{}={line}", member.id);
        }
        let options = &self.options;
        let plaintext_port = match self.stored.servers.values().next() {
            Some(other) => other.client.as_ref().map(|client| client.port),
            None => (!options.tls).then(|| options.client_port()),
        };
        let client = match (plaintext_port, self.listen_address(member)) {
            (None, _) => String::new(),
            (Some(port), Some(_)) => format!(";{}", member.address(port)),
            (Some(port), None) => format!(";{port}"),
        };
        let quorum = member.address(options.quorum_port);
        format!("server.{}={quorum}:{}{client}", member.id, options.election_port)
    }

    /// Returns the variables that name the client ports and the AdminServers of all members.
    pub fn address_variables(&self) -> Vec<(&'static str, String)> {
        let list = |scheme: &str, port: u16| {
            let each = self.members.iter().map(|it| format!("{scheme}{}", it.address(port)));
            each.collect::<Vec<_>>().join(",")
        };
        let admin = match self.options.tls {
            true => list("https://", self.options.admin_port.get()),
            false => self.options.admin_port.to_string(),
        };
        vec![("OXKEEPER_CONNECT", list("", self.options.client_port())), ("OXKEEPER_ADMIN", admin)]
    }

    /// Returns the variables with which the `oxkeeper` commands connect as the super user.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let mut variables = self.address_variables();
        variables.push(("OXKEEPER_AUTH_FILE", self.path(AUTH_FILE)));
        if self.options.tls {
            variables.push(("OXKEEPER_CA", self.path(ANCHOR)));
            variables.push(("OXKEEPER_CERT", self.path(ADMIN_CERTIFICATE)));
        }
        variables
    }
}
