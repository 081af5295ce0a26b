//! The SASL login of a connection: a password (DIGEST-MD5) or Kerberos, as a JAAS file says.
//!
//! Source: `docs/spec/client-protocol.md` 12, `docs/spec/operations.md` 8.2; Apache ZooKeeper's `ZooKeeperSaslClient`
//! and `SaslServerPrincipal`.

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

/// How a connection logs in.
#[derive(Clone, Debug)]
pub struct Login {
    settings: SaslClientSettings,
    /// `zookeeper.server.principal`: the whole name by which Kerberos knows every server.
    principal: Option<String>,
    /// Without it: the first part of the name; the server's host is the second.
    service: String,
    realm: Option<String>,
}

/// Why nobody can log in.
#[derive(Debug, Error)]
pub enum LoginError {
    /// The JAAS file cannot be read.
    #[error("{}: {error}", path.display())]
    File {
        /// Where it is.
        path: PathBuf,
        /// What the system says.
        error: io::Error,
    },
    /// It is no JAAS file.
    #[error("{}: {error}", path.display())]
    Jaas {
        /// Where it is.
        path: PathBuf,
        /// What is wrong, and where.
        error: JaasError,
    },
    /// It says nothing for clients.
    #[error("{}: there is no section '{section}'", path.display())]
    NoSection {
        /// Where it is.
        path: PathBuf,
        /// What was looked for.
        section: String,
    },
    /// What it says is not enough.
    #[error(transparent)]
    Settings(#[from] SettingsError),
}

impl Login {
    /// As section `Client` of a JAAS file says; it may use passwords.
    pub fn of_file(path: &Path) -> Result<Login, LoginError> {
        Login::of_section(path, SECTION, Md5::Allowed, |_| None)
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
        let settings = SaslClientSettings::from_section(section, CLIENT_PORT, md5)?;
        Ok(Login { settings, principal: None, service: "zookeeper".to_owned(), realm: None })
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
                return Err(OpenError::Refused("the server refuses the SASL login".to_owned()));
            }
            if done.is_some() {
                break;
            }
            let Some(answer) = answer else {
                return Err(OpenError::Refused("the server takes no SASL login".to_owned()));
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
