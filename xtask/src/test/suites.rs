//! The Python suites as jobs. Each test file is one pytest process.
//!
//! The tests of a file share servers and may depend on their order, so a file is not split. The
//! harness reserves ports with file locks, so any number of files can run at the same time.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::TestArgs;
use super::job::Job;
use super::lists::LeftOut;
use super::report::Report;
use super::rust;
use super::stages::{Scope, Stage};
use crate::binary::{Kind, Target};
use crate::tools::{self, Outcome, command, root};
use crate::{dist, earlier, image, install};

/// The folders of pytest files. Those with the longest files come first, so that the run does not
/// end with one long job.
pub const FOLDERS: [(Stage, &str); 18] = [
    (Stage::Blackbox, "compat/blackbox"),
    (Stage::Migration, "compat/migration"),
    (Stage::Pod, "compat/pod"),
    (Stage::Backup, "compat/backup"),
    (Stage::Availability, "compat/availability"),
    (Stage::DataTools, "compat/data_tools"),
    (Stage::Membership, "compat/membership"),
    (Stage::Admin, "compat/admin"),
    (Stage::Keeper, "compat/keeper"),
    (Stage::Zkcli, "compat/zkcli"),
    (Stage::Zkcli, "compat/shell"),
    (Stage::StorageFaults, "compat/storage_faults"),
    (Stage::StorageFaults, "compat/power_cuts"),
    (Stage::StorageFaults, "compat/data_files"),
    (Stage::Deploy, "deploy/tests"),
    (Stage::Ops, "compat/ops"),
    (Stage::Traps, "compat/traps"),
    (Stage::Security, "compat/security"),
];

/// This file needs another build of the server, so it belongs to a stage of its own.
pub const KERBEROS_TESTS: &str = "compat/security/test_kerberos.py";

/// This file needs a large download, so it belongs to a stage of its own.
pub const CLICKHOUSE_TESTS: &str = "compat/keeper/test_clickhouse.py";

/// Two ClickHouse servers on Apache ZooKeeper and on Oxkeeper.
const CLICKHOUSE_SCENARIO: &str = "compat/clickhouse/test_scenario.py";

/// The arguments of `compat.differential` in the first tier, and in the whole stage.
const SHORT_DIFFERENTIAL: [&str; 2] = [
    "--scenario s9_multi --scenario s10_set_watches --scenario s2_sessions --seeds 0..5",
    "--ensemble members --ops 60 --seeds 0..4",
];
const WHOLE_DIFFERENTIAL: [&str; 2] =
    ["--scenario all --seeds 0..5", "--ensemble all --ops 60 --seeds 0..49"];

/// The long campaigns. Their seeds are fixed, so that a failure belongs to the change under test.
const CAMPAIGNS: [&str; 14] = [
    "compat.storage_faults --seed 1 --trials 100 --jobs 1",
    "compat.power_cuts --seed 1 --cuts 72",
    "compat.data_files --seeds 0..100 --jobs 4",
    "compat.lost_disks --seed 1 --runs 8 --jobs 1",
    "compat.backup points --seed 1 --seconds 40 --rate 1000 --kill-every 8 --points 30 --jobs 1",
    "compat.backup lost-disks --seed 1 --rounds 2 --jobs 1",
    "compat.backup damage --seed 1",
    "compat.availability kills --rounds 30",
    "compat.availability silent --rounds 10",
    "compat.availability grey --seed 1 --sample",
    "compat.diagnosis incidents",
    "compat.diagnosis healthy --minutes 3",
    "compat.diagnosis leaks --ephemerals 200000",
    "compat.keeper --seed 1 --writes 100000",
];

/// The variable that sets `oxkeeper.networkThreads` for the servers of the Python suites. They get
/// the four threads of a large machine, because a small one would test only a single thread.
const NETWORK_THREADS: &str = "OXKEEPER_NETWORK_THREADS";

/// The variable that names the directory with the files of a release.
const PACKAGES: &str = "OXKEEPER_PACKAGES";

/// The profile in which earlier releases are built; see `.cargo/config.toml`.
const EARLIER_PROFILE: &str = "earlier";

/// Time limit of a job of the stage `packages`. `test_cargo.py` has two tests that compile, and
/// allows each of them an hour.
const PACKAGES_LIMIT: Duration = Duration::from_secs(2 * 60 * 60);

/// Creates the jobs of the Python suites.
pub struct Suites<'a> {
    pub args: &'a TestArgs,
    pub report: &'a Report,
    /// The Rust tests that do not run. Python's tests of the second tier have the marker `slow`.
    pub left_out: &'a LeftOut,
}

