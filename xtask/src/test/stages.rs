//! The stages of `cargo xtask test`, and which of them a command line selects.

use clap::ValueEnum;

/// One line of the summary. A stage consists of one or more jobs. The second tier comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Stage {
    /// Download the tools that the tests need
    Install,
    /// rustfmt
    Fmt,
    /// ruff and mypy on Python files that are not exempt
    Python,
    /// Licenses, sources and versions of dependencies
    Deny,
    /// actionlint on the workflows of GitHub
    Workflows,
    /// Build the manual as a site, and check all links
    Manual,
    /// Clippy on all targets, with the feature gssapi
    Clippy,
    /// rustdoc, with warnings denied (second tier)
    Doc,
    /// Check that the fuzz targets compile (second tier)
    Fuzz,
    /// Build the server, the simulator, the explorer and the Rust tests
    Build,
    /// Rust tests and doctests
    Test,
    /// TLS with Java's clients and servers
    Java,
    /// Build both container images and the tarball
    Image,
    /// The simulator, on fixed seeds
    Sim,
    /// The explorer's short run
    Explore,
    /// Kubernetes manifests, the Helm charts and the alerts
    Deploy,
    /// The images in containers
    Pod,
    /// Clients, faults, damaged directories and mixed ensembles
    Blackbox,
    /// Clients through elections, and silent leaders
    Availability,
    /// Details of the client protocol
    Traps,
    /// ClickHouse Keeper's extensions of the client protocol
    Keeper,
    /// Reconfiguration, read-only mode and local sessions
    Membership,
    /// TLS, SASL and audit logging
    Security,
    /// The AdminServer, backups and metrics
    Admin,
    /// Continuous backup and restore, with an S3 server on loopback
    Backup,
    /// The commands for operators
    Ops,
    /// Both shells
    Zkcli,
    /// The commands for logs and snapshots
    DataTools,
    /// The same requests to Apache ZooKeeper and to Oxkeeper
    Differential,
    /// Starts on damaged files, power cuts, and the device writes of a flush
    StorageFaults,
    /// Migration of an Apache ZooKeeper ensemble under load
    Migration,
    /// Kerberos, with a KDC on loopback (second tier)
    Kerberos,
    /// ClickHouse as a client, embedded and as a server (second tier)
    Clickhouse,
    /// Data directories and ensembles of earlier releases (second tier)
    Upgrade,
    /// Long runs of the storage-fault, power-cut, lost-disk, backup, failover and Keeper campaigns (second tier)
    Campaigns,
    /// Kafka, Solr, HBase and recipes through a leader kill, failovers and shortages (second tier)
    Applications,
    /// A leak and stalled readers under cgroup v2, in a virtual machine (second tier)
    CgroupV2,
    /// The web console in Chromium, with checks of its accessibility (second tier)
    Console,
    /// ZooKeeper's C client and go-zookeeper (second tier)
    Clients,
    /// Build the operator and run its Rust tests, without a cluster (second tier)
    Operator,
    /// Run every fuzz target for a few seconds (second tier)
    Fuzzing,
    /// Check that the named tests notice a sample of the mutations (second tier)
    Mutations,
    /// Build the release, and install it on clean machines with systemd (second tier)
    Packages,
    /// Benchmark against the last tagged release; reported, not judged (second tier)
    Pairs,
}

impl Stage {
    /// The name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    fn is_second_tier(self) -> bool {
        matches!(self, Stage::Doc | Stage::Fuzz) || Stage::Kerberos <= self
    }

    /// The part that runs the tests of this first-tier stage that need only Rust and Python.
    pub fn basic_part(self) -> Scope {
        if matches!(self, Stage::Fmt | Stage::Blackbox) { Scope::Short } else { Scope::More }
    }

    /// Whether every job of this first-tier stage needs only Rust and Python.
    fn is_only_basic(self) -> bool {
        matches!(self, Stage::Fmt | Stage::Sim | Stage::Explore)
    }

    /// Whether every job of this first-tier stage needs a program that the stage `install` adds,
    /// or root. In the remaining stages, each test belongs to the part that its needs decide.
    pub fn is_only_external(self) -> bool {
        use Stage::*;
        let is_check = matches!(self, Python | Deny | Workflows | Manual | Clippy);
        is_check || matches!(self, Java | Image | Deploy | Pod | Differential)
    }

    /// Whether this stage cannot run without the stage `other`.
    pub fn needs(self, other: Stage) -> bool {
        use Stage::*;
        match other {
            // These install and build for themselves.
            _ if matches!(self, Fuzzing | Mutations | Pairs) => false,
            Install => !matches!(
                self,
                Install | Fmt | Deny | Workflows | Manual | Fuzz | Build | Sim | Explore
            ),
            Build => Build < self && !matches!(self, Deploy | Kerberos | Operator),
            Image => self == Pod,
            _ => false,
        }
    }
}

