//! Selects the key for a handshake when a key store holds several, by the criteria of Java's PKIX
//! key manager.

use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::UnixTime;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::trust::unix_seconds;
use crate::certificate::Certificate;
use crate::rsa_pss::load_any_key;
use crate::store::Identity;

/// The usable keys of a key store, in the order of the file.
#[derive(Debug)]
pub(super) struct Keys(Vec<Arc<CertifiedKey>>);

impl Keys {
    pub(super) fn new(identities: &[Identity]) -> Result<Keys, rustls::Error> {
        let load = |identity: &Identity| {
            Ok(Arc::new(CertifiedKey::new(identity.chain.clone(), load_any_key(&identity.key)?)))
        };
        identities.iter().map(load).collect::<Result<_, _>>().map(Keys)
    }

    /// Returns the best key among those that can sign with one of the peer's `schemes`.
    ///
    /// The criteria are, in this order: the certificate allows the role, it is valid now, the peer
    /// asked for it, the peer prefers its signature scheme, and it comes first in the file.
    fn select(
        &self,
        as_server: bool,
        schemes: &[SignatureScheme],
        is_requested: impl Fn(&[Certificate<'_>]) -> bool,
    ) -> Option<Arc<CertifiedKey>> {
        if let [only] = &self.0[..] {
            return Some(only.clone());
        }
        let now_s = unix_seconds(UnixTime::now());
        let rank = |key: &Arc<CertifiedKey>| {
            let signs = |scheme: &SignatureScheme| key.key.choose_scheme(&[*scheme]).is_some();
            let preference = schemes.iter().position(signs)?;
            let chain = key.cert.iter().map(|der| Certificate::read(der).ok());
            let chain: Vec<_> = chain.map_while(|certificate| certificate).collect();
            let own = chain.first()?;
            let (suitable, valid) = (own.is_good_for(as_server), own.is_valid_at(now_s));
            Some((!suitable, !valid, !is_requested(&chain), preference))
        };
        let ranked = self.0.iter().filter_map(|key| Some((rank(key)?, key)));
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, key)| key.clone())
    }
}

impl ResolvesServerCert for Keys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.select(true, hello.signature_schemes(), |chain| {
            hello.server_name().is_some_and(|name| chain[0].matches_host(name))
        })
    }
}

impl ResolvesClientCert for Keys {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.select(false, schemes, |chain| {
            chain.iter().any(|certificate| issuers.contains(&certificate.raw_issuer()))
        })
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}
