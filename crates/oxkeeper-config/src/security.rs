//! Reads the authentication and TLS settings of all ports.
//!
//! Source: `docs/spec/operations.md` 1.5, 8; `docs/spec/client-protocol.md` 11 to 13;
//! `docs/spec/quorum-protocol.md` 16.4, 16.5.

use std::sync::Arc;

use oxkeeper_proto::client::Id;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_security::certificate::ClientId;
use oxkeeper_security::sasl::{self, SaslClientSettings, SaslServerSettings, digest_md5};
use oxkeeper_security::tls::{ClientAuth, Scope, TlsSettings};
use oxkeeper_state::auth::{AuthSettings, DigestAlgorithm};

use super::catalog;
use super::logins::{self, Jaas};
use super::settings::{Setting, Settings};
use super::{LoadError, ServerConfig, Warning};

/// The authentication and TLS settings of all ports. By default, all connections are plaintext.
#[derive(Clone, Debug, Default)]
pub struct SecurityConfig {
    /// The authentication schemes, the super users, and the schemes that clients must use.
    pub auth: AuthSettings,
    /// TLS on the client ports, or `None` if clients cannot use TLS.
    pub clients: Option<TlsSettings>,
    /// `client.portUnification`: whether the plaintext client port also accepts TLS.
    pub clients_either: bool,
    /// The rule that derives a client's identity from its certificate.
    pub client_id: ClientId,
    /// The SASL settings for clients, or `None` if they cannot log in with SASL.
    pub logins: Option<Arc<SaslServerSettings>>,
    /// The settings `superUser` and `superUser.*`, whose values are the SASL ids of super users.
    pub super_logins: Vec<(String, String)>,
    /// `java.security.krb5.conf`. With `None`, the Kerberos library finds the file itself.
    pub krb5_conf: Option<String>,
    /// TLS between servers, or `None` if this server neither starts nor accepts it.
    pub peers: Option<TlsSettings>,
    /// `sslQuorum`: whether this server uses TLS when it connects to other servers.
    pub calls_tls: bool,
    /// `portUnification`: whether other servers may connect both with TLS and in plaintext.
    pub peers_either: bool,
    /// SASL authentication between servers.
    pub peer_logins: PeerLogins,
    /// TLS on the AdminServer's port, or `None` if that port is plaintext.
    pub admin: Option<AdminTls>,
    /// The clients' trust store, against which `Authorization: x509` at the AdminServer is checked.
    /// Without it, that header authenticates nobody.
    pub admin_identities: Option<TlsSettings>,
    /// TLS of a second port for metrics.
    pub metrics: Option<TlsSettings>,
}

/// The TLS settings of the connections that a server and its tools open. They differ from those of
/// its ports if the separate stores of Apache ZooKeeper 3.10 are set.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outgoing {
    /// The settings for connecting to the quorum and election ports, if `sslQuorum` is on.
    pub peers: Option<TlsSettings>,
    /// The settings with which local tools connect to a client port that has TLS, or the reason
    /// why they are unusable. That is no error for a server, which never opens their key store.
    pub clients: Option<Result<TlsSettings, String>>,
}

impl Outgoing {
    /// Derives the settings from `config` alone. That hides passwords, so a store that only
    /// outgoing connections use needs `passwordPath` instead of `password`.
    ///
    /// # Errors
    ///
    /// Fails if the type of a store for the quorum and election ports is unknown.
    pub fn of(config: &ServerConfig) -> Result<Outgoing, LoadError> {
        let property = |key: &str| config.properties.get(key).cloned();
        Outgoing::read(&config.security, |key| {
            property(&format!("zookeeper.{key}")).or_else(|| property(key))
        })
    }

