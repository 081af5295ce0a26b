//! Sends the super user's controls to all members of an ensemble.
//!
//! Source: `docs/spec/controls.md`.

mod close;
mod lock_commands;
mod rebalance;

use std::sync::Arc;

use oxkeeper_api::control::{Answer, Control, Found, Sessions};
use oxkeeper_api::queries::CONTROL;

pub use self::lock_commands::LOCK_COMMAND_MARK;
pub use self::rebalance::Rebalanced;
use crate::ensemble::{Inspector, QueryError, Server};
use crate::{Error, join_all};

/// The servers that get the controls.
#[derive(Debug)]
pub struct Controls {
    /// Has the credentials and the timeout.
    pub inspector: Arc<Inspector>,
    /// The servers, as [`Inspector::look`] returns them.
    pub servers: Vec<Server>,
}

/// The results of one control.
#[derive(Debug, Default)]
pub struct Answers {
    /// The answers of the servers that have carried it out.
    pub answers: Vec<Answer>,
    /// The names of the other servers, with their errors.
    pub failures: Vec<(String, QueryError)>,
}

impl Answers {
    /// Returns a sentence for each server that has not carried out the control.
    pub fn problems(&self) -> Vec<String> {
        let mut problems: Vec<_> = (self.failures.iter())
            .map(|(name, error)| match error {
                QueryError::OldRelease(_) => {
                    format!("{name}: this needs a release of Oxkeeper after 0.3.0")
                }
                error => format!("{name}: {error}"),
            })
            .collect();
        if let Some(answer) = self.answers.iter().max_by_key(|it| it.peers.len())
            && self.answers.len() + self.failures.len() < answer.peers.len()
        {
            problems.push("some servers were not found. Name all of them in --connect".to_owned());
        }
        problems
    }

    /// Fails unless a server has answered. `action` completes the words "cannot ...".
    pub fn require_any(self, action: &str) -> Result<Answers, Error> {
        if self.answers.is_empty() { Err(self.error(action)) } else { Ok(self) }
    }

    /// Also fails if a server is running, but lacks the controls or refuses the caller.
    fn require_running(self, action: &str) -> Result<Answers, Error> {
        use QueryError::{NotServing, Unreachable};
        match self.failures.iter().all(|(_, error)| matches!(error, NotServing | Unreachable(_))) {
            true => self.require_any(action),
            false => Err(self.error(action)),
        }
    }

    fn error(&self, action: &str) -> Error {
        Error::failed(format!("cannot {action}")).hint(self.problems().join("\n"))
    }
}

impl Controls {
    /// Sends `control` to all servers at the same time.
    pub async fn send(&self, control: &Control) -> Answers {
        self.send_each(|_| Some(control.clone())).await
    }

    /// Sends each server the control that `choose` returns for it, if any.
    async fn send_each(&self, choose: impl Fn(&Server) -> Option<Control>) -> Answers {
        let asked = self.servers.iter().filter_map(|server| {
            let (control, inspector) = (choose(server)?, self.inspector.clone());
            let (name, mut server) = (server.name(), server.clone());
            Some(async move {
                if server.unreachable.is_some() {
                    // It may have started since.
                    server = inspector.clone().introduce_member(server.without_answers()).await;
                }
                (name, inspector.control(server, &control).await)
            })
        });
        let mut all = Answers::default();
        for (name, result) in join_all(asked.collect::<Vec<_>>()).await {
            match result {
                Ok(answer) => all.answers.push(answer),
                Err(error) => all.failures.push((name, error)),
            }
        }
        all
    }
}

impl Inspector {
    /// Sends `control` to one server. Only its client port accepts controls.
    pub async fn control(&self, server: Server, control: &Control) -> Result<Answer, QueryError> {
        let request = serde_json::to_string(control).expect("tools send only remote controls");
        let command = CONTROL.answered_by().request().with("request", request);
        self.ask_own(&Server { admin: None, ..server }, &command).await
    }
}
