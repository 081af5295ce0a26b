//! Keeps a membership change from opening the first plaintext port of a TLS-only ensemble.
//!
//! A server opens the client port of its `server.N` line as a plaintext port, unless that is its
//! `secureClientPort`. The line does not show which, so only an answer over TLS proves the latter.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort, ServerSpec};

use super::{Membership, View};
use crate::Error;
use crate::ensemble::Server;

/// Refuses a line of `joining` that would open a plaintext port, if no member's line has one.
pub(super) fn check_none_opens(
    ensemble: &Membership,
    members: &View,
    joining: &EnsembleConfig,
) -> Result<(), Error> {
    if !is_tls_only(ensemble, members) {
        return Ok(());
    }
    for (id, spec) in &joining.servers {
        let Some(client) = &spec.client else { continue };
        let present = members.config.servers.get(id).and_then(|member| member.client.as_ref());
        let is_unchanged = present.is_some_and(|it| it.canonical() == client.canonical());
        if !is_unchanged && !answers_with_tls(ensemble, *id, spec, client) {
            let line = ServerSpec { client: None, ..spec.clone() };
            return Err(Error::invalid(format!(
                "server {id} does not answer with TLS on port {}, so this line would open a \
                 plaintext port in an ensemble that has none",
                client.port
            ))
            .hint(format!(
                "Add it as 'server.{id}={line}'. If its secureClientPort differs from the others', \
                 or their lines have ports, end the line with ;;PORT."
            )));
        }
    }
    Ok(())
}

/// Returns whether the session uses TLS, and every client port in the members' lines is a TLS port.
fn is_tls_only(ensemble: &Membership, members: &View) -> bool {
    let answering = members.servers.iter().filter(|server| server.unreachable.is_none());
    let answering = answering.filter_map(|server| server.address.as_ref());
    let tls_ports = Vec::from_iter(answering.map(|address| address.port));
    let mut in_lines = members.config.servers.values().filter_map(|spec| spec.client.as_ref());
    ensemble.inspector.access.is_tls() && in_lines.all(|client| tls_ports.contains(&client.port))
}

fn answers_with_tls(
    ensemble: &Membership,
    id: ServerId,
    spec: &ServerSpec,
    client: &HostPort,
) -> bool {
    // The certificate names the host of the line, and a client address may be a wildcard.
    let hosts = spec.addresses.iter().map(|address| &address.host).chain([&client.host]);
    hosts.filter(|host| !oxkeeper_names::is_wildcard(host)).any(|host| {
        let address = Some(HostPort { host: host.clone(), port: client.port });
        let server = Server { id: Some(id), address, ..Server::default() };
        ensemble.ask_again(&server).unreachable.is_none()
    })
}
