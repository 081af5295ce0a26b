//! Finds the server of this machine or container as the scripts do: its variables, its
//! configuration file and its client port.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use oxkeeper_cli_common::{Failure, ServersArgs};
use oxkeeper_client::{Access, HostPort};

use crate::{own_access, script};

/// The value of an environment variable of the image. Empty means unset, and so does `tcp://…`: what
/// Kubernetes sets for a Service whose name happens to make the same variable.
pub(crate) fn variable(name: &str) -> Option<String> {
    let found = process_variables().find(|(found, _)| found == name);
    found.map(|(_, value)| value).filter(|value| is_meant(value))
}

/// Returns the variables of this process. An env file that was saved on Windows leaves a byte-order
/// mark before its first name and a carriage return after each value; both are removed.
pub(crate) fn process_variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().map(|(name, value)| {
        let name = name.to_string_lossy().trim_start_matches('\u{feff}').to_owned();
        (name, value.to_string_lossy().trim_end_matches('\r').to_owned())
    })
}

/// The password of the super user, if the pod has one.
pub fn super_password() -> Option<String> {
    variable("ZK_SUPER_PASSWORD")
}

/// The credentials of the pod's super user, in the form of `--auth`.
pub fn super_auth() -> Option<String> {
    super_password().map(|password| format!("digest:super:{password}"))
}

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

pub(crate) fn is_meant(value: &str) -> bool {
    !value.is_empty() && !value.starts_with("tcp://")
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
    fn a_variable_that_kubernetes_made_for_a_service_is_not_meant() {
        assert!(!is_meant("tcp://10.0.0.7:2181") && !is_meant(""));
        assert!(is_meant("2181"));
    }

    #[test]
    fn a_port_is_a_number_from_1_to_65535() {
        assert_eq!(port("2181"), Ok(2181));
        for wrong in ["0", "65536", "-1", "x", ""] {
            assert!(port(wrong).is_err(), "{wrong}");
        }
    }
}
