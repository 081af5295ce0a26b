//! TLS, the SASL login and the credentials with which a client connects.

use std::fmt;
use std::io;
use std::sync::Arc;

use oxkeeper_names as names;
use oxkeeper_security::tls::{ClientTls, Scope, TlsError, TlsSettings, explain_refusal};
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError};
use thiserror::Error;
use tokio_rustls::TlsConnector;

use crate::login::LoginError;
use crate::{Login, Stream, Target};

/// The TLS settings and the credentials of a client.
///
/// The default is a plaintext connection without authentication. Clones share the loaded
/// certificates. The `Debug` output contains no secrets. The [crate's
/// documentation](crate#tls-and-authentication) has an example.
#[derive(Clone, Default)]
pub struct Access {
    tls: Option<Arc<ClientTls>>,
    pub(crate) login: Option<Arc<Login>>,
    pub(crate) auths: Vec<Auth>,
}

/// Credentials that the client sends in an auth packet on every connection, like `addauth` in
/// `zkCli.sh`.
///
/// They are sent unencrypted unless the connection uses TLS.
#[derive(Clone, PartialEq, Eq)]
pub struct Auth {
    /// The authentication scheme, such as `digest`.
    pub scheme: String,
    /// The credentials. For the scheme `digest`, they are `user:password`.
    pub proof: Vec<u8>,
}

impl fmt::Debug for Auth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Auth").field("scheme", &self.scheme).finish_non_exhaustive()
    }
}

impl Access {
    /// Returns the credentials that [`Access::with_auth`] has added.
    pub fn auths(&self) -> &[Auth] {
        &self.auths
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut access = f.debug_struct("Access");
        access.field("tls", &self.tls.is_some());
        access.field("login", &self.login).field("auths", &self.auths).finish()
    }
}

/// Why [`Access::read`] failed.
#[derive(Debug, Error)]
pub enum AccessError {
    /// A TLS property is invalid, or a key store or trust store cannot be loaded.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The JAAS file for the SASL login cannot be read or used.
    #[error(transparent)]
    Login(#[from] LoginError),
}

impl Access {
    /// Enables TLS, and loads the key store and the trust store, which blocks on file I/O.
    ///
    /// Each server's certificate must be valid for the host name in the connect string, unless
    /// [`TlsSettings::check_server_name`] is off.
    ///
    /// # Errors
    ///
    /// Fails if a store cannot be read or decrypted, or if the settings cannot be used.
    pub fn with_tls(mut self, settings: &TlsSettings) -> Result<Access, TlsError> {
        self.tls = Some(Arc::new(ClientTls::load(settings)?));
        Ok(self)
    }

    /// Enables a SASL login, which runs on every connection before any request is sent.
    pub fn with_login(mut self, login: Login) -> Access {
        self.login = Some(Arc::new(login));
        self
    }

    /// Adds credentials to send on every connection. For the scheme `digest`, `proof` is
    /// `user:password`. To add credentials to an open session, use
    /// [`Client::add_auth`](crate::Client::add_auth).
    pub fn with_auth(mut self, scheme: impl Into<String>, proof: impl Into<Vec<u8>>) -> Access {
        self.auths.push(Auth { scheme: scheme.into(), proof: proof.into() });
        self
    }

    /// Builds the settings from the system properties of ZooKeeper's Java client. `property`
    /// returns the value of a property, or `None` if it is not set.
    ///
    /// | Property | Effect |
    /// |---|---|
    /// | `zookeeper.client.secure` | `true` enables TLS. |
    /// | `zookeeper.ssl.*` | The key store, the trust store and the other TLS settings. |
    /// | `java.security.auth.login.config` | The JAAS file. It enables the SASL login. |
    /// | `zookeeper.sasl.client` | `false` disables the SASL login. |
    /// | `zookeeper.sasl.clientconfig` | The section of the JAAS file. The default is `Client`. |
    /// | `zookeeper.server.principal` | The Kerberos principal of all servers. |
    /// | `zookeeper.sasl.client.username` | Otherwise, the service name in `service/host`. The default is `zookeeper`. |
    /// | `zookeeper.server.realm` | The Kerberos realm of the servers. |
    /// | `zookeeper.fips-mode` | Must be `false` for a login with a password (DIGEST-MD5). |
    ///
    /// # Errors
    ///
    /// Fails if a property is invalid, or if a file that it names cannot be loaded.
    pub fn read(property: impl Fn(&str) -> Option<String>) -> Result<Access, AccessError> {
        let mut access = Access::default();
        let is_secure = property("zookeeper.client.secure");
        if is_secure.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
            let own = |key: &str| property(&format!("zookeeper.{key}"));
            let tls = TlsSettings::read(Scope::Client, own)?.for_connecting(own)?;
            access = access.with_tls(&tls)?;
        }
        match Login::read(&property)? {
            Some(login) => Ok(access.with_login(login)),
            None => Ok(access),
        }
    }

