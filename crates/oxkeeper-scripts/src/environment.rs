//! Finds the server of this machine or container as the scripts do: its variables, its
//! configuration file and its client port.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

pub(crate) use oxkeeper_cli_common::variables::{is_meant, process_variables, variable};
use oxkeeper_cli_common::{Failure, ServersArgs};
use oxkeeper_client::{Access, HostPort};

use crate::own_access;
use crate::script::Script;
use crate::script_env::ScriptEnv;
use crate::script_env::shell::Purpose;
use crate::start::is_same_file;

/// The configuration files of Oxkeeper's package and of Apache ZooKeeper's. A migrated host has both.
const PACKAGE_CONFIGS: [&str; 3] =
    ["/etc/oxkeeper/zoo.cfg", "/etc/zookeeper/conf/zoo.cfg", "/etc/zookeeper/zoo.cfg"];

/// Returns variables as `zkCli.sh` sees them: from the process, and from the environment files.
pub fn script_variables<const N: usize>(names: [&str; N]) -> [String; N] {
    let script = Script::new(None, ScriptEnv::of_process());
    let script = script.run_files("zkCli.sh", &[], Purpose::Inspect);
    // The package closes its directory to the users of clients, so it has no file for them.
    if script.conf_dir.join(".").try_exists().is_ok() {
        script.warn_of_files();
    }
    names.map(|name| script.env.value(name).to_owned())
}

/// The server that `zkServer.sh` would start.
#[derive(Debug)]
pub struct OwnServer {
    /// Its configuration file.
    pub config: PathBuf,
    /// Its words `-Dname=value`.
    pub properties: Vec<String>,
    /// The reason why an environment file was not applied. The other fields may be wrong then.
    pub failure: Option<String>,
}

/// Finds the server that `zkServer.sh` would start, with or without the environment files.
pub fn own_server(runs_files: bool) -> OwnServer {
    let script = Script::new(None, ScriptEnv::of_process());
    let script = if runs_files { script.inspect() } else { script };
    let config = script.config(None);
    let properties = script.flags(&config).properties();
    OwnServer { config, properties, failure: script.require_files().err() }
}

/// Returns a note for the user of `command` if this host has another file than the `picked` one.
pub fn other_config(picked: &Path, command: &str) -> Option<String> {
    let is_other = |file: &&Path| file.is_file() && !is_same_file(file, picked);
    let other = PACKAGE_CONFIGS.into_iter().map(Path::new).find(is_other)?.display();
    Some(format!(
        "this command uses {}, but the host also has {other}. If the server runs with that file, \
         run `oxkeeper {command} {other}`",
        picked.display()
    ))
}

/// The client port that the image's variables name, else 2181.
pub(crate) fn client_port() -> Result<u16, String> {
    match variable("ZK_CLIENT_PORT") {
        Some(text) => port(&text).map_err(|error| format!("ZK_CLIENT_PORT: {error}")),
        None => Ok(oxkeeper_client::DEFAULT_PORT),
    }
}

/// Whom a probe asks, and how: the server of a port, those that are named, or else that of this machine. To one of this
/// machine `--tls` without keys speaks with the keys that its configuration names.
pub(crate) fn probe_targets(
    port: Option<u16>,
    host: Option<&str>,
    args: &ServersArgs,
) -> Result<(Vec<HostPort>, Access), Failure> {
    let at = |port| {
        let host =
            host.map_or_else(|| local(port).host, |host| host.trim_matches(['[', ']']).to_owned());
        args.at(&HostPort { host, port })
    };
    let args = match port {
        Some(port) => at(port),
        None if args.named()?.is_some() => args.clone(),
        None => at(client_port().map_err(Failure::new)?),
    };
    let servers = args.connect()?.servers;
    let access = match args.names_no_keys() && servers.iter().all(HostPort::is_relative) {
        true => own_access::read()?,
        false => args.access()?,
    };
    Ok((servers, access))
}

/// The server of this machine at this port.
pub(crate) fn local(port: u16) -> HostPort {
    HostPort { host: Ipv4Addr::LOCALHOST.to_string(), port }
}

/// A port as a word of the command line.
pub(crate) fn port(text: &str) -> Result<u16, String> {
    let port = text.parse().ok().filter(|port| *port > 0);
    port.ok_or_else(|| format!("'{text}' is not a port. Use a number from 1 to 65535"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_a_number_from_1_to_65535() {
        assert_eq!(port("2181"), Ok(2181));
        for wrong in ["0", "65536", "-1", "x", ""] {
            assert!(port(wrong).is_err(), "{wrong}");
        }
    }
}