impl Suites<'_> {
    /// The jobs that need no build of their own, including those of stages that are not selected.
    pub fn jobs(&self) -> Outcome<Vec<Job>> {
        self.probe_containers();
        let mut jobs = Vec::new();
        let whole = self.report.selection.is_whole();
        for args in if whole { WHOLE_DIFFERENTIAL } else { SHORT_DIFFERENTIAL } {
            // Shrinking a difference takes minutes, so it is shown as it was found.
            let mut run = python(&["compat.differential", "--no-shrink", "--target", "oxkeeper"]);
            run.args(args.split(' '));
            jobs.push(Job::new(Stage::Differential, args, run));
        }
        if whole {
            jobs.push(self.file(Stage::Differential, "compat/differential/test_differential.py"));
        }
        for (stage, folder) in FOLDERS {
            for file in test_files(folder)? {
                if ![KERBEROS_TESTS, CLICKHOUSE_TESTS].contains(&file.as_str()) {
                    jobs.push(self.file(stage, &file));
                }
            }
        }
        let files = [
            "deploy/tests/alerts.yaml",
            "deploy/tests/backup_alerts.yaml",
            "deploy/tests/backup_problem_alerts.yaml",
        ];
        let alerts = command("promtool", &["test", "rules", files[0], files[1], files[2]]);
        jobs.push(Job::new(Stage::Deploy, "alerts", alerts));
        let folder = "deploy/kubernetes";
        let steps = python(&["unittest", "discover", "-q", "-s", folder, "-t", folder]);
        jobs.push(Job::new(Stage::Deploy, folder, steps));
        Ok(jobs)
    }

    /// The job that runs the tests of a file, or only those of one part of the first tier.
    fn file(&self, stage: Stage, file: &str) -> Job {
        let mut pytest = self.pytest(stage);
        pytest.arg(file);
        pytest.args(match self.report.selection.scope {
            Scope::Short | Scope::More => &["--first-tier", "--part=basic"][..],
            Scope::External if stage.is_only_external() => &["--first-tier"],
            Scope::External => &["--first-tier", "--part=external"],
            Scope::Whole => &[],
        });
        Job::new(stage, file, pytest)
    }

    /// The pytest command for a file of this stage, without the file.
    pub fn pytest(&self, stage: Stage) -> Command {
        let mut pytest = python(&["pytest", "-q", "--durations=0"]);
        if !matches!(stage, Stage::Pod | Stage::Zkcli | Stage::DataTools | Stage::Deploy) {
            pytest.arg(format!("--kinds={}", self.args.kinds));
        }
        if stage == Stage::Blackbox {
            let default = if self.report.selection.is_whole() { 3 } else { 1 };
            pytest.env("ROUNDS", self.args.rounds.unwrap_or(default).to_string());
        }
        pytest.env("OXKEEPER_IMAGES", image::images());
        pytest.env("OXKEEPER_XTASK", tools::xtask());
        pytest
    }

    /// Skips the stage `pod` if this machine does not permit containers.
    fn probe_containers(&self) {
        if self.report.may_run(Stage::Pod)
            && let Ok(probe) = python(&["compat.pod.pods"]).output()
            && !probe.status.success()
        {
            self.report.skip(Stage::Pod, String::from_utf8_lossy(&probe.stderr).trim());
        }
    }

    /// The Kerberos tests, against the server that was last built, which must have the feature.
    pub fn kerberos(&self) -> Job {
        let mut pytest = self.pytest(Stage::Kerberos);
        pytest.arg(KERBEROS_TESTS).env("OXKEEPER_BIN", rust::program("oxkeeper"));
        Job::new(Stage::Kerberos, KERBEROS_TESTS, pytest)
    }

    /// Installs chDB. The jobs run it embedded, as servers and as a Keeper, and run Debian's older
    /// ClickHouse.
    pub fn clickhouse(&self) -> Outcome<Vec<Job>> {
        install::chdb()?;
        let job = |args: &[&str]| {
            let mut pytest = self.pytest(Stage::Clickhouse);
            pytest.args(args);
            Job::new(Stage::Clickhouse, args.join(" "), pytest)
        };
        let replicas = ["compat.availability", "clients", "--only", "clickhouse", "--rounds", "3"];
        Ok(vec![
            job(&[CLICKHOUSE_TESTS, "-k", "26.9"]),
            job(&[CLICKHOUSE_TESTS, "-k", "not 26.9"]),
            job(&["compat/clickhouse/test_keeper_differential.py"]),
            job(&["compat/clickhouse/test_keeper_migration.py"]),
            job(&["compat/clickhouse/test_keeper_shell.py"]),
            job(&["compat/clickhouse/test_guard.py"]),
            job(&["compat/clickhouse/test_lockdown.py"]),
            // As one job, the scenario could reach the time limit on a busy machine.
            job(&[CLICKHOUSE_SCENARIO, "-k", "25.8"]),
            job(&[CLICKHOUSE_SCENARIO, "-k", "not 25.8"]),
            Job::new(Stage::Clickhouse, replicas.join(" "), python(&replicas)),
        ])
    }

    /// The tests with Kafka, Solr, HBase and recipes. A job installs its applications with Maven.
    pub fn applications(&self) -> Outcome<Vec<Job>> {
        let files = test_files("compat/applications")?;
        Ok(files.iter().map(|file| self.file(Stage::Applications, file)).collect())
    }

    /// Installs QEMU and a kernel. The job runs tests with a memory limit in that virtual machine.
    pub fn cgroup_v2(&self) -> Outcome<Vec<Job>> {
        install::guest()?;
        Ok(vec![self.file(Stage::CgroupV2, "compat/cgroup_v2/test_guest.py")])
    }

    /// Installs Chromium and the tools that drive it. The jobs use the web console through them.
    pub fn console(&self) -> Outcome<Vec<Job>> {
        install::browser()?;
        let files = test_files("compat/console")?;
        Ok(files.iter().map(|file| self.file(Stage::Console, file)).collect())
    }

    /// Installs the C client and the Go client. The jobs compile programs that use them.
    pub fn clients(&self) -> Outcome<Vec<Job>> {
        install::native_clients()?;
        let files = test_files("compat/native_clients")?;
        Ok(files.iter().map(|file| self.file(Stage::Clients, file)).collect())
    }

    /// Builds the release, unless `$OXKEEPER_PACKAGES` names its files. The jobs install them on
    /// clean machines, and run the black-box and Kerberos tests with the executables in them.
    pub fn packages(&self) -> Outcome<Vec<Job>> {
        dist::debian_packages(&["debootstrap", "lintian", "skopeo", "systemd-container"])?;
        install::kerberos()?;
        install::registry()?;
        let packages = match env::var_os(PACKAGES) {
            Some(directory) => std::path::absolute(directory)?,
            None => tools::run(&mut tools::cargo(&["xtask", "dist"])).map(|()| dist::packages())?,
        };
        let previous = earlier::deb(&earlier::last_release()?)?;
        let mut jobs = Vec::new();
        for file in test_files("compat/packages")? {
            let mut pytest = python(&["pytest", "-q", "--durations=0", &file]);
            pytest.env(PACKAGES, &packages).env("OXKEEPER_PREVIOUS_DEB", &previous);
            pytest.env("OXKEEPER_XTASK", tools::xtask());
            jobs.push(Job::new(Stage::Packages, file, pytest).with_limit(PACKAGES_LIMIT));
        }
        let kerberos = vec![KERBEROS_TESTS.to_owned()];
        for (kind, files) in
            [(Kind::Static, test_files("compat/blackbox")?), (Kind::Kerberos, kerberos)]
        {
            let server = dist::unpack_server(&packages, kind, Target::host()?)?;
            for file in files {
                let mut pytest = self.pytest(Stage::Blackbox);
                pytest.arg(&file).env("OXKEEPER_BIN", &server);
                jobs.push(Job::new(Stage::Packages, file, pytest));
            }
        }
        Ok(jobs)
    }

    /// Builds the earlier releases from this repository's history. The jobs open the data of every
    /// one of them, and run the whole suite with each one in `previous`.
    pub fn upgrade(&self) -> Outcome<Vec<Job>> {
        let mut jobs = Vec::new();
        let older = ["directories", "older_backups"]
            .map(|it| format!("compat/upgrade/test_{it}.py"))
            .into();
        for (list, files) in [("older", older), ("previous", test_files("compat/upgrade")?)] {
            let releases = fs::read_to_string(root().join("compat/upgrade").join(list))?;
            for commit in releases.lines().filter_map(|line| line.split_whitespace().next()) {
                let server = earlier::build(commit, EARLIER_PROFILE)?;
                for file in &files {
                    let mut pytest = self.pytest(Stage::Upgrade);
                    pytest.arg(file).env("OXKEEPER_PREVIOUS_BIN", &server);
                    pytest.env("OXKEEPER_PREVIOUS_COMMIT", commit);
                    jobs.push(Job::new(Stage::Upgrade, format!("{file} with {commit:.7}"), pytest));
                }
            }
        }
        Ok(jobs)
    }
}

