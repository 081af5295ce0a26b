//! Derives a client's identities from its TLS certificate, before its first request, or from a SASL
//! login.
//!
//! Source: `docs/spec/client-protocol.md` 11.4, 12, 13.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_proto::client::Id;
use oxkeeper_replica::Login;
use oxkeeper_security::certificate::{Certificate, CompiledClientId};
use oxkeeper_security::sasl::{
    AuthorizedId, SaslError, SaslServerSettings, Server, Step, is_super_user,
};
use oxkeeper_security::tls::{ClientNames, ClientTrust, describe_refusal};
use parking_lot::RwLock;
use rustls::pki_types::CertificateDer;
use tokio::time::timeout;

use crate::auth::blocking_pool::BlockingPool;
use crate::auth::security::host_names::is_for_address;
use crate::config::SecurityConfig;

/// Maximum time for which one step of a client's login may wait for the disk.
const STEP: Duration = Duration::from_secs(10);

/// Turns certificates and SASL logins into identities for ACLs.
#[derive(Debug, Default)]
pub struct Identities {
    client_id: CompiledClientId,
    /// `clientHostnameVerification`: whether a certificate must be valid for the client's address.
    names: ClientNames,
    /// `ssl.allowReverseDnsLookup`: whether that check may look up the name of the address.
    reverse_lookup: bool,
    /// The clients' trust store, for certificates that were presented to the AdminServer.
    client_trust: Option<Arc<ClientTrust>>,
    /// The `x509` id of the super user.
    super_subject: Option<String>,
    logins: RwLock<Option<Arc<SaslServerSettings>>>,
    /// The `sasl` ids of the users in `logins`. Kerberos has no such list.
    users: RwLock<Option<BTreeSet<String>>>,
    super_logins: RwLock<Vec<(String, String)>>,
    pool: BlockingPool,
}

impl Identities {
    /// Takes the rules and the SASL credentials from `config`.
    pub fn new(config: &SecurityConfig, client_trust: Option<Arc<ClientTrust>>) -> Identities {
        Identities {
            client_id: config.client_id.compile(),
            names: config.clients.as_ref().map_or(ClientNames::Any, |tls| tls.client_names),
            reverse_lookup: config.clients.as_ref().is_some_and(|tls| tls.reverse_lookup),
            client_trust,
            super_subject: config.auth.x509_super.clone(),
            logins: RwLock::new(config.logins.clone()),
            users: RwLock::new(config.logins.as_ref().and_then(|logins| logins.user_ids())),
            super_logins: RwLock::new(config.super_logins.clone()),
            pool: BlockingPool::default(),
        }
    }

    /// Checks the SASL logins that begin from now on against `config`. Returns whether that
    /// changes between passwords and Kerberos, which removes all earlier users.
    pub fn replace_logins(&self, config: &SecurityConfig) -> bool {
        self.super_logins.write().clone_from(&config.super_logins);
        let Some(logins) = &config.logins else { return false };
        *self.logins.write() = Some(logins.clone());
        let mut users = self.users.write();
        std::mem::replace(&mut *users, logins.user_ids()).is_some() != users.is_some()
    }

    /// Whether the settings no longer grant all of `ids`, because a SASL user was removed or the
    /// super user has changed. `super_digest` is the current one.
    pub fn are_withdrawn(&self, ids: &[Id], super_digest: Option<&Id>) -> bool {
        let mut logins = ids.iter().filter(|id| id.scheme == "sasl").map(|id| &*id.id);
        let lacks_user = |all: &BTreeSet<String>| logins.clone().any(|id| !all.contains(id));
        if self.users.read().as_ref().is_some_and(lacks_user) {
            return true;
        }
        // The super user of a certificate has its subject as the id, and no reload changes it.
        ids.contains(&Id::new("super", ""))
            && !super_digest.is_some_and(|digest| ids.contains(digest))
            && !logins.any(|id| self.is_super_login(&AuthorizedId(id.to_owned())))
    }

    fn is_super_login(&self, id: &AuthorizedId) -> bool {
        is_super_user(id, self.super_logins.read().iter().map(|(key, name)| (&**key, &**name)))
    }

