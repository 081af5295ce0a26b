//! The SASL login of a connection, with a password (DIGEST-MD5) or Kerberos, configured by a JAAS
//! file.

use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_proto::jute::put_buffer;
use oxkeeper_proto::{Encode, OpCode, Reader};
use oxkeeper_security::jaas::{JaasError, JaasFile, source};
use oxkeeper_security::sasl::digest_md5::{CLIENT_PORT, Randomness};
use oxkeeper_security::sasl::{self, Md5, SaslClientSettings, SaslError, SettingsError, Step};
use thiserror::Error;
use tokio::task::spawn_blocking;

use crate::{OpenError, Target, Wire};

/// Section of a JAAS file that is meant for clients.
const SECTION: &str = "Client";

/// The settings of a SASL login, with a password (DIGEST-MD5) or Kerberos.
///
/// Pass it to [`Access::with_login`](crate::Access::with_login). Kerberos needs the feature
/// `gssapi` of the crate `oxkeeper-security`.
#[derive(Clone, Debug)]
pub struct Login {
    settings: SaslClientSettings,
    /// `zookeeper.server.principal`: the whole name by which Kerberos knows every server.
    principal: Option<String>,
    /// Without it: the first part of the name; the server's host is the second.
    service: String,
    realm: Option<String>,
}

