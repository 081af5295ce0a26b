//! `oxkeeper certs revoke`: adds certificates to the revocation list (CRL) of their CA.
//!
//! While the CA is being changed, the file has one list for each CA. Those of CAs whose key is not
//! in the directory are kept as they are.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use oxkeeper_cli_common::Failure;
use oxkeeper_common::bounded;
use rcgen::{RevokedCertParams, SerialNumber};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::time::ASN1Time;

use super::authority::{ANCHOR, Authority, KEY, OLD_FILES, Reader, put};
use super::issued::{self, Issued, common_name};

/// The file with the revocation list.
pub const LIST: &str = "crl.pem";
/// The last line of a list in PEM.
const END: &str = "-----END X509 CRL-----";

/// The result of [`revoke`].
pub struct Revoked {
    /// The file with the list.
    pub list: PathBuf,
    /// Whether that file did not exist before.
    pub is_new_list: bool,
    /// The files of the certificates that were named.
    pub certificates: Vec<PathBuf>,
    /// The files of the other certificates with the same names, which stay valid.
    pub remaining: Vec<PathBuf>,
    /// The number of certificates on the list, including earlier ones.
    pub total: usize,
}

/// A CA whose key is at hand, and the certificates that it has revoked.
type Signer = (Authority, Vec<RevokedCertParams>);

/// Revokes certificates, each named by its file or by the name that it was issued for, but not the
/// one in the file `except`. It also updates the lists in the members' directories of `init`.
pub fn revoke(folder: &Path, names: &[String], except: Option<&Path>) -> Result<Revoked, Failure> {
    let own = Authority::open(folder)?;
    let old = Authority::read(folder, OLD_FILES).ok().filter(|old| old.name != own.name);
    let mut signers = Vec::from_iter([own].into_iter().chain(old).map(|it| (it, Vec::new())));
    // Two commands at once would each drop the other's entry.
    let key = folder.join(KEY);
    let _lock = File::open(&key)
        .and_then(|file| file.lock().map(|()| file))
        .map_err(|error| Failure::new(format!("cannot lock {}: {error}", key.display())))?;
    let list = folder.join(LIST);
    let is_new_list = !list.exists();
    let files = [vec![list.clone()], copies(folder)].concat();
    let mut others = Vec::new();
    for file in &files {
        others.push(read_lists(file, &mut signers)?);
    }
    let mut known = issued::all(folder)?;
    if let Some(file) = except {
        let kept = read_own(file, &signers)?;
        known.retain(|it| !it.is(&kept));
    }
    let mut named = Vec::new();
    for name in names {
        named.extend(find(name, &known, &signers)?);
    }
    let trusted = trusted_names(folder);
    known.retain(|it| trusted.contains(&it.issuer) && named.iter().any(|one| one.name == it.name));
    let (mut own_lists, mut total) = (String::new(), 0);
    for (authority, mut entries) in signers {
        for one in named.iter().filter(|one| one.issuer == authority.name) {
            add(&mut entries, one.serial_number.clone(), ASN1Time::now());
        }
        known.retain(|it| entries.iter().all(|entry| entry.serial_number != it.serial_number));
        total += entries.len();
        own_lists += &authority.sign_list(entries)?;
    }
    for (file, others) in files.iter().zip(others) {
        put(file, &format!("{own_lists}{others}"), Reader::All, true)?;
    }
    let [certificates, remaining] =
        [named, known].map(|all| all.into_iter().map(|it| it.file).collect());
    Ok(Revoked { list, is_new_list, certificates, remaining, total })
}

/// Returns the common names of the CAs in the trust store of `folder`.
fn trusted_names(folder: &Path) -> Vec<String> {
    let anchors = bounded::read(folder.join(ANCHOR)).unwrap_or_default();
    let all = CertificateDer::pem_slice_iter(&anchors).flatten();
    all.filter_map(|der| {
        Some(common_name(x509_parser::parse_x509_certificate(&der).ok()?.1.subject()))
    })
    .collect()
}

