//! Asks the commands that only Oxkeeper has, through the AdminServer or the client port.
//!
//! Nothing is sent to Apache ZooKeeper, which would log a warning for each unknown command.

use std::fmt::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Access, diagnostics};
use oxkeeper_host::http::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use super::{Inspector, QueryError, Server, Unreachable};
use crate::admin_server::{AdminError, Answer};
use crate::join_all;

/// A command that only Oxkeeper has, with its parameters.
#[derive(Clone, Debug)]
pub struct OwnCommand {
    name: &'static str,
    /// The query string with its `?`, or an empty string.
    parameters: String,
    needs_super_user: bool,
    duration: Duration,
}

impl OwnCommand {
    /// A command that a server may answer without credentials.
    pub fn open(name: &'static str) -> OwnCommand {
        let (parameters, duration) = Default::default();
        OwnCommand { name, parameters, needs_super_user: false, duration }
    }

    /// A command that needs the super user.
    pub fn restricted(name: &'static str) -> OwnCommand {
        OwnCommand { needs_super_user: true, ..OwnCommand::open(name) }
    }

    /// Adds a parameter, and percent-encodes its value.
    pub fn with(mut self, key: &str, value: impl fmt::Display) -> OwnCommand {
        let separator = if self.parameters.is_empty() { '?' } else { '&' };
        let _ = write!(self.parameters, "{separator}{key}=");
        for byte in value.to_string().bytes() {
            let _ = match byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte) {
                true => self.parameters.write_char(char::from(byte)),
                false => write!(self.parameters, "%{byte:02X}"),
            };
        }
        self
    }

    /// Lets the answer take this much longer than [`Inspector::limit`].
    pub fn lasting(self, duration: Duration) -> OwnCommand {
        OwnCommand { duration, ..self }
    }
}

impl fmt::Display for OwnCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.name, self.parameters)
    }
}

impl Inspector {
    /// Asks one server through its AdminServer, or else through its client port. `server` must come
    /// from [`Inspector::look`] or [`Inspector::introduce`], which tell Oxkeeper from other servers.
    ///
    /// # Errors
    ///
    /// [`QueryError::Rejected`] and [`QueryError::BadParameter`] mean that the server has refused
    /// the command. The other errors say why it could not be asked.
    pub async fn ask_own<T: DeserializeOwned>(
        &self,
        server: &Server,
        command: &OwnCommand,
    ) -> Result<T, QueryError> {
        match &server.unreachable {
            Some(unreachable) => return Err(unreachable.clone().into()),
            None if !server.is_known() => return Err(QueryError::NoAddress),
            None if server.is_apache() => return Err(QueryError::Apache),
            None if !server.is_ours() => return Err(QueryError::NotServing),
            None => {}
        }
        let limit = self.limit.saturating_add(command.duration);
        let answer = timeout(limit, self.send_own(server, command)).await;
        let answer = answer.map_err(|_| Unreachable::Timeout(limit))??;
        serde_json::from_value(Value::Object(answer))
            .map_err(|error| QueryError::BadAnswer(error.to_string()))
    }

    /// Asks all servers at the same time. The answers are in their order.
    pub async fn ask_own_all<T: DeserializeOwned + Send + 'static>(
        self: &Arc<Self>,
        servers: &[Server],
        command: &OwnCommand,
    ) -> Vec<Result<T, QueryError>> {
        let mut asked = Vec::new();
        for server in servers {
            let (inspector, server, command) = (self.clone(), server.clone(), command.clone());
            asked.push(async move { inspector.ask_own(&server, &command).await });
        }
        join_all(asked).await
    }

    /// Returns the access for AdminServers. It has the credentials only if the user has named the
    /// AdminServers, because any program may listen at the default port.
    pub(crate) fn admin_access(&self) -> Access {
        match self.admins.is_empty() {
            true => self.access.without_credentials(),
            false => self.access.clone(),
        }
    }

    async fn send_own(&self, server: &Server, command: &OwnCommand) -> Result<Answer, QueryError> {
        let (name, text) = (command.name, command.to_string());
        if let Some(admin) = &server.admin {
            let answer = match command.needs_super_user {
                true => admin.get_authorized(&self.admin_access(), &text).await,
                false => admin.get(&self.access, &text).await,
            };
            match answer {
                Ok(answer) => return Ok(answer),
                Err(error @ (AdminError::Refused(_) | AdminError::BadParameter(_))) => {
                    return Err(refusal(name, &error));
                }
                Err(AdminError::Status(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN))
                    if server.address.is_none() =>
                {
                    return Err(QueryError::NeedsSuperUser);
                }
                // The client port may accept a login that HTTP cannot carry.
                Err(_) => {}
            }
        }
        let address = server.address.as_ref().ok_or(QueryError::NoAddress)?;
        if command.needs_super_user && !self.has_login_or_auth() && !self.access.is_tls() {
            return Err(QueryError::NeedsSuperUser);
        }
        let json = diagnostics::query(&self.access, address, &text).await;
        let json = json.map_err(|error| match error {
            diagnostics::Error::Denied(_) if !command.needs_super_user => QueryError::NotOpen,
            diagnostics::Error::Denied(_) if !self.has_login_or_auth() => {
                QueryError::NeedsSuperUser
            }
            diagnostics::Error::Denied(reason) => QueryError::Denied(reason),
            diagnostics::Error::NotServing => QueryError::NotServing,
            diagnostics::Error::Io(error) => Unreachable::from(error).into(),
            _ => QueryError::OldRelease(name),
        })?;
        let answer: Answer = serde_json::from_slice(&json)
            .map_err(|error| QueryError::BadAnswer(error.to_string()))?;
        AdminError::of(&answer).map_or(Ok(answer), |error| Err(refusal(name, &error)))
    }
}

/// Interprets the `error` of an answer. The two sentences are Apache ZooKeeper's, and cannot change.
fn refusal(name: &'static str, error: &AdminError) -> QueryError {
    let text = error.to_string();
    match error {
        AdminError::BadParameter(_) => QueryError::BadParameter(text),
        _ if text.starts_with("Unknown command") => QueryError::OldRelease(name),
        _ if text.contains("not currently serving requests") => QueryError::NotServing,
        _ => QueryError::Rejected(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_cannot_add_a_parameter() {
        let command =
            OwnCommand::restricted("watchers").with("path", "/a b&c=é+%").with("limit", 5);
        assert_eq!(command.to_string(), "watchers?path=/a%20b%26c%3D%C3%A9%2B%25&limit=5");
    }
}
