//! `oxkeeper debug bundle`: collects diagnostic information into one archive, without secrets.
//!
//! Its MANIFEST lists what could not be collected. The size and the time are limited.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use oxkeeper_admin::answers::Metrics;
use oxkeeper_admin::ensemble::{Inspector, Server};
use oxkeeper_admin::four_letter::{self, Refusal};
use oxkeeper_admin::status::Overview;
use oxkeeper_admin::{join_all, local_process};
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, block_on, errln, out, outln, output};
use oxkeeper_client::Target;
use oxkeeper_common::bounded;
use oxkeeper_config::properties::{self, Property};
use oxkeeper_config::{Invocation, ServerConfig};
use oxkeeper_host::units::parse_timeout;
use oxkeeper_scripts::environment;

use self::archive::Bundle;
use self::secrets::Secrets;
use crate::ask::AskArgs;
use crate::check::{self, Source};
use crate::status::Table;

mod archive;
mod secrets;

const AFTER_HELP: &str = "\
The archive contains the configuration, the status and metrics of all members, the end of the \
server's logs, the output of `oxkeeper check`, and this host's kernel, memory, disks and limits. \
Its MANIFEST lists what could not be collected, and why. The command also works if no server \
answers.

Passwords, digests and keys are removed. Client addresses and znode names are not, so review the \
archive before you share it.

Examples:
  oxkeeper debug bundle /etc/oxkeeper/zoo.cfg --logs /var/log/zookeeper
  oxkeeper debug bundle -f /tmp/zk1.tar.gz --connect zk1:2181 --seconds 30

Under systemd, save the journal first:
  journalctl -u oxkeeper --since -1h > server.log
  oxkeeper debug bundle /etc/oxkeeper/zoo.cfg --logs server.log";

/// Collect diagnostic information for a bug report
#[derive(Args, Debug)]
pub struct DebugArgs {
    #[command(subcommand)]
    command: DebugCommand,
}

#[derive(Subcommand, Debug)]
enum DebugCommand {
    Bundle(BundleArgs),
}

/// Write the configuration, status, metrics and logs into one archive, without secrets
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
struct BundleArgs {
    /// The configuration file of the server on this host [default: the one that zkServer.sh would
    /// use]
    #[arg(value_name = "zoo.cfg")]
    config: Option<PathBuf>,
    /// The archive to create [default: oxkeeper-debug-TIME.tar.gz]
    #[arg(long, short, value_name = "FILE.tar.gz")]
    file: Option<PathBuf>,
    /// A log file of the server, or a directory of log files; may be repeated [default:
    /// $ZOO_LOG_DIR]
    #[arg(long, value_name = "PATH")]
    logs: Vec<PathBuf>,
    /// The time between the two samples of the metrics
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = parse_timeout)]
    seconds: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// The number of log files that are taken from a directory, newest first.
const LOGS: usize = 6;
/// The time limit for querying all servers, in addition to `--seconds`.
const QUERY_LIMIT: Duration = Duration::from_secs(30);

/// The four-letter commands to run. None of them reveals the data of a znode.
const WORDS: [&str; 7] = ["srvr", "conf", "cons", "envi", "wchs", "dirs", "ruok"];
/// The AdminServer commands to run.
const COMMANDS: [&str; 7] = [
    "zabstate",
    "server_stats",
    "voting_view",
    "observers",
    "last_snapshot",
    "environment",
    "configuration",
];

