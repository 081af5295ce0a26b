//! `cargo xtask test`: everything that must pass, on a machine that has Rust and Debian's packages to install from.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use clap::Args;

use crate::stages::Stages;
use crate::tools::{Outcome, cargo, command, root};
use crate::{deploy, earlier, image, install};

/// Seeds that every run simulates. New ones are for `cargo xtask sim --fresh --minutes N`: what they find is not of the
/// change at hand.
const SIM_SEEDS: &str = "0..1000";
const DIFFERENTIAL_SEEDS: &str = "0..5";
/// Five kinds of ensembles take turns.
const ENSEMBLE_SEEDS: &str = "0..49";

#[derive(Args)]
pub struct TestArgs {
    /// Run only these stages: install, fmt, clippy, deny, test, build, image, sim, explore, deploy, pod, blackbox, traps,
    /// membership, security, admin, ops, zkcli, data-tools, differential, storage-faults, migration, pairs; or kerberos
    /// and upgrade, which run only if they are named
    stages: Vec<String>,
    /// Rounds of the fault campaigns; 50 is the full campaign
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// Kinds of server for the black-box suites
    #[arg(long, default_value = "oxkeeper")]
    kinds: String,
}

/// The chore.
pub fn run(args: &TestArgs) -> Outcome {
    let mut stages = Stages::only(&args.stages);
    // Quick answers first: style, then the tests of the code, then the processes.
    stages.run("fmt", || run_cargo(&["fmt", "--all", "--check"]));
    stages.run("clippy", || {
        let mut clippy = image::cargo_beside(&["clippy", "-q", "--workspace", "--all-targets"])?;
        crate::tools::run(clippy.args(["--", "-D", "warnings"]))
    });
    stages.run("deny", deny);
    // Before the Rust tests, because one of them runs promtool.
    let installed = stages.run("install", install::run);
    stages.run("test", || {
        crate::tools::run(&mut image::cargo_beside(&[
            "test",
            "-q",
            "--workspace",
            "--no-fail-fast",
        ])?)
    });
    // What is tested from outside is what the images bring; but optimizing it as a whole would take longer than all tests.
    let built = stages.run("build", image::build_server);
    let imaged = stages.run("image", image::run_both);
    stages.run("sim", || {
        let sim = image::build_beside("oxkeeper-sim")?;
        crate::tools::run(&mut command(sim, &["--seeds", SIM_SEEDS]))
    });
    stages.run("explore", || {
        let explore = image::build_beside("oxkeeper-explore")?;
        crate::tools::run(&mut command(explore, &["--short"]))
    });
    if installed {
        stages.run("deploy", deploy::test);
    } else {
        stages.skip("deploy", "needs `install`");
    }
    if imaged && installed {
        pods(&mut stages);
    } else {
        stages.skip("pod", "needs `image` and `install`");
    }
    if built && installed {
        black_box(&mut stages, args);
    } else {
        let all = "blackbox traps membership security admin ops zkcli data-tools differential storage-faults migration";
        for name in all.split(' ') {
            stages.skip(name, "needs `build` and `install`");
        }
    }
    pairs(&mut stages);
    stages.summary()
}

/// Prints how speed has changed since the last tag. It is not judged: machines are too noisy for that.
fn pairs(stages: &mut Stages) {
    match command("git", &["describe", "--tags", "--abbrev=0", "--match", "v[0-9]*"]).output() {
        Ok(found) if found.status.success() => {
            let tag = String::from_utf8_lossy(&found.stdout);
            stages.run("pairs", || {
                run_cargo(&["xtask", "compare", "--against", tag.trim(), "--pairs", "5"])
            });
        }
        _ => stages.skip("pairs", "no release is tagged"),
    }
}

