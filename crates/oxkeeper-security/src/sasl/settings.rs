//! What a JAAS section and the settings around it mean for an exchange.

use std::collections::{BTreeMap, BTreeSet};

use super::digest_md5::{CLIENT_PORT, QUORUM_PORT, Service};
use super::gssapi::KerberosLogin;
use super::{AuthorizedId, SaslError, quorum};
use crate::jaas::{Module, OptionValue, Section};
use crate::kerberos::Naming;
use crate::secret::Secret;

/// A JAAS section by which nobody can log in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// A Java class, in a section that has neither passwords nor a Kerberos module.
    #[error(
        "JAAS section '{section}': the login module {class} is a Java class, which Oxkeeper \
         cannot run. Use Krb5LoginModule, or give the credentials as options: user_NAME=\"...\" \
         to accept logins, and username=\"...\" and password=\"...\" to log in"
    )]
    UnknownModule {
        /// Name of the section.
        section: String,
        /// The module's class.
        class: String,
    },
    /// An option is missing, or says what cannot be.
    #[error("JAAS section '{section}': {problem}")]
    Option {
        /// Name of the section.
        section: String,
        /// Which one, and what to write.
        problem: &'static str,
    },
    /// MD5 is forbidden.
    #[error(
        "JAAS section '{0}' uses DIGEST-MD5, which fips-mode forbids because MD5 is not an \
         approved algorithm. Either set fips-mode=false, or use Kerberos (Krb5LoginModule) in \
         that section"
    )]
    FipsMode(String),
}

/// May passwords be proven with MD5?
///
/// Servers up to version 3.9.5 accept that whatever `fips-mode` says, later ones obey it; who connects obeys it since
/// 3.9.4. It is on by default since 3.9.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Md5 {
    /// They may.
    Allowed,
    /// `fips-mode` is on, and counts here.
    ForbiddenByFipsMode,
}

/// Where somebody comes in, and as what.
#[derive(Clone, Debug)]
pub enum Port {
    /// The client port: with an id that ACLs are compared with.
    Client(Naming),
    /// The election and quorum ports: as a member of the ensemble.
    Quorum {
        /// Those of all `server.N` lines, as [`crate::kerberos::principal_host`] gives them.
        hosts: Vec<String>,
    },
}

impl Port {
    pub(super) fn service(&self) -> Service {
        match self {
            Port::Client(_) => CLIENT_PORT,
            Port::Quorum { .. } => QUORUM_PORT,
        }
    }

    /// What a user may do who knows its password. A client that asks to act as another is itself all the same, as with
    /// Apache ZooKeeper.
    pub(super) fn authorize_user(
        &self,
        user: String,
        wanted: String,
    ) -> Result<AuthorizedId, SaslError> {
        match self {
            Port::Client(naming) => Ok(AuthorizedId(naming.id_of(&user)?)),
            Port::Quorum { .. } if user != wanted => Err(SaslError::ActsAsAnother { user, wanted }),
            Port::Quorum { .. } => Ok(AuthorizedId(user)),
        }
    }

    /// What a principal may do: between servers, it must also be on a member's host.
    pub(super) fn authorize_principal(
        &self,
        principal: String,
        wanted: String,
    ) -> Result<AuthorizedId, SaslError> {
        let id = self.authorize_user(principal, wanted)?;
        match self {
            Port::Quorum { hosts }
                if !quorum::is_member(&id.0, hosts.iter().map(String::as_str)) =>
            {
                Err(SaslError::NoMember(id.0))
            }
            _ => Ok(id),
        }
    }
}

/// How a server lets others prove who they are.
#[derive(Clone, Debug)]
pub struct SaslServerSettings {
    pub(super) port: Port,
    pub(super) login: ServerLogin,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ServerLogin {
    DigestMd5 { users: BTreeMap<String, Secret> },
    Gssapi(KerberosLogin),
}

impl SaslServerSettings {
    /// From section `Server` for the client port, `QuorumServer` for the others, or as settings name them.
    pub fn from_section(
        section: &Section,
        port: Port,
        md5: Md5,
    ) -> Result<SaslServerSettings, SettingsError> {
        let users = users(section);
        let login = match mechanism(section, !users.is_empty(), md5)? {
            Mechanism::DigestMd5 => ServerLogin::DigestMd5 { users },
            Mechanism::Gssapi(module) => {
                let login = KerberosLogin::of_acceptor(module);
                ServerLogin::Gssapi(login.map_err(|problem| option_error(section, problem))?)
            }
        };
        Ok(SaslServerSettings { port, login })
    }

    /// Replaces the password of `super`, if the section has that user: `SASLAuthenticationProvider.superPassword`.
    pub fn with_super_password(mut self, password: Secret) -> SaslServerSettings {
        match &mut self.login {
            ServerLogin::DigestMd5 { users } => {
                users.entry("super".to_owned()).and_modify(|old| *old = password);
            }
            ServerLogin::Gssapi(_) => {}
        }
        self
    }

    /// The same for who comes in at another port.
    pub fn at(&self, port: Port) -> SaslServerSettings {
        SaslServerSettings { port, login: self.login.clone() }
    }

    /// Takes the users and passwords or the Kerberos login of `other`.
    /// Returns whether they differ from the previous ones.
    pub fn copy_credentials(&mut self, other: &SaslServerSettings) -> bool {
        std::mem::replace(&mut self.login, other.login.clone()) != other.login
    }

