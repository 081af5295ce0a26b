//! `oxkeeper debug bundle`: everything that helps to understand a fault, in one archive, without secrets.
//!
//! What cannot be had is named in its MANIFEST. Each file, the whole and the time are bounded.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use flate2::Compression;
use flate2::write::GzEncoder;
use oxkeeper_admin::answers::Metrics;
use oxkeeper_admin::ensemble::{Inspector, METRICS, Server};
use oxkeeper_admin::status::Status;
use oxkeeper_admin::{four_letter, join_all};
use oxkeeper_cli::{AskArgs, Failure, block_on, output, time};
use oxkeeper_config::properties::{self, Property};
use oxkeeper_config::{Invocation, ServerConfig};
use oxkeeper_host::port_owner;
use oxkeeper_scripts::environment;

use self::secrets::Secrets;
use crate::check;
use crate::status::Table;

mod secrets;

const AFTER_HELP: &str = "\
In it: the configuration, states and metrics of all members, logs, what `oxkeeper check` finds,
and facts about this machine (kernel, memory, disks, limits, control group). Passwords, digests
and key files are left out; addresses of clients and names of znodes are not. Its MANIFEST says
what is missing, and why. It works when no server answers.

Logs are taken from --logs, else from $ZOO_LOG_DIR. Those in a journal are added by hand:
journalctl -u UNIT > FILE.

Examples:
  oxkeeper debug bundle /etc/zookeeper/zoo.cfg
  oxkeeper debug bundle -f /tmp/zk-1.tar.gz --connect zk-0:2181 --seconds 30";

/// Collect what is needed to understand a fault
#[derive(Args, Debug)]
pub struct DebugArgs {
    #[command(subcommand)]
    command: DebugCommand,
}

#[derive(Subcommand, Debug)]
enum DebugCommand {
    Bundle(BundleArgs),
}

/// Put configuration, states, metrics, logs and facts about this machine into one archive, without secrets
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
struct BundleArgs {
    #[command(flatten)]
    ask: AskArgs,
    /// Configuration of the server on this machine [default: the one that zkServer.sh would find]
    #[arg(value_name = "zoo.cfg")]
    config: Option<PathBuf>,
    /// The archive [default: oxkeeper-debug-<time>.tar.gz]
    #[allow(rustdoc::invalid_html_tags, reason = "the comment is help text")]
    #[arg(long, short, value_name = "FILE.tar.gz")]
    file: Option<PathBuf>,
    /// Directory with the server's logs
    #[arg(long, value_name = "DIR")]
    logs: Option<PathBuf>,
    /// Time between the first and the last look at the metrics
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = time::parse)]
    seconds: Duration,
}

/// Longest file in the archive; of logs it is the end.
const LONGEST: usize = 4 << 20;
/// All files together, before they are packed.
const ALL: usize = 64 << 20;
/// The youngest logs that are taken.
const LOGS: usize = 6;
/// Beyond what was asked for, no server may take longer than this altogether.
const PATIENCE: Duration = Duration::from_secs(30);

/// Words and commands that tell of a server, and of no znode's content.
const WORDS: [&str; 7] = ["srvr", "conf", "cons", "envi", "wchs", "dirs", "ruok"];
const COMMANDS: [&str; 7] = [
    "zabstate",
    "server_stats",
    "voting_view",
    "observers",
    "last_snapshot",
    "environment",
    "configuration",
];

/// Runs it.
pub fn run(args: DebugArgs) -> Result<ExitCode, Failure> {
    let DebugCommand::Bundle(args) = args.command;
    let inspector = args.ask.inspector()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let name = || PathBuf::from(format!("oxkeeper-debug-{}.tar.gz", now.as_secs()));
    let path = args.file.clone().unwrap_or_else(name);
    let failure =
        |error: io::Error| Failure::new(format!("cannot write {}: {error}", path.display()));
    let (config, entries, unread) = own_config(&args);
    let mut bundle = Bundle::create(&path, Secrets::of(&entries)).map_err(failure)?;
    bundle.note(format!(
        "made at {} by oxkeeper {}",
        oxkeeper_shell::date(now.as_millis() as i64),
        env!("CARGO_PKG_VERSION")
    ));
    unread.into_iter().for_each(|note| bundle.note(note));
    let files = collect(&args, &inspector, config.as_deref(), &entries, &mut bundle)?;
    files.and_then(|()| bundle.finish()).map_err(failure)?;
    output::print(&format!("{}\n", path.display()));
    Ok(ExitCode::SUCCESS)
}

