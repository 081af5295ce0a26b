//! Answers the queries of `oxsu` with the JSON of the AdminServer's commands.
//!
//! Source: `docs/spec/operations.md` 2.4.

use std::sync::Arc;

use oxkeeper_api::queries::CONTROL;
use oxkeeper_proto::{ErrorCode, diagnostics};
use oxkeeper_replica::control::Caller;
use tokio::task::{block_in_place, spawn_blocking};

use super::queries::Server;
use super::{COMMANDS, Work, parse};
use crate::client::port::ClientPort;
use crate::monitor::four_letter::Word;
use crate::monitor::view::Inspector;

/// Answers `text`, which is the name of a command with an optional query string. `super_user` is
/// the error for a caller that has not been accepted as the super user.
pub async fn diagnostic_query(
    inspector: Arc<Inspector>,
    port: Arc<ClientPort>,
    text: String,
    super_user: Result<Caller, ErrorCode>,
) -> Result<Vec<u8>, ErrorCode> {
    let (name, query) = text.split_once('?').unwrap_or((&text, ""));
    if name == CONTROL.name {
        let (caller, request) = (super_user?, parse(query).remove("request").unwrap_or_default());
        return super::control::answer(&inspector, caller, &request).await;
    }
    let super_user = super_user.map(drop);
    let command = COMMANDS.iter().find(|it| it.names[0] == name && it.on_client_port.is_some());
    let words = command.and_then(|it| it.on_client_port);
    let is_allowed = |word: &Word| inspector.current_config().words.allows(word);
    if !words.is_some_and(|words| !words.is_empty() && words.iter().all(is_allowed)) {
        super_user?;
    }
    let (command, query) = (command.ok_or(ErrorCode::Unimplemented)?, parse(query));
    let text = match command.work {
        Work::Ask(ask) => {
            let server = Server { port, inspector, is_authorized: super_user.is_ok() };
            let answer = command.ask(ask, server, query).await;
            let answer = answer.ok_or(diagnostics::NOT_SERVING)?;
            spawn_blocking(|| answer.into_text()).await.ok()
        }
        // Another thread takes over this one's clients while it gathers and formats.
        work => block_in_place(|| {
            let is_listing = matches!(work, Work::List(_));
            inspector.show_on_client_port(&port, is_listing, super_user.is_ok(), |view| {
                Some(command.look(view, &query)?.into_text())
            })
        }),
    };
    text.map(String::into_bytes).ok_or(diagnostics::NOT_SERVING)
}
