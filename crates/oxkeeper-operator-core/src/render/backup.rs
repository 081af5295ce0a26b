//! The server's backup settings, the restore container, and the job that verifies the backup.

use serde_json::{Value, json};

use super::container::{Inputs, command};
use super::names::or;
use super::security::SECRET_MODE;
use super::{CRON_JOB, NAME_LABEL, RESTORE_CONTAINER, Renderer};
use crate::json::is_empty;

/// The number of pods beyond `--servers` that a restore asks whether an ensemble is running.
const EXTRA_PEERS: u32 = 6;

impl Renderer<'_> {
    /// Configures the continuous backup, and `oxkeeper backup now` in the server's container.
    pub(super) fn add_backup(&self, inputs: &mut Inputs) {
        let backup = &self.spec.backup;
        if backup.url.is_empty() {
            return;
        }
        self.add_store(inputs, &backup.url);
        if backup.age.identity_in_servers {
            self.add_identity(inputs);
        }
        inputs.property("oxkeeper.backup.interval", &backup.interval);
        inputs.property("oxkeeper.backup.snapshotInterval", &backup.snapshot_interval);
        inputs.property("oxkeeper.backup.retention", &backup.retention);
        inputs.property("oxkeeper.backup.verifyInterval", &backup.verify_interval);
        inputs.property("oxkeeper.backup.maxPendingSize", &backup.max_pending_size);
        // A snapshot in the small /tmp would get the pod evicted.
        inputs.variable("TMPDIR", &self.names.data_mount);
    }

    /// Returns the init container if the shape has a restore point, and adds its missing volumes.
    pub(super) fn restore_container(&self, volumes: &mut Vec<Value>) -> Option<Value> {
        let point = self.shape.bootstrap.restore.as_ref()?;
        let mut inputs = self.data_inputs();
        self.add_replaced_ensemble(&mut inputs);
        if self.requires_tls() {
            self.add_tls(&mut inputs);
        }
        self.add_store(&mut inputs, &or(&point.url, &self.spec.backup.url));
        self.add_identity(&mut inputs);
        inputs.mounts.extend_from_slice(&self.spec.extra_volume_mounts);
        inputs.volumes.retain(|volume| !volumes.contains(volume));
        volumes.append(&mut inputs.volumes);
        let flags = json!({
            "to": self.names.data_dir,
            "log-dir": self.names.data_log_dir,
            "timeline": point.timeline,
            "time": point.time,
            "zxid": point.zxid,
            "epoch": (point.epoch > 0).then_some(point.epoch),
        });
        let mut command = command("oxkeeper backup restore", flags);
        command.extend(["--bootstrap".to_owned(), format!("--peers={}", self.restore_peers())]);
        Some(self.container(RESTORE_CONTAINER, &command, &inputs))
    }

    fn restore_peers(&self) -> String {
        let (names, can_grow) = (&self.names, self.shape.template.reconfig);
        let domain = match self.spec.cluster_domain.as_str() {
            "" => format!("{}.svc", self.cluster.namespace),
            _ => names.domain.clone(),
        };
        // A server id has eight bits, which bounds the list even if the shape is corrupt.
        let pods = self.shape.members.min(u8::MAX.into()) + if can_grow { EXTRA_PEERS } else { 0 };
        let hosts = (0..pods).map(|pod| format!("{}.{}", names.pod(pod), names.headless_service));
        let hosts = hosts.chain(can_grow.then(|| names.client_service.clone()));
        let peers = hosts.map(|host| format!("{host}.{domain}:{}", self.spec.ports.client));
        peers.collect::<Vec<_>>().join(",")
    }

    /// Returns the CronJob that verifies the backup, and its NetworkPolicy.
    pub(super) fn verification(&self) -> Vec<Value> {
        let (url, verify) = (&self.spec.backup.url, &self.spec.backup.verify);
        if url.is_empty() || !verify.enabled {
            return Vec::new();
        }
        let mut inputs = Inputs::default();
        self.add_store(&mut inputs, url);
        self.add_identity(&mut inputs);
        let command = command("oxkeeper backup verify", Value::Null);
        let mut container = self.container("verify", &command, &inputs);
        if !is_empty(&verify.resources) {
            container["resources"] = verify.resources.clone();
        }
        let pod = self.pod_spec(json!({
            "restartPolicy": "Never",
            "containers": [container],
            "volumes": inputs.volumes,
        }));
        let labels = self
            .non_member_labels(json!({"app": self.names.verify, NAME_LABEL: "oxkeeper-verify"}));
        let spec = json!({
            "schedule": verify.schedule,
            "concurrencyPolicy": "Forbid",
            "jobTemplate": {"spec": {
                "backoffLimit": 1,
                "activeDeadlineSeconds": verify.active_deadline_seconds,
                "template": {"metadata": {"labels": labels}, "spec": pod},
            }},
        });
        let job = self.object(CRON_JOB, &self.names.verify, json!({"spec": spec}));
        [job].into_iter().chain(self.verification_policy()).collect()
    }

    /// Gives a container access to the backup at `url`.
    fn add_store(&self, inputs: &mut Inputs, url: &str) {
        self.add_bucket(inputs, url);
        let volume = &self.spec.backup.volume;
        if !is_empty(volume) {
            inputs.mount_writable("backup", "/var/lib/zookeeper-backup", volume.clone());
        }
    }

    /// Like [`Renderer::add_store`], but without the volume that a backup in a folder needs.
    pub(super) fn add_bucket(&self, inputs: &mut Inputs, url: &str) {
        let backup = &self.spec.backup;
        set(inputs, "url", "URL", url);
        set(inputs, "endpoint", "ENDPOINT", &backup.endpoint);
        set(inputs, "region", "REGION", &backup.region);
        set(inputs, "ageRecipients", "AGE_RECIPIENTS", &backup.age.recipients.join(","));
        if backup.instance_credentials {
            set(inputs, "instanceCredentials", "INSTANCE_CREDENTIALS", "true");
        }
        let (secret, key) = (&backup.credentials_secret, &backup.credentials_key);
        if !key.is_empty() {
            let file = mount_secret(inputs, "backup-credentials", secret, key);
            set(inputs, "credentialsFile", "CREDENTIALS_FILE", &file);
        } else if !secret.is_empty() {
            inputs.env_from.push(json!({"secretRef": {"name": secret}}));
        }
        if !backup.ca_secret.is_empty() {
            let file = mount_secret(inputs, "backup-ca", &backup.ca_secret, &backup.ca_key);
            set(inputs, "caFile", "CA_FILE", &file);
        }
    }

    /// Gives a container the private key of an encrypted backup.
    pub(super) fn add_identity(&self, inputs: &mut Inputs) {
        let age = &self.spec.backup.age;
        if !age.identity_secret.is_empty() {
            let file =
                mount_secret(inputs, "backup-identity", &age.identity_secret, &age.identity_key);
            set(inputs, "ageIdentityFile", "AGE_IDENTITY", &file);
        }
    }
}

/// Whether a backup's URL names an object store, and not a folder.
pub(super) fn is_bucket(url: &str) -> bool {
    matches!(url.split_once("://"), Some(("s3" | "gs" | "az", _)))
}

/// Passes a setting to the server as a property, and to commands as a variable, unless it is empty.
fn set(inputs: &mut Inputs, property: &str, variable: &str, value: &str) {
    if !value.is_empty() {
        inputs.property(&format!("oxkeeper.backup.{property}"), value);
        inputs.variable(&format!("OXKEEPER_BACKUP_{variable}"), value);
    }
}

/// Mounts one key of a Secret, and returns the path of its file.
fn mount_secret(inputs: &mut Inputs, volume: &str, secret: &str, key: &str) -> String {
    let directory = format!("/etc/zookeeper/{volume}");
    let items = json!([{"key": key, "path": key}]);
    let source = json!({"secretName": secret, "defaultMode": SECRET_MODE, "items": items});
    inputs.mount_read_only(volume, &directory, json!({"secret": source}));
    format!("{directory}/{key}")
}