    /// Returns the identities of a client that presented `chain` in its TLS handshake. An empty
    /// chain gives none. The error says why the client is refused.
    pub async fn of_certificates(
        &self,
        chain: &[CertificateDer<'_>],
        from: IpAddr,
    ) -> Result<Vec<Id>, String> {
        let Some(own) = chain.first() else { return Ok(Vec::new()) };
        let own = Certificate::read(own).map_err(|error| error.to_string())?;
        match self.names {
            ClientNames::Checked if !is_for(&own, from, self.reverse_lookup).await => {
                let subject = own.subject();
                return Err(format!(
                    "the client certificate of {subject} is not valid for the client's address \
                     {from}. Issue a certificate for that host, or set \
                     ssl.clientHostnameVerification=false"
                ));
            }
            ClientNames::Refused => {
                return Err("the host names of clients cannot be verified while fips-mode is on. \
                            Set fips-mode=false, or ssl.clientHostnameVerification=false"
                    .into());
            }
            _ => {}
        }
        Ok(self.of_certificate(&own))
    }

    /// Returns the identities of a caller that presented `chain` to the AdminServer.
    ///
    /// That port trusts the authorities of the servers, which may not name clients. As in Apache
    /// ZooKeeper, the chain is therefore checked against `ssl.trustStore` as well.
    pub fn of_admin_certificates(&self, chain: &[CertificateDer<'_>]) -> Result<Vec<Id>, String> {
        let trust = self.client_trust.as_ref().ok_or("ssl.trustStore.location is not set")?;
        trust.check(chain).map_err(|error| {
            let why = describe_refusal(chain.first().map_or(&[], |own| own), &error);
            format!("the certificate is not trusted by ssl.trustStore: {why}")
        })?;
        let own = Certificate::read(&chain[0]).map_err(|error| error.to_string())?;
        Ok(self.of_certificate(&own))
    }

    fn of_certificate(&self, own: &Certificate<'_>) -> Vec<Id> {
        let id = self.client_id.of(own);
        let mut ids = Vec::new();
        // SPIFFE and cert-manager leave the subject empty, so their workloads would share this id.
        if id.is_empty() {
            return ids;
        }
        if self.super_subject.as_ref() == Some(&id) {
            ids.push(Id::new("super", id.clone()));
        }
        ids.push(Id::new("x509", id));
        ids
    }

    fn of_login(&self, step: Step) -> Login {
        match (step.done, step.reply) {
            (None, reply) => Login::Continues(reply.unwrap_or_default()),
            (Some(id), token) => {
                let is_super = self.is_super_login(&id);
                let mut ids = vec![Id::new("sasl", id.0)];
                if is_super {
                    ids.push(Id::new("super", ""));
                }
                Login::Done { token, ids }
            }
        }
    }
}

/// Whether `certificate` is valid for the address `from`. Reverse DNS is used only with
/// `reverse_lookup`, because an attacker who controls DNS could then pass for another client
/// (CVE-2026-24281).
async fn is_for(certificate: &Certificate<'_>, from: IpAddr, reverse_lookup: bool) -> bool {
    let from = from.to_canonical();
    let is_local = from == Ipv4Addr::LOCALHOST || from == Ipv6Addr::LOCALHOST;
    is_local && certificate.matches_host("localhost")
        || is_for_address(certificate, from, reverse_lookup).await
}

/// The state of a connection's SASL login. A connection has at most one.
#[derive(Debug, Default)]
pub struct Exchange(Option<Server>);

impl Exchange {
    /// Handles the client's next SASL token. The error says why the login has failed, and is not
    /// sent to the client.
    pub async fn step(
        &mut self,
        identities: &Identities,
        token: Vec<u8>,
    ) -> Result<Login, SaslError> {
        let settings =
            identities.logins.read().clone().expect("tokens are taken only where there are logins");
        let server = self.0.take();
        let may_block = settings.may_block();
        let step = move || {
            let mut server = match server {
                Some(server) => server,
                None => Server::new(settings, &crate::base::random::secret_bytes())?,
            };
            let step = server.step(&token);
            Ok::<_, SaslError>((server, step))
        };
        let stepped = match may_block {
            true => timeout(STEP, identities.pool.run(step))
                .await
                .unwrap_or(Err(SaslError::Hangs(STEP))),
            false => step(),
        };
        let (server, step) = stepped?;
        self.0 = Some(server);
        Ok(identities.of_login(step?))
    }
}