/// Why the settings of a SASL login cannot be loaded. A login that a server rejects is an
/// [`Error::AuthFailed`](crate::Error::AuthFailed) instead.
#[derive(Debug, Error)]
pub enum LoginError {
    /// The JAAS file cannot be read.
    #[error("{}: {error}", path.display())]
    File {
        /// The path of the JAAS file.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The JAAS file has a syntax error.
    #[error("{}: {error}", path.display())]
    Jaas {
        /// The path of the JAAS file.
        path: PathBuf,
        /// The error and its position in the file.
        error: JaasError,
    },
    /// The JAAS file lacks the client's section.
    #[error("{}: there is no section '{section}'", path.display())]
    NoSection {
        /// The path of the JAAS file.
        path: PathBuf,
        /// The name of the missing section, by default `Client`.
        section: String,
    },
    /// The section is incomplete, or asks for a mechanism that is not available.
    #[error(transparent)]
    Settings(#[from] SettingsError),
}

impl Login {
    /// Reads the section `Client` of a JAAS file. Unlike [`Access::read`](crate::Access::read),
    /// this always allows a login with a password.
    ///
    /// ```text
    /// Client {
    ///     org.apache.zookeeper.server.auth.DigestLoginModule required
    ///     username="ann" password="secret";
    /// };
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or parsed, or has no usable section `Client`.
    pub fn of_file(path: &Path) -> Result<Login, LoginError> {
        Login::of_section(path, SECTION, Md5::Allowed, |_| None)
    }

    /// Creates a DIGEST-MD5 login from a user and a password, without a JAAS file.
    pub fn digest_md5(user: &str, password: &str) -> Login {
        Login::new(SaslClientSettings::digest_md5(CLIENT_PORT, user, password))
    }

    /// Returns whether this is a login with a password, and not with Kerberos.
    pub fn has_password(&self) -> bool {
        !self.settings.may_block()
    }

    fn new(settings: SaslClientSettings) -> Login {
        Login { settings, principal: None, service: "zookeeper".to_owned(), realm: None }
    }

    /// As the properties of a Java client say; `None` if they want no login.
    pub(crate) fn read(
        property: &impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Login>, LoginError> {
        let is = |key: &str, default: bool| {
            property(key).map_or(default, |value| value.trim().eq_ignore_ascii_case("true"))
        };
        let Some(file) = property("java.security.auth.login.config") else { return Ok(None) };
        if !is("zookeeper.sasl.client", true) {
            return Ok(None);
        }
        let file =
            source::path(&file, |name| property(name).or_else(|| source::standard_property(name)));
        let section = property("zookeeper.sasl.clientconfig").unwrap_or_else(|| SECTION.to_owned());
        let md5 =
            if is("zookeeper.fips-mode", true) { Md5::ForbiddenByFipsMode } else { Md5::Allowed };
        let mut login = Login::of_section(&file, &section, md5, property)?;
        login.principal = property("zookeeper.server.principal");
        login.realm = property("zookeeper.server.realm");
        if let Some(service) = property("zookeeper.sasl.client.username") {
            login.service = service;
        }
        Ok(Some(login))
    }

    fn of_section(
        path: &Path,
        section: &str,
        md5: Md5,
        property: impl Fn(&str) -> Option<String>,
    ) -> Result<Login, LoginError> {
        let path = path.to_owned();
        let text = match source::read(&path) {
            Ok(text) => text,
            Err(error) => return Err(LoginError::File { path, error }),
        };
        let property = |name: &str| property(name).or_else(|| source::standard_property(name));
        let file = match JaasFile::parse(&text, property) {
            Ok(file) => file,
            Err(error) => return Err(LoginError::Jaas { path, error }),
        };
        let Some(section) = file.section(section) else {
            return Err(LoginError::NoSection { path, section: section.to_owned() });
        };
        Ok(Login::new(SaslClientSettings::from_section(section, CLIENT_PORT, md5)?))
    }

    /// By what name Kerberos knows a server. Without a realm it is that of this machine.
    fn principal_of(&self, host: &str) -> String {
        let by_host = || format!("{}/{}", self.service, host.to_lowercase());
        let name = self.principal.clone().unwrap_or_else(by_host);
        match &self.realm {
            Some(realm) if !name.contains('@') => format!("{name}@{realm}"),
            _ => name,
        }
    }

    /// Makes the exchange on a new connection.
    pub(crate) async fn make(&self, wire: &mut Wire, target: &Target) -> Result<(), OpenError> {
        let refused =
            |error: SaslError| OpenError::Refused(format!("the SASL login failed: {error}"));
        let (settings, principal) = (self.settings.clone(), self.principal_of(&target.host));
        let begin = move || {
            let mut client = sasl::Client::new(&settings, &principal, &randomness())?;
            let step = client.step(&[])?;
            Ok::<_, SaslError>((client, step))
        };
        let (mut client, mut step) = self.work(begin).await?.map_err(refused)?;
        while let Step { reply: Some(token), done } = step {
            let (err, answer) = ask(wire, &token).await?;
            if err != 0 {
                let why =
                    "the server rejected the SASL login; check the credentials in the JAAS file";
                return Err(OpenError::Refused(why.to_owned()));
            }
            if done.is_some() {
                break;
            }
            let Some(answer) = answer else {
                let why = "the server did not continue the SASL login; check that SASL is \
                           configured on the server";
                return Err(OpenError::Refused(why.to_owned()));
            };
            let go_on = move || {
                let step = client.step(&answer)?;
                Ok::<_, SaslError>((client, step))
            };
            (client, step) = self.work(go_on).await?.map_err(refused)?;
        }
        Ok(())
    }

    /// Does a step: on a thread that may wait for files and the network, if it needs one.
    async fn work<T: Send + 'static>(
        &self,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        match self.settings.may_block() {
            true => spawn_blocking(step).await.map_err(io::Error::other),
            false => Ok(step()),
        }
    }
}

/// Sends a token; the server's error code, and its token, which may be null.
async fn ask(wire: &mut Wire, token: &[u8]) -> io::Result<(i32, Option<Vec<u8>>)> {
    struct Token<'a>(&'a [u8]);
    impl Encode for Token<'_> {
        fn encode(&self, out: &mut Vec<u8>) {
            put_buffer(out, Some(self.0));
        }
    }
    let (header, body) = wire.ask(1, OpCode::Sasl, &Token(token)).await?;
    let token = if body.is_empty() {
        None
    } else {
        Reader::new(body).buffer().map_err(crate::wire::broken)?
    };
    Ok((header.err, token.map(<[u8]>::to_vec)))
}

/// Nobody can guess it.
fn randomness() -> Randomness {
    let mut bytes = Randomness::default();
    let source = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    source.fill(&mut bytes).expect("the system has randomness");
    bytes
}
