//! What a port offers to those who come.

use std::sync::Arc;

use rustls::crypto::aws_lc_rs::{Ticketer, default_provider, kx_group};
use rustls::crypto::{CryptoProvider, SupportedKxGroup};
use rustls::server::{ServerSessionMemoryCache, WebPkiClientVerifier};
use rustls::{NamedGroup, ServerConfig};

use super::{ClientAuth, Material, TlsError, TlsSettings, verifier};

/// Sessions that are kept to be resumed.
const SESSIONS: usize = 10_000;
const USUAL: [&dyn SupportedKxGroup; 3] =
    [kx_group::X25519MLKEM768, kx_group::X25519, kx_group::SECP256R1];

/// Two configurations that differ in how keys are exchanged.
///
/// Asked to choose, rustls prefers P-384, which nearly all clients name and few offer at once: a round trip more,
/// and ten times the work on both sides. So it is kept for those who know nothing else.
#[derive(Debug)]
pub struct Configs {
    usual: Arc<ServerConfig>,
    p384: Arc<ServerConfig>,
}

impl Configs {
    /// For a client that can exchange keys in these ways.
    pub(super) fn of(&self, groups: Option<&[NamedGroup]>) -> Arc<ServerConfig> {
        let is_usual = |group: &NamedGroup| USUAL.iter().any(|usual| usual.name() == *group);
        match groups {
            Some(groups) if !groups.iter().any(is_usual) => self.p384.clone(),
            _ => self.usual.clone(),
        }
    }
}

impl TlsSettings {
    /// Checks that a port can use these settings, as far as that is possible without their files.
    ///
    /// # Errors
    ///
    /// Fails if there is no key store, if certificates are required without a trust store, or if no
    /// cipher suite belongs to an enabled TLS version.
    pub fn check_for_server(&self) -> Result<(), TlsError> {
        let keys = self.key_store.as_ref().ok_or(TlsError::NoKeyStore(self.scope.prefix()))?;
        if self.client_auth == ClientAuth::Need && self.trust_store.is_none() {
            // The keys of the metrics port have a longer prefix than their scope.
            let prefix = keys.key.strip_suffix("keyStore.location").unwrap_or(self.scope.prefix());
            return Err(TlsError::NoTrustStore(prefix.to_owned()));
        }
        let provider =
            CryptoProvider { cipher_suites: self.cipher_suites.clone(), ..default_provider() };
        ServerConfig::builder_with_provider(provider.into())
            .with_protocol_versions(&self.protocols)?;
        Ok(())
    }
}

pub(super) fn build(material: Material<'_>) -> Result<Configs, TlsError> {
    let (settings, provider) = (material.settings, material.provider.clone());
    settings.check_for_server()?;
    let certified = material.certified()?.ok_or(TlsError::NoKeyStore(settings.scope.prefix()))?;
    let verifier = if settings.client_auth == ClientAuth::None {
        WebPkiClientVerifier::no_client_auth()
    } else {
        let trust = material.trust;
        Arc::new(verifier::Clients {
            names: trust.names(),
            trust,
            mandatory: settings.client_auth == ClientAuth::Need,
        })
    };
    let with = |groups: &[&'static dyn SupportedKxGroup]| -> Result<_, TlsError> {
        let provider = CryptoProvider { kx_groups: groups.to_vec(), ..(*provider).clone() };
        let mut config = ServerConfig::builder_with_provider(provider.into())
            .with_protocol_versions(&settings.protocols)?
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(certified.clone());
        // Sessions end with the configuration: who is no longer trusted cannot resume one.
        config.session_storage = ServerSessionMemoryCache::new(SESSIONS);
        config.ticketer = Ticketer::new()?;
        // Each has the client's certificates in it, and each connection needs one and brings one.
        config.send_tls13_tickets = 1;
        Ok(Arc::new(config))
    };
    Ok(Configs { usual: with(&USUAL)?, p384: with(&[kx_group::SECP384R1])? })
}