    pub(super) fn read(
        security: &SecurityConfig,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<Outgoing, LoadError> {
        let connecting = |tls: &TlsSettings| {
            tls.clone().for_connecting(&lookup).map_err(|error| error.to_string())
        };
        let peers = security.peers.as_ref().filter(|_| security.calls_tls);
        Ok(Outgoing {
            peers: peers.map(connecting).transpose().map_err(refused)?,
            clients: security.clients.as_ref().map(connecting),
        })
    }
}

/// TLS of the AdminServer's port, with the keys of the ports between servers.
#[derive(Clone, Debug)]
pub struct AdminTls {
    /// The key store, the trust store and the other TLS settings.
    pub settings: TlsSettings,
    /// Whether both HTTP and HTTPS are served: `admin.portUnification` without `admin.forceHttps`.
    pub either: bool,
}

/// `quorum.auth.*`: the SASL authentication between the servers of an ensemble.
#[derive(Clone, Debug, Default)]
pub struct PeerLogins {
    /// The settings for authenticating servers that connect, or `None` if SASL is off. The
    /// permitted hosts are not included, because they depend on the current members.
    pub accepts: Option<SaslServerSettings>,
    /// `serverRequireSasl`: whether servers that do not authenticate are refused.
    pub demanded: bool,
    /// The credentials with which this server logs in to others, if `learnerRequireSasl` is on.
    pub proves: Option<SaslClientSettings>,
    /// `quorum.auth.kerberos.servicePrincipal`.
    pub service_principal: String,
}

/// Reads all security settings. `secure_client` is true if there is a TLS-only client port.
pub(super) fn read(settings: &Settings, secure_client: bool) -> Result<SecurityConfig, LoadError> {
    let jaas = Jaas::read(settings)?;
    let clients_either = settings.flag("client.portUnification");
    let calls_tls = settings.boolean("sslQuorum")?;
    let peers_either = settings.boolean("portUnification")?;
    let tls = |scope, wanted: bool| wanted.then(|| read_port_tls(settings, scope)).transpose();
    let clients = tls(Scope::Client, secure_client || clients_either)?;
    let peers = tls(Scope::Quorum, calls_tls || peers_either)?;
    let logins = logins::of_clients(settings, &jaas)?;
    let auth = read_auth(settings, clients.is_some(), logins.is_some())?;
    if logins.is_none() {
        jaas.report_missing_server_section(settings, auth.sasl_enabled)?;
    }
    let admin = admin(settings)?;
    let admin_identities = match &clients {
        _ if admin.is_none() || !auth.x509_enabled => None,
        Some(clients) => Some(clients.clone()),
        None => Some(TlsSettings { key_store: None, ..read_port_tls(settings, Scope::Client)? }),
    };
    Ok(SecurityConfig {
        auth,
        client_id: ClientId::read(|key| text(settings, key)).map_err(refused)?,
        clients,
        clients_either,
        logins,
        super_logins: super_logins(settings),
        krb5_conf: logins::krb5_conf(settings),
        peers,
        calls_tls,
        peers_either,
        peer_logins: peer_logins(settings, &jaas)?,
        admin,
        admin_identities: admin_identities.filter(|tls| tls.trust_store.is_some()),
        metrics: metrics(settings)?,
    })
}

fn admin(settings: &Settings) -> Result<Option<AdminTls>, LoadError> {
    let forced = settings.flag("admin.forceHttps");
    if !forced && !settings.flag("admin.portUnification") {
        return Ok(None);
    }
    // Apache ZooKeeper gives its HTTP server the common stores, and never `server.trustStore`.
    let mut tls = read_tls(settings, Scope::Quorum)?;
    tls.client_auth = match settings.flag("admin.needClientAuth") {
        true => ClientAuth::Need,
        false => ClientAuth::Want,
    };
    Ok(Some(AdminTls { settings: tls, either: !forced }))
}

/// Reads `metricsProvider.ssl.*`, the TLS settings of the metrics port. The keys are those of
/// Apache ZooKeeper's next release.
fn metrics(settings: &Settings) -> Result<Option<TlsSettings>, LoadError> {
    if settings.get("metricsProvider.httpsPort").is_none_or(|port| port.text == "0") {
        return Ok(None);
    }
    let own = |key: &str| settings.get(&format!("metricsProvider.{key}"));
    let mut tls =
        TlsSettings::read(Scope::Client, |key| own(key).map(|setting| setting.text.clone()))
            .map_err(|error| refused(format!("metricsProvider: {error}")))?;
    // Errors about a store name its key, which the TLS code knows only without the prefix.
    for store in [&mut tls.key_store, &mut tls.trust_store].into_iter().flatten() {
        store.key.insert_str(0, "metricsProvider.");
    }
    if tls.key_store.is_none() {
        settings.warn(Warning::unusable(
            "metricsProvider.httpsPort needs a key store. Set metricsProvider.ssl.keyStore.location",
        ));
    }
    for text in tls.warnings.drain(..) {
        settings.warn(Warning::warn(format!("metricsProvider: {text}")));
    }
    let is = |key, default: bool| own(key).map_or(default, Setting::is_true);
    tls.client_auth = match (is("ssl.need.client.auth", true), is("ssl.want.client.auth", true)) {
        (true, _) => ClientAuth::Need,
        (false, true) => ClientAuth::Want,
        (false, false) => ClientAuth::None,
    };
    Ok(Some(tls))
}

/// The address for clients that speak TLS.
pub(super) fn read_secure_client(settings: &Settings) -> Result<Option<HostPort>, LoadError> {
    let Some(port) = settings.port("secureClientPort")? else { return Ok(None) };
    let host = settings.get("secureClientPortAddress").map_or("0.0.0.0", |setting| &setting.text);
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    Ok(Some(HostPort { host: host.to_owned(), port }))
}

/// The value of `key` in the file, or in a process property with or without `zookeeper.`.
///
/// Apache ZooKeeper ignores a property that lacks its prefix, so such a flag may have been dormant
/// for years. It does not count if it would weaken the server.
pub(super) fn text(settings: &Settings, key: &str) -> Option<String> {
    if let Some(setting) = settings.property(key) {
        return Some(setting.text.clone());
    }
    let setting = settings.process(key)?;
    let needs_prefix = catalog::find(key).is_some_and(|it| it.place == catalog::Place::Property);
    if needs_prefix && weakens(key, &setting.text) {
        settings.warn(Warning::warn(format!(
            "{} is ignored, as in Apache ZooKeeper, because it lacks its prefix. If you want it \
             to apply, use -Dzookeeper.{key}",
            setting.place
        )));
        return None;
    }
    Some(setting.text.clone())
}

/// Whether a security setting with this value grants rights or turns a check off.
fn weakens(key: &str, value: &str) -> bool {
    let grants = ["skipACL", ".super", "letAnySaslUserDoX", "allowReverseDnsLookup"];
    let is_off = ["false", "none", "want"].iter().any(|off| value.eq_ignore_ascii_case(off));
    is_off || grants.iter().any(|part| key.contains(part))
}

pub(super) fn refused(error: impl std::fmt::Display) -> LoadError {
    LoadError::Security(error.to_string())
}

fn read_tls(settings: &Settings, scope: Scope) -> Result<TlsSettings, LoadError> {
    let mut tls = TlsSettings::read(scope, |key| text(settings, key)).map_err(refused)?;
    tls.warnings.drain(..).for_each(|text| settings.warn(Warning::warn(text)));
    Ok(tls)
}

fn read_port_tls(settings: &Settings, scope: Scope) -> Result<TlsSettings, LoadError> {
    read_tls(settings, scope)?.for_accepting(|key| text(settings, key)).map_err(refused)
}

fn read_auth(settings: &Settings, x509: bool, logins: bool) -> Result<AuthSettings, LoadError> {
    let providers = Providers::read(settings)?;
    let algorithm = settings.property("DigestAuthenticationProvider.digestAlg");
    let algorithm = algorithm.map(|setting| {
        DigestAlgorithm::parse(&setting.text).ok_or_else(|| {
            let hint = format!("Use one of {}", DigestAlgorithm::NAMES);
            setting.wrong(format!("the digest algorithm {} is not available", setting.text), hint)
        })
    });
    let names = text(settings, "ensembleAuthName").filter(|_| providers.ensemble);
    let mut auth = AuthSettings {
        skip_acl: text(settings, "skipACL").as_deref() == Some("yes"),
        digest_enabled: settings.flag("DigestAuthenticationProvider.enabled"),
        digest_algorithm: algorithm.transpose()?.unwrap_or_default(),
        super_digest: text(settings, "DigestAuthenticationProvider.superDigest")
            .map(|digest| Id::new("digest", digest)),
        sasl_enabled: providers.sasl,
        sasl_logins: logins,
        any_sasl_user: text(settings, "letAnySaslUserDoX"),
        failed_sasl_goes_on: settings.flag("allowSaslFailedClients"),
        x509_enabled: x509 || providers.x509,
        x509_super: text(settings, "X509AuthenticationProvider.superUser"),
        ensemble_names: providers.ensemble.then(|| {
            let names = names.unwrap_or_default();
            names
                .split(',')
                .map(str::trim)
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect()
        }),
        enforced_schemes: Vec::new(),
    };
    auth.enforced_schemes = enforced(settings, &auth)?;
    if auth.enforces("sasl") && !logins {
        settings.warn(Warning::error(
            "clients must authenticate with SASL, but the server has no SASL credentials, so \
             every request will be refused. Set java.security.auth.login.config to a JAAS file \
             with a section Server",
        ));
    }
    Ok(auth)
}

/// The schemes of which a connection needs one. An empty list means that nothing is enforced.
fn enforced(settings: &Settings, auth: &AuthSettings) -> Result<Vec<String>, LoadError> {
    if settings.flag("sessionRequireClientSASLAuth") {
        return Ok(vec!["sasl".to_owned()]);
    }
    let Some(enabled) = settings.property("enforce.auth.enabled").filter(|on| on.is_true()) else {
        return Ok(Vec::new());
    };
    let schemes = settings.property("enforce.auth.schemes");
    let names = schemes.map_or("", |setting| &setting.text).split(',').map(str::trim);
    let names: Vec<_> = names.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    let hint = "List the schemes, separated by commas, as in enforce.auth.schemes=sasl,x509. The \
         scheme sasl needs an authProvider setting, and x509 needs TLS for clients";
    if names.is_empty() {
        let message = "enforce.auth.enabled is true, but enforce.auth.schemes names no scheme";
        return Err(enabled.wrong(message, hint));
    }
    let setting = schemes.unwrap_or(enabled);
    if let Some(name) = names.iter().find(|name| !auth.has_scheme(name)) {
        return Err(setting.wrong(format!("Authentication scheme {name} is not available"), hint));
    }
    for name in &names {
        let admitted = match name.as_str() {
            "digest" => "any password",
            "ip" => "any client",
            _ => continue,
        };
        settings.warn(Warning::warn(format!(
            "{}: enforce.auth.schemes admits {admitted}, because the scheme {name} has no list of \
             users. Use sasl or x509, or protect the znodes with ACLs",
            setting.place
        )));
    }
    Ok(names)
}

/// The Java classes in `authProvider.*` for which this server has a built-in equivalent.
#[derive(Default)]
struct Providers {
    sasl: bool,
    x509: bool,
    ensemble: bool,
}

impl Providers {
    fn read(settings: &Settings) -> Result<Providers, LoadError> {
        let mut found = Providers::default();
        for setting in settings.family("authProvider").values() {
            found.add(setting)?;
        }
        Ok(found)
    }

