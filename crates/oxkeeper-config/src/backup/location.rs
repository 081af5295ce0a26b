//! The syntax of backup URLs, endpoints and age recipients.
//!
//! No message quotes the value, because a wrong one may contain a password or a private key.

use std::path::PathBuf;

use bech32::primitives::checksum::Engine;
use bech32::{Bech32, Checksum, Fe32, Hrp};
use percent_encoding::percent_decode_str;

const URL_FORMS: &str = "Use an absolute path, file:///path, s3://bucket/prefix, \
     gs://bucket/prefix or az://container/prefix";
const USE_CREDENTIALS_FILE: &str =
    "Remove that part, and put credentials into a credentials file or environment variables";

/// The kind of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cloud {
    /// Amazon S3, or a store that is compatible with it.
    S3,
    /// Google Cloud Storage.
    Gcs,
    /// Azure Blob Storage.
    Azure,
}

/// The place that a backup URL names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupLocation {
    /// A folder, with an absolute path.
    Folder(PathBuf),
    /// A part of a bucket or container.
    Bucket {
        /// The kind of store.
        cloud: Cloud,
        /// The name of the bucket or container.
        bucket: String,
        /// The common start of all object names, without `/` at either end. It may be empty.
        prefix: String,
    },
}

impl BackupLocation {
    /// Parses a backup URL or an absolute path. An error does not quote `url`.
    pub fn parse(url: &str) -> Result<BackupLocation, String> {
        if url.contains(char::is_control) {
            return Err(format!("the backup URL contains a control character. {URL_FORMS}"));
        }
        if url.starts_with('/') {
            return Ok(BackupLocation::Folder(url.into()));
        }
        let Some((scheme, rest)) = url.split_once("://") else {
            return Err(format!(
                "the backup URL is neither a URL nor an absolute path. {URL_FORMS}"
            ));
        };
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        if rest.contains(['?', '#']) {
            return Err(format!("the backup URL has a query. {USE_CREDENTIALS_FILE}"));
        }
        // A secret key may contain a slash, which moves the @ out of the host part.
        if host.contains('@') || host.contains(':') && path.contains('@') {
            return Err(format!("the backup URL has a user or password. {USE_CREDENTIALS_FILE}"));
        }
        let cloud = match scheme.to_ascii_lowercase().as_str() {
            "file" if matches!(host, "" | "localhost") && !path.is_empty() => {
                let path = percent_decode_str(path).decode_utf8_lossy();
                return Ok(BackupLocation::Folder(path.as_ref().into()));
            }
            "file" => {
                let hint = "Write three slashes, as in file:///var/backups/oxkeeper";
                return Err(format!("the backup URL has no absolute path. {hint}"));
            }
            "s3" => Cloud::S3,
            "gs" => Cloud::Gcs,
            "az" => Cloud::Azure,
            "http" | "https" => {
                let hint = "Use s3://bucket/prefix, and give the store's address as the endpoint";
                return Err(format!("the backup URL is the address of a server. {hint}"));
            }
            _ => return Err(format!("the backup URL has an unknown scheme. {URL_FORMS}")),
        };
        if !is_name(host) {
            return Err("the backup URL does not begin with the name of a bucket. Write it like \
                 s3://bucket/prefix, and give a host and port as the endpoint"
                .to_owned());
        }
        let prefix = path.trim_matches('/');
        if !prefix.is_empty() && prefix.split('/').any(|part| matches!(part, "" | "." | "..")) {
            return Err("the backup URL has //, . or .. in its path. Remove that part".to_owned());
        }
        Ok(BackupLocation::Bucket { cloud, bucket: host.to_owned(), prefix: prefix.to_owned() })
    }
}

/// Whether `text` can be the name of a bucket or a region.
fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'))
}

/// Checks the address of an object store. An error does not quote `endpoint`.
pub fn check_endpoint(endpoint: &str) -> Result<(), String> {
    if endpoint.contains(['@', '?', '#']) {
        return Err(format!("the endpoint has a user, password or query. {USE_CREDENTIALS_FILE}"));
    }
    let rest = endpoint.strip_prefix("https://").or_else(|| endpoint.strip_prefix("http://"));
    let authority = rest.and_then(|rest| rest.split('/').next()).unwrap_or_default();
    let (host, port) = match authority.rsplit_once(':') {
        Some(parts) if !authority.ends_with(']') => parts,
        _ => (authority, "443"),
    };
    let ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = is_name(host) || ipv6.is_some_and(|ip| ip.parse::<std::net::Ipv6Addr>().is_ok());
    let is_plain = endpoint.chars().all(|c| c.is_ascii_alphanumeric() || ":/.-_[]%~".contains(c));
    match is_host && is_plain && port.parse::<u16>().is_ok() {
        true => Ok(()),
        false => Err("the endpoint is not an HTTP address. Write it like https://HOST:PORT, or \
             with http:// for a store without TLS"
            .to_owned()),
    }
}

/// Checks the name of a region.
pub fn check_region(region: &str) -> Result<(), String> {
    let message = "the region is not a name. Write it like eu-central-1";
    is_name(region).then_some(()).ok_or_else(|| message.to_owned())
}

/// Checks that `key` is an X25519 or post-quantum public key of age, including its Bech32 checksum.
pub(super) fn check_recipient(key: &str) -> Result<(), String> {
    if key.to_ascii_uppercase().contains("AGE-SECRET-KEY-") {
        return Err("an age recipient is a private key. Replace it by the public key that \
             `age-keygen -y` prints"
            .to_owned());
    }
    let (prefix, data) = key.rsplit_once('1').unwrap_or_default();
    let has_form = matches!((prefix, data.len()), ("age", 58) | ("age1pq", 1952));
    let message = "an age recipient is not a valid public key. Copy the key that begins \
         with age1 from `age-keygen -y`, and separate several keys by commas";
    (has_form && has_checksum(prefix, data)).then_some(()).ok_or_else(|| message.to_owned())
}

/// A post-quantum key is longer than Bech32 allows, so `bech32::decode` would refuse it.
fn has_checksum(prefix: &str, data: &str) -> bool {
    let mut engine = Engine::<Bech32>::new();
    engine.input_hrp(Hrp::parse_unchecked(prefix));
    let value = |c: char| Fe32::from_char(c).ok().filter(|_| !c.is_ascii_uppercase());
    data.chars().try_for_each(|c| value(c).map(|value| engine.input_fe(value))).is_some()
        && *engine.residue() == Bech32::TARGET_RESIDUE
}