    /// Returns the same TLS settings, without the SASL login and the added credentials. A client
    /// certificate stays.
    pub fn without_credentials(&self) -> Access {
        Access { tls: self.tls.clone(), ..Access::default() }
    }

    /// Returns whether connections log in with SASL.
    pub fn has_login(&self) -> bool {
        self.login.is_some()
    }

    /// Returns whether connections use TLS.
    pub fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Reloads the key store and the trust store, to pick up renewed certificates. If that fails,
    /// the old ones stay in use. A [`Client`](crate::Client) does this whenever it reconnects.
    pub fn refresh(&self) {
        if let Some(tls) = &self.tls {
            let _ = tls.reload();
        }
    }

    /// Opens a TCP connection, and performs the TLS handshake if TLS is enabled. It opens no
    /// session and has no timeout, so wrap it in [`tokio::time::timeout`].
    ///
    /// # Errors
    ///
    /// Fails if the server cannot be reached, or if the TLS handshake fails.
    pub async fn connect(&self, target: &Target) -> io::Result<Stream> {
        let socket = names::connect_socket(target.address).await?;
        // Small frames are not held back.
        socket.set_nodelay(true)?;
        let Some(tls) = &self.tls else { return Ok(Stream::Plain(socket)) };
        // The zone of an IPv6 address is a matter of this machine.
        let host = target.host.split('%').next().unwrap_or_default().to_owned();
        let name = ServerName::try_from(host).map_err(|_| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("'{}' is not a valid host name for TLS", target.host),
            )
        })?;
        let connected =
            explain_refusal(TlsConnector::from(tls.config()).connect(name, socket)).await;
        Ok(Stream::Tls(Box::new(connected.map_err(explain_handshake)?)))
    }
}

/// The cause of an I/O error that comes from TLS.
#[derive(Debug, thiserror::Error)]
#[error("TLS: {text}")]
#[non_exhaustive]
pub struct TlsFailure {
    text: String,
    concerns_certificate: bool,
}

impl TlsFailure {
    /// Returns the cause of an error from [`Access::connect`] or [`crate::words::ask`], if it is TLS.
    pub fn of(error: &io::Error) -> Option<&TlsFailure> {
        error.get_ref()?.downcast_ref()
    }

    /// Whether the client has refused the server's certificate, or the server has sent an alert,
    /// as it does to refuse the client's.
    pub fn concerns_certificate(&self) -> bool {
        self.concerns_certificate
    }
}

/// Like [`explain`], and also covers a plaintext port, which closes the connection without a reply.
fn explain_handshake(error: io::Error) -> io::Error {
    match error.kind() {
        kind @ (io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset) => io::Error::new(
            kind,
            TlsFailure {
                text: "the server closed the connection during the handshake; if this is a \
                       plaintext port, use its secureClientPort, or turn TLS off"
                    .to_owned(),
                concerns_certificate: false,
            },
        ),
        _ => explain(error),
    }
}

/// Replaces the message of a TLS error by one that says what to check. Other errors are unchanged.
pub(crate) fn explain(error: io::Error) -> io::Error {
    use rustls::Error as E;
    let Some(cause) = error.get_ref().and_then(|cause| cause.downcast_ref::<E>()) else {
        return error;
    };
    let text = match cause {
        E::InvalidMessage(_) => {
            "the server does not speak TLS on this port; use its secureClientPort, or turn TLS off"
                .to_owned()
        }
        E::AlertReceived(AlertDescription::CertificateRequired) => {
            "the server requires a client certificate, and none was given".to_owned()
        }
        E::AlertReceived(alert) => format!(
            "the server rejected the handshake with the alert {alert:?}; check that it trusts the \
             client certificate"
        ),
        E::InvalidCertificate(why) => {
            let why: &dyn fmt::Display = match why {
                CertificateError::Other(description) => description,
                _ => why,
            };
            format!(
                "the server's certificate is not accepted: {why}; check the trusted CA and the \
                 host name"
            )
        }
        other => other.to_string(),
    };
    let concerns_certificate = matches!(
        cause,
        E::AlertReceived(_)
            | E::InvalidCertificate(_)
            | E::InvalidCertRevocationList(_)
            | E::NoCertificatesPresented
    );
    io::Error::new(error.kind(), TlsFailure { text, concerns_certificate })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_not_shown() {
        let access = Access::default().with_auth("digest", "bob:hunter2");
        assert_eq!(
            format!("{access:?}"),
            r#"Access { tls: false, login: None, auths: [Auth { scheme: "digest", .. }] }"#
        );
    }
}