    fn add(&mut self, setting: &Setting) -> Result<(), LoadError> {
        const PACKAGE: &str = "org.apache.zookeeper.server.auth.";
        match setting.text.strip_prefix(PACKAGE).unwrap_or_default() {
            "SASLAuthenticationProvider" => self.sasl = true,
            "X509AuthenticationProvider" => self.x509 = true,
            "EnsembleAuthenticationProvider" => self.ensemble = true,
            "DigestAuthenticationProvider" | "IPAuthenticationProvider" => {}
            _ => {
                let message = format!(
                    "the authentication provider {} is a Java class, which Oxkeeper cannot run",
                    setting.text
                );
                let hint = format!(
                    "Remove the setting, or use SASLAuthenticationProvider, \
                     X509AuthenticationProvider or EnsembleAuthenticationProvider with the prefix \
                     {PACKAGE}"
                );
                return Err(setting.wrong(message, hint));
            }
        }
        Ok(())
    }
}

fn super_logins(settings: &Settings) -> Vec<(String, String)> {
    let all = settings.family("superUser").into_iter();
    all.map(|(key, setting)| (key.to_owned(), setting.text.clone())).collect()
}

fn peer_logins(settings: &Settings, jaas: &Jaas) -> Result<PeerLogins, LoadError> {
    if !settings.boolean("quorum.auth.enableSasl")? {
        return Ok(PeerLogins::default());
    }
    let demanded = settings.boolean("quorum.auth.serverRequireSasl")?;
    let proving = settings.boolean("quorum.auth.learnerRequireSasl")?;
    let section = |key, default| {
        let found = jaas.section(settings, key, default)?;
        found.ok_or_else(|| {
            let message = format!("quorum.auth.enableSasl=true: {}", jaas.lacks(default));
            let hint =
                "Set java.security.auth.login.config to a JAAS file with that section. See \"SASL \
                 between servers\" in the manual";
            settings.about("quorum.auth.enableSasl", &message, hint)
        })
    };
    let proves = match proving {
        true => {
            let section = section("quorum.auth.learner.saslLoginContext", "QuorumLearner")?;
            Some(
                SaslClientSettings::from_section(section, digest_md5::QUORUM_PORT, jaas.proving)
                    .map_err(refused)?,
            )
        }
        false => None,
    };
    let accepts = section("quorum.auth.server.saslLoginContext", "QuorumServer")?;
    let nobody = sasl::Port::Quorum { hosts: Vec::new() };
    let accepts =
        SaslServerSettings::from_section(accepts, nobody, jaas.checking).map_err(refused)?;
    Ok(PeerLogins {
        accepts: Some(accepts),
        demanded,
        proves,
        service_principal: text(settings, "quorum.auth.kerberos.servicePrincipal")
            .unwrap_or_else(|| "zkquorum/localhost".to_owned()),
    })
}
