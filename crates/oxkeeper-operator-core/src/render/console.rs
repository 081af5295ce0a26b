//! The Deployment and the Service of the web console.

use serde_json::{Value, json};

use super::backup::is_bucket;
use super::container::{Inputs, command};
use super::security::{connect_with_tls, projected, source};
use super::{CONSOLE_LABEL, DEPLOYMENT, NAME_LABEL, Renderer, SERVICE};
use crate::api::TlsMode;
use crate::json::{compact, is_empty, merged};

/// The port on which the console listens.
pub(super) const CONSOLE_PORT: u16 = 8181;

impl Renderer<'_> {
    /// Returns the console's objects. The NetworkPolicy comes before the pod that it protects.
    pub(super) fn console(&self) -> Vec<Value> {
        if !self.spec.console.enabled {
            return Vec::new();
        }
        let objects = [self.console_policy(), self.console_service(), Some(self.deployment())];
        objects.into_iter().flatten().collect()
    }

    pub(super) fn console_selector(&self) -> Value {
        json!({CONSOLE_LABEL: self.cluster.name})
    }

    fn deployment(&self) -> Value {
        let mut inputs = self.console_inputs();
        let mut command = command("oxkeeper console", self.member_flags());
        command.extend(self.add_logins(&mut inputs));
        let writable = self.spec.console.allow_writes.iter();
        command.extend(writable.map(|path| format!("--allow-writes={path}")));
        let mut container = merged(self.container("console", &command, &inputs), self.probes());
        container["resources"] = match &self.spec.console.resources {
            chosen if !is_empty(chosen) => chosen.clone(),
            _ => json!({
                "requests": {"cpu": "50m", "memory": "128Mi"},
                "limits": {"memory": "512Mi"},
            }),
        };
        let own = json!({NAME_LABEL: "oxkeeper-console", CONSOLE_LABEL: self.cluster.name});
        let pod = self.pod_spec(json!({"containers": [container], "volumes": inputs.volumes}));
        let spec = json!({
            // Logins are kept in memory, so there is never a second pod.
            "replicas": 1,
            "strategy": {"type": "Recreate"},
            "selector": {"matchLabels": self.console_selector()},
            "template": {"metadata": {"labels": self.non_member_labels(own)}, "spec": pod},
        });
        self.object(DEPLOYMENT, &self.names.console, json!({"spec": spec}))
    }

    /// Whether the console connects to the members with TLS. They accept it in the modes before and
    /// after `both`, so the console reaches all of them during each rollout.
    fn console_uses_tls(&self) -> bool {
        matches!(self.shape.template.tls, TlsMode::Both | TlsMode::Only)
    }

    /// Returns the credentials for the members and for the backup.
    fn console_inputs(&self) -> Inputs {
        let mut inputs = Inputs::default();
        self.add_password(&mut inputs);
        if self.console_uses_tls() {
            self.add_tls(&mut inputs);
            connect_with_tls(&mut inputs);
        }
        if self.commands_log_in() {
            self.add_command_login(&mut inputs);
        }
        if is_bucket(&self.spec.backup.url) {
            self.add_bucket(&mut inputs, &self.spec.backup.url);
            if self.spec.console.backup_identity {
                self.add_identity(&mut inputs);
            }
        }
        inputs
    }

    /// Returns the flags that name every pod, including one that is not yet a voter.
    fn member_flags(&self) -> Value {
        let (names, ports) = (&self.names, &self.spec.ports);
        // Certificates and Kerberos principals have the full host name. The short one resolves in
        // any domain.
        let needs_full_name =
            self.console_uses_tls() || (self.commands_log_in() && self.uses_kerberos());
        let domain = match self.spec.cluster_domain.as_str() {
            "" if !needs_full_name => format!("{}.svc", self.cluster.namespace),
            _ => names.domain.clone(),
        };
        let addresses = |scheme: &str, port: u16| {
            // A server id has eight bits, which bounds the list even if the shape is corrupt.
            let pods = (0..self.shape.pods.min(u8::MAX.into())).map(|pod| names.pod(pod));
            let service = &names.headless_service;
            let addresses = pods.map(|pod| format!("{scheme}{pod}.{service}.{domain}:{port}"));
            addresses.collect::<Vec<_>>().join(",")
        };
        // A port without a URL means plaintext.
        let admin = if self.requires_tls() {
            addresses("https://", ports.admin)
        } else {
            ports.admin.to_string()
        };
        json!({"connect": addresses("", ports.client), "admin": admin})
    }

    /// Mounts the Secrets for HTTPS and for logins, and returns the flags that use them.
    fn add_logins(&self, inputs: &mut Inputs) -> Vec<String> {
        let (console, proxy) = (&self.spec.console, &self.spec.console.proxy);
        if !console.has_logins() {
            return Vec::new();
        }
        let mut flags =
            vec![format!("--listen=0.0.0.0:{CONSOLE_PORT}"), format!("--url={}", console.url)];
        if !console.tls_secret.is_empty() {
            let [key, cert] =
                mount(inputs, "console-tls", &console.tls_secret, ["tls.key", "tls.crt"]);
            flags.extend([format!("--tls-cert={cert}"), format!("--tls-key={key}")]);
        }
        if !console.users_secret.is_empty() {
            let [file] = mount(inputs, "console-users", &console.users_secret, ["users"]);
            flags.push(format!("--users={file}"));
        }
        if !proxy.secret.is_empty() {
            let [file] = mount(inputs, "console-proxy", &proxy.secret, ["secret"]);
            flags.push(format!("--proxy-secret-file={file}"));
            flags.push(format!("--proxy-user-header={}", proxy.user_header));
            if !proxy.admins.is_empty() {
                flags.push(format!("--proxy-admins={}", proxy.admins.join(",")));
            }
        }
        flags
    }

    fn console_scheme(&self) -> &'static str {
        if self.spec.console.tls_secret.is_empty() { "http" } else { "https" }
    }

    /// Returns the container's port and probes. The kubelet cannot reach the pod's loopback
    /// address, so a console without logins has none.
    fn probes(&self) -> Value {
        let console = &self.spec.console;
        if !console.has_logins() {
            return json!({});
        }
        let base = console.url.split('/').skip(3).filter(|segment| !segment.is_empty());
        let path: String = base.chain(["healthz"]).flat_map(|segment| ["/", segment]).collect();
        let probe = |failures: u32| {
            json!({
                "httpGet": {
                    "port": "console",
                    "path": path,
                    "scheme": self.console_scheme().to_uppercase(),
                    // The console refuses the pod's address as a host name.
                    "httpHeaders": [{"name": "Host", "value": "localhost"}],
                },
                "periodSeconds": 10,
                "timeoutSeconds": 5,
                "failureThreshold": failures,
            })
        };
        json!({
            "ports": [{"name": "console", "containerPort": CONSOLE_PORT}],
            "livenessProbe": probe(6),
            "readinessProbe": probe(3),
        })
    }

    fn console_service(&self) -> Option<Value> {
        let (console, scheme) = (&self.spec.console, self.console_scheme());
        let port = json!({
            "name": scheme,
            "port": if scheme == "https" { 443 } else { 80 },
            "targetPort": CONSOLE_PORT,
            "appProtocol": scheme,
        });
        let fields = json!({
            "metadata": compact(json!({"annotations": console.service.annotations})),
            "spec": {
                "type": console.service.kind,
                "selector": self.console_selector(),
                "ports": [port],
            },
        });
        console.has_logins().then(|| self.object(SERVICE, &self.names.console, fields))
    }
}

/// Mounts keys of a Secret, and returns the paths of their files.
fn mount<const N: usize>(
    inputs: &mut Inputs,
    volume: &str,
    secret: &str,
    keys: [&str; N],
) -> [String; N] {
    let directory = format!("/etc/zookeeper/{volume}");
    let sources = [source("secret", secret, &keys.map(|key| (key, key)))];
    inputs.mount_read_only(volume, &directory, projected(&sources));
    keys.map(|key| format!("{directory}/{key}"))
}
