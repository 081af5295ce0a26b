//! The settings of TLS: keys `ssl.…` for client ports and clients, `ssl.quorum.…` for peers.
//!
//! Source: `docs/spec/operations.md` 8.3; Apache ZooKeeper's `X509Util`, `ClientX509Util`, `SSLContextAndOptions`.

use std::path::PathBuf;

use rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES;
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

use super::TlsError;
use crate::secret::Secret;
use crate::store::StoreKind;

/// Whose connections the settings are for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Client ports, and clients.
    Client,
    /// Ports between servers, and the HTTP port for administrators.
    Quorum,
}

impl Scope {
    pub(super) fn prefix(self) -> &'static str {
        match self {
            Scope::Client => "ssl.",
            Scope::Quorum => "ssl.quorum.",
        }
    }
}

/// Whether those who connect must show a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// They are not asked.
    None,
    /// They may; a bad one is refused.
    Want,
    /// They must.
    Need,
}

/// A key store or trust store, as the settings name it.
#[derive(Clone, Debug)]
pub struct StoreFile {
    /// The setting that names the file.
    pub key: String,
    /// Where it is.
    pub path: PathBuf,
    /// How it is written.
    pub kind: StoreKind,
    /// What opens it.
    pub password: Password,
    /// Where the private key is if it has a file of its own, as in a Secret of Kubernetes; both are PEM then. No
    /// setting of ZooKeeper names it.
    pub private_key: Option<PathBuf>,
}

/// A password, or where it stands.
#[derive(Clone, Debug)]
pub enum Password {
    /// The setting `….password`; empty without one.
    Text(Secret),
    /// The setting `….passwordPath`, which wins. One newline at the end of the file does not count.
    File(PathBuf),
}

/// For which host the certificate of whoever connects must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientNames {
    /// It does not matter.
    #[default]
    Any,
    /// That of its address: [`crate::certificate::Certificate::matches_host`].
    Checked,
    /// None will do: in FIPS mode no name is known to compare with, and 3.9.5 lets no client in.
    Refused,
}

/// What the settings say, checked, with defaults filled in. No file has been read.
#[derive(Clone, Debug)]
pub struct TlsSettings {
    /// Whose connections they are for.
    pub scope: Scope,
    /// The own key and certificates.
    pub key_store: Option<StoreFile>,
    /// The trusted CAs. Without it, a port accepts no certificate, and an outgoing connection
    /// trusts the system's CAs.
    pub trust_store: Option<StoreFile>,
    /// In rustls' order.
    pub protocols: Vec<&'static SupportedProtocolVersion>,
    /// In order of preference.
    pub cipher_suites: Vec<SupportedCipherSuite>,
    /// What is asked of those who connect.
    pub client_auth: ClientAuth,
    /// Whether the certificate of a server must be one for the host that was dialled. It is on by
    /// default, also between servers in FIPS mode (CVE-2026-59969).
    pub check_server_name: bool,
    /// For which host the certificate of whoever connects must be. The caller checks it after the handshake.
    pub client_names: ClientNames,
    /// `allowReverseDnsLookup`: whether a certificate may name the host that a reverse lookup finds
    /// for the peer's address.
    pub reverse_lookup: bool,
    /// Whether revoked certificates are refused, and those of which nobody knows.
    pub check_revocation: bool,
    /// Lists of revoked certificates, PEM or DER: `oxkeeper.ssl.crl.files`, separated by commas.
    pub crl_files: Vec<PathBuf>,
    /// How long an acceptor of both TLS and plain text waits for the first bytes.
    pub detection_timeout_ms: u64,
    /// What the operator should know, a line each, for the log.
    pub warnings: Vec<String>,
}

