//! Checks the `server.N` lines of joining servers, and turns them into a reconfig request.

use oxkeeper_client::{HostPort, ReconfigRequest};
use oxkeeper_proto::ensemble::{EnsembleConfig, ServerSpec};

use crate::Error;

/// Parses `server.N` lines.
pub(super) fn parse(lines: &[String]) -> Result<EnsembleConfig, Error> {
    let mut config = EnsembleConfig::default();
    for line in lines {
        let wrong = |why: String| {
            Error::invalid(format!("'{line}' is not a valid server line: {why}")).hint(
                "Write it as in zoo.cfg, in quotes: 'server.4=host:2888:3888;2181', or for an \
                 observer 'server.4=host:2888:3888:observer;2181'.",
            )
        };
        let (key, value) =
            line.split_once('=').ok_or_else(|| wrong("there is no '='".to_owned()))?;
        if !key.trim().starts_with("server.") {
            return Err(wrong("it does not begin with server.ID=".to_owned()));
        }
        config.set(key.trim(), value.trim(), true).map_err(|error| wrong(error.to_string()))?;
    }
    Ok(config)
}

/// Refuses a line without any client port, unless the ensemble uses TLS and has such lines already.
/// Elsewhere the shell has probably cut the line at an unquoted semicolon, and the server would
/// lose its client port at its next start.
pub(super) fn check_client_ports(
    joining: &EnsembleConfig,
    members: &EnsembleConfig,
    is_tls: bool,
) -> Result<(), Error> {
    for (id, spec) in &joining.servers {
        let is_usual = match members.servers.get(id) {
            Some(current) => current.client.is_none(),
            None => members.servers.values().any(|member| member.client.is_none()),
        };
        let has_port = spec.client.is_some() || spec.secure_client.is_some();
        if !(has_port || (is_tls && is_usual)) {
            return Err(Error::invalid(format!("server {id} has no client port")).hint(
                "Add it after a semicolon, and quote the line: 'server.4=host:2888:3888;2181'. \
                 For a TLS-only server, connect with TLS and name its secureClientPort: \
                 'server.4=host:2888:3888;;2281'.",
            ));
        }
    }
    Ok(())
}

/// Returns the request that adds `joining`. `after` is the result, still with the current version.
///
/// An incremental reconfig needs a plaintext client port in each line, so TLS-only servers are added
/// by sending the whole member list. The version keeps that from undoing a concurrent change.
pub(super) fn request(
    joining: &EnsembleConfig,
    after: &EnsembleConfig,
) -> Result<ReconfigRequest<'static>, Error> {
    let mut request =
        ReconfigRequest { joining: None, leaving: None, members: None, version: after.version };
    if joining.servers.values().all(|spec| spec.client.is_some()) {
        request.joining = Some(entries(joining).into());
    } else {
        check_unique_addresses(joining, after)?;
        request.members = Some(entries(after).into());
    }
    Ok(request)
}

/// Returns the entries of `config` in the syntax of Apache ZooKeeper 3.8, separated by commas.
fn entries(config: &EnsembleConfig) -> String {
    let text = config.to_string();
    text.lines().filter(|line| !line.starts_with("version=")).collect::<Vec<_>>().join(",")
}

/// Refuses a peer address that another member has. A leader does not check that in a whole list.
fn check_unique_addresses(joining: &EnsembleConfig, after: &EnsembleConfig) -> Result<(), Error> {
    for (id, spec) in &joining.servers {
        let own: Vec<_> = peer_addresses(spec).collect();
        for (other, spec) in after.servers.iter().filter(|(other, _)| *other != id) {
            if let Some(address) = peer_addresses(spec).find(|address| own.contains(address)) {
                return Err(Error::invalid(format!(
                    "servers {other} and {id} would both have the address {address}"
                ))
                .hint("Give every server its own host, or its own ports."));
            }
        }
    }
    Ok(())
}

fn peer_addresses(spec: &ServerSpec) -> impl Iterator<Item = HostPort> {
    let addresses = spec.quorum_addresses().chain(spec.election_addresses());
    addresses.map(|at| HostPort { host: at.host.to_lowercase(), port: at.port }.canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_was_cut_at_its_semicolon_takes_no_client_port_away() {
        for (members, line, is_tls, is_accepted) in [
            ("server.1=a:1:2", "server.2=b:1:2", true, true),
            ("server.1=a:1:2", "server.2=b:1:2", false, false),
            ("server.1=a:1:2;3", "server.2=b:1:2", true, false),
            ("server.1=a:1:2;3\nserver.2=b:1:2", "server.1=a:1:2", true, false),
            ("server.1=a:1:2;3", "server.1=a:1:2;;4", true, true),
        ] {
            let config = |text| EnsembleConfig::parse(text).unwrap();
            let checked = check_client_ports(&config(line), &config(members), is_tls);
            assert_eq!(checked.is_ok(), is_accepted, "{line} joins {members}");
        }
    }
}
