//! Who a client is, by its certificate: the identity of scheme `x509`.
//!
//! It is the subject. An alternative name can take its place, chosen and cut by regular expressions, for clients whose
//! certificates carry a service identity. No release of Apache ZooKeeper has that; its development branch and LinkedIn's
//! have, under the keys that are read here (`X509AuthenticationUtil`).

use std::net::IpAddr;

use regex_lite::Regex;
use thiserror::Error;
use x509_parser::extensions::GeneralName;

use super::{Certificate, name};

const PREFIX: &str = "ssl.x509.clientCertId";

/// How the identity is taken from a certificate.
#[derive(Clone, Debug, Default)]
pub enum ClientId {
    /// The subject.
    #[default]
    Subject,
    /// An alternative name.
    AlternativeName {
        /// Which kind: 1 mail, 2 host, 4 directory name, 6 URI, 7 address, 8 object identifier (RFC 5280, 4.2.1.6).
        kind: u8,
        /// Must be found in exactly one name of this kind.
        chosen: Regex,
        /// Finds the identity in it.
        extracted: Regex,
        /// Which group of `extracted` is the identity; 0 is all that it found.
        group: usize,
    },
}

/// A setting that has no meaning.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{key}={value}: {problem}")]
pub struct ClientIdError {
    key: String,
    value: String,
    problem: String,
}

impl ClientId {
    /// From the settings `ssl.x509.clientCertIdType` (`SAN`), `…SanMatchType`, `…SanMatchRegex`, `…SanExtractRegex`,
    /// `…SanExtractMatcherGroupIndex`. `lookup` knows them without the prefix `zookeeper.`.
    pub fn read(lookup: impl Fn(&str) -> Option<String>) -> Result<ClientId, ClientIdError> {
        let setting =
            |name: &str| lookup(&format!("{PREFIX}{name}")).map(|value| value.trim().to_owned());
        let wrong = |name: &str, value: &str, problem: String| ClientIdError {
            key: format!("{PREFIX}{name}"),
            value: value.to_owned(),
            problem,
        };
        if !setting("Type").is_some_and(|kind| kind.eq_ignore_ascii_case("SAN")) {
            return Ok(ClientId::Subject);
        }
        let regex = |name: &str| {
            let text = setting(name).unwrap_or_else(|| ".*".into());
            Regex::new(&text).map_err(|error| wrong(name, &text, error.to_string()))
        };
        let kind = setting("SanMatchType").unwrap_or_default();
        let group = setting("SanExtractMatcherGroupIndex").unwrap_or_else(|| "0".into());
        let kinds = "the value must be 1 (email), 2 (DNS name), 4 (directory name), 6 (URI), 7 (IP \
             address) or 8 (registered id)";
        let extracted = regex("SanExtractRegex")?;
        Ok(ClientId::AlternativeName {
            kind: match kind.parse() {
                Ok(kind @ (1 | 2 | 4 | 6 | 7 | 8)) => kind,
                _ => return Err(wrong("SanMatchType", &kind, kinds.into())),
            },
            chosen: regex("SanMatchRegex")?,
            group: match group.parse() {
                Ok(group) if group < extracted.captures_len() => group,
                _ => {
                    let problem = format!(
                        "the value must be a capture group of {PREFIX}SanExtractRegex, from 0 to \
                         {}",
                        extracted.captures_len() - 1
                    );
                    return Err(wrong("SanExtractMatcherGroupIndex", &group, problem));
                }
            },
            extracted,
        })
    }

    /// The identity. Without exactly one name that fits it is the subject, as in the source.
    pub fn of(&self, certificate: &Certificate<'_>) -> String {
        self.alternative(certificate).unwrap_or_else(|| certificate.subject())
    }

    fn alternative(&self, certificate: &Certificate<'_>) -> Option<String> {
        let ClientId::AlternativeName { kind, chosen, extracted, group } = self else {
            return None;
        };
        let names = certificate.alternative_names();
        let texts =
            names.iter().filter_map(text).filter(|(other, _)| other == kind).map(|(_, text)| text);
        let mut found = texts.filter(|text| chosen.is_match(text));
        let (text, None) = (found.next()?, found.next()) else { return None };
        Some(extracted.captures(&text)?.get(*group)?.as_str().to_owned())
    }
}

/// The number of its kind, and the name as text.
fn text(name: &GeneralName<'_>) -> Option<(u8, String)> {
    Some(match name {
        GeneralName::RFC822Name(text) => (1, (*text).to_owned()),
        GeneralName::DNSName(text) => (2, (*text).to_owned()),
        GeneralName::DirectoryName(directory) => (4, name::rfc2253(directory.as_raw())?),
        GeneralName::URI(text) => (6, (*text).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let address = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            (
                7,
                address
                    .or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from))
                    .ok()?
                    .to_string(),
            )
        }
        GeneralName::RegisteredID(id) => (8, name::dotted(id.as_bytes())),
        _ => return None,
    })
}