/// The jobs of the stage `campaigns`.
pub fn campaigns() -> [Job; CAMPAIGNS.len()] {
    CAMPAIGNS
        .map(|line| Job::new(Stage::Campaigns, line, python(&line.split(' ').collect::<Vec<_>>())))
}

/// Runs a Python module against `$OXKEEPER_BIN`, or else against the server that was built.
fn python(module: &[&str]) -> Command {
    let server = env::var_os("OXKEEPER_BIN").map_or_else(rust::server, PathBuf::from);
    let mut python = command(install::python(), &["-m"]);
    python.args(module).env("OXKEEPER_BIN", server);
    if env::var_os(NETWORK_THREADS).is_none() {
        python.env(NETWORK_THREADS, "4");
    }
    python
}

/// The pytest files in a folder, as sorted paths from the root of the workspace.
fn test_files(folder: &str) -> Outcome<Vec<String>> {
    test_files_in(&root(), folder)
}

/// The pytest files in a folder of `sources`, as sorted paths from there.
pub fn test_files_in(sources: &Path, folder: &str) -> Outcome<Vec<String>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(sources.join(folder))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.starts_with("test_") && Path::new(&name).extension().is_some_and(|end| end == "py")
        {
            files.push(format!("{folder}/{name}"));
        }
    }
    files.sort();
    Ok(files)
}
