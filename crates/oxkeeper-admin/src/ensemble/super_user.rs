//! Asks a server as the super user, which needs neither a whitelist nor an AdminServer.

use std::io;

use oxkeeper_client::diagnostics::{self, Error};

use super::{Inspector, QueryError, Question, Server};
use crate::admin_server::Answer;

impl Inspector {
    /// Runs the AdminServer's `command` through the client port. The caller bounds the time.
    ///
    /// Returns `None` if there are no credentials, or if the server does not have the query.
    pub(crate) async fn query(
        &self,
        server: &Server,
        command: &str,
    ) -> Result<Option<Answer>, Error> {
        let may_be_super = self.has_login_or_auth() || self.access.is_tls();
        let is_worth_trying = may_be_super && server.is_ours() && server.unreachable.is_none();
        let Some(address) = server.address.as_ref().filter(|_| is_worth_trying) else {
            return Ok(None);
        };
        match diagnostics::query(&self.access, address, command).await {
            Ok(json) => Ok(Some(serde_json::from_slice(&json).map_err(io::Error::from)?)),
            Err(Error::Unknown) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Asks a question whose four-letter command is not in the server's whitelist.
    pub(super) async fn ask_as_super_user<T>(
        &self,
        server: &Server,
        question: &Question<T>,
    ) -> Result<T, QueryError> {
        let word = question.word;
        match self.query(server, question.command).await {
            Ok(Some(answer)) => Ok((question.of_json)(&answer)),
            Ok(None) => Err(QueryError::NotWhitelisted(word)),
            // A client certificate alone is rarely meant as the super user's.
            Err(Error::Denied(_)) if !self.has_login_or_auth() => {
                Err(QueryError::NotWhitelisted(word))
            }
            Err(Error::NotServing) => Err(QueryError::NotServing),
            Err(error) => Err(QueryError::SuperUser { word, reason: error.to_string() }),
        }
    }

    pub(crate) fn has_login_or_auth(&self) -> bool {
        self.access.has_login() || !self.access.auths().is_empty()
    }
}
