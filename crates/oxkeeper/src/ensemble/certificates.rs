//! The certificates of an ensemble with TLS: made once, kept in its folder.

use std::path::{Path, PathBuf};

use oxkeeper_cli_common::Failure;
use oxkeeper_client::{Access, Scope, TlsSettings};
use oxkeeper_security::tls::TlsError;

use super::layout::value_of;
use crate::certs::ClientFiles;
use crate::certs::authority::{self, ANCHOR, Authority, Holder};

/// They are for this machine alone, and nobody is there to renew them.
const DAYS: u32 = 3650;
const CLIENT: &str = "client";

/// Where they are.
#[derive(Clone)]
pub struct Certificates {
    anchor: PathBuf,
    server: PathBuf,
    /// For whoever connects.
    pub client: ClientFiles,
    /// What that makes of it.
    pub access: Access,
}

impl Certificates {
    /// Those of the ensemble in `dir`; what is missing is made.
    pub fn keep(dir: &Path) -> Result<Certificates, Failure> {
        let folder = dir.join("certificates");
        let anchor = folder.join(ANCHOR);
        if !anchor.exists() {
            authority::make(&folder, DAYS, false)?;
        }
        let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let keep = |name: &str, holder: Holder<'_>| -> Result<PathBuf, Failure> {
            let path = folder.join(authority::file_name(name)?);
            if !path.exists() {
                Authority::open(&folder)?.issue(&holder, DAYS, false)?;
            }
            Ok(path)
        };
        let server = keep(&names[0], Holder::Server(&names))?;
        let own = keep(CLIENT, Holder::Client(CLIENT))?;
        let access = access(&anchor, &own)
            .map_err(|error| Failure::new(format!("{}: {error}", folder.display())))?;
        let client =
            ClientFiles { anchor: anchor.display().to_string(), own: own.display().to_string() };
        let absolute = |path: PathBuf| std::path::absolute(&path).unwrap_or(path);
        Ok(Certificates { anchor: absolute(anchor), server: absolute(server), client, access })
    }

    /// What zoo.cfg says of them.
    pub fn settings(&self) -> String {
        let (own, anchor) = (value_of(&self.server), value_of(&self.anchor));
        let mut text = "sslQuorum=true\nssl.quorum.hostnameVerification=true\n".to_owned();
        for prefix in ["ssl", "ssl.quorum"] {
            text.push_str(&format!(
                "{prefix}.keyStore.location={own}\n{prefix}.trustStore.location={anchor}\n"
            ));
        }
        text
    }
}

fn access(anchor: &Path, own: &Path) -> Result<Access, TlsError> {
    let settings = TlsSettings::read(Scope::Client, |key| match key {
        "ssl.keyStore.location" => Some(own.display().to_string()),
        "ssl.trustStore.location" => Some(anchor.display().to_string()),
        _ => None,
    });
    Access::default().with_tls(&settings?)
}
