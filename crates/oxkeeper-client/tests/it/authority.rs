//! A certificate authority for tests over TLS. The tests of the `oxkeeper` program use it too.

use std::fs;
use std::path::PathBuf;

use oxkeeper_testkit::{ReservedPort, TestServer};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    KeyUsagePurpose,
};

/// An authority and what it has signed, as PEM files.
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    dir: tempfile::TempDir,
}

impl Authority {
    pub fn new() -> Authority {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(DnType::CommonName, "authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let authority = Authority { issuer, dir: tempfile::tempdir().unwrap() };
        fs::write(authority.path("ca.crt"), authority.issuer.pem()).unwrap();
        authority
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes NAME.crt, NAME.key, and both together as NAME.pem; the certificate is for this host.
    fn issue(&self, name: &str, host: &str) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        let certificate = params.signed_by(&key, &self.issuer).unwrap().pem();
        fs::write(self.path(&format!("{name}.crt")), &certificate).unwrap();
        fs::write(self.path(&format!("{name}.key")), key.serialize_pem()).unwrap();
        fs::write(self.path(&format!("{name}.pem")), key.serialize_pem() + &certificate).unwrap();
    }

    /// Starts a server whose certificate is for `host`, and returns it with its TLS port. Also
    /// issues a certificate to the client `ann`.
    pub fn server(&self, host: &str) -> (TestServer, ReservedPort) {
        self.issue("server", host);
        self.issue("ann", "ann");
        let port = ReservedPort::new().unwrap();
        let [keys, trusted] = ["server.pem", "ca.crt"].map(|name| self.path(name));
        let server = TestServer::start_with(&[
            ("secureClientPort", &port.port().to_string()),
            ("ssl.keyStore.location", keys.to_str().unwrap()),
            ("ssl.trustStore.location", trusted.to_str().unwrap()),
            ("ssl.trustStore.type", "PEM"),
        ]);
        (server.unwrap(), port)
    }
}
