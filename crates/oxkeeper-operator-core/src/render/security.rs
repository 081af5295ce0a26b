//! The Certificate, and the files and settings for TLS and SASL.

use serde_json::{Value, json};

use super::container::Inputs;
use super::names::or;
use super::{CERTIFICATE, DEFAULT_DOMAIN, Renderer};
use crate::api::TlsMode;
use crate::json::compact;

const TLS_DIR: &str = "/etc/zookeeper/tls";
const SASL_DIR: &str = "/etc/zookeeper/sasl";
/// The permissions of mounted secrets. The server reads them through the pod's `fsGroup`.
pub(super) const SECRET_MODE: u32 = 0o440;

impl Renderer<'_> {
    pub(super) fn requires_tls(&self) -> bool {
        self.shape.template.tls == TlsMode::Only
    }

    pub(super) fn uses_kerberos(&self) -> bool {
        !self.spec.sasl.kerberos.keytab_secret.is_empty()
    }

    /// Returns the Certificate in every TLS mode, so that it is issued before a pod needs it.
    pub(super) fn certificate(&self) -> Option<Value> {
        let issuer = compact(self.spec.tls.issuer_ref.clone());
        issuer.get("name")?;
        let (namespace, domain) = (&self.cluster.namespace, &self.names.domain);
        let (headless, client) = (&self.names.headless_service, &self.names.client_service);
        let mut hosts = Vec::new();
        for host in [&format!("*.{headless}"), headless, client] {
            hosts.extend([format!("{host}.{domain}"), format!("{host}.{namespace}.svc")]);
        }
        hosts.extend([format!("{client}.{namespace}"), client.clone(), "localhost".to_owned()]);
        // Pods that were made before the operator detected the domain still use the default one.
        let default = format!("{namespace}.svc.{DEFAULT_DOMAIN}");
        if self.spec.cluster_domain.is_empty() && *domain != default {
            let services = [&format!("*.{headless}"), headless, client];
            hosts.extend(services.map(|host| format!("{host}.{default}")));
        }
        hosts.extend_from_slice(&self.spec.tls.extra_names);
        let spec = json!({
            "secretName": self.names.tls_secret,
            "issuerRef": issuer,
            "commonName": self.cluster.name,
            "usages": ["digital signature", "server auth", "client auth"],
            "privateKey": {
                "algorithm": "ECDSA",
                "size": 256,
                "encoding": "PKCS8",
                "rotationPolicy": "Always",
            },
            "dnsNames": hosts,
            "ipAddresses": ["127.0.0.1"],
        });
        Some(self.object(CERTIFICATE, &self.cluster.name, json!({"spec": spec})))
    }

    /// Mounts the certificate, and makes commands use it if the servers require that.
    pub(super) fn add_tls(&self, inputs: &mut Inputs) {
        if self.shape.template.tls == TlsMode::Plain {
            return;
        }
        let [key, cert, ca] = ["tls.key", "tls.crt", "ca.crt"].map(|file| (file, file));
        let secret = &self.names.tls_secret;
        let sources = match self.spec.tls.trust_bundle.as_str() {
            "" => vec![source("secret", secret, &[key, cert, ca])],
            bundle => {
                vec![source("secret", secret, &[key, cert]), source("configMap", bundle, &[ca])]
            }
        };
        inputs.mount_read_only("tls", TLS_DIR, projected(&sources));
        if self.requires_tls() {
            connect_with_tls(inputs);
        }
    }

    pub(super) fn add_sasl(&self, inputs: &mut Inputs) {
        let sasl = &self.spec.sasl;
        if sasl.jaas_secret.is_empty() {
            return;
        }
        let files = [(&*sasl.jaas_key, "jaas.conf"), (&*sasl.tools_jaas_key, "tools.conf")];
        let mut sources = vec![source("secret", &sasl.jaas_secret, &files)];
        inputs.property("java.security.auth.login.config", format!("{SASL_DIR}/jaas.conf"));
        if self.uses_kerberos() {
            sources.extend(self.kerberos_sources());
            inputs.property("java.security.krb5.conf", format!("{SASL_DIR}/krb5.conf"));
            inputs.property("pod.host", self.names.host("$(POD_NAME)"));
            inputs.variable("KRB5_CONFIG", format!("{SASL_DIR}/krb5.conf"));
            // The default directory of the replay cache is on the read-only root file system.
            inputs.variable("KRB5RCACHEDIR", "/tmp");
        } else {
            // FIPS mode forbids DIGEST-MD5, which is the mechanism for passwords.
            inputs.property("zookeeper.fips-mode", false);
        }
        inputs.mount_read_only("sasl", SASL_DIR, projected(&sources));
        if sasl.clients != "disabled" {
            self.add_client_logins(inputs);
        }
    }

    fn kerberos_sources(&self) -> [Value; 2] {
        let kerberos = &self.spec.sasl.kerberos;
        let keytab = (&*kerberos.keytab_key, "zookeeper.keytab");
        [
            source("secret", &kerberos.keytab_secret, &[keytab]),
            source("configMap", &kerberos.config_map, &[("krb5.conf", "krb5.conf")]),
        ]
    }

    /// Whether `oxkeeper` commands log in with the JAAS section `Client`.
    pub(super) fn commands_log_in(&self) -> bool {
        let sasl = &self.spec.sasl;
        sasl.clients == "required"
            || (sasl.clients != "disabled" && !sasl.tools_jaas_key.is_empty())
    }

    /// Lets a container without a server log in. It gets only the JAAS file of the commands.
    pub(super) fn add_command_login(&self, inputs: &mut Inputs) {
        let sasl = &self.spec.sasl;
        let key = or(&sasl.tools_jaas_key, &sasl.jaas_key);
        let mut sources = vec![source("secret", &sasl.jaas_secret, &[(&key, "tools.conf")])];
        inputs.variable("OXKEEPER_JAAS", format!("{SASL_DIR}/tools.conf"));
        if self.uses_kerberos() {
            sources.extend(self.kerberos_sources());
            inputs.variable("KRB5_CONFIG", format!("{SASL_DIR}/krb5.conf"));
        }
        inputs.mount_read_only("sasl", SASL_DIR, projected(&sources));
    }

    fn add_client_logins(&self, inputs: &mut Inputs) {
        let is_required = self.spec.sasl.clients == "required";
        let has_tools_file = !self.spec.sasl.tools_jaas_key.is_empty();
        let provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        inputs.property("zookeeper.authProvider.sasl", provider);
        // If the section is named, the server refuses to start with a file that lacks it.
        inputs.property("zookeeper.sasl.serverconfig", "Server");
        if is_required {
            inputs.property("zookeeper.sessionRequireClientSASLAuth", true);
        }
        if self.commands_log_in() {
            let file = format!("{SASL_DIR}/{}.conf", if has_tools_file { "tools" } else { "jaas" });
            let fips = if self.uses_kerberos() { "" } else { " -Dzookeeper.fips-mode=false" };
            let flags = format!("-Djava.security.auth.login.config={file}{fips}");
            inputs.variable("CLIENT_JVMFLAGS", flags);
            inputs.variable("OXKEEPER_JAAS", file);
        }
    }
}

/// Makes commands connect with the certificate that [`Renderer::add_tls`] mounts.
pub(super) fn connect_with_tls(inputs: &mut Inputs) {
    inputs.variable("OXKEEPER_CA", format!("{TLS_DIR}/ca.crt"));
    inputs.variable("OXKEEPER_CERT", format!("{TLS_DIR}/tls.crt"));
    inputs.variable("OXKEEPER_KEY", format!("{TLS_DIR}/tls.key"));
}

pub(super) fn projected(sources: &[Value]) -> Value {
    json!({"projected": {"defaultMode": SECRET_MODE, "sources": sources}})
}

/// Returns a source of a projected volume. Each file is a key, which may be unset, and a path.
pub(super) fn source(kind: &str, name: &str, files: &[(&str, &str)]) -> Value {
    let files = files.iter().filter(|(key, _)| !key.is_empty());
    let items: Value = files.map(|(key, path)| json!({"key": key, "path": path})).collect();
    json!({kind: {"name": name, "items": items}})
}
