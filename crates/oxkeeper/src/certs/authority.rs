//! A certificate authority (CA) in a directory, and the certificates that it issues.
//!
//! Files are PEM with keys in PKCS#8, which is what Java's servers and clients read too.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use oxkeeper_cli_common::Failure;
use oxkeeper_common::bounded;
use oxkeeper_common::files::Access;
use oxkeeper_security::certificate::Certificate;
use oxkeeper_security::store::{self, StoreKind};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, RevokedCertParams, date_time_ymd,
};

use super::issued;
use super::revocation::LIST;

/// The file of the CA's certificate.
pub const ANCHOR: &str = "ca.pem";
/// The file of the CA's private key.
pub(super) const KEY: &str = "ca.key";
/// The files of the earlier CA's certificate and key, while the CA is being changed.
pub(super) const OLD_FILES: [&str; 2] = ["old-ca.pem", "old-ca.key"];
/// The start of a CA's common name. A random number follows, because TLS libraries look up issuers
/// by name, and error messages show only names.
const NAME_PREFIX: &str = "Oxkeeper CA ";
/// The common name of all CAs that releases up to 0.3.0 have created.
const EARLIER_NAME: &str = "Oxkeeper test authority";
/// The domain of the host name in a client's certificate. No host has such a name (RFC 6761).
const CLIENT_DOMAIN: &str = "client.invalid";
const DAY_S: u64 = 24 * 60 * 60;
/// Certificates begin so much earlier, for machines whose clocks are behind.
const EARLIER_S: u64 = 60 * 60;

/// A file that was made, and the last day of what is in it.
#[derive(Debug)]
pub struct Made {
    /// Where it is.
    pub path: PathBuf,
    /// As `2027-12-19`.
    pub ends: String,
}

/// Whom a certificate is for.
pub enum Holder<'a> {
    /// Names and addresses of a server, which other servers call, and which calls them.
    Server(&'a [String]),
    /// The name of a client: its common name.
    Client(&'a str),
}

impl Holder<'_> {
    fn common_name(&self) -> &str {
        match self {
            Holder::Server(names) => names.first().map_or("", String::as_str),
            Holder::Client(name) => name,
        }
    }
}

/// An authority whose key is at hand.
pub struct Authority {
    pub(super) folder: PathBuf,
    /// Its common name.
    pub(super) name: String,
    issuer: Issuer<'static, KeyPair>,
    /// Nothing that it issues is good for longer. Unix time.
    ends_s: u64,
}

/// Makes an authority with an empty revocation list in a folder, which is made if need be.
pub fn make(folder: &Path, days: u32, overwrite: bool) -> Result<Made, Failure> {
    let (anchor, key_path, list) = (folder.join(ANCHOR), folder.join(KEY), folder.join(LIST));
    if !overwrite {
        // All are checked before any is written.
        [&anchor, &key_path, &list].into_iter().try_for_each(|path| refuse_existing(path))?;
    }
    fs::create_dir_all(folder)
        .map_err(|error| Failure::new(format!("cannot create {}: {error}", folder.display())))?;
    let mut params = of_authority(&format!("{NAME_PREFIX}{:016x}", random_number()? >> 64));
    let ends = limit(&mut params, now_s() + u64::from(days) * DAY_S);
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(cannot_make)?;
    let certificate = params.self_signed(&key).map_err(cannot_make)?;
    put(&key_path, &key.serialize_pem(), Reader::Owner, overwrite)?;
    put(&anchor, &certificate.pem(), Reader::All, overwrite)?;
    put(&list, &Authority::open(folder)?.sign_list(Vec::new())?, Reader::All, overwrite)?;
    Ok(Made { path: anchor, ends })
}

impl Authority {
    /// The one in a folder. Its `ca.pem` may hold others behind the first, who are trusted as well.
    pub fn open(folder: &Path) -> Result<Authority, Failure> {
        Authority::read(folder, [ANCHOR, KEY])
    }

    /// Opens the CA whose certificate and key are in these files of `folder`.
    pub(super) fn read(folder: &Path, files: [&str; 2]) -> Result<Authority, Failure> {
        let read = |name: &str| {
            let path = folder.join(name);
            bounded::read_to_string(&path).map_err(|error| {
                let failure = Failure::new(format!("cannot read {}: {error}", path.display()));
                match error.kind() {
                    ErrorKind::NotFound => failure.hint(format!(
                        "Create a CA first: oxkeeper certs ca --dir {}",
                        folder.display()
                    )),
                    _ => failure,
                }
            })
        };
        let (certificate, key) = (read(files[0])?, read(files[1])?);
        let unusable = |why: &dyn std::fmt::Display| {
            let [anchor, key] = files.map(|name| folder.join(name));
            Failure::new(format!(
                "{} and {} are not a usable CA: {why}",
                anchor.display(),
                key.display()
            ))
        };
        let both = format!("{key}\n{certificate}");
        let identity = store::identity(both.as_bytes(), StoreKind::Pem, "")
            .map_err(|error| unusable(&error))?;
        let own = Certificate::read(&identity.chain[0]).map_err(|error| unusable(&error))?;
        let subject = own.subject();
        let Some(name) = subject.strip_prefix("CN=").filter(|name| is_generated(name)) else {
            return Err(unusable(&"they were not created by `oxkeeper certs ca`")
                .hint("Issue certificates with the tool that created this CA."));
        };
        let ends_s = u64::try_from(own.validity_s().1).unwrap_or(0);
        if ends_s < now_s() {
            return Err(unusable(&"the CA certificate has expired")
                .hint("Create a new CA in another directory: oxkeeper certs ca --dir NEW"));
        }
        let key = KeyPair::from_pem(&key).map_err(|error| unusable(&error))?;
        let issuer = Issuer::new(of_authority(name), key);
        Ok(Authority { folder: folder.to_owned(), name: name.to_owned(), issuer, ends_s })
    }

