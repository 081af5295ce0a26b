//! The query `control` of `oxsu`, which passes the super user's request to the replica.
//!
//! Source: `docs/spec/controls.md` 1.

use std::time::Duration;

use oxkeeper_proto::ErrorCode;
use oxkeeper_proto::diagnostics::NOT_SERVING;
use oxkeeper_replica::control::Caller;
use serde_json::json;
use tokio::time::timeout;

use crate::monitor::view::Inspector;

/// How long the replica may take to answer.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(10);

/// Carries out `request`, and returns the answer. Both are JSON.
pub(super) async fn answer(
    inspector: &Inspector,
    caller: Caller,
    request: &str,
) -> Result<Vec<u8>, ErrorCode> {
    let answer = match serde_json::from_str(request) {
        Ok(control) => {
            let answer = timeout(REPLICA_TIMEOUT, inspector.control(control, Some(caller))).await;
            answer.ok().and_then(Result::ok).ok_or(NOT_SERVING)?
        }
        Err(error) => Err(format!("it does not understand the request: {error}")),
    };
    let json = match answer {
        Ok(answer) => serde_json::to_vec(&answer),
        Err(error) => serde_json::to_vec(&json!({"error": error})),
    };
    Ok(json.expect("an answer consists of text and numbers"))
}
