//! Asks the commands that only Oxkeeper has, through the AdminServer or the client port.
//!
//! Nothing is sent to Apache ZooKeeper, which would log a warning for each unknown command.

use std::collections::BTreeSet;
use std::sync::Arc;

use oxkeeper_api::queries::{self, Request};
use oxkeeper_client::{Access, diagnostics};
use oxkeeper_host::http::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use super::{CONNECTIONS, Inspector, QueryError, Server, Unreachable};
use crate::admin_server::{AdminError, Answer};
use crate::answers::{Connection, SessionId};
use crate::join_all;

impl QueryError {
    /// Whether the commands that copy a whole list are worth trying after this error. They are not
    /// sent to a server that is merely slow or busy.
    pub(crate) fn allows_fallback(&self) -> bool {
        !matches!(self, QueryError::Unreachable(_) | QueryError::Rejected(_))
    }
}

impl Inspector {
    /// Asks for the connections of `sessions`, or for all. A server that cannot select them sends all.
    pub(crate) async fn connections(
        &self,
        server: &Server,
        sessions: Option<&BTreeSet<SessionId>>,
    ) -> Result<Vec<Connection>, QueryError> {
        if sessions.is_some() {
            match self.ask_own(server, &queries::CONNECTIONS.request().about(sessions)).await {
                Err(error) if error.allows_fallback() => {}
                answer => return Ok(Connection::all_of_json(&answer?)),
            }
        }
        self.ask(server, &CONNECTIONS).await
    }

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
        command: &Request<T>,
    ) -> Result<T, QueryError> {
        match &server.unreachable {
            Some(why) if server.admin.is_none() => return Err(why.clone().into()),
            _ if !server.is_known() => return Err(QueryError::NoAddress),
            _ if server.is_apache() => return Err(QueryError::Apache),
            None if !server.is_ours() => return Err(QueryError::NotServing),
            _ => {}
        }
        let limit = self.limit.saturating_add(command.duration);
        let answer = timeout(limit, self.send_own(server, command)).await;
        let answer = answer.map_err(|_| Unreachable::Timeout(limit))??;
        serde_json::from_value(Value::Object(answer))
            .map_err(|error| QueryError::BadAnswer(error.to_string()))
    }

    /// Like [`Inspector::ask_own`], but asks again with the caller's credentials while the answer
    /// `lacks_details`. An AdminServer gets the credentials only if it has withheld something.
    pub(crate) async fn ask_in_detail<T: DeserializeOwned>(
        &self,
        server: &Server,
        command: &Request<T>,
        lacks_details: fn(&T) -> bool,
    ) -> Result<T, QueryError> {
        let mut answer = self.ask_own(server, command).await?;
        let command = command.clone().authorized();
        // The client port may accept a login that HTTP cannot carry.
        for admin in [server.admin.clone(), None] {
            if server.admin.is_some() && lacks_details(&answer) {
                let server = Server { admin, ..server.clone() };
                answer = self.ask_own(&server, &command).await.unwrap_or(answer);
            }
        }
        Ok(answer)
    }

    /// Asks all servers at the same time. The answers are in their order.
    pub async fn ask_own_all<T: DeserializeOwned + Send + 'static>(
        self: &Arc<Self>,
        servers: &[Server],
        command: &Request<T>,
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

    async fn send_own<T>(
        &self,
        server: &Server,
        command: &Request<T>,
    ) -> Result<Answer, QueryError> {
        let (name, text) = (command.query.name, command.to_string());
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
        if let Some(why) = &server.unreachable {
            return Err(why.clone().into());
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