fn collect(
    args: &BundleArgs,
    inspector: &Arc<Inspector>,
    config: Option<&Path>,
    entries: &[Property],
    bundle: &mut Bundle,
) -> Result<io::Result<()>, Failure> {
    let limit = PATIENCE + args.seconds;
    let asked =
        block_on(async { tokio::time::timeout(limit, servers(inspector, args.seconds)).await })?;
    let add_all = || {
        match asked {
            Ok(files) => files.into_iter().try_for_each(|(name, text)| bundle.add(&name, &text))?,
            Err(_) => bundle.note(format!("servers: partial, they took longer than {limit:?}")),
        }
        add_config(bundle, config, entries)?;
        add_machine(bundle)?;
        add_process(bundle, config)?;
        let logs = args.logs.clone().or_else(|| {
            let [dir] = environment::script_variables(["ZOO_LOG_DIR"]);
            (!dir.is_empty()).then(|| dir.into())
        });
        match logs {
            Some(dir) => add_logs(bundle, &dir),
            None => {
                bundle.note(
                    "logs: missing, neither --logs nor ZOO_LOG_DIR says where they are".to_owned(),
                );
                Ok(())
            }
        }
    };
    Ok(add_all())
}

/// The configuration of the server on this machine, if there is one, and what to say if there is none.
fn own_config(args: &BundleArgs) -> (Option<PathBuf>, Vec<Property>, Option<String>) {
    let path = match &args.config {
        Some(path) => path.clone(),
        None => match environment::own_server() {
            Ok((path, _)) => path,
            Err(error) => return (None, Vec::new(), Some(format!("config: missing, {error}"))),
        },
    };
    let read = fs::read(&path).map_err(|error| error.to_string());
    match read.and_then(|text| properties::parse_file(&text).map_err(|error| error.to_string())) {
        Ok(entries) => (Some(path), entries, None),
        Err(error) => {
            let note = format!("config: missing, {} cannot be read: {error}", path.display());
            (None, Vec::new(), Some(note))
        }
    }
}

