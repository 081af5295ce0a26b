//! Answers the queries of `oxsu` with the JSON of the AdminServer's commands.
//!
//! Source: `docs/spec/operations.md` 2.4.

use std::sync::Arc;

use oxkeeper_proto::{ErrorCode, diagnostics};
use tokio::task::{block_in_place, spawn_blocking};

use super::queries::Server;
use super::{COMMANDS, Work, parse};
use crate::client::port::ClientPort;
use crate::monitor::four_letter::Word;
use crate::monitor::view::Inspector;

/// The commands that the super user may run on the client port. None changes anything.
const DIAGNOSTICS: [&str; 14] = [
    "activity",
    "configuration",
    "connections",
    "dump",
    "ended_sessions",
    "environment",
    "events",
    "hash",
    "hot_paths",
    "monitor",
    "subtree_sizes",
    "watchers",
    "watches",
    "zabstate",
];

/// The commands that everybody may run if `mntr` is in the whitelist. Like `mntr`, they show no
/// znode paths, client addresses or identities.
const OPEN_WITH_MNTR: [&str; 2] = ["events", "zabstate"];

/// Answers `text`, which is the name of a command with an optional query string. `super_user` is
/// the error for a caller that has not been accepted as the super user.
pub async fn diagnostic_query(
    inspector: Arc<Inspector>,
    port: Arc<ClientPort>,
    text: String,
    super_user: Result<(), ErrorCode>,
) -> Result<Vec<u8>, ErrorCode> {
    let (name, query) = text.split_once('?').unwrap_or((&text, ""));
    if !(OPEN_WITH_MNTR.contains(&name) && inspector.current_config().words.allows(Word::Mntr)) {
        super_user?;
    }
    let command = COMMANDS.iter().find(|it| it.names[0] == name && DIAGNOSTICS.contains(&name));
    let (command, query) = (command.ok_or(ErrorCode::Unimplemented)?, parse(query));
    let text = match command.work {
        Work::Ask(ask) => {
            let answer = command.ask(ask, Server { port, inspector }, query).await;
            let answer = answer.ok_or(diagnostics::NOT_SERVING)?;
            spawn_blocking(|| answer.into_text()).await.ok()
        }
        // Another thread takes over this one's clients while it gathers and formats.
        work => block_in_place(|| {
            inspector.show_on_client_port(&port, matches!(work, Work::List(_)), |view| {
                Some(command.look(view, &query, super_user.is_ok())?.into_text())
            })
        }),
    };
    text.map(String::into_bytes).ok_or(diagnostics::NOT_SERVING)
}
