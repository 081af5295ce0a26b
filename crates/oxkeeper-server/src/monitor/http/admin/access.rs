//! Authenticates and authorizes the callers of commands that expose or change data.
//!
//! Source: `docs/spec/operations.md` 3.4.

use std::time::Duration;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use oxkeeper_proto::Acl;
use oxkeeper_proto::client::{Id, perms};
use oxkeeper_replica::Input;
use oxkeeper_state::acl::permits_node;
use oxkeeper_state::auth::{AuthSettings, authenticate, ip_identity};
use oxkeeper_state::prepare::may_change_members;
use oxkeeper_state::tree::Tree;

use super::{Answer, Caller, Http, Request, Running};
use crate::config::Enabled;
use crate::driver::task::Event;

/// Checks that the caller has all permissions on `/`. The error is the answer to send.
///
/// A `world` ACL and `skipACL` count only if the command was explicitly enabled, because this port
/// may have been opened just for health checks.
pub(super) fn check(running: &Running, request: &Request, enabled: Enabled) -> Result<(), Answer> {
    let ids = identities(running, request)?;
    let shared = &running.port.shared;
    let state = shared.state.read();
    let acl = state.acls.get(state.tree.acl(Tree::ROOT));
    let is_open = |entry: &Acl| entry.id.scheme == "world";
    let open = acl.is_none_or(|acl| acl.is_empty() || acl.iter().any(is_open));
    let asked = enabled == Enabled::Asked;
    let auth = if asked { shared.settings.auth.clone() } else { with_acl_checks(running) };
    let guarded = !asked && open;
    let own = guarded.then(|| {
        let own = acl.unwrap_or_default().iter().filter(|entry| !is_open(entry)).cloned();
        // An empty list would be open to all again.
        own.chain([Acl { perms: perms::ALL, id: Id::new("world", "nobody") }]).collect::<Vec<_>>()
    });
    let acl = own.as_deref().or(acl);
    // Check each permission separately, because they may come from different entries of the ACL.
    let rights = (0..5).map(|bit| 1 << bit).filter(|right| perms::ALL & right != 0);
    let may = |right| permits_node(&auth, acl, right, &ids);
    match rights.into_iter().all(may) {
        true => Ok(()),
        false if guarded => Err(Answer::error(
            StatusCode::FORBIDDEN,
            "Not authorized: a world:anyone ACL on / does not grant this command. Authenticate as \
             the super user, or give your user all permissions on /. To let the open ACL count, \
             set admin.snapshot.enabled=true, or the same for restore or record",
        )),
        false => Err(Answer::error(StatusCode::FORBIDDEN, "Not authorized")),
    }
}

/// Checks that the caller may see znode paths, client addresses and identities. That takes the
/// super user, or all permissions on `/`. Neither an open ACL nor `skipACL` grants them.
pub(super) fn check_private(running: &Running, request: &Request) -> Result<(), Answer> {
    // The super user is accepted without the state's lock, which a stalled server may hold.
    if identities(running, request)?.iter().any(Id::is_super) {
        return Ok(());
    }
    check(running, request, Enabled::Guarded).map_err(|refusal| {
        Answer::error(
            refusal.status,
            "Not authorized: authenticate as the super user, or give your user all permissions on \
             /. A world:anyone ACL does not grant this command",
        )
    })
}

/// Like [`check_private`], for an open command that must answer while the state is locked for long.
pub(super) fn may_see_private(running: &Running, request: &Request) -> bool {
    const LOCK_LIMIT: Duration = Duration::from_millis(100);
    let Ok(ids) = identities(running, request) else { return false };
    let is_readable = || running.port.shared.state.try_read_for(LOCK_LIMIT).is_some();
    ids.iter().any(Id::is_super) || is_readable() && check_private(running, request).is_ok()
}

/// The server's settings without `skipACL`. Operators set that for the client port, which they may
/// protect by other means, and it must not open this port to everybody.
fn with_acl_checks(running: &Running) -> AuthSettings {
    AuthSettings { skip_acl: false, ..running.port.shared.settings.auth.clone() }
}

/// Authenticates the caller by the header `Authorization: <scheme>[ <credentials>]`.
pub(super) fn identities(running: &Running, request: &Request) -> Result<Vec<Id>, Answer> {
    let refused = |error: &str| Answer::error(StatusCode::UNAUTHORIZED, error);
    let Some(proof) = request.headers.get(AUTHORIZATION) else {
        return Err(refused("Auth info is missing for the command"));
    };
    let words: Vec<&str> = proof.to_str().unwrap_or_default().trim_end().split(' ').collect();
    let from = request.caller.seen_from(&request.headers, running);
    let ids = match words[..] {
        ["digest", proof] => {
            let settings = running.port.shared.logins.read();
            authenticate(&settings, Some("digest"), Some(proof.as_bytes()), &from).ok()
        }
        ["ip"] => Some(vec![from]),
        ["x509"] => {
            let Caller { address, certificates, .. } = &request.caller;
            running.port.identify(certificates, *address).ok()
        }
        _ => None,
    };
    ids.filter(|ids| !ids.is_empty()).ok_or_else(|| refused("Not authenticated"))
}

impl Caller {
    /// Returns the caller's `ip` identity. Behind a trusted proxy, it comes from the last address
    /// in `X-Forwarded-For`, which the proxy has appended. A client can forge the earlier ones
    /// (ZOOKEEPER-5042).
    fn seen_from(&self, headers: &HeaderMap, running: &Running) -> Id {
        let admin = running.inspector.config().admin.as_ref();
        let behind_proxy = admin.is_some_and(|admin| admin.trusts_proxies);
        let last = headers.get_all("x-forwarded-for").iter().next_back();
        let named = last
            .filter(|_| behind_proxy)
            .and_then(|text| text.to_str().ok()?.rsplit(',').next()?.trim().parse().ok());
        ip_identity(named.unwrap_or(self.address))
    }
}

/// `POST /commands/transfer_leader[?to=ID]`: transfers leadership to another member. Only the
/// leader accepts it, and the answer does not wait for the transfer.
pub(super) async fn transfer_leader(
    http: &Http,
    running: &Running,
    request: Request,
) -> Option<Answer> {
    let to = match request.query.get("to").map(|id| id.parse()) {
        None => None,
        Some(Ok(id)) => Some(id),
        Some(Err(_)) => {
            return Some(Answer::error(
                StatusCode::BAD_REQUEST,
                "The parameter `to` must be a server id, as in ?to=2",
            ));
        }
    };
    let ids = match identities(running, &request) {
        Ok(ids) => ids,
        Err(answer) => return Some(answer),
    };
    let shared = &running.port.shared;
    if !may_change_members(&shared.state.read(), &with_acl_checks(running), &ids) {
        let error = "Not authorized: this command needs WRITE permission on /zookeeper/config";
        return Some(Answer::error(StatusCode::FORBIDDEN, error));
    }
    Some(match http.readiness().await {
        Ok("leader") => {
            running.port.mailbox.push(Event::input(Input::Handover(to)));
            Answer::status(StatusCode::ACCEPTED)
        }
        _ => Answer::error(
            StatusCode::CONFLICT,
            "This server is not the leader, or is not serving clients. Send the request to the \
             leader, which `oxkeeper status` shows",
        ),
    })
}