fn black_box(stages: &mut Stages, args: &TestArgs) {
    stages.run("blackbox", || {
        crate::tools::run(pytest("compat/blackbox", args)?.env("ROUNDS", args.rounds.to_string()))
    });
    stages.run("traps", || crate::tools::run(&mut pytest("compat/traps", args)?));
    stages.run("membership", || crate::tools::run(&mut pytest("compat/membership", args)?));
    stages.run("security", || crate::tools::run(&mut pytest("compat/security", args)?));
    stages.run("admin", || crate::tools::run(&mut pytest("compat/admin", args)?));
    stages.run("ops", || crate::tools::run(&mut pytest("compat/ops", args)?));
    // Its packages and its build take longer than its tests: for the desk, and for who changes what it tests.
    if args.stages.iter().any(|stage| stage == "kerberos") {
        stages.run("kerberos", || kerberos(args));
    }
    if args.stages.iter().any(|stage| stage == "upgrade") {
        stages.run("upgrade", || upgrade(args));
    }
    stages.run("zkcli", || {
        for suite in ["compat/zkcli", "compat/shell"] {
            crate::tools::run(&mut tester(&["pytest", "-q", suite])?)?;
        }
        Ok(())
    });
    stages.run("data-tools", || {
        crate::tools::run(&mut tester(&["pytest", "-q", "compat/data_tools"])?)
    });
    stages.run("differential", || {
        let random = ["--seeds", DIFFERENTIAL_SEEDS];
        let ensembles = ["--ensemble", "all", "--ops", "60", "--seeds", ENSEMBLE_SEEDS];
        for words in [&["--scenario", "all"][..], &random, &ensembles] {
            // A difference is shown as it was met; making it small takes minutes and is for the desk.
            let module = ["compat.differential", "--no-shrink", "--target", "oxkeeper"];
            crate::tools::run(tester(&module)?.args(words))?;
        }
        Ok(())
    });
    stages.run("storage-faults", || crate::tools::run(&mut pytest("compat/storage_faults", args)?));
    stages.run("migration", || crate::tools::run(&mut pytest("compat/migration", args)?));
}

/// With a binary that knows Kerberos, as its image has it.
fn kerberos(args: &TestArgs) -> Outcome {
    install::kerberos()?;
    let server = image::build_kerberos()?;
    crate::tools::run(pytest("compat/security/test_kerberos.py", args)?.env("OXKEEPER_BIN", server))
}

/// Opens the data of every earlier release, and forms ensembles with the latest of them. The
/// releases are built from this repository's own history.
fn upgrade(args: &TestArgs) -> Outcome {
    let suites = [("older", "compat/upgrade/test_directories.py"), ("previous", "compat/upgrade")];
    for (list, suite) in suites {
        let releases = fs::read_to_string(root().join("compat/upgrade").join(list))?;
        for commit in releases.lines().filter_map(|line| line.split_whitespace().next()) {
            let server = earlier::build(commit, "quick")?;
            crate::tools::run(pytest(suite, args)?.env("OXKEEPER_PREVIOUS_BIN", server))?;
        }
    }
    Ok(())
}

/// Dependencies: licenses, sources, versions. Advisories need a database from a host of their own (`deny.toml`).
fn deny() -> Outcome {
    let words = ["--locked", "check", "--hide-inclusion-graph", "bans", "licenses", "sources"];
    crate::tools::run(&mut command(install::cargo_deny()?, &words))
}

/// The images in containers, where the machine permits them.
fn pods(stages: &mut Stages) {
    if !stages.wanted("pod") {
        return;
    }
    let mut trial = command(install::python(), &["compat/pod/pods.py"]);
    match trial.output() {
        Ok(trial) if !trial.status.success() => {
            let reason = String::from_utf8_lossy(&trial.stderr).trim().to_owned();
            eprintln!("\n=== pod: SKIPPED: {reason}");
            stages.skip("pod", reason);
        }
        _ => {
            stages.run("pod", || {
                let mut pytest = tester(&["pytest", "-q", "compat/pod"])?;
                crate::tools::run(pytest.env("OXKEEPER_IMAGES", image::images()))
            });
        }
    }
}

/// A Python module with its words, against the server under test: `$OXKEEPER_BIN`, or that of the images.
fn tester(module: &[&str]) -> Outcome<Command> {
    let named = std::env::var_os("OXKEEPER_BIN").map(PathBuf::from);
    let server = named.map_or_else(image::server, Ok)?;
    let mut python = command(install::python(), &["-m"]);
    python.args(module).env("OXKEEPER_BIN", server);
    Ok(python)
}

/// pytest over a folder, with the kinds of server that were asked for.
fn pytest(folder: &str, args: &TestArgs) -> Outcome<Command> {
    tester(&["pytest", "-q", folder, "--kinds", &args.kinds])
}

fn run_cargo(args: &[&str]) -> Outcome {
    crate::tools::run(&mut cargo(args))
}