    /// Returns the ids with which users can log in by a password, or `None` with Kerberos.
    pub fn user_ids(&self) -> Option<BTreeSet<String>> {
        let ServerLogin::DigestMd5 { users } = &self.login else { return None };
        let id_of = |user: &String| self.port.authorize_user(user.clone(), user.clone()).ok();
        Some(users.keys().filter_map(id_of).map(|id| id.0).collect())
    }

    /// Can anybody log in? With Kerberos this looks for the key in the keytab.
    pub fn check(&self) -> Result<(), SaslError> {
        match &self.login {
            ServerLogin::DigestMd5 { .. } => Ok(()),
            ServerLogin::Gssapi(login) => Ok(login.check()?),
        }
    }

    /// Must exchanges run on a thread that may wait for files?
    pub fn may_block(&self) -> bool {
        !matches!(self.login, ServerLogin::DigestMd5 { .. })
    }

    pub(super) fn password(&self, user: &str) -> Option<&Secret> {
        match &self.login {
            ServerLogin::DigestMd5 { users } => users.get(user),
            ServerLogin::Gssapi(_) => None,
        }
    }
}

/// How a client, or a server that connects to another one, proves who it is.
#[derive(Clone, Debug)]
pub struct SaslClientSettings {
    pub(super) service: Service,
    pub(super) login: ClientLogin,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ClientLogin {
    DigestMd5 { user: String, password: Secret },
    Gssapi(KerberosLogin),
}

impl SaslClientSettings {
    /// From section `Client` for the client port, `QuorumLearner` for the others, or as settings name them.
    pub fn from_section(
        section: &Section,
        service: Service,
        md5: Md5,
    ) -> Result<SaslClientSettings, SettingsError> {
        let option = |key| section.modules.iter().find_map(|module| module.option(key));
        let login = match mechanism(section, option("password").is_some(), md5)? {
            Mechanism::DigestMd5 => {
                let (Some(user), Some(password)) = (option("username"), option("password")) else {
                    return Err(option_error(
                        section,
                        "the credentials are incomplete. Add username=\"...\" and \
                         password=\"...\"",
                    ));
                };
                ClientLogin::DigestMd5 { user: user.to_owned(), password: Secret::new(password) }
            }
            Mechanism::Gssapi(module) => {
                let login = KerberosLogin::of_initiator(module);
                ClientLogin::Gssapi(login.map_err(|problem| option_error(section, problem))?)
            }
        };
        Ok(SaslClientSettings { service, login })
    }

    /// Creates the settings for DIGEST-MD5 from a user and a password.
    pub fn digest_md5(service: Service, user: &str, password: &str) -> SaslClientSettings {
        let (user, password) = (user.to_owned(), Secret::new(password));
        SaslClientSettings { service, login: ClientLogin::DigestMd5 { user, password } }
    }

    /// Takes the user and password or the Kerberos login of `other`.
    /// Returns whether they differ from the previous ones.
    pub fn copy_credentials(&mut self, other: &SaslClientSettings) -> bool {
        std::mem::replace(&mut self.login, other.login.clone()) != other.login
    }

    /// Can this log in at all? With Kerberos this looks for the key in the keytab, and asks no KDC.
    pub fn check(&self) -> Result<(), SaslError> {
        match &self.login {
            ClientLogin::DigestMd5 { .. } => Ok(()),
            ClientLogin::Gssapi(login) => Ok(login.check()?),
        }
    }

    /// Must exchanges run on a thread that may wait for files and a KDC?
    pub fn may_block(&self) -> bool {
        !matches!(self.login, ClientLogin::DigestMd5 { .. })
    }
}

enum Mechanism<'a> {
    DigestMd5,
    Gssapi(&'a Module),
}

/// Chooses Kerberos if the section has its module, and otherwise passwords.
///
/// Apache ZooKeeper takes passwords from the options of any module, such as Kafka's
/// `PlainLoginModule`, and never asks the module about a client. Without passwords, an unknown
/// module must get its credentials from Java code, so the section is refused.
fn mechanism(
    section: &Section,
    has_passwords: bool,
    md5: Md5,
) -> Result<Mechanism<'_>, SettingsError> {
    if let Some(module) = section.kerberos_module() {
        return Ok(Mechanism::Gssapi(module));
    }
    let unknown = section.modules.iter().find(|module| !module.is_named("DigestLoginModule"));
    match unknown {
        Some(module) if !has_passwords => {
            let (section, class) = (section.name.clone(), module.class.clone());
            Err(SettingsError::UnknownModule { section, class })
        }
        _ if md5 == Md5::ForbiddenByFipsMode => Err(SettingsError::FipsMode(section.name.clone())),
        _ => Ok(Mechanism::DigestMd5),
    }
}

/// Every `user_NAME="password"` of a section.
fn users(section: &Section) -> BTreeMap<String, Secret> {
    let options = section.modules.iter().flat_map(|module| &module.options);
    let user = |(key, value): (&String, &OptionValue)| {
        Some((key.strip_prefix("user_")?.to_owned(), Secret::new(value.reveal())))
    };
    options.filter_map(user).collect()
}

fn option_error(section: &Section, problem: &'static str) -> SettingsError {
    SettingsError::Option { section: section.name.clone(), problem }
}

/// Does an id of the client port also have the identity `super`, which may do everything? `settings` are those of the
/// server with their keys; `superUser` and every `superUser.*` name such an id.
pub fn is_super_user<'a>(
    id: &AuthorizedId,
    settings: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> bool {
    let names_one = |key: &str| {
        key.strip_prefix("superUser").is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    !id.0.is_empty() && settings.into_iter().any(|(key, value)| names_one(key) && value == id.0)
}
