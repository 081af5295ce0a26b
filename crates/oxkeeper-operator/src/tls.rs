//! Loads the certificate of a cluster, with which the operator also connects to its servers.

use std::fs;

use oxkeeper_client::Access;
use oxkeeper_operator_core::api::Cluster;
use oxkeeper_operator_core::render::Names;
use oxkeeper_security::tls::{ClientTrust, Scope, TlsError, TlsSettings};
use serde_json::Value;

use crate::error::{Error, Result};
use crate::objects::{CONFIG_MAP, Objects, SECRET, items, secret_value};

/// Returns the DNS name of a cluster's pod, for which its certificate must be valid.
pub fn host_name(cluster: &Cluster, pod: &str) -> String {
    Names::of(cluster).host(pod)
}

/// The objects that hold a certificate, its key and the trusted authorities.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    pub secret: String,
    /// The ConfigMap whose `ca.crt` replaces that of the Secret. It is empty if there is none.
    pub trust_bundle: String,
}

/// The loaded contents of a [`Source`].
pub struct Credentials {
    /// Connects with the certificate, and verifies that of the server.
    pub access: Access,
    /// Verifies a client certificate as the servers do.
    pub trust: ClientTrust,
    /// The certificate and its intermediates, as PEM.
    pub chain: Vec<u8>,
}

impl Source {
    pub fn of(cluster: &Cluster) -> Source {
        let trust_bundle = cluster.spec.tls.trust_bundle.clone();
        Source { secret: Names::of(cluster).tls_secret, trust_bundle }
    }

    /// Returns the source that a pod mounts. It differs from the spec's until the pod is replaced.
    pub fn mounted_by(pod: &Value) -> Option<Source> {
        let volume =
            items(&pod["spec"]["volumes"]).iter().find(|volume| volume["name"] == "tls")?;
        let sources = items(&volume["projected"]["sources"]);
        let name =
            |kind: &str| sources.iter().find_map(|it| Some(it[kind]["name"].as_str()?.to_owned()));
        Some(Source {
            secret: name("secret")?,
            trust_bundle: name("configMap").unwrap_or_default(),
        })
    }

    /// Reads and parses the files. [`Error::Other`] means that one is missing or unusable.
    pub async fn load(&self, objects: &Objects) -> Result<Credentials> {
        let name = &self.secret;
        let secret = objects.get(SECRET, name).await?.ok_or_else(|| {
            Error::Other(format!(
                "The Secret {name} does not exist. Create it, or, if cert-manager should issue \
                 it, run `kubectl describe certificate`."
            ))
        })?;
        let value = |key| {
            let value = secret_value(&secret, key).filter(|value| !value.is_empty());
            value.ok_or_else(|| Error::Other(format!("The Secret {name} has no {key}. Add it.")))
        };
        let authorities = match self.trust_bundle.as_str() {
            "" => value("ca.crt")?,
            bundle => {
                let map = objects.get(CONFIG_MAP, bundle).await?.unwrap_or_default();
                let missing = format!("There is no ConfigMap {bundle} with a ca.crt. Create it.");
                map["data"]["ca.crt"].as_str().ok_or(Error::Other(missing))?.into()
            }
        };
        Credentials::parse(value("tls.crt")?, &value("tls.key")?, &authorities).map_err(|cause| {
            let cause = cause.to_string();
            let cause = cause.trim_end_matches('.');
            Error::Other(format!("The certificate in the Secret {name} cannot be used: {cause}."))
        })
    }
}

impl Credentials {
    /// Parses PEM with the servers' own loader, which reads files. They are deleted afterward.
    pub fn parse(
        chain: Vec<u8>,
        key: &[u8],
        authorities: &[u8],
    ) -> Result<Credentials, Box<dyn std::error::Error>> {
        let store = |content: &[u8]| {
            // Unlike a temporary directory, such a file is readable only by its owner.
            let file = tempfile::NamedTempFile::new().map_err(|error| error.kind());
            file.and_then(|file| fs::write(&file, content).map(|()| file).map_err(|it| it.kind()))
                .map_err(|cause| format!("the operator cannot write to its /tmp ({cause})"))
        };
        let (own, key, trusted) = (store(&chain)?, store(key)?, store(authorities)?);
        let mut settings = TlsSettings::read(Scope::Client, |setting| match setting {
            "ssl.keyStore.location" => Some(own.path().display().to_string()),
            "ssl.trustStore.location" => Some(trusted.path().display().to_string()),
            "ssl.keyStore.type" | "ssl.trustStore.type" => Some("PEM".to_owned()),
            _ => None,
        })?;
        if let Some(store) = &mut settings.key_store {
            store.private_key = Some(key.path().to_owned());
        }
        let explain = |error| match error {
            TlsError::Store { path, error, .. } if path == trusted.path() => {
                format!("ca.crt: {error}")
            }
            TlsError::Store { error, .. } => format!("tls.crt or tls.key: {error}"),
            other => other.to_string(),
        };
        let access = Access::default().with_tls(&settings).map_err(explain)?;
        Ok(Credentials { access, trust: ClientTrust::load(&settings).map_err(explain)?, chain })
    }
}