    /// Issues a certificate, good for so many days but not for longer than the authority, and puts it with its key
    /// into one file that has the holder's name.
    pub fn issue(&self, holder: &Holder<'_>, days: u32, overwrite: bool) -> Result<Made, Failure> {
        let path = self.folder.join(file_name(holder.common_name())?);
        if !overwrite {
            refuse_existing(&path)?;
        }
        // Earlier releases kept no copy of the certificate that is about to be overwritten.
        issued::keep(&self.folder, &bounded::read_to_string(&path).unwrap_or_default())?;
        let (text, ends) = self.sign(holder, days)?;
        put(&path, &text, Reader::Owner, overwrite)?;
        Ok(Made { path, ends })
    }

    /// Returns a new private key and its certificate as PEM text, and the date on which it expires.
    /// The CA keeps a copy of the certificate, so that it can be revoked by its name.
    pub fn sign(&self, holder: &Holder<'_>, days: u32) -> Result<(String, String), Failure> {
        let names = match holder {
            Holder::Server(names) => names.to_vec(),
            // Without a host name, the common name would count as one, and the client could join
            // the ensemble. The name is unique, because a server may use it as an identity.
            Holder::Client(_) => vec![format!("{:016x}.{CLIENT_DOMAIN}", random_number()? >> 64)],
        };
        let mut params = CertificateParams::new(names).map_err(cannot_make)?;
        params.distinguished_name = named(holder.common_name());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if let Holder::Server(_) = holder {
            params.insert_extended_key_usage(ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.use_authority_key_identifier_extension = true;
        let ends = limit(&mut params, self.ends_s.min(now_s() + u64::from(days) * DAY_S));
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(cannot_make)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(cannot_make)?;
        issued::keep(&self.folder, &certificate.pem())?;
        Ok((format!("{}{}", key.serialize_pem(), certificate.pem()), ends))
    }

    /// Returns a revocation list as PEM text. It lasts as long as the CA, because servers refuse
    /// every certificate once it has expired.
    pub(super) fn sign_list(&self, revoked: Vec<RevokedCertParams>) -> Result<String, Failure> {
        let mut validity = CertificateParams::default();
        limit(&mut validity, self.ends_s);
        let params = CertificateRevocationListParams {
            this_update: validity.not_before,
            next_update: validity.not_after,
            // No entry is ever removed, so this number grows with each change.
            crl_number: (revoked.len() as u64 + 1).into(),
            issuing_distribution_point: None,
            revoked_certs: revoked,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).and_then(|list| list.pem()).map_err(cannot_make)
    }
}

/// Returns 128 random bits from the system's secure source.
pub fn random_number() -> Result<u128, Failure> {
    let mut bytes = [0; 16];
    let source = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    source.fill(&mut bytes).map_err(|_| Failure::new("the system provides no random numbers"))?;
    Ok(u128::from_be_bytes(bytes))
}

fn is_generated(name: &str) -> bool {
    let number = name.strip_prefix(NAME_PREFIX).filter(|number| number.len() == 16);
    name == EARLIER_NAME || number.is_some_and(|it| it.chars().all(|c| c.is_ascii_hexdigit()))
}

fn of_authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = named(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn cannot_make(error: rcgen::Error) -> Failure {
    Failure::new(format!("cannot create the certificate: {error}"))
}

fn named(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

/// Sets from when to when it is good; gives the last day.
fn limit(params: &mut CertificateParams, ends_s: u64) -> String {
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + Duration::from_secs(now_s().saturating_sub(EARLIER_S));
    params.not_after = epoch + Duration::from_secs(ends_s);
    params.not_after.date().to_string()
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// The file of a holder. What could lead out of the folder, or needs quotes in a shell, becomes `_`.
pub fn file_name(holder: &str) -> Result<String, Failure> {
    let plain = |c: char| if c.is_alphanumeric() || "-._@".contains(c) { c } else { '_' };
    let name: String = holder.chars().map(plain).collect();
    match name.trim_start_matches('.') {
        "" => Err(Failure::usage("the name of a certificate must not be empty or consist of dots")),
        name @ ("ca" | "crl" | "old-ca") => {
            Err(Failure::usage(format!("the name '{name}' is reserved for the CA's own files"))
                .hint("Choose another name."))
        }
        name => Ok(format!("{name}.pem")),
    }
}

#[derive(Clone, Copy)]
pub(super) enum Reader {
    Owner,
    All,
}

fn refuse_existing(path: &Path) -> Result<(), Failure> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        _ => Err(Failure::new(format!("{} already exists, and was not changed", path.display()))
            .hint("Choose another directory with --dir, or overwrite the file with --force.")),
    }
}

/// Writes a file as a whole: a server that follows it sees the old one or the new one.
pub(super) fn put(path: &Path, text: &str, reader: Reader, overwrite: bool) -> Result<(), Failure> {
    let cannot =
        |error: std::io::Error| Failure::new(format!("cannot write {}: {error}", path.display()));
    let (mode, access) = match reader {
        Reader::Owner => (0o600, Access::Secret),
        Reader::All => (0o644, Access::Keep(0o644)),
    };
    let create = |path: &Path| {
        let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()
    };
    if !overwrite {
        return create(path).map_err(cannot);
    }
    oxkeeper_common::files::replace(path, text.as_bytes(), access).map_err(cannot)
}
