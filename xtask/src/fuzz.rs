//! `cargo xtask fuzz`: runs each target of `fuzz/` for a while, one for each core at a time. The
//! first inputs come from the recorded bytes (`fuzz/seeds.py`).

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::thread;

use clap::Args;

use crate::install;
use crate::tools::{self, Failure, Outcome, command, output, root, target_dir};

/// The time for each target with `--short`.
const SHORT_SECONDS: u64 = 5;
/// The time after which one input counts as a hang.
const HANG_SECONDS: u64 = 10;
/// The same with `--short`. Unoptimized, deriving the key of a valid key store takes seconds.
const SHORT_HANG_SECONDS: u64 = 60;

#[derive(Args)]
pub struct FuzzArgs {
    /// Minutes per target
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// Run each target for five seconds, unoptimized and without a sanitizer, on stable Rust
    #[arg(long, conflicts_with = "minutes")]
    short: bool,
    /// Targets; all if none is named
    targets: Vec<String>,
    /// Targets that run at once [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
}

/// Builds and runs the targets, and fails if one of them crashes.
pub fn run(args: &FuzzArgs) -> Outcome {
    let program = install::cargo_fuzz()?;
    let cargo_fuzz = |subcommand: &str, target: &str| {
        let mut fuzz = command(&program, &[subcommand, target]);
        if args.short {
            fuzz.args(["--dev", "--sanitizer=none"]).env("CARGO_PROFILE_DEV_DEBUG", "0");
        } else {
            fuzz.env_remove("CARGO").env("RUSTUP_TOOLCHAIN", "nightly");
        }
        fuzz
    };
    let mut targets = args.targets.clone();
    if targets.is_empty() {
        targets.extend(output(&mut command(&program, &["list"]))?.lines().map(String::from));
    }
    tools::run(command("python3", &["seeds.py"]).current_dir(root().join("fuzz")))?;
    targets.iter().try_for_each(|target| tools::run(&mut cargo_fuzz("build", target)))?;

    let logs = target_dir().join("fuzz-logs");
    fs::create_dir_all(&logs)?;
    let seconds = if args.short { SHORT_SECONDS } else { args.minutes * 60 };
    let hang_seconds = if args.short { SHORT_HANG_SECONDS } else { HANG_SECONDS };
    println!("Each target runs for {seconds} s. The logs are in {}.", logs.display());
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let (failures, failed) = mpsc::channel();
    tools::in_parallel(targets, args.jobs.unwrap_or(cores), |target| {
        let mut run = cargo_fuzz("run", &target);
        run.args(["--", "-rss_limit_mb=2048"]);
        run.args([format!("-max_total_time={seconds}"), format!("-timeout={hang_seconds}")]);
        match fuzz(run, &logs.join(format!("{target}.log"))) {
            Ok(summary) => println!("{target}: no crash: {summary}"),
            Err(failure) => {
                println!("{target}: CRASHED\n{failure}");
                _ = failures.send(target);
            }
        }
    });
    let failed: Vec<String> = failed.try_iter().collect();
    if failed.is_empty() {
        println!("no crash in any target");
        return Ok(());
    }
    Err(Failure(format!("crashes in: {}", failed.join(", "))))
}

/// Runs one target. Returns libFuzzer's line with the number of runs, or else the end of the log.
fn fuzz(mut run: Command, log: &Path) -> Outcome<String> {
    let file = File::create(log)?;
    let status = run.stdout(file.try_clone()?).stderr(file).status()?;
    let text = tools::read_text(log)?;
    let lines: Vec<&str> = text.lines().collect();
    match lines.iter().rfind(|line| line.starts_with("Done ")) {
        Some(summary) if status.success() => Ok(summary.to_string()),
        _ => Err(Failure(lines[lines.len().saturating_sub(30)..].join("\n"))),
    }
}