/// States, and metrics at two moments.
async fn servers(inspector: &Arc<Inspector>, between: Duration) -> Vec<(String, String)> {
    let ensemble = inspector.look(&inspector.find().await).await;
    let first = inspector.ask_all(&ensemble.servers, &METRICS).await;
    let words =
        join_all(ensemble.servers.iter().map(|server| tell(inspector.clone(), server.clone())))
            .await;
    tokio::time::sleep(between).await;
    let last = inspector.ask_all(&ensemble.servers, &METRICS).await;
    let status = Status::of(&ensemble);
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
    for word in WORDS {
        let Some(address) = &server.address else { break };
        let asked = four_letter::ask_any(&inspector.access, address, word);
        let answer = tokio::time::timeout(inspector.limit, asked).await;
        let is_silent = !matches!(answer, Ok(Ok(_)));
        let text = match answer {
            Ok(Ok(text)) => text,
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

fn add_config(bundle: &mut Bundle, path: Option<&Path>, entries: &[Property]) -> io::Result<()> {
    let Some(path) = path else { return Ok(()) };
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
    bundle.add("check.txt", &check::text(path))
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
fn add_process(bundle: &mut Bundle, path: Option<&Path>) -> io::Result<()> {
    let invocation = path.and_then(|path| Invocation::parse([path.display().to_string()]).ok());
    let loaded = invocation.and_then(|invocation| ServerConfig::load(&invocation).ok());
    let config = loaded.map(|(config, _)| config);
    let port = config.as_ref().and_then(|config| {
        config.client.as_ref().or(config.secure_client.as_ref()).map(|address| address.port)
    });
    let pid = port.and_then(port_owner::find).map(|owner| owner.pid);
    match pid {
        Some(pid) => {
            for fact in ["status", "limits", "io", "cgroup"] {
                let path = format!("/proc/{pid}/{fact}");
                bundle.add_file(&format!("process/{fact}"), Path::new(&path))?;
            }
        }
        None => {
            bundle.note("process: missing, no server of this configuration runs here".to_owned())
        }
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
    for fact in ["memory.max", "memory.current", "memory.events", "cpu.max", "cpu.stat", "pids.max"]
    {
        bundle.add_file(&format!("cgroup/{fact}"), &group.join(fact))?;
    }
    let Some(data) = config.map(|config| config.data) else {
        bundle
            .note("files: missing, the configuration names no directory: see check.txt".to_owned());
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

/// Where the limits of this process stand. In a container its own group is the root of all that it sees.
fn control_group(pid: u32) -> PathBuf {
    let root = PathBuf::from("/sys/fs/cgroup");
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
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

fn add_logs(bundle: &mut Bundle, dir: &Path) -> io::Result<()> {
    let files = match fs::read_dir(dir) {
        Ok(files) => files.flatten(),
        Err(error) => {
            bundle.note(format!("logs: missing, {}: {error}", dir.display()));
            return Ok(());
        }
    };
    let is_log = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // Transaction logs are named log.<zxid>; what is packed cannot be cleaned.
        (name.contains(".log") || name.ends_with(".out")) && !name.ends_with(".gz")
    };
    let age = |path: &PathBuf| path.metadata().and_then(|about| about.modified()).ok();
    let mut logs: Vec<_> =
        files.map(|file| file.path()).filter(|path| path.is_file() && is_log(path)).collect();
    logs.sort_by_key(|path| std::cmp::Reverse(age(path)));
    if logs.is_empty() {
        bundle.note(format!("logs: missing, there are none in {}", dir.display()));
    } else if LOGS < logs.len() {
        bundle.note(format!("logs: partial, the {LOGS} youngest of {}", logs.len()));
    }
    for path in logs.iter().take(LOGS) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        bundle.add_file(&format!("logs/{name}"), path)?;
    }
    Ok(())
}

/// An archive that is being written.
struct Bundle {
    archive: tar::Builder<GzEncoder<fs::File>>,
    /// Bytes that may still come.
    room: usize,
    /// Lines of the MANIFEST.
    notes: Vec<String>,
    secrets: Secrets,
}

impl Bundle {
    /// For its owner alone.
    fn create(path: &Path, secrets: Secrets) -> io::Result<Bundle> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        let archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
        Ok(Bundle { archive, room: ALL, notes: Vec::new(), secrets })
    }

    fn note(&mut self, note: String) {
        self.notes.push(self.secrets.clean(&note));
    }

    /// Adds a text, without what is secret in it.
    fn add(&mut self, name: &str, text: &str) -> io::Result<()> {
        let text = self.secrets.clean(text);
        if let Some(why) = text.strip_prefix("missing: ") {
            self.note(format!("{name}: missing, {}", why.trim()));
            return Ok(());
        }
        let mut end = text.len().min(LONGEST);
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        if self.room < end {
            self.note(format!("{name}: missing, the archive is full"));
            return Ok(());
        }
        if end < text.len() {
            self.note(format!("{name}: partial, the first {end} of {} bytes", text.len()));
        }
        self.room -= end;
        self.put(name, &text.as_bytes()[..end])
    }

    /// Adds the end of a file.
    fn add_file(&mut self, name: &str, path: &Path) -> io::Result<()> {
        let read = || {
            let mut file = fs::File::open(path)?;
            let length = file.metadata()?.len();
            let skipped = length.saturating_sub(LONGEST as u64);
            file.seek(SeekFrom::Start(skipped))?;
            let mut bytes = Vec::new();
            file.take(LONGEST as u64).read_to_end(&mut bytes)?;
            let decoded = oxkeeper_files::text::decode(&bytes).map(|decoded| decoded.text);
            let text = decoded.unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
            io::Result::Ok((skipped, text))
        };
        match read() {
            Ok((skipped, text)) => {
                if skipped > 0 {
                    self.note(format!("{name}: partial, without its first {skipped} bytes"));
                }
                self.add(name, &text)
            }
            Err(error) => {
                self.note(format!("{name}: missing, {}: {error}", path.display()));
                Ok(())
            }
        }
    }

    fn put(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        header.set_mtime(now.as_secs());
        self.archive.append_data(&mut header, format!("oxkeeper-debug/{name}"), bytes)
    }

    fn finish(mut self) -> io::Result<()> {
        let text = "What is not named here is there, and whole.\n\n".to_owned()
            + &self.notes.join("\n")
            + "\n";
        self.put("MANIFEST", text.as_bytes())?;
        self.archive.into_inner()?.finish()?.sync_all()
    }
}