impl TlsSettings {
    /// Reads all settings of a scope. `lookup` knows the keys without the prefix `zookeeper.`.
    pub fn read(
        scope: Scope,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<TlsSettings, TlsError> {
        let mut reader = Reader::new(scope, lookup);
        reader.warn_of_java_only();
        reader.refuse_java_checks(scope)?;
        reader.refuse_ocsp()?;
        let quorum = scope == Scope::Quorum;
        let check_server_name = reader.flag("hostnameVerification", true);
        let client_names = reader.client_names(quorum, check_server_name);
        let check_revocation = reader.flag("crl", false);
        Ok(TlsSettings {
            scope,
            key_store: reader.store("keyStore")?,
            trust_store: reader.common_trust_store(scope)?,
            protocols: reader.protocols(quorum)?,
            cipher_suites: reader.cipher_suites()?,
            client_auth: reader.client_auth()?,
            check_server_name,
            client_names,
            reverse_lookup: reader.flag("allowReverseDnsLookup", quorum),
            check_revocation,
            crl_files: reader.crl_files(check_revocation),
            detection_timeout_ms: reader.detection_timeout_ms(),
            warnings: reader.warnings,
        })
    }

    /// Returns the settings of a port that accepts connections. As in Apache ZooKeeper 3.10,
    /// `server.trustStore.*` replaces the common trust store there.
    ///
    /// # Errors
    ///
    /// Fails if the type of that store is unknown.
    pub fn for_accepting(
        mut self,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<TlsSettings, TlsError> {
        let reader = Reader::new(self.scope, lookup);
        self.trust_store = reader.store(SERVER_TRUST_STORE)?.or(self.trust_store);
        Ok(self)
    }

    /// Returns the settings of outgoing connections. As in Apache ZooKeeper 3.10,
    /// `client.keyStore.*` replaces the common key store there, and `server.trustStore.*` does not
    /// apply.
    ///
    /// # Errors
    ///
    /// Fails if the type of a store is unknown.
    pub fn for_connecting(
        mut self,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<TlsSettings, TlsError> {
        let reader = Reader::new(self.scope, lookup);
        self.key_store = reader.store("client.keyStore")?.or(self.key_store);
        let prefix = reader.key(SERVER_TRUST_STORE);
        if self.trust_store.as_ref().is_some_and(|store| store.key.starts_with(&prefix)) {
            self.trust_store = reader.common_trust_store(self.scope)?;
        }
        Ok(self)
    }
}

/// The name of the trust store that applies only to incoming connections.
const SERVER_TRUST_STORE: &str = "server.trustStore";

struct Reader<F> {
    prefix: &'static str,
    lookup: F,
    warnings: Vec<String>,
}

impl<F: Fn(&str) -> Option<String>> Reader<F> {
    fn new(scope: Scope, lookup: F) -> Reader<F> {
        Reader { prefix: scope.prefix(), lookup, warnings: Vec::new() }
    }

    fn key(&self, suffix: &str) -> String {
        format!("{}{suffix}", self.prefix)
    }

    fn text(&self, suffix: &str) -> Option<String> {
        (self.lookup)(&self.key(suffix))
    }

    /// As Java reads it: whatever is not `true` is false.
    fn flag(&mut self, suffix: &str, default: bool) -> bool {
        let Some(value) = self.text(suffix) else { return default };
        let value = value.trim();
        let on = value.eq_ignore_ascii_case("true");
        if !on && !value.eq_ignore_ascii_case("false") {
            self.warnings.push(format!(
                "{}={value} counts as false. Set it to true or false",
                self.key(suffix)
            ));
        }
        on
    }

    fn warn_of_java_only(&mut self) {
        if let Some(value) = self.text("sslProvider").filter(|value| value != "JDK") {
            let key = self.key("sslProvider");
            self.warnings.push(format!(
                "{key}={value} has no effect, because Oxkeeper always uses its built-in TLS \
                 library. Remove the setting"
            ));
        }
    }

    /// Java classes that decide who is let in: going on without them would open the port to others.
    fn refuse_java_checks(&self, scope: Scope) -> Result<(), TlsError> {
        const X509: &str = "org.apache.zookeeper.server.auth.X509AuthenticationProvider";
        // Between servers nobody asks for a provider.
        let is_ours = |name: &String| {
            scope == Scope::Quorum
                || name == "x509"
                || (self.lookup)(&format!("authProvider.{name}")).as_deref() == Some(X509)
        };
        let named = |suffix| Some((suffix, self.text(suffix).filter(|value| !value.is_empty())?));
        let supplier = named("context.supplier.class");
        let provider = named("authProvider").filter(|(_, name)| !is_ours(name));
        let Some((suffix, value)) = supplier.or(provider) else { return Ok(()) };
        let problem = "this setting refers to a Java class, which Oxkeeper cannot run. Oxkeeper checks \
             certificates with the trust store, ssl.clientAuth and ssl.crl. Remove the setting if \
             these checks are enough";
        Err(TlsError::Value { key: self.key(suffix), value, problem: problem.to_owned() })
    }

    fn refuse_ocsp(&mut self) -> Result<(), TlsError> {
        if !self.flag("ocsp", false) {
            return Ok(());
        }
        let (key, way_out) = (self.key("ocsp"), format!("oxkeeper.{}", self.key("ocsp")));
        if (self.lookup)(&way_out).as_deref().map(str::trim) != Some("ignore") {
            return Err(TlsError::Ocsp { key, way_out });
        }
        self.warnings.push(format!(
            "{key}=true is ignored because of {way_out}=ignore, so certificates are not \
             checked with OCSP"
        ));
        Ok(())
    }

    fn is_fips_mode(&self) -> bool {
        (self.lookup)("fips-mode").is_none_or(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    fn client_names(&mut self, quorum: bool, check_server_name: bool) -> ClientNames {
        if !self.flag("clientHostnameVerification", quorum) || !check_server_name {
            return ClientNames::Any;
        }
        if quorum || !self.is_fips_mode() {
            return ClientNames::Checked;
        }
        let key = self.key("clientHostnameVerification");
        self.warnings.push(format!(
            "{key}=true refuses every client while fips-mode is on, which is the default. Set \
             fips-mode=false, or remove {key}"
        ));
        ClientNames::Refused
    }

    fn store(&self, name: &str) -> Result<Option<StoreFile>, TlsError> {
        let text = |suffix: &str| self.text(&format!("{name}.{suffix}")).unwrap_or_default();
        let (key, path) = (self.key(&format!("{name}.location")), text("location"));
        if path.is_empty() {
            return Ok(None);
        }
        let password = match text("passwordPath") {
            file if file.is_empty() => Password::Text(Secret::new(text("password"))),
            file => Password::File(file.into()),
        };
        let kind = StoreKind::of(&text("type"), &path).map_err(|error| TlsError::Store {
            key: key.clone(),
            path: path.clone().into(),
            error,
        })?;
        Ok(Some(StoreFile { key, path: path.into(), kind, password, private_key: None }))
    }

    fn common_trust_store(&self, scope: Scope) -> Result<Option<StoreFile>, TlsError> {
        let of_jvm = || self.jvm_trust_store().filter(|_| scope == Scope::Quorum);
        Ok(self.store("trustStore")?.or_else(of_jvm))
    }

    /// Returns the JVM's default trust store. Apache ZooKeeper uses it between servers if no other is
    /// set.
    fn jvm_trust_store(&self) -> Option<StoreFile> {
        const KEY: &str = "javax.net.ssl.trustStore";
        let path = (self.lookup)(KEY).filter(|path| !path.is_empty())?;
        let password = (self.lookup)(&format!("{KEY}Password")).unwrap_or_default();
        Some(StoreFile {
            key: KEY.to_owned(),
            path: path.into(),
            // The reader tells JKS and PKCS#12 apart by their content.
            kind: StoreKind::Jks,
            password: Password::Text(Secret::new(password)),
            private_key: None,
        })
    }

    /// `enabledProtocols`; else `protocol`, which on ports between servers brings the older one along as in Java;
    /// else both.
    fn protocols(
        &mut self,
        quorum: bool,
    ) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        let known = |name: &str| match name {
            "TLSv1.3" => Some(vec![&TLS13]),
            "TLSv1.2" => Some(vec![&TLS12]),
            _ => None,
        };
        let all = || vec![&TLS13, &TLS12];
        if self.text("enabledProtocols").is_some() {
            let lists = self.choose("enabledProtocols", "TLSv1.3, TLSv1.2", known)?;
            return Ok(lists.into_iter().flatten().collect());
        }
        match self.text("protocol").as_deref().map(str::trim) {
            None | Some("TLS" | "Default") => Ok(all()),
            Some("TLSv1.3") if quorum => Ok(all()),
            Some(_) => Ok(self
                .choose("protocol", "TLSv1.3, TLSv1.2", known)?
                .into_iter()
                .flatten()
                .collect()),
        }
    }

    fn cipher_suites(&mut self) -> Result<Vec<SupportedCipherSuite>, TlsError> {
        if self.text("ciphersuites").is_none() {
            return Ok(ALL_CIPHER_SUITES.to_vec());
        }
        let names: Vec<String> = ALL_CIPHER_SUITES.iter().map(|suite| java_name(*suite)).collect();
        let known =
            |name: &str| Some(ALL_CIPHER_SUITES[names.iter().position(|known| known == name)?]);
        self.choose("ciphersuites", &names.join(", "), known)
    }

    /// The members of a list that are known: at least one, and a warning for every other.
    fn choose<T>(
        &mut self,
        suffix: &str,
        all: &str,
        known: impl Fn(&str) -> Option<T>,
    ) -> Result<Vec<T>, TlsError> {
        let (key, value) = (self.key(suffix), self.text(suffix).unwrap_or_default());
        let (mut chosen, mut warnings) = (Vec::new(), Vec::new());
        for name in value.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            match known(name) {
                Some(one) => chosen.push(one),
                None => warnings.push(format!(
                    "{key}: {name} is not supported and is ignored. The supported values are \
                     {all}"
                )),
            }
        }
        if chosen.is_empty() {
            return Err(TlsError::Value {
                key,
                value,
                problem: format!(
                    "none of these values is supported. The supported values are {all}"
                ),
            });
        }
        self.warnings.extend(warnings);
        Ok(chosen)
    }

    fn client_auth(&self) -> Result<ClientAuth, TlsError> {
        let value = self.text("clientAuth").unwrap_or_default();
        match value.trim().to_ascii_lowercase().as_str() {
            "" | "need" => Ok(ClientAuth::Need),
            "want" => Ok(ClientAuth::Want),
            "none" => Ok(ClientAuth::None),
            _ => {
                let key = self.key("clientAuth");
                Err(TlsError::Value {
                    key,
                    value,
                    problem: "the value must be need, want or none".into(),
                })
            }
        }
    }

    fn crl_files(&mut self, check_revocation: bool) -> Vec<PathBuf> {
        let key = format!("oxkeeper.{}", self.key("crl.files"));
        let files = (self.lookup)(&key).unwrap_or_default();
        if !check_revocation && !files.trim().is_empty() {
            let switch = self.key("crl");
            self.warnings.push(format!(
                "{key} has no effect, so revoked certificates are accepted. Set {switch}=true"
            ));
        }
        files.split(',').map(str::trim).filter(|file| !file.is_empty()).map(PathBuf::from).collect()
    }

    fn detection_timeout_ms(&mut self) -> u64 {
        const DEFAULT: u64 = 5000;
        let Some(value) = self.text("handshakeDetectionTimeoutMillis") else { return DEFAULT };
        value.trim().parse().ok().filter(|timeout| *timeout > 0).unwrap_or_else(|| {
            let key = self.key("handshakeDetectionTimeoutMillis");
            self.warnings.push(format!(
                "{key}={value} is not a positive number of milliseconds. Using {DEFAULT} \
                 instead"
            ));
            DEFAULT
        })
    }
}

/// rustls tells the suites of TLS 1.3 apart by their prefix, Java does not.
fn java_name(suite: SupportedCipherSuite) -> String {
    let name = suite.suite().as_str().unwrap_or_default();
    name.replacen("TLS13_", "TLS_", 1)
}
