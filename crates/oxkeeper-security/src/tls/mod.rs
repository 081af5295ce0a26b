//! TLS for the ports and for outgoing connections: configurations for rustls from ZooKeeper's settings, and from files
//! that may change while the server runs.

mod aws_lc;
mod established;
mod files;
mod keys;
mod paths;
mod refusal;
mod revocation;
mod server;
mod settings;
mod trust;
mod verifier;

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ClientHello;
use rustls::{ClientConfig, ServerConfig};
use thiserror::Error;

use crate::certificate::Certificate;
use crate::rsa_pss;
use crate::store::{self, Identity, StoreError};
use established::Connections;
pub use established::{Established, Handshake, Revocations};
use files::Files;
use keys::Keys;
// These serve the other crates of Oxkeeper.
#[doc(hidden)]
pub use refusal::{describe_refusal, explain_refusal};
pub use revocation::CrlWaiter;
use revocation::{Downloads, List, Revocation};
pub use settings::{ClientAuth, ClientNames, Password, Scope, StoreFile, TlsSettings};
use trust::{Trust, Usage};

/// Why there is no configuration.
#[derive(Debug, Error)]
pub enum TlsError {
    /// A setting without a meaning.
    #[error("{key}={value}: {problem}")]
    Value {
        /// Its name.
        key: String,
        /// What it says.
        value: String,
        /// What it must say.
        problem: String,
    },
    /// A check that is asked for, and that this server does not make.
    #[error(
        "{key}=true is not supported, because Oxkeeper cannot check certificates with OCSP. To \
         start without OCSP, set {way_out}=ignore. To check revocation with CRLs instead, also \
         set ssl.crl=true or ssl.quorum.crl=true"
    )]
    Ocsp {
        /// The setting.
        key: String,
        /// The one that says that it may be ignored.
        way_out: String,
    },
    /// A store that cannot be used.
    #[error("{} ({key}): {error}", path.display())]
    Store {
        /// The setting that names it.
        key: String,
        /// Where it is.
        path: PathBuf,
        /// What is wrong.
        error: StoreError,
    },
    /// A file that cannot be read.
    #[error("cannot read {}: {error}. Check the path, and that this user may read the file", path.display())]
    File {
        /// Where it is.
        path: PathBuf,
        /// What the system says.
        error: io::Error,
    },
    /// A server needs a key.
    #[error("a key store is required for a TLS port. Set {0}keyStore.location")]
    NoKeyStore(&'static str),
    /// A port that requires certificates could accept none. The text is the prefix of its keys.
    #[error(
        "the port requires a certificate from those who connect, but has no trust store, and never \
         trusts the system's CAs. Set {0}trustStore.location"
    )]
    NoTrustStore(String),
    /// No server could be trusted.
    #[error(
        "no trust store is configured, and this host has no system CA certificates. Set \
         {0}trustStore.location"
    )]
    NoTrust(&'static str),
    /// A list of revoked certificates that is none.
    #[error("{from} is not a valid certificate revocation list (CRL): {problem}")]
    Crl {
        /// The file or URL.
        from: String,
        /// What is wrong.
        problem: String,
    },
    /// What is set does not go together.
    #[error(
        "TLS cannot be set up: {0}. Check that the TLS versions, the cipher suites and the key \
         fit together"
    )]
    Setup(#[from] rustls::Error),
}

/// What [`Tls::reload`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reload {
    /// All files are as they were.
    Unchanged,
    /// New connections use what the files say now.
    Changed,
}

/// TLS on a port.
pub type ServerTls = Tls<server::Configs>;
/// TLS for connections to others.
pub type ClientTls = Tls<ClientConfig>;
/// The trust store of a port, for certificates that were presented on another port.
pub type ClientTrust = Tls<Arc<Trust>>;

