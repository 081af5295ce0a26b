//! `oxkeeper certs revoke`: adds certificates to the revocation list (CRL) of their CA.
//!
//! While the CA is being changed, the file has one list for each CA. Those of other CAs are kept.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use oxkeeper_cli_common::Failure;
use oxkeeper_files::bounded;
use rcgen::{RevokedCertParams, SerialNumber};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Name;

use super::authority::{Authority, KEY, Reader, file_name, put};

/// The file with the revocation list.
pub const LIST: &str = "crl.pem";
/// The last line of a list in PEM.
const END: &str = "-----END X509 CRL-----";

/// The result of [`revoke`].
pub struct Revoked {
    /// The file with the list.
    pub list: PathBuf,
    /// The files of the certificates that were named.
    pub certificates: Vec<PathBuf>,
    /// The number of certificates on the list, including earlier ones.
    pub total: usize,
}

/// Revokes certificates, each named by its file or by the name that it was issued for. It also
/// updates the copies of the list in the members' directories of `oxkeeper init`.
pub fn revoke(authority: &Authority, names: &[String]) -> Result<Revoked, Failure> {
    // Two commands at once would each drop the other's entry.
    let key = authority.folder.join(KEY);
    let _lock = File::open(&key)
        .and_then(|file| file.lock().map(|()| file))
        .map_err(|error| Failure::new(format!("cannot lock {}: {error}", key.display())))?;
    let list = authority.folder.join(LIST);
    let files = [vec![list.clone()], copies(&authority.folder)].concat();
    let mut entries = Vec::new();
    let mut others = Vec::new();
    for file in &files {
        others.push(read_lists(authority, file, &mut entries)?);
    }
    let mut certificates = Vec::new();
    for name in names {
        let file = find(&authority.folder, name)?;
        add(&mut entries, serial_number(authority, &file)?, ASN1Time::now());
        certificates.push(file);
    }
    let total = entries.len();
    let own = authority.sign_list(entries)?;
    for (file, others) in files.iter().zip(others) {
        put(file, &format!("{own}{others}"), Reader::All, true)?;
    }
    Ok(Revoked { list, certificates, total })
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

/// Adds what `authority` has revoked in `file` to `entries`, and returns the lists of other CAs.
/// The file is missing if the CA is from a release that wrote no lists.
fn read_lists(
    authority: &Authority,
    file: &Path,
    entries: &mut Vec<RevokedCertParams>,
) -> Result<String, Failure> {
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
        if is_name_of(authority, list.issuer()) {
            for entry in list.iter_revoked_certificates() {
                add(entries, SerialNumber::from_slice(entry.raw_serial()), entry.revocation_date);
            }
        } else {
            others += &format!("{pem}\n");
        }
    }
    Ok(others)
}

/// Returns the file `name`, or else the one that `oxkeeper certs` has written for that name.
fn find(folder: &Path, name: &str) -> Result<PathBuf, Failure> {
    match Path::new(name).is_file() || name.contains('/') || name.ends_with(".pem") {
        true => Ok(name.into()),
        false => Ok(folder.join(file_name(name)?)),
    }
}

/// Returns the serial number of the first certificate in `file`, which `authority` must have issued.
fn serial_number(authority: &Authority, file: &Path) -> Result<SerialNumber, Failure> {
    let unusable = |cause: &dyn std::fmt::Display| {
        Failure::new(format!("cannot read a certificate from {}: {cause}", file.display()))
            .hint("Nothing was revoked. Name the PEM file, such as oxkeeper-init/zk1/server.pem.")
    };
    let pem = bounded::read(file).map_err(|error| unusable(&error))?;
    let der = CertificateDer::from_pem_slice(&pem).map_err(|error| unusable(&error))?;
    let parsed = x509_parser::parse_x509_certificate(&der);
    let (_, certificate) = parsed.map_err(|error| unusable(&error))?;
    if certificate.is_ca() {
        return Err(Failure::usage(format!("{} is the certificate of a CA", file.display()))
            .hint("Nothing was revoked. Follow \"Changing the CA\" in the manual instead."));
    }
    if !is_name_of(authority, certificate.issuer()) {
        return Err(Failure::usage(format!(
            "{} was not issued by the CA in {}",
            file.display(),
            authority.folder.display()
        ))
        .hint("Nothing was revoked. Name the directory of its CA with --dir."));
    }
    Ok(SerialNumber::from_slice(certificate.raw_serial()))
}

fn is_name_of(authority: &Authority, name: &X509Name<'_>) -> bool {
    name.iter_common_name().any(|common| common.as_str().is_ok_and(|it| it == authority.name))
}
