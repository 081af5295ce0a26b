//! The pod of a member.

use serde_json::{Value, json};

use super::container::{Inputs, command};
use super::{
    BOOTSTRAP_ANNOTATION, INSTANCE_LABEL, NAME_LABEL, RENDERING_ANNOTATION, REVISION_ANNOTATION,
    Renderer, SERVER_CONTAINER,
};
use crate::api::{QuorumSasl, TlsMode};
use crate::json::{compact, digest, merged};
use crate::model::Bootstrap;

/// The maximum of `spec.replicas`.
const MAX_MEMBERS: u32 = 9;
const CONF_DIR: &str = "/opt/zookeeper/conf";
const POD_COUNT_DIR: &str = "/etc/oxkeeper-pods";

impl Renderer<'_> {
    pub(super) fn pod_template(&self) -> Value {
        let inputs = self.server_inputs();
        let server = self.server_container(&inputs);
        let mut volumes = inputs.volumes;
        let restore = self.restore_container(&mut volumes);
        volumes.extend_from_slice(&self.spec.extra_volumes);
        let spec = self.pod_spec(json!({
            "terminationGracePeriodSeconds": self.spec.termination_grace_period_seconds,
            "priorityClassName": self.spec.priority_class_name,
            "affinity": {"podAntiAffinity": self.anti_affinity()},
            "topologySpreadConstraints": self.zone_spread().as_slice(),
            "initContainers": restore.as_slice(),
            "containers": [server],
            "volumes": volumes,
        }));
        let defaults = json!({
            "labels": {NAME_LABEL: "oxkeeper", INSTANCE_LABEL: self.cluster.name},
            "annotations": {"kubectl.kubernetes.io/default-container": SERVER_CONTAINER},
        });
        let chosen =
            json!({"labels": self.spec.pod_labels, "annotations": self.spec.pod_annotations});
        let template = self.patched(json!({"metadata": merged(defaults, chosen), "spec": spec}));
        let mut metadata = self.required_metadata();
        metadata["annotations"][RENDERING_ANNOTATION] =
            digest(compact(template["spec"].clone())).into();
        merged(template, json!({"metadata": metadata}))
    }

    /// Returns the labels and annotations that no field of the spec can override.
    fn required_metadata(&self) -> Value {
        let bootstrap = &self.shape.bootstrap;
        let bootstrap = (*bootstrap != Bootstrap::default()).then(|| json!(bootstrap).to_string());
        json!({
            "labels": self.names.selector,
            "annotations": {
                REVISION_ANNOTATION: self.shape.template.revision,
                BOOTSTRAP_ANNOTATION: bootstrap,
            },
        })
    }

    /// Selects the other members for the scheduler. Their names exclude an application that shares
    /// the selector, and include adopted pods whatever their other labels are.
    fn peers(&self) -> Value {
        let pods: Vec<_> = (0..MAX_MEMBERS).map(|ordinal| self.names.pod(ordinal)).collect();
        let named =
            json!({"key": "statefulset.kubernetes.io/pod-name", "operator": "In", "values": pods});
        json!({"matchLabels": self.names.selector, "matchExpressions": [named]})
    }

    fn anti_affinity(&self) -> Value {
        let term = json!({"labelSelector": self.peers(), "topologyKey": "kubernetes.io/hostname"});
        if self.spec.anti_affinity == "hard" {
            return json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        }
        let weighted = json!({"weight": 100, "podAffinityTerm": term});
        json!({"preferredDuringSchedulingIgnoredDuringExecution": [weighted]})
    }

    fn zone_spread(&self) -> Option<Value> {
        let policy = &self.spec.topology_spread.zone;
        (!policy.is_empty()).then(|| {
            json!({
                "topologyKey": "topology.kubernetes.io/zone",
                "maxSkew": 1,
                "whenUnsatisfiable": policy,
                "labelSelector": self.peers(),
            })
        })
    }

    fn server_container(&self, inputs: &Inputs) -> Value {
        let ports = self.member_ports().into_iter().chain(self.monitoring_ports());
        let ports = ports.map(|(name, port)| json!({"name": name, "containerPort": port}));
        let probe = |path: &str, timing: Value| {
            let scheme = self.requires_tls().then_some("HTTPS");
            let request = compact(json!({"port": "admin", "path": path, "scheme": scheme}));
            merged(timing, json!({"httpGet": request}))
        };
        let (probes, sleep) = (&self.spec.probes, self.spec.pre_stop_sleep_seconds);
        let fields = json!({
            "ports": ports.collect::<Value>(),
            "startupProbe": probe("/livez", json!(probes.startup)),
            "livenessProbe": probe("/livez", json!(probes.liveness)),
            "readinessProbe": probe("/readyz", json!(probes.readiness)),
            "lifecycle": (sleep > 0).then(|| json!({"preStop": {"sleep": {"seconds": sleep}}})),
        });
        merged(self.container(SERVER_CONTAINER, &self.server_command(), inputs), fields)
    }

    fn server_command(&self) -> Vec<String> {
        let (ports, server, template) = (&self.spec.ports, &self.spec.server, &self.shape.template);
        let offset = self.spec.layout.myid_offset;
        let flags = json!({
            "servers": self.shape.members,
            "reconfig": template.reconfig.then_some(true),
            "data_dir": self.names.data_dir,
            "data_log_dir": self.names.data_log_dir,
            "conf_dir": CONF_DIR,
            "client_port": ports.client,
            "election_port": ports.election,
            "server_port": ports.server,
            "admin_port": ports.admin,
            "metrics_port": ports.metrics,
            "tick_time": server.tick_time,
            "init_limit": server.init_limit,
            "sync_limit": server.sync_limit,
            "max_client_cnxns": server.max_client_cnxns,
            "snap_retain_count": server.snap_retain_count,
            "purge_interval": server.purge_interval,
            "max_session_timeout": server.max_session_timeout,
            "min_session_timeout": server.min_session_timeout,
            "log_level": server.log_level,
            "log_format": server.log_format,
            "cluster_domain": self.spec.cluster_domain,
            "tls": (template.tls != TlsMode::Plain).then_some(template.tls),
            "quorum_sasl": (template.sasl != QuorumSasl::Disabled).then_some(template.sasl),
            "quorum_principal": self.spec.sasl.kerberos.quorum_principal,
            "myid_offset": (offset != 1).then_some(offset),
        });
        let mut command = command("start-zookeeper", flags);
        command.extend(server.config.iter().map(|(key, value)| format!("--set={key}={value}")));
        command.extend_from_slice(&server.extra_flags);
        command
    }

    fn server_inputs(&self) -> Inputs {
        let mut inputs = self.data_inputs();
        self.add_password(&mut inputs);
        inputs.mount_writable("conf", CONF_DIR, json!({"emptyDir": {"sizeLimit": "1Mi"}}));
        inputs.mount_writable("tmp", "/tmp", json!({"emptyDir": {"sizeLimit": "16Mi"}}));
        if self.shape.template.reconfig {
            let source = json!({"configMap": {"name": self.names.pod_count}});
            inputs.mount_read_only("oxkeeper-pod-count", POD_COUNT_DIR, source);
            inputs.variable("OXKEEPER_POD_COUNT_FILE", format!("{POD_COUNT_DIR}/count"));
        }
        // During a restore, a server that is still empty must not start an ensemble.
        if self.shape.bootstrap.restore.is_none() {
            self.add_replaced_ensemble(&mut inputs);
        }
        self.add_own_address(&mut inputs);
        self.add_tls(&mut inputs);
        self.add_sasl(&mut inputs);
        self.add_backup(&mut inputs);
        inputs.mounts.extend_from_slice(&self.spec.extra_volume_mounts);
        inputs.properties.extend(self.spec.server.properties.clone());
        let flags: Vec<_> =
            inputs.properties.iter().map(|(key, value)| format!("-D{key}={value}")).collect();
        if !flags.is_empty() {
            inputs.variable("SERVER_JVMFLAGS", flags.join(" "));
        }
        inputs
    }

    /// Points the commands that run in a pod to its server, where their defaults would not work.
    fn add_own_address(&self, inputs: &mut Inputs) {
        let ports = &self.spec.ports;
        // A certificate need not name localhost, and a Kerberos principal follows from the host.
        if self.requires_tls() || self.uses_kerberos() {
            let name = json!({"fieldRef": {"fieldPath": "metadata.name"}});
            inputs.references.push(json!({"name": "POD_NAME", "valueFrom": name}));
            let host = self.names.host("$(POD_NAME)");
            inputs.variable("OXKEEPER_CONNECT", format!("{host}:{}", ports.client));
        } else if ports.client != 2181 {
            inputs.variable("OXKEEPER_CONNECT", format!("127.0.0.1:{}", ports.client));
        }
        if ports.admin != 8080 {
            inputs.variable("OXKEEPER_ADMIN", ports.admin);
        }
    }
}
