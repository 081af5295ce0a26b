//! The parts of a cluster's spec that configure the server process.

use serde_json::{Value, json};

use super::{QuorumSasl, StringMap, TlsMode};

sections! {
    /// The ports of each member.
    pub struct Ports {
        /// The port for clients, with or without TLS.
        pub client: u16 = 2181,
        /// The port on which the leader accepts its followers.
        pub server: u16 = 2888,
        /// The port for leader elections.
        pub election: u16 = 3888,
        /// The port of the Prometheus endpoint. 0 disables it.
        pub metrics: u16 = 7000,
        /// The port of the AdminServer, which answers the health checks.
        pub admin: u16 = 8080,
    }

    /// The settings of the servers.
    pub struct Server {
        /// The length of a tick, in milliseconds.
        pub tick_time: u32 = 2000,
        /// The ticks that a follower has to connect and synchronize.
        pub init_limit: u32 = 10,
        /// The ticks that a member has to answer.
        pub sync_limit: u32 = 5,
        /// The maximum number of connections from one address. 0 is no limit.
        pub max_client_cnxns: u32 = 60,
        /// The shortest session timeout, in milliseconds.
        pub min_session_timeout: u32 = 4000,
        /// The longest session timeout, in milliseconds.
        pub max_session_timeout: u32 = 40000,
        /// The number of snapshots that purging keeps.
        pub snap_retain_count: u32 = 3,
        /// The hours between two purges. 0 disables purging.
        pub purge_interval: u32 = 1,
        /// The lowest level that is logged.
        pub log_level: String = "INFO".into(),
        /// The format of the log.
        pub log_format: String = "pattern".into(),
        /// Any of the flags --log_dir, --heap and --whitelist, such as --whitelist=srvr,ruok.
        pub extra_flags: Vec<String>,
        /// System properties, such as zookeeper.snapCount: "50000".
        pub properties: StringMap,
        /// Further keys of zoo.cfg, such as quorumListenOnAllIPs: "true".
        pub config: StringMap,
    }

    /// TLS for clients and between the members.
    pub struct Tls {
        /// With accept, TLS is optional. With both, the members also use it with each other. With
        /// only, all clients need a certificate. The operator rolls out each mode in between.
        pub mode: TlsMode,
        /// The name and kind of a cert-manager issuer. It must be a private CA, because the
        /// members trust every certificate that it issues.
        pub issuer_ref: Value = json!({}),
        /// Further host names that clients connect to.
        pub extra_names: Vec<String>,
        /// Instead of issuerRef, an existing Secret with tls.crt, tls.key and ca.crt.
        pub secret: String,
        /// A ConfigMap whose ca.crt replaces the Secret's. Use it to trust two CAs while you move
        /// from one to the other.
        pub trust_bundle: String,
    }

    /// Logins by password or Kerberos.
    pub struct Sasl {
        /// The Secret with the JAAS file.
        pub jaas_secret: String,
        /// The key of the JAAS file in jaasSecret.
        pub jaas_key: String = "jaas.conf".into(),
        /// The key of a second JAAS file, for commands that run in the pods.
        pub tools_jaas_key: String,
        /// Logins of clients, with the section Server. If they are required, commands in the pods
        /// log in with the section Client.
        pub clients: String = "disabled".into(),
        /// Logins between members, with the sections QuorumServer and QuorumLearner. The operator
        /// rolls out each mode in between.
        pub quorum: QuorumSasl,
        /// Kerberos needs the image with the tag suffix -kerberos.
        pub kerberos: Kerberos,
    }

    /// The files and names that Kerberos needs.
    pub struct Kerberos {
        /// A Secret with a keytab for all pods, mounted as /etc/zookeeper/sasl/zookeeper.keytab.
        pub keytab_secret: String,
        /// The key of the keytab in keytabSecret.
        pub keytab_key: String = "zookeeper.keytab".into(),
        /// A ConfigMap with the key krb5.conf.
        pub config_map: String,
        /// The service principal of the members.
        pub quorum_principal: String,
    }
}
