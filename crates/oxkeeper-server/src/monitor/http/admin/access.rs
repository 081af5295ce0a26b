//! Authenticates and authorizes the callers of commands that expose or change data.
//!
//! Source: `docs/spec/operations.md` 3.4.

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use oxkeeper_proto::client::{Id, perms};
use oxkeeper_replica::Input;
use oxkeeper_state::acl::permits_node;
use oxkeeper_state::auth::{AuthSettings, authenticate, ip_identity};
use oxkeeper_state::prepare::may_change_members;
use oxkeeper_state::tree::Tree;

use super::{Answer, Caller, Http, Request, Running};
use crate::config::Enabled;
use crate::driver::task::Event;

/// Checks that the caller is the super user, or has all permissions on `/` if the setting
/// `admin.<command>.enabled` is explicitly true. The error is the answer to send.
///
/// The ACL of `/` proves nothing by default, because any client can add itself while it is open.
pub(super) fn check(
    running: &Running,
    request: &Request,
    command: &str,
    enabled: Enabled,
) -> Result<(), Answer> {
    let ids = identities(running, request)?;
    if ids.iter().any(Id::is_super) {
        return Ok(());
    }
    if enabled != Enabled::Asked {
        let error = format!(
            "Not authorized: authenticate as the super user, or set admin.{command}.enabled=true \
             to admit every caller with all permissions on /"
        );
        return Err(Answer::error(StatusCode::FORBIDDEN, &error));
    }
    let shared = &running.port.shared;
    let state = shared.state.read();
    let acl = state.acls.get(state.tree.acl(Tree::ROOT));
    // Check each permission separately, because they may come from different entries of the ACL.
    let mut rights = (0..5).map(|bit| 1 << bit).filter(|right| perms::ALL & right != 0);
    match rights.all(|right| permits_node(&shared.settings.auth, acl, right, &ids)) {
        true => Ok(()),
        false => Err(Answer::error(StatusCode::FORBIDDEN, "Not authorized")),
    }
}

/// Checks that the caller is the super user, who alone may see protected paths, client addresses
/// and identities. It does not take the state's lock, which a stalled server may hold.
pub(super) fn check_super_user(running: &Running, request: &Request) -> Result<(), Answer> {
    let error = "Not authorized: authenticate as the super user";
    match identities(running, request)?.iter().any(Id::is_super) {
        true => Ok(()),
        false => Err(Answer::error(StatusCode::FORBIDDEN, error)),
    }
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
    // `skipACL` is for the client port, which may be protected by other means than this port.
    let settings = AuthSettings { skip_acl: false, ..shared.settings.auth.clone() };
    if !may_change_members(&shared.state.read(), &settings, &ids) {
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