type Build<C> = fn(Material<'_>) -> Result<C, TlsError>;

/// A configuration that follows its files. Established connections keep the one they began with,
/// but can ask to be ended by a revocation: see [`Handshake`].
pub struct Tls<C> {
    settings: TlsSettings,
    /// The role of the other side in a handshake.
    peer: Usage,
    build: Build<C>,
    current: ArcSwap<Current<C>>,
    downloads: Arc<Downloads>,
    connections: Arc<Connections>,
    /// Held while a new configuration is made, so that an older one cannot overwrite it.
    replacing: Mutex<()>,
}

struct Current<C> {
    config: Arc<C>,
    trust: Arc<Trust>,
    files: Arc<Files>,
    expires_s: Option<i64>,
    /// The first certificate of each usable key.
    own: Vec<CertificateDer<'static>>,
}

impl ServerTls {
    /// Reads all files for a port.
    pub fn load(settings: &TlsSettings) -> Result<ServerTls, TlsError> {
        Tls::start(settings, Usage::Client, server::build)
    }

    /// What is in force now for a client that begins so.
    pub fn config_for(&self, hello: &ClientHello<'_>) -> Handshake<ServerConfig> {
        let current = self.current.load();
        self.handshake(current.config.of(hello.named_groups()), &current.trust)
    }

    /// What is in force now for nearly all clients.
    pub fn config(&self) -> Arc<ServerConfig> {
        self.current.load().config.of(None)
    }
}

impl ClientTls {
    /// Reads all files for outgoing connections. The host that is dialled must be given to rustls as its name.
    pub fn load(settings: &TlsSettings) -> Result<ClientTls, TlsError> {
        Tls::start(settings, Usage::Server, client)
    }

    /// The newest configuration, for a connection that a revocation need not end.
    pub fn config(&self) -> Arc<ClientConfig> {
        self.current.load().config.clone()
    }

    /// The newest configuration, for a connection that a revocation ends.
    pub fn next_handshake(&self) -> Handshake<ClientConfig> {
        let current = self.current.load();
        self.handshake(current.config.clone(), &current.trust)
    }
}

impl ClientTrust {
    /// Reads the files that `settings` name.
    pub fn load(settings: &TlsSettings) -> Result<ClientTrust, TlsError> {
        Tls::start(settings, Usage::Client, |material| Ok(material.trust))
    }

    /// Checks a client's chain. A TLS handshake must have proved that the client holds the key.
    ///
    /// # Errors
    ///
    /// Fails if the chain is empty, or if a port with these settings would refuse it.
    pub fn check(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        let (own, others) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        self.current.load_full().config.check(own, others, UnixTime::now(), Usage::Client)
    }
}

impl<C> std::fmt::Debug for Tls<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tls").field("scope", &self.settings.scope).finish_non_exhaustive()
    }
}

impl<C> Tls<C> {
    fn start(settings: &TlsSettings, peer: Usage, build: Build<C>) -> Result<Tls<C>, TlsError> {
        let downloads = Arc::default();
        let first = make(settings, peer, build, Files::read(settings)?.into(), &downloads)?;
        Ok(Tls {
            settings: settings.clone(),
            peer,
            build,
            connections: Arc::new(Connections::new(first.trust.clone())),
            current: ArcSwap::from_pointee(first),
            downloads,
            replacing: Mutex::default(),
        })
    }

    fn handshake<T>(&self, config: Arc<T>, trust: &Arc<Trust>) -> Handshake<T> {
        let revocations = || Revocations::new(self.connections.clone(), trust.clone());
        Handshake { config, revocations: self.settings.check_revocation.then(revocations) }
    }

    /// Returns the certificate of each usable key in the key store, without its issuers.
    pub fn own_certificates(&self) -> Vec<CertificateDer<'static>> {
        self.current.load().own.clone()
    }

    /// The Unix time in seconds at which the first certificate of the own chain or of the trust store ends. `None`
    /// without any.
    pub fn expires_s(&self) -> Option<i64> {
        self.current.load().expires_s
    }

    /// Returns the quoted subjects of the trusted CAs for which the configured files have no
    /// revocation list. It is empty if there are no such files, or if revocation is not checked.
    pub fn cas_without_list(&self) -> Vec<String> {
        self.current.load().trust.cas_without_list()
    }

    /// Reads all files again. On an error everything stays as it is.
    pub fn reload(&self) -> Result<Reload, TlsError> {
        let _replacing = self.replacing.lock().expect("nobody panics with it");
        let files = Files::read(&self.settings)?;
        if files == *self.current.load().files {
            return Ok(Reload::Unchanged);
        }
        self.replace(files.into())?;
        Ok(Reload::Changed)
    }

    /// Returns the URLs of the revocation lists that the own certificates and those of trusted peers
    /// name. The caller fetches each, again before it expires, and passes it to [`Tls::take_crl`].
    /// There are none if revocation is not checked.
    pub fn crl_urls(&self) -> Vec<String> {
        self.downloads.urls()
    }

    /// A list that was fetched, in PEM or DER. It takes the place of an older one from there. Gives the Unix time in
    /// seconds at which it ends, if it says so.
    pub fn take_crl(&self, url: &str, content: Vec<u8>) -> Result<Option<i64>, TlsError> {
        let (changed, expires_s) = self.downloads.store(url, content)?;
        if changed {
            // A new configuration discards the TLS sessions, which a revoked peer could resume.
            let _replacing = self.replacing.lock().expect("nobody panics with it");
            self.replace(self.current.load().files.clone())?;
        }
        Ok(expires_s)
    }

    /// Reports that a list could not be fetched, which ends the wait of handshakes that need it.
    pub fn crl_failed(&self, url: &str) {
        self.downloads.fail(url);
    }

    /// Lets handshakes wait for the first download of a list. Without a waiter, a peer is refused
    /// until its list has arrived. Only the first call has an effect.
    pub fn set_crl_waiter(&self, waiter: CrlWaiter) {
        self.downloads.waiter.get_or_init(|| waiter);
    }

    fn replace(&self, files: Arc<Files>) -> Result<(), TlsError> {
        let new = make(&self.settings, self.peer, self.build, files, &self.downloads)?;
        let trust = new.trust.clone();
        self.current.store(Arc::new(new));
        self.connections.end_revoked(&trust);
        Ok(())
    }
}

