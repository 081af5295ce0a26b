//! Keeps and finds the certificates that were issued in the directory of a CA.

use std::fs;
use std::path::{Path, PathBuf};

use oxkeeper_cli_common::Failure;
use oxkeeper_common::bounded;
use rcgen::SerialNumber;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::x509::X509Name;

use super::authority::{Reader, put};

/// The subdirectory with a copy of each certificate, without its private key.
const COPIES: &str = "ca.issued";
const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// The first certificate of a PEM file.
#[derive(Clone)]
pub(super) struct Issued {
    pub file: PathBuf,
    /// The common name of its subject.
    pub name: String,
    /// The common name of its issuer.
    pub issuer: String,
    pub serial_number: SerialNumber,
    pub is_ca: bool,
}

impl Issued {
    fn parse(file: &Path, pem: &[u8]) -> Option<Issued> {
        let der = CertificateDer::from_pem_slice(pem).ok()?;
        let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
        Some(Issued {
            file: file.to_owned(),
            name: common_name(certificate.subject()),
            issuer: common_name(certificate.issuer()),
            serial_number: SerialNumber::from_slice(certificate.raw_serial()),
            is_ca: certificate.is_ca(),
        })
    }

    /// Returns `None` if the file has no certificate.
    pub fn read(file: &Path) -> Result<Option<Issued>, Failure> {
        let pem = bounded::read(file)
            .map_err(|error| Failure::new(format!("cannot read {}: {error}", file.display())))?;
        Ok(Issued::parse(file, &pem))
    }

    /// Whether both are the same certificate, in whichever files.
    pub fn is(&self, other: &Issued) -> bool {
        self.issuer == other.issuer && self.serial_number == other.serial_number
    }
}

/// Returns the common name in `name`, or an empty string.
pub(super) fn common_name(name: &X509Name<'_>) -> String {
    name.iter_common_name().find_map(|it| it.as_str().ok()).unwrap_or_default().to_owned()
}

/// Stores a copy of the first certificate in `pem`, if there is one.
pub(super) fn keep(folder: &Path, pem: &str) -> Result<(), Failure> {
    let body = pem.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END));
    let text = body.map(|(body, _)| format!("{BEGIN}{body}{END}\n")).unwrap_or_default();
    let Some(issued) = Issued::parse(folder, text.as_bytes()) else { return Ok(()) };
    let copies = folder.join(COPIES);
    fs::create_dir_all(&copies)
        .map_err(|error| Failure::new(format!("cannot create {}: {error}", copies.display())))?;
    let number = issued.serial_number.to_string().replace(':', "");
    put(&copies.join(format!("{number}.pem")), &text, Reader::Owner, true)
}

/// Lists the distinct certificates of servers and clients in `folder` and its subdirectories.
///
/// Earlier releases kept no copies, so the key stores and the members' directories count too.
pub(super) fn all(folder: &Path) -> Result<Vec<Issued>, Failure> {
    let list = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
    let mut files = Vec::from_iter(list(folder).chain(list(folder).flat_map(|dir| list(&dir))));
    files.retain(|file| file.extension().is_some_and(|it| it == "pem") && file.is_file());
    // The name of a key store says more to the user than that of its copy.
    files.sort_by_cached_key(|file| (file.starts_with(folder.join(COPIES)), file.clone()));
    let mut found = Vec::<Issued>::new();
    for file in files {
        let is_new = |new: &Issued| !new.is_ca && !found.iter().any(|it| it.is(new));
        let new = Issued::read(&file)?.filter(is_new);
        found.extend(new);
    }
    Ok(found)
}
