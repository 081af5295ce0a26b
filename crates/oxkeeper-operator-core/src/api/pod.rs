//! The parts of a cluster's spec that describe the pods and their volumes.

use super::StringMap;

sections! {
    /// The image of the servers.
    pub struct Image {
        /// The name of the image, with its registry.
        pub repository: String,
        /// The version, which must not be latest. Either a tag or a digest is required.
        pub tag: String,
        /// A digest that starts with sha256:. It takes precedence over the tag.
        pub digest: String,
        /// When a node pulls the image.
        pub pull_policy: String = "IfNotPresent".into(),
        /// The names of the Secrets for the registry.
        pub pull_secrets: Vec<String>,
    }

    /// The volumes of each member.
    pub struct Storage {
        /// The volume for the snapshots.
        pub data: Volume,
        /// The volume for the transaction log. Every write waits for it, so make it fast.
        pub log: LogVolume,
    }

    /// The claim of one volume.
    pub struct Volume {
        /// The size of the volume. It can grow if the storage class allows it, but never shrink.
        pub size: String = "20Gi".into(),
        /// The storage class of new claims. A replaceVolume task moves a member to it.
        pub storage_class: String,
        /// The access mode of new claims.
        pub access_mode: String = "ReadWriteOnce".into(),
        /// Further labels of the claims, including those that exist.
        pub labels: StringMap,
        /// Further annotations of the claims, including those that exist.
        pub annotations: StringMap,
    }

    /// The optional volume for the transaction log.
    pub struct LogVolume {
        /// Gives the transaction log a volume of its own.
        pub enabled: bool = true,
        /// The claim of the volume.
        #[serde(flatten)]
        pub volume: Volume,
    }

    /// How the members are spread.
    pub struct TopologySpread {
        /// What happens to a pod that would unbalance the zones. An empty string ignores zones.
        pub zone: String = "ScheduleAnyway".into(),
    }

    /// The timing of the health checks.
    pub struct Probes {
        /// Waits until the process answers, which it does before it loads its data.
        pub startup: StartupProbe,
        /// Restarts a process that no longer answers. It does not depend on the quorum.
        pub liveness: LivenessProbe,
        /// Checks that the member is synchronized with a quorum.
        pub readiness: ReadinessProbe,
    }
}

/// Defines a type for one probe, because each probe has its own defaults.
macro_rules! probe {
    ($name:ident, period: $period:expr, timeout: $timeout:expr, failures: $failures:expr) => {
        sections! {
            /// The timing of one probe, which serializes as Kubernetes expects it.
            pub struct $name {
                /// The time between two checks.
                pub period_seconds: u32 = $period,
                /// The time after which a check fails.
                pub timeout_seconds: u32 = $timeout,
                /// The number of failed checks in a row after which the probe fails.
                pub failure_threshold: u32 = $failures,
                /// The time before the first check.
                #[serde(skip_serializing_if = "Option::is_none")]
                pub initial_delay_seconds: Option<u32>,
                /// The number of passed checks in a row after which the probe passes.
                #[serde(skip_serializing_if = "Option::is_none")]
                pub success_threshold: Option<u32>,
            }
        }
    };
}

probe!(StartupProbe, period: 5, timeout: 3, failures: 60);
probe!(LivenessProbe, period: 10, timeout: 5, failures: 6);
probe!(ReadinessProbe, period: 5, timeout: 3, failures: 2);
