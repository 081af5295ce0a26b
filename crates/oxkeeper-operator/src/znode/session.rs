//! Opens sessions as the super user, and shares them among the znodes of a cluster.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Access, Client, Error, Login, Settings};
use oxkeeper_operator_core::api::{Cluster, ClusterStatus, TlsMode};
use oxkeeper_operator_core::model::Check;
use oxkeeper_operator_core::render::{Names, PASSWORD_KEY};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::api_failure;
use crate::objects::{Objects, SECRET, secret_value};
use crate::tls;

/// The time for which a session, or the failure to open one, is shared. It is short, so that new
/// credentials and a restored ensemble need no special handling.
const SHARING_TIME: Duration = Duration::from_secs(10);
/// The session timeout, which also limits the time for connecting and for closing.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The current session of each cluster, by the cluster's UID.
#[derive(Default)]
pub struct Sessions(Mutex<HashMap<String, Arc<Session>>>);

impl Sessions {
    /// Returns the session of a cluster. There is at most one new session per [`SHARING_TIME`].
    pub fn of(self: &Arc<Self>, cluster: &Cluster) -> Arc<Session> {
        let start = || {
            let (sessions, uid) = (self.clone(), cluster.uid.clone());
            tokio::spawn(async move {
                tokio::time::sleep(SHARING_TIME).await;
                sessions.0.lock().remove(&uid);
            });
            Arc::default()
        };
        self.0.lock().entry(cluster.uid.clone()).or_insert_with(start).clone()
    }
}

/// A session that is opened on its first use, and closed when it is dropped.
#[derive(Default)]
pub struct Session {
    client: OnceCell<Result<Client, Check>>,
    /// Held while a znode is changed. Otherwise resources that are created together would race for
    /// their common parents, and could set nested quotas.
    pub changes: tokio::sync::Mutex<()>,
}

impl Session {
    /// Returns the client, provided that its server accepts it as the super user.
    pub async fn client(
        &self,
        objects: &Objects,
        cluster: &Cluster,
        status: &ClusterStatus,
    ) -> Result<&Client, Check> {
        let opened = self.client.get_or_init(|| connect(objects, cluster, status)).await;
        let client = opened.as_ref().map_err(Check::clone)?;
        // A server accepts any digest password, so only the identities show whether it was right.
        if client.who_am_i().await.map_err(failure)?.iter().any(|id| id.is_super()) {
            return Ok(client);
        }
        let message = format!(
            "The servers do not know the password in the Secret {}. Pods read it when they start, \
             so run a restart task if they were adopted or the password has changed.",
            Names::of(cluster).password_secret
        );
        Err(Check::fail("NotSuperUser", message))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(Ok(client)) = self.client.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime
                .spawn(async move { tokio::time::timeout(SESSION_TIMEOUT, client.close()).await });
        }
    }
}

/// Returns the condition for a failed connection or request.
pub fn failure(error: Error) -> Check {
    let (reason, advice) = match error {
        Error::AuthFailed(_) => ("LoginFailed", "Check the section Client of the JAAS file."),
        Error::ConnectionLoss(_) | Error::Timeout => {
            ("ConnectionFailed", "If this lasts, check the cluster's conditions and DNS.")
        }
        _ => ("RequestFailed", "The operator tries again."),
    };
    Check::fail(reason, format!("A request to the ensemble failed: {error}. {advice}"))
}

async fn connect(
    objects: &Objects,
    cluster: &Cluster,
    status: &ClusterStatus,
) -> Result<Client, Check> {
    let port = cluster.spec.ports.client;
    let servers: Vec<_> = (status.members.iter())
        .filter(|member| ["leader", "follower"].contains(&member.role.as_str()))
        .map(|member| format!("{}:{port}", tls::host_name(cluster, &member.name)))
        .collect();
    let mut settings = Settings::new(&servers.join(","))
        .map_err(|error| failure(Error::ConnectionLoss(error.to_string())))?;
    settings.session_timeout = SESSION_TIMEOUT;
    settings.access = access(objects, cluster).await?;
    Client::connect(settings).await.map_err(failure)
}

/// Collects the credentials. If the spec asks for TLS, the password is never sent without it.
async fn access(objects: &Objects, cluster: &Cluster) -> Result<Access, Check> {
    let mut access = Access::default();
    if cluster.spec.tls.mode != TlsMode::Plain {
        let credentials = tls::Source::of(cluster).load(objects).await;
        access = credentials.map_err(|error| cannot_log_in(error.to_string()))?.access;
    }
    if cluster.spec.sasl.clients == "required" {
        access = access.with_login(sasl_login(objects, cluster).await?);
    }
    let password = read_secret(objects, &Names::of(cluster).password_secret, PASSWORD_KEY).await?;
    Ok(access.with_auth("digest", [b"super:".as_slice(), &password].concat()))
}

/// Returns the login that the commands in the cluster's pods use.
async fn sasl_login(objects: &Objects, cluster: &Cluster) -> Result<Login, Check> {
    let sasl = &cluster.spec.sasl;
    if !sasl.kerberos.keytab_secret.is_empty() {
        return Err(cannot_log_in(
            "The cluster requires Kerberos, which the operator does not have. Create the znode \
             with `oxkeeper shell` in a pod instead.",
        ));
    }
    let key = if sasl.tools_jaas_key.is_empty() { &sasl.jaas_key } else { &sasl.tools_jaas_key };
    let content = read_secret(objects, &sasl.jaas_secret, key).await?;
    let file = tempfile::NamedTempFile::new()
        .and_then(|file| std::fs::write(&file, content).map(|()| file))
        .map_err(|error| cannot_log_in(format!("Cannot write to /tmp: {}.", error.kind())))?;
    // The parser's message may quote the file, which the readers of a status must not see.
    Login::of_file(file.path()).map_err(|_| {
        cannot_log_in(format!(
            "{key} in the Secret {} needs a valid section Client with a username and a password.",
            sasl.jaas_secret
        ))
    })
}

async fn read_secret(objects: &Objects, name: &str, key: &str) -> Result<Vec<u8>, Check> {
    let secret = objects.get(SECRET, name).await.map_err(api_failure)?.unwrap_or_default();
    secret_value(&secret, key)
        .ok_or_else(|| cannot_log_in(format!("There is no Secret {name} with the key {key}.")))
}

fn cannot_log_in(message: impl Into<String>) -> Check {
    Check::fail("LoginFailed", message)
}
