//! Kerberos names: their parts, what local name they stand for, and which principals services have.
//!
//! Source: `docs/spec/client-protocol.md` 12, `docs/spec/quorum-protocol.md` 16.5, `docs/spec/operations.md` 8.2.

mod profile;
mod rules;

use std::fmt;
use std::net::IpAddr;

pub use self::profile::{Profile, default_realm};
pub use self::rules::{RuleError, Rules};

/// A principal in its parts, or a short name that has but one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosName {
    /// First component: a user, or the name of a service.
    pub service: String,
    /// Second component, the instance: of a service, its host.
    pub host: Option<String>,
    /// What stands behind the `@`.
    pub realm: Option<String>,
}

/// Not `service[/host]@realm`. No such id may stand in an ACL of scheme `sasl`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a valid Kerberos principal: the form must be NAME, NAME@REALM or \
     NAME/HOST@REALM"
)]
pub struct MalformedName(pub String);

impl KerberosName {
    /// Takes a name apart. Without an `@` all of it is the short name, slashes included.
    pub fn parse(name: &str) -> Result<KerberosName, MalformedName> {
        let Some((components, realm)) = name.split_once('@') else {
            return Ok(KerberosName { service: name.to_owned(), host: None, realm: None });
        };
        let (service, host) = match components.split_once('/') {
            Some((service, host)) => (service, Some(host.to_owned())),
            None => (components, None),
        };
        if realm.contains(['/', '@']) || host.as_ref().is_some_and(|host| host.contains('/')) {
            return Err(MalformedName(name.to_owned()));
        }
        Ok(KerberosName { service: service.to_owned(), host, realm: Some(realm.to_owned()) })
    }
}

impl fmt::Display for KerberosName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.service)?;
        self.host.iter().try_for_each(|host| write!(f, "/{host}"))?;
        self.realm.iter().try_for_each(|realm| write!(f, "@{realm}"))
    }
}

/// How the client port names who has proven a name: the id that ACLs of scheme `sasl` are compared with.
#[derive(Clone, Debug, Default)]
pub struct Naming {
    /// `security.auth_to_local`, for the first part.
    pub rules: Rules,
    /// `kerberos.removeHostFromPrincipal`: no `/host`.
    pub remove_host: bool,
    /// `kerberos.removeRealmFromPrincipal`: no `@realm`.
    pub remove_realm: bool,
}

impl Naming {
    /// The id of a principal or user.
    ///
    /// If no rule makes a short name of it, it is the whole name. Only what was proven goes into it, never what a
    /// client asks to be.
    pub fn id_of(&self, name: &str) -> Result<String, MalformedName> {
        let parts = KerberosName::parse(name)?;
        let Some(service) = self.rules.short_name(&parts) else { return Ok(name.to_owned()) };
        let host = parts.host.filter(|_| !self.remove_host);
        let realm = parts.realm.filter(|_| !self.remove_realm);
        Ok(KerberosName { service, host, realm }.to_string())
    }
}

/// The principal that a learner asks for: `quorum.auth.kerberos.servicePrincipal`, in which `_HOST` stands for the host
/// of the server it connects to.
pub fn quorum_service_principal(configured: &str, host: &str) -> String {
    let parts = configured
        .split_once("/_HOST")
        .filter(|(_, realm)| realm.is_empty() || realm.starts_with('@'));
    match parts {
        Some((service, realm)) => format!("{service}/{}{realm}", host.to_lowercase()),
        None => configured.to_owned(),
    }
}

/// A server's host as its principal has it. `canonical` is what the name service calls its address, or `None` if
/// nobody asked (`kerberos.canonicalizeHostNames`, for clients `sasl.client.canonicalize.hostname`).
pub fn principal_host<'a>(written: &'a str, canonical: Option<&'a str>) -> &'a str {
    // The name service answers with the address itself if that has no name.
    canonical.filter(|name| name.parse::<IpAddr>().is_err()).unwrap_or(written)
}

#[cfg(test)]
mod tests;
