//! Finds the server of this machine or container as the scripts do: its variables, its
//! configuration file and its client port.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

pub(crate) use oxkeeper_cli_common::variables::{is_meant, process_variables, variable};
use oxkeeper_cli_common::{Failure, ServersArgs};
use oxkeeper_client::{Access, HostPort};

use crate::start::is_same_file;
use crate::{own_access, script};

/// The configuration files of Oxkeeper's package and of Apache ZooKeeper's. A migrated host has both.
const PACKAGE_CONFIGS: [&str; 3] =
    ["/etc/oxkeeper/zoo.cfg", "/etc/zookeeper/conf/zoo.cfg", "/etc/zookeeper/zoo.cfg"];

/// Values of variables as the scripts of the reference see them: from the process, and from the files beside zoo.cfg.
pub fn script_variables<const N: usize>(names: [&str; N]) -> [String; N] {
    let env = script::Script::begin(&mut Vec::new()).map(|script| script.env).unwrap_or_default();
    names.map(|name| env.known_words(name))
}

/// The configuration file that zkServer.sh would find, and its words `-Dname=value` for the server.
pub fn own_server() -> Result<(PathBuf, Vec<String>), String> {
    let script = script::Script::begin(&mut Vec::new())?;
    let config = script.config(None);
    let properties = script.flags(&config).properties();
    Ok((config, properties))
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