/// What a configuration is made of.
struct Material<'a> {
    settings: &'a TlsSettings,
    provider: Arc<CryptoProvider>,
    /// The usable keys of the key store.
    identities: Option<Vec<Identity>>,
    /// The CAs against which the other side is verified.
    trust: Arc<Trust>,
}

fn make<C>(
    settings: &TlsSettings,
    peer: Usage,
    build: Build<C>,
    files: Arc<Files>,
    downloads: &Arc<Downloads>,
) -> Result<Current<C>, TlsError> {
    let has_tls13 = settings.protocols.contains(&&rustls::version::TLS13);
    let read_keys = if has_tls13 { store::identities } else { identities_for_tls12 };
    let identities = files.open(settings.key_store.as_ref(), read_keys)?;
    let anchors = files.open(settings.trust_store.as_ref(), store::anchors)?;
    let in_use = certificates_in_use(identities.as_deref().unwrap_or_default());
    let others = anchors.iter().flatten().filter_map(|der| Certificate::read(der).ok());
    let expires_s = in_use.iter().map(last_s).chain(others.map(|other| last_s(&other))).min();
    let mut revocation = None;
    if settings.check_revocation {
        let mut configured = Vec::new();
        for path in &settings.crl_files {
            configured.extend(List::parse_all(&path.display().to_string(), files.content(path))?);
        }
        in_use.iter().for_each(|own| downloads.request(&own.distribution_points()));
        revocation = Some(Revocation { configured, downloads: downloads.clone() });
    }
    let provider = Arc::new(CryptoProvider {
        cipher_suites: settings.cipher_suites.clone(),
        ..aws_lc_rs::default_provider()
    });
    let own = identities.iter().flatten().map(|identity| identity.chain[0].clone()).collect();
    let anchors = anchors.map_or_else(|| default_anchors(settings, peer), Ok)?;
    let algorithms = provider.signature_verification_algorithms;
    let trust = Arc::new(Trust::new(anchors, algorithms, revocation));
    let config = build(Material { settings, provider, identities, trust: trust.clone() })?;
    Ok(Current { config: Arc::new(config), trust, files, expires_s, own })
}

/// Returns the CAs that count without a trust store. The system's CAs can vouch for the name of a
/// dialed server. They never vouch for a client, because anybody can get a certificate from them.
fn default_anchors(
    settings: &TlsSettings,
    peer: Usage,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match peer {
        Usage::Client => Ok(Vec::new()),
        Usage::Server => Some(rustls_native_certs::load_native_certs().certs)
            .filter(|system| !system.is_empty())
            .ok_or(TlsError::NoTrust(settings.scope.prefix())),
    }
}

/// Reads a key store without its RSASSA-PSS keys, which rustls cannot use in TLS 1.2.
fn identities_for_tls12(
    bytes: &[u8],
    kind: store::StoreKind,
    password: &str,
) -> Result<Vec<Identity>, StoreError> {
    let mut identities = store::identities(bytes, kind, password)?;
    identities.retain(|identity| rsa_pss::split_pss_key(identity.key.secret_der()).is_none());
    if identities.is_empty() { Err(StoreError::PssWithoutTls13) } else { Ok(identities) }
}

/// Returns the chains of the keys that handshakes use. An expired key that was left in the store
/// next to a valid one is not among them.
fn certificates_in_use(identities: &[Identity]) -> Vec<Certificate<'_>> {
    let now_s = trust::unix_seconds(UnixTime::now());
    let is_valid = |identity: &Identity| {
        Certificate::read(&identity.chain[0]).is_ok_and(|own| own.is_valid_at(now_s))
    };
    let any_valid = identities.iter().any(is_valid);
    let used = identities.iter().filter(|identity| !any_valid || is_valid(identity));
    used.flat_map(|identity| &identity.chain)
        .filter_map(|der| Certificate::read(der).ok())
        .collect()
}

fn last_s(certificate: &Certificate<'_>) -> i64 {
    certificate.validity_s().1
}

impl Material<'_> {
    /// The own keys with their certificates, if there is a key store.
    fn certified(&self) -> Result<Option<Arc<Keys>>, TlsError> {
        Ok(self.identities.as_deref().map(Keys::new).transpose()?.map(Arc::new))
    }
}

fn client(material: Material<'_>) -> Result<ClientConfig, TlsError> {
    let (settings, certified) = (material.settings, material.certified()?);
    let builder = ClientConfig::builder_with_provider(material.provider.clone())
        .with_protocol_versions(&settings.protocols)?;
    let verifier =
        verifier::Servers { trust: material.trust, check_name: settings.check_server_name };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    Ok(match certified {
        Some(certified) => builder.with_client_cert_resolver(certified),
        None => builder.with_no_client_auth(),
    })
}
