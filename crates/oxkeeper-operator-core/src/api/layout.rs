//! The parts of an installation that cannot change while it has data or clients.

use super::StringMap;

sections! {
    /// The names, paths and ids of an ensemble. `render::Names` fills in the empty ones.
    pub struct Layout {
        /// The labels that select the pods. The default is app=NAME.
        pub selector: StringMap,
        /// The Service that gives the pods their DNS names. The default is NAME-hs.
        pub headless_service: String,
        /// The Service for clients. The default is NAME-cs.
        pub client_service: String,
        /// The Service for the ServiceMonitor. The default is NAME-metrics.
        pub metrics_service: String,
        /// The name of the PodDisruptionBudget. The default is NAME-pdb.
        pub pod_disruption_budget: String,
        /// The Secret whose key `password` is the super user's password. By default, the operator
        /// generates NAME-super.
        pub password_secret: String,
        /// The name of the data volume's claim template.
        pub data_claim: String = "datadir".into(),
        /// The name of the log volume's claim template.
        pub log_claim: String = "logdir".into(),
        /// The mount point of the data volume.
        pub data_mount: String = "/var/lib/zookeeper".into(),
        /// The mount point of the log volume.
        pub log_mount: String = "/var/lib/zookeeper-log".into(),
        /// The directory of the snapshots, on the data volume.
        pub data_dir: String = "/var/lib/zookeeper/data".into(),
        /// The directory of the transaction log. The default is logMount, or the directory `log`
        /// in dataMount if there is no log volume.
        pub data_log_dir: String,
        /// The server id of pod 0.
        pub myid_offset: u32 = 1,
        /// The user id of the containers.
        pub run_as_user: u32 = 1000,
        /// The group id of the containers.
        pub run_as_group: u32 = 1000,
        /// The group that owns the volumes.
        pub fs_group: u32 = 1000,
        /// Whether the adopted Apache ZooKeeper servers already use dynamic reconfiguration.
        pub reconfig: bool,
    }
}
