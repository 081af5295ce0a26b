//! SASL: who a client or server is, proven by a password (DIGEST-MD5) or by Kerberos (GSSAPI).
//!
//! A JAAS section decides which of the two; nothing on the wire does. Each side is a value that takes the other's
//! tokens, in `step`, until one of its [`Step`]s says that it is done:
//!
//! ```text
//! connector:  send step("").reply;  then for each token received: send step(token).reply, if there is one
//! acceptor:                         for each token received: send step(token).reply
//! ```
//!
//! How tokens travel is not known here: on the client port in requests of type 102, between servers in
//! [`quorum::AuthPacket`]s.

pub mod digest_md5;
#[cfg_attr(not(feature = "gssapi"), path = "sasl/no_gssapi.rs")]
mod gssapi;
pub mod quorum;
mod settings;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use self::digest_md5::{DigestError, Randomness};
pub use self::gssapi::GssapiError;
use self::settings::{ClientLogin, ServerLogin};
pub use self::settings::{
    Md5, Port, SaslClientSettings, SaslServerSettings, SettingsError, is_super_user,
};
use crate::kerberos::MalformedName;

/// What one side does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The token for the other side. At the end there may be none: an acceptor then sends null, a connector nothing.
    pub reply: Option<Vec<u8>>,
    /// Set once this side is convinced: a token that comes with it is still to be sent.
    pub done: Option<AuthorizedId>,
}

/// Who has come in: what an acceptor grants. A connector learns its own name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthorizedId(pub String);

impl fmt::Display for AuthorizedId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Why an exchange failed. The other side is told only that it did.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SaslError {
    /// A message of DIGEST-MD5 proves nothing.
    #[error(transparent)]
    DigestMd5(#[from] DigestError),
    /// A message of GSSAPI proves nothing, or no ticket could be had.
    #[error(transparent)]
    Gssapi(#[from] GssapiError),
    /// What was proven is no name for an ACL.
    #[error(transparent)]
    Name(#[from] MalformedName),
    /// A server wants to act as somebody else.
    #[error(
        "{user:?} asked to be authorized as {wanted:?}, but a server may use only its own \
         identity"
    )]
    ActsAsAnother {
        /// Who it is.
        user: String,
        /// Who it wants to be.
        wanted: String,
    },
    /// A principal that stands for none of the configured servers.
    #[error(
        "{0:?} is not a member of the ensemble. The principal must be NAME/HOST@REALM, where HOST \
         is the host in a server.N line"
    )]
    NoMember(String),
    /// A file or a KDC does not answer; see [`SaslServerSettings::may_block`].
    #[error(
        "Kerberos: no answer in {0:?}. Check that the KDC is reachable, and that the keytab and \
         the replay cache are on a working file system"
    )]
    Hangs(Duration),
    /// A token after the end, or after an error.
    #[error("the peer sent a SASL token after the exchange had ended")]
    Over,
}

/// The accepting side of one exchange.
#[derive(Debug)]
pub struct Server {
    settings: Arc<SaslServerSettings>,
    state: ServerState,
}

#[derive(Debug)]
enum ServerState {
    Start(digest_md5::Server),
    Challenged(digest_md5::Server),
    Gssapi(gssapi::Acceptor),
    Over,
}

impl Server {
    /// Opens an exchange; `randomness` must not be guessable, nor ever be used again.
    ///
    /// With Kerberos this reads a keytab, and so may each step: see [`SaslServerSettings::may_block`].
    pub fn new(
        settings: Arc<SaslServerSettings>,
        randomness: &Randomness,
    ) -> Result<Server, SaslError> {
        let state = match &settings.login {
            ServerLogin::DigestMd5 { .. } => {
                ServerState::Start(digest_md5::Server::new(settings.port.service(), randomness))
            }
            ServerLogin::Gssapi(login) => gssapi::Acceptor::new(login).map(ServerState::Gssapi)?,
        };
        Ok(Server { settings, state })
    }

    /// Takes the client's next token. After an error the exchange is over.
    pub fn step(&mut self, token: &[u8]) -> Result<Step, SaslError> {
        match std::mem::replace(&mut self.state, ServerState::Over) {
            // An initial response has no place in this mechanism; Java ignores it too.
            ServerState::Start(server) => {
                let reply = Some(server.challenge());
                self.state = ServerState::Challenged(server);
                Ok(Step { reply, done: None })
            }
            ServerState::Challenged(server) => {
                let proven = server.verify(token, |user| self.settings.password(user))?;
                let id = self.settings.port.authorize_user(proven.user, proven.authorization_id)?;
                Ok(Step { reply: Some(proven.reply), done: Some(id) })
            }
            ServerState::Gssapi(mut acceptor) => {
                let (reply, proven) = acceptor.step(token)?;
                let Some(proven) = proven else {
                    self.state = ServerState::Gssapi(acceptor);
                    return Ok(Step { reply, done: None });
                };
                let id = self
                    .settings
                    .port
                    .authorize_principal(proven.principal, proven.authorization_id)?;
                Ok(Step { reply, done: Some(id) })
            }
            ServerState::Over => Err(SaslError::Over),
        }
    }
}

/// The connecting side of one exchange.
#[derive(Debug)]
pub struct Client(ClientState);

#[derive(Debug)]
enum ClientState {
    Start(digest_md5::Client),
    Respond(digest_md5::Client),
    Check(digest_md5::Expected),
    Gssapi(gssapi::Initiator),
    Over,
}

impl Client {
    /// Opens an exchange; `randomness` must not be guessable, nor ever be used again. `service_principal` is whom to
    /// ask for with Kerberos: see [`crate::kerberos`].
    ///
    /// With Kerberos this and each step ask the KDC: see [`SaslClientSettings::may_block`].
    pub fn new(
        settings: &SaslClientSettings,
        service_principal: &str,
        randomness: &Randomness,
    ) -> Result<Client, SaslError> {
        match &settings.login {
            ClientLogin::DigestMd5 { user, password } => {
                let service = settings.service;
                let client =
                    digest_md5::Client::new(service, user.clone(), password.clone(), randomness);
                Ok(Client(ClientState::Start(client)))
            }
            ClientLogin::Gssapi(login) => {
                let initiator = gssapi::Initiator::new(login, service_principal);
                Ok(Client(initiator.map(ClientState::Gssapi)?))
            }
        }
    }

    /// Takes the server's next token, at first an empty one. After an error the exchange is over.
    pub fn step(&mut self, token: &[u8]) -> Result<Step, SaslError> {
        let (reply, state) = match std::mem::replace(&mut self.0, ClientState::Over) {
            ClientState::Start(client) => (Vec::new(), ClientState::Respond(client)),
            ClientState::Respond(client) => {
                let (response, expected) = client.respond(token)?;
                (response, ClientState::Check(expected))
            }
            ClientState::Check(expected) => {
                let user = expected.check(token)?;
                return Ok(Step { reply: None, done: Some(AuthorizedId(user)) });
            }
            ClientState::Gssapi(mut initiator) => {
                let (reply, name) = initiator.step(token)?;
                if name.is_some() {
                    return Ok(Step { reply: Some(reply), done: name.map(AuthorizedId) });
                }
                (reply, ClientState::Gssapi(initiator))
            }
            ClientState::Over => return Err(SaslError::Over),
        };
        self.0 = state;
        Ok(Step { reply: Some(reply), done: None })
    }
}

#[cfg(test)]
mod tests;