/// Runs `oxkeeper debug`.
pub fn run(args: DebugArgs) -> Result<ExitCode, Failure> {
    let DebugCommand::Bundle(args) = args.command;
    let inspector = args.ask.inspector()?;
    // Reading a pipe or a device might never end.
    if let Some(path) = args.logs.iter().find(|path| !path.is_file() && !path.is_dir()) {
        let what = format!("--logs {}: there is no such file or directory", path.display());
        return Err(Failure::usage(what).hint("Name a regular file, or a directory of log files."));
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let name = || PathBuf::from(format!("oxkeeper-debug-{}.tar.gz", now.as_secs()));
    let path = args.file.clone().unwrap_or_else(name);
    let failure = |error: io::Error| {
        Failure::new(format!("cannot write {}: {error}", path.display()))
            .hint("Use --file to name a new file in a writable directory with free space.")
    };
    let config = own_config(&args);
    let entries = config.as_ref().map_or(&[][..], |(_, entries)| &entries[..]);
    let mut bundle = Bundle::create(&path, Secrets::of(entries)).map_err(failure)?;
    if let Err(why) = &config {
        bundle.note(format!("config: missing, {why}"));
    }
    let source = config.as_ref().ok().map(|(source, _)| source);
    // `create` has made a new file, and a part of an archive is of no use.
    let failure = |error| {
        let _ = std::fs::remove_file(&path);
        failure(error)
    };
    collect(&args, &inspector, source, entries, &mut bundle)?.map_err(failure)?;
    let date = oxkeeper_shell::date(now.as_millis() as i64);
    let heading = format!("Created on {date} by oxkeeper {}.", env!("CARGO_PKG_VERSION"));
    let notes = bundle.finish(&heading).map_err(failure)?;
    // Nobody should have to open the MANIFEST to learn that the main parts are missing.
    let is_major =
        |note: &&String| ["config:", "logs", "servers:"].iter().any(|part| note.starts_with(part));
    notes.iter().filter(is_major).for_each(|note| errln!("warning: {note}"));
    let file = path.to_string_lossy();
    match args.output.is_json() {
        true => out!("{}", output::json(&serde_json::json!({"file": file, "incomplete": notes}))),
        false => outln!("{file}"),
    }
    Ok(ExitCode::SUCCESS)
}

fn collect(
    args: &BundleArgs,
    inspector: &Arc<Inspector>,
    source: Option<&Source>,
    entries: &[Property],
    bundle: &mut Bundle,
) -> Result<io::Result<()>, Failure> {
    let limit = QUERY_LIMIT + args.seconds;
    let activity = Activity::start("Collecting the status and two samples of the metrics");
    let asked =
        block_on(async { tokio::time::timeout(limit, servers(inspector, args.seconds)).await })?;
    let add_all = || {
        match asked {
            Ok(files) => files.into_iter().try_for_each(|(name, text)| bundle.add(&name, &text))?,
            Err(_) => bundle.note(format!("servers: missing, the queries took over {limit:?}")),
        }
        if let Some(source) = source {
            add_config(bundle, entries)?;
            bundle.add("check.txt", &check::text(source, &activity))?;
        }
        activity.set_message("Collecting the logs and facts about this host");
        add_machine(bundle)?;
        add_process(bundle, source)?;
        add_logs(bundle, &args.logs)
    };
    Ok(add_all())
}

/// Reads the configuration of the server on this machine, or says why it cannot.
fn own_config(args: &BundleArgs) -> Result<(Source, Vec<Property>), String> {
    let source = Source::find(args.config.as_deref(), true);
    let read = bounded::read(&source.path).map_err(|error| error.to_string());
    match read.and_then(|text| properties::parse_file(&text).map_err(|error| error.to_string())) {
        Ok(entries) => Ok((source, entries)),
        Err(error) => Err(format!("cannot read {}: {error}", source.path.display())),
    }
}

/// States, and metrics at two moments.
async fn servers(inspector: &Arc<Inspector>, between: Duration) -> Vec<(String, String)> {
    let ensemble = inspector.look_with_outsiders(&mut inspector.find().await).await;
    let metrics = |server: &Server| {
        let (inspector, server) = (inspector.clone(), server.clone());
        async move { inspector.all_metrics(&server).await }
    };
    let first = join_all(ensemble.servers.iter().map(metrics)).await;
    let words =
        join_all(ensemble.servers.iter().map(|server| tell(inspector.clone(), server.clone())))
            .await;
    tokio::time::sleep(between).await;
    let last = join_all(ensemble.servers.iter().map(metrics)).await;
    let status = Overview::of(&ensemble);
    let mut files = vec![
        ("status.txt".to_owned(), Table(&status).to_string()),
        ("status.json".to_owned(), output::json(&status)),
    ];
    let metrics = first.into_iter().zip(last);
    for ((server, (first, last)), told) in ensemble.servers.iter().zip(metrics).zip(words) {
        let dir = format!("servers/{}", server.name().replace([' ', ':', '/'], "-"));
        let text = |metrics: Result<Metrics, _>| match metrics {
            Ok(metrics) => metrics.to_string(),
            Err(why) => format!("missing: {why}\n"),
        };
        files.push((format!("{dir}/metrics-first.txt"), text(first)));
        files.push((format!("{dir}/metrics-last.txt"), text(last)));
        files.extend(told.into_iter().map(|(name, text)| (format!("{dir}/{name}"), text)));
    }
    files
}

/// What a server answers, as it stands.
async fn tell(inspector: Arc<Inspector>, server: Server) -> Vec<(String, String)> {
    let mut files = Vec::new();
    // Another server may answer at the address, and its files must not get this server's name.
    if let Some(reason) = &server.unreachable {
        files.push(("srvr.txt".to_owned(), format!("missing: {reason}\n")));
    }
    for word in WORDS {
        let (Some(address), None) = (&server.address, &server.unreachable) else { break };
        let asked = four_letter::ask_any(&inspector.access, address, word);
        let answer = tokio::time::timeout(inspector.limit, asked).await;
        let is_silent = !matches!(answer, Ok(Ok(_)));
        let text = match answer {
            Ok(Ok(text)) => match Refusal::of(&text) {
                Some(Refusal::NotWhitelisted) => {
                    format!("missing: {word} is not in 4lw.commands.whitelist\n")
                }
                _ => text,
            },
            Ok(Err(error)) => format!("missing: {error}\n"),
            Err(_) => format!("missing: no answer within {:?}\n", inspector.limit),
        };
        files.push((format!("{word}.txt"), text));
        if is_silent {
            break;
        }
    }
    let Some(admin) = &server.admin else { return files };
    for command in COMMANDS {
        let text = match inspector.ask_admin(admin, command).await {
            Ok(answer) => output::json(&answer),
            Err(error) => format!("missing: {error}\n"),
        };
        files.push((format!("{command}.json"), text));
    }
    files
}

fn add_config(bundle: &mut Bundle, entries: &[Property]) -> io::Result<()> {
    // Without comments: they may have old passwords in them.
    let lines = entries.iter().map(|entry| format!("{}={}\n", entry.key, secrets::shown(entry)));
    bundle.add("config/zoo.cfg", &lines.collect::<String>())?;
    let value = |key: &str| {
        entries.iter().rev().find(|entry| entry.key == key).map(|entry| entry.value.as_str())
    };
    if let Some(dynamic) = value("dynamicConfigFile") {
        bundle.add_file("config/dynamic", Path::new(dynamic))?;
    }
    if let Some(dir) = value("dataDir") {
        bundle.add_file("config/myid", &Path::new(dir).join("myid"))?;
    }
    Ok(())
}

/// Facts about the machine.
fn add_machine(bundle: &mut Bundle) -> io::Result<()> {
    const FACTS: [&str; 12] = [
        "/proc/version",
        "/proc/uptime",
        "/proc/loadavg",
        "/proc/meminfo",
        "/proc/stat",
        "/proc/diskstats",
        "/proc/mounts",
        "/proc/net/snmp",
        "/proc/pressure/cpu",
        "/proc/pressure/io",
        "/proc/pressure/memory",
        "/etc/os-release",
    ];
    FACTS.iter().try_for_each(|fact| bundle.add_file(&format!("machine{fact}"), Path::new(fact)))
}

/// The server's process, its control group, and the names of its files.
fn add_process(bundle: &mut Bundle, source: Option<&Source>) -> io::Result<()> {
    let config = source.and_then(|Source { path, properties, .. }| {
        let arguments = properties.iter().cloned().chain([path.display().to_string()]);
        Some(ServerConfig::load(&Invocation::parse(arguments).ok()?).ok()?.0)
    });
    let pid = config.as_ref().and_then(server_process);
    match pid {
        Some(pid) => {
            for fact in ["status", "limits", "io", "cgroup"] {
                let path = format!("/proc/{pid}/{fact}");
                bundle.add_file(&format!("process/{fact}"), Path::new(&path))?;
            }
        }
        None => bundle.note(
            "process: missing, no running server of this configuration was found. The cgroup \
                 files are those of this command"
                .to_owned(),
        ),
    }
    let pid = pid.unwrap_or_else(std::process::id);
    let limit = match oxkeeper_host::control_group::memory_of(pid) {
        Some(memory) => format!(
            "limit {} bytes\nused {} bytes\nset in {}\n",
            memory.limit,
            memory.used,
            memory.directory.display()
        ),
        None => "no limit\n".to_owned(),
    };
    bundle.add("cgroup/memory-limit.txt", &limit)?;
    let group = control_group(pid);
    for fact in [
        "memory.max",
        "memory.high",
        "memory.current",
        "memory.events",
        "cpu.max",
        "cpu.stat",
        "pids.max",
    ] {
        bundle.add_file(&format!("cgroup/{fact}"), &group.join(fact))?;
    }
    let Some(data) = config.map(|config| config.data) else {
        bundle.note("files: missing, the configuration could not be loaded".to_owned());
        return Ok(());
    };
    for (name, dir) in [("snapshots", data.snapshot_dir()), ("logs", data.txn_log_dir())] {
        match listing(&dir) {
            Ok(text) => bundle.add(&format!("files/{name}.txt"), &text)?,
            Err(error) => {
                bundle.note(format!("files/{name}.txt: missing, {}: {error}", dir.display()))
            }
        }
    }
    Ok(())
}

/// Returns the id of the process that runs `config`.
fn server_process(config: &ServerConfig) -> Option<u32> {
    let client = config.client.as_ref().or(config.secure_client.as_ref())?;
    let targets = block_on(Target::resolve(client)).ok()?.ok()?;
    let owners = targets.iter().filter_map(|target| local_process::listener(target.address));
    owners.map(|owner| owner.pid).find(|pid| local_process::runs_config(*pid, config))
}

/// Returns the directory of a process's control group. In a container that is the root.
fn control_group(pid: u32) -> PathBuf {
    let root = PathBuf::from("/sys/fs/cgroup");
    let groups = bounded::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    own.map(|own| root.join(own)).filter(|own| own.is_dir()).unwrap_or(root)
}

/// Names, sizes and ages of the files in a directory.
fn listing(dir: &Path) -> io::Result<String> {
    let mut lines = vec![format!("{}\n", dir.display())];
    for file in fs::read_dir(dir)?.flatten() {
        let about = file.metadata()?;
        let age = about.modified()?.elapsed().unwrap_or_default().as_secs();
        let name = file.file_name();
        lines.push(format!(
            "{:>14} bytes {age:>10} s old  {}\n",
            about.len(),
            name.to_string_lossy()
        ));
    }
    lines[1..].sort_by(|one, two| one.split("old").nth(1).cmp(&two.split("old").nth(1)));
    Ok(lines.concat())
}

/// Adds the log files and directories that were `named`, or else those of `ZOO_LOG_DIR`.
fn add_logs(bundle: &mut Bundle, named: &[PathBuf]) -> io::Result<()> {
    let [default] = environment::script_variables(["ZOO_LOG_DIR"]);
    let default = Vec::from_iter((!default.is_empty()).then(|| PathBuf::from(default)));
    let paths = if named.is_empty() { &default[..] } else { named };
    if paths.is_empty() {
        bundle.note("logs: missing. Name a log file or a directory with --logs".to_owned());
    }
    let mut names = Vec::new();
    for path in paths {
        let files = if path.is_file() { vec![path.clone()] } else { newest_logs(bundle, path) };
        for file in files {
            let mut name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            // Servers that share a host may all call their log server.log.
            if names.contains(&name) {
                name = format!("{name}.{}", names.len() + 1);
            }
            bundle.add_file(&format!("logs/{name}"), &file)?;
            names.push(name);
        }
    }
    Ok(())
}

/// Returns the newest log files in `dir`, and notes those that are left out.
fn newest_logs(bundle: &mut Bundle, dir: &Path) -> Vec<PathBuf> {
    let files = match fs::read_dir(dir) {
        Ok(files) => files.flatten(),
        Err(error) => {
            bundle.note(format!("logs: missing, cannot read {}: {error}", dir.display()));
            return Vec::new();
        }
    };
    let is_log = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // This excludes transaction logs (log.ZXID). Secrets cannot be removed from a .gz file.
        (name.contains(".log") || name.ends_with(".out")) && !name.ends_with(".gz")
    };
    let age = |path: &PathBuf| path.metadata().and_then(|about| about.modified()).ok();
    let mut logs: Vec<_> =
        files.map(|file| file.path()).filter(|path| path.is_file() && is_log(path)).collect();
    logs.sort_by_key(|path| std::cmp::Reverse(age(path)));
    if logs.is_empty() {
        bundle.note(format!("logs: missing, {} has no *.log or *.out files", dir.display()));
    } else if LOGS < logs.len() {
        bundle.note(format!("logs: partial, only the newest {LOGS} of {} files", logs.len()));
    }
    logs.truncate(LOGS);
    logs
}