/// Returns the lists in the members' directories below `folder`.
fn copies(folder: &Path) -> Vec<PathBuf> {
    let directories = fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
    let members = directories.filter(|directory| directory.join("myid").exists());
    members.map(|member| member.join(LIST)).filter(|list| list.exists()).collect()
}

fn add(entries: &mut Vec<RevokedCertParams>, serial_number: SerialNumber, time: ASN1Time) {
    if entries.iter().all(|entry| entry.serial_number != serial_number) {
        entries.push(RevokedCertParams {
            serial_number,
            revocation_time: time.to_datetime(),
            reason_code: None,
            invalidity_date: None,
        });
    }
}

/// Adds what each of `signers` has revoked in `file` to its entries, and returns the lists of other
/// CAs. The file is missing if the CA is from a release that wrote no lists.
fn read_lists(file: &Path, signers: &mut [Signer]) -> Result<String, Failure> {
    let unusable = |cause: &dyn std::fmt::Display| {
        Failure::new(format!("cannot read the revocation list {}: {cause}", file.display()))
            .hint("Nothing was revoked. Restore the file, for example from a server.")
    };
    let text = match bounded::read_up_to(file, bounded::TABLE).and_then(bounded::utf8) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(String::new()),
        text => text.map_err(|error| unusable(&error))?,
    };
    let mut others = String::new();
    for pem in text.split_inclusive(END).map(str::trim).filter(|pem| !pem.is_empty()) {
        let der = CertificateRevocationListDer::from_pem_slice(pem.as_bytes());
        let der = der.map_err(|error| unusable(&error))?;
        let (_, list) = x509_parser::parse_x509_crl(&der).map_err(|error| unusable(&error))?;
        let issuer = common_name(list.issuer());
        if let Some((_, entries)) = signers.iter_mut().find(|(it, _)| it.name == issuer) {
            for entry in list.iter_revoked_certificates() {
                add(entries, SerialNumber::from_slice(entry.raw_serial()), entry.revocation_date);
            }
        } else {
            others += &format!("{pem}\n");
        }
    }
    Ok(others)
}

/// Returns the certificate in the file `name`, or else all that `signers` have issued for `name`.
fn find(name: &str, known: &[Issued], signers: &[Signer]) -> Result<Vec<Issued>, Failure> {
    if Path::new(name).is_file() || name.contains('/') || name.ends_with(".pem") {
        return Ok(vec![read_own(Path::new(name), signers)?]);
    }
    let found =
        Vec::from_iter(known.iter().filter(|it| it.name == name && is_own(it, signers)).cloned());
    if found.is_empty() {
        let folder = signers[0].0.folder.display();
        return Err(Failure::new(format!("{folder} has no certificate of its CA for '{name}'"))
            .hint(
                "Nothing was revoked. Name a client, the first name of a server, or a PEM file.",
            ));
    }
    Ok(found)
}

/// Returns the first certificate in `file`, which one of `signers` must have issued.
fn read_own(file: &Path, signers: &[Signer]) -> Result<Issued, Failure> {
    let Some(certificate) = Issued::read(file)? else {
        return Err(Failure::new(format!("cannot read a certificate from {}", file.display()))
            .hint(
                "Nothing was revoked. Name the PEM file, such as oxkeeper-init/zk1/server.pem.",
            ));
    };
    if certificate.is_ca {
        return Err(Failure::usage(format!("{} is the certificate of a CA", file.display()))
            .hint("Nothing was revoked. Follow \"Changing the CA\" in the manual instead."));
    }
    if !is_own(&certificate, signers) {
        return Err(Failure::usage(format!(
            "{} was not issued by the CA in {}",
            file.display(),
            signers[0].0.folder.display()
        ))
        .hint(
            "Nothing was revoked. Name the directory of its CA with --dir. During a change of the \
             CA, keep this directory, and put the earlier CA there as old-ca.pem and old-ca.key.",
        ));
    }
    Ok(certificate)
}

fn is_own(certificate: &Issued, signers: &[Signer]) -> bool {
    signers.iter().any(|(authority, _)| authority.name == certificate.issuer)
}