/// How much of each stage runs. The first tier consists of the first three parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The tests that run the command from outside. They need little more than its build.
    Short,
    /// The other tests of the first tier that need only Rust and Python.
    More,
    /// The rest of the first tier.
    External,
    /// Both tiers.
    Whole,
}

impl Scope {
    fn includes(self, stage: Stage) -> bool {
        match self {
            Scope::Whole => true,
            _ if stage.is_second_tier() => false,
            Scope::External => !stage.is_only_basic(),
            _ if stage.is_only_external() => false,
            // The Rust tests are spread over all parts.
            _ => stage == Stage::Test || stage.basic_part() == self,
        }
    }

    /// Whether a test of this part runs, if the scope includes its stage and its tier.
    pub fn includes_test(self, part: Scope) -> bool {
        self == Scope::Whole || self == part
    }

    /// Whether all tests of this scope need only Rust and Python.
    pub fn is_basic(self) -> bool {
        matches!(self, Scope::Short | Scope::More)
    }
}

/// The stages to run, with everything that they need.
pub struct Selection {
    stages: Vec<Stage>,
    pub scope: Scope,
}

impl Selection {
    /// Named stages run whole. Without names, `scope` chooses the stages.
    pub fn new(named: &[Stage], scope: Scope) -> Selection {
        let every = || Stage::value_variants().iter().copied();
        let asked: Vec<Stage> = match named {
            [] => every().filter(|stage| scope.includes(*stage)).collect(),
            named => named.to_vec(),
        };
        let needed = |stage: &Stage| asked.iter().any(|one| one == stage || one.needs(*stage));
        let scope = if named.is_empty() { scope } else { Scope::Whole };
        Selection { stages: every().filter(needed).collect(), scope }
    }

    /// Whether the stages run whole. Otherwise they run a part of their first tier.
    pub fn is_whole(&self) -> bool {
        self.scope == Scope::Whole
    }

    /// Leaves out these stages.
    pub fn without(mut self, stages: &[Stage]) -> Selection {
        self.stages.retain(|stage| !stages.contains(stage));
        self
    }

    /// The selected stages, in the order of the summary.
    pub fn stages(&self) -> &[Stage] {
        &self.stages
    }

    pub fn has(&self, stage: Stage) -> bool {
        self.stages.contains(&stage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_tier_runs_only_with_all_or_by_name() {
        let first = Selection::new(&[], Scope::External);
        assert!(first.has(Stage::Migration) && !first.has(Stage::Upgrade) && !first.is_whole());
        assert!(!first.has(Stage::Console));
        let all = Selection::new(&[], Scope::Whole);
        assert!(all.stages() == Stage::value_variants() && all.is_whole());
        let rest = all.without(&[Stage::Packages]);
        assert!(rest.has(Stage::Upgrade) && !rest.has(Stage::Packages));
    }

    #[test]
    fn the_three_parts_cover_the_first_tier() {
        let [short, more, external] =
            [Scope::Short, Scope::More, Scope::External].map(|part| Selection::new(&[], part));
        let expected = [Stage::Install, Stage::Fmt, Stage::Build, Stage::Test, Stage::Blackbox];
        assert_eq!(short.stages(), expected);
        for &stage in Stage::value_variants() {
            let is_first_tier = !stage.is_second_tier();
            let is_basic = short.has(stage) || more.has(stage);
            assert_eq!(is_basic, is_first_tier && !stage.is_only_external(), "{stage:?}");
            assert_eq!(external.has(stage), is_first_tier && !stage.is_only_basic(), "{stage:?}");
            let is_shared = matches!(stage, Stage::Install | Stage::Build | Stage::Test);
            assert_eq!(short.has(stage) && more.has(stage), is_shared, "{stage:?}");
        }
    }

    #[test]
    fn a_named_stage_runs_whole_after_the_stages_that_it_needs() {
        let pod = Selection::new(&[Stage::Pod], Scope::Short);
        assert_eq!(pod.stages(), [Stage::Install, Stage::Build, Stage::Image, Stage::Pod]);
        assert!(pod.is_whole());
        assert_eq!(Selection::new(&[Stage::Fmt], Scope::Short).stages(), [Stage::Fmt]);
    }

    #[test]
    fn a_mistyped_name_is_refused() {
        assert_eq!(Stage::from_str("data-tools", false), Ok(Stage::DataTools));
        assert!(Stage::from_str("blackbx", false).is_err());
    }
}
