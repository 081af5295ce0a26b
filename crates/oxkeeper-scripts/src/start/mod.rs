//! `oxkeeper start`, `start-zookeeper`: generates the configuration of a pod and runs its server.
//!
//! Source: `docs/spec/kubernetes.md` 3.2, 4.1.

mod bitnami;
mod compose;
mod confluent;
pub mod container;
pub(crate) mod data;
mod detect;
mod extra_settings;
pub(crate) mod files;
pub(crate) mod identity;
mod official;
pub(crate) mod options;
pub(crate) mod variables;

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use oxkeeper_cli_common::{errln, outln, output};

use self::files::{Kept, KeptMembers, Member};
use self::identity::Host;
use self::options::{Options, Request};
use crate::fatal::fatal;
use crate::flags::{Flags, Launcher};
use crate::script_env::{self, ScriptEnv};
use crate::supervise::Supervisor;
use crate::{environment, server_process};

pub(crate) use self::confluent::CONF_DIR as CONFLUENT_CONF_DIR;
pub(crate) use self::files::is_same_file;

/// Exit code for a configuration that cannot be used (`docs/spec/operations.md` 9.1).
pub(crate) const CONFIG: u8 = 2;
/// Exit code for a data directory that cannot be used (`docs/spec/operations.md` 9.1).
const DATA_DIR: u8 = 3;

/// Runs `start-zookeeper` with these words; does not return if it becomes the server.
pub fn main(words: &[String]) -> ExitCode {
    let options = match options::parse(words, environment::variable) {
        Ok(Request::Help) => {
            output::print(&options::usage());
            return ExitCode::SUCCESS;
        }
        Ok(Request::PrintConfig(options)) => return print_config(&options),
        Ok(Request::Start(options)) => options,
        Err(text) => return fatal(&text, 1),
    };
    supervised(|| prepare(&options))
}

/// Runs the server that `prepare` gives the command for.
pub(crate) fn supervised(prepare: impl FnOnce() -> Result<Command, (String, u8)>) -> ExitCode {
    // First of all, so that no signal is lost while files are made.
    let supervisor = match Supervisor::if_needed() {
        Ok(supervisor) => supervisor,
        Err(error) => return fatal(&format!("cannot install signal handlers: {error}"), 1),
    };
    match prepare() {
        Ok(command) => run(supervisor, command),
        Err((text, code)) => fatal(&text, code),
    }
}

/// Is a pod's server what is wanted, even if no flag says so? Where it is the first process or that one's
/// child, in Kubernetes, and where somebody has set one of the pod's variables; not in a shell, even of a
/// container.
pub fn is_asked_for() -> bool {
    let parent = rustix::process::getppid();
    std::process::id() == 1
        || parent.is_none_or(|parent| parent.is_init())
        || std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        || options::variables().any(|name| environment::variable(name).is_some())
}

fn print_config(options: &Options) -> ExitCode {
    match files::membership(options, &Host::this()) {
        Ok(member) => {
            let kept = kept_members(options, member.as_ref()).filter(|kept| !is_copied(kept));
            let text = files::zoo_cfg(options, member.as_ref(), kept.as_ref());
            output::print(&text);
            ExitCode::SUCCESS
        }
        Err(text) => fatal(&text, 1),
    }
}

/// Makes everything that the server needs, and the command that runs it; an error with its exit code.
fn prepare(options: &Options) -> Result<Command, (String, u8)> {
    let member = files::membership(options, &Host::this()).map_err(|text| (text, 1))?;
    let mut kept = kept_members(options, member.as_ref());
    if let Some(copied) = kept.take_if(|kept| is_copied(kept)) {
        leave_original(options, &copied)?;
    }
    let zoo_cfg = files::zoo_cfg(options, member.as_ref(), kept.as_ref());
    output::print_to_stderr(&extra_settings::without_secrets(&zoo_cfg));
    outln!("Creating ZooKeeper log4j configuration");
    let mut generated = vec![
        ("zoo.cfg", zoo_cfg),
        ("log4j.properties", files::log4j_properties(&options.log_level)),
    ];
    // On the data volume, java.env would set the heap of Apache ZooKeeper after a rollback.
    if !options.reconfig {
        generated.push(("java.env", files::java_env(options)));
    }
    let user = rustix::process::geteuid().as_raw();
    let private = format!("oxkeeper-{user}-{}", options.client_port);
    let conf_dir = options.kept_conf_dir();
    // Members that change must be known after a restart: no other place will do.
    let elsewhere = if options.reconfig { Vec::new() } else { fallbacks() };
    let kept =
        files::keep(&conf_dir, &elsewhere, &private, &generated).map_err(files::unwritable)?;
    if kept.in_memory && options.reconfig {
        let text = format!(
            "--reconfig=true stores the member list in {}, which is not writable. Make the data \
             directory writable for the user that runs the server",
            conf_dir.display()
        );
        return Err((text, DATA_DIR));
    }
    if let Some(warning) = &kept.warning {
        errln!("warning: {warning}");
    }
    make_directories(options, member.as_ref())?;
    server(options, kept)
}

/// See [`files::kept_members`].
fn kept_members(options: &Options, member: Option<&Member>) -> Option<KeptMembers> {
    let member = member.filter(|_| options.reconfig)?;
    files::kept_members(&options.kept_conf_dir(), member.myid)
}

/// Whether the volume comes from another pod. Its member list then leads to the original ensemble,
/// which would take this pod for its own member.
fn is_copied(kept: &KeptMembers) -> bool {
    Host::this().is_other_pod(&kept.own_host)
}

/// Reports a copied volume, and removes a proposed member list, which names the original too.
fn leave_original(options: &Options, copied: &KeptMembers) -> Result<(), (String, u8)> {
    errln!(
        "warning: this volume comes from the pod {}. Its data is kept, and its member list is \
         replaced by the pods of this StatefulSet",
        copied.own_host.escape_debug()
    );
    let proposed = options.kept_conf_dir().join("zoo.cfg.dynamic.next");
    match fs::remove_file(&proposed) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err((format!("cannot remove {}: {error}", proposed.display()), DATA_DIR))
        }
        _ => Ok(()),
    }
}

/// Where the configuration goes if its own directory cannot be written.
fn fallbacks() -> Vec<PathBuf> {
    let temporary = std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    temporary.into_iter().chain(["/tmp".into(), "/dev/shm".into()]).collect()
}

/// Makes the directories and `myid`.
pub(crate) fn make_directories(
    options: &Options,
    member: Option<&Member>,
) -> Result<(), (String, u8)> {
    let cannot = |dir: &str, error: std::io::Error| {
        let text = format!(
            "cannot create {dir}: {error}. Make its parent directory writable for the user that \
             runs the server (in a pod, set fsGroup), or mount a volume there"
        );
        (text, DATA_DIR)
    };
    let data_dir = Path::new(&options.data_dir);
    files::make_data_dir(data_dir).map_err(|error| cannot(&options.data_dir, error))?;
    fs::create_dir_all(&options.data_log_dir)
        .map_err(|error| cannot(&options.data_log_dir, error))?;
    // The log goes to stdout: without this directory nothing is missing.
    let _ = fs::create_dir_all(&options.log_dir);
    match member {
        Some(member) => files::keep_myid(data_dir, member.myid).map_err(|text| (text, 1)),
        None => Ok(()),
    }
}

/// The command that runs the server of a pod.
fn server(options: &Options, kept: Kept) -> Result<Command, (String, u8)> {
    let in_memory = kept.in_memory;
    let mut command = command(kept, ScriptEnv::of_process(), Launcher::Pod, &[])?;
    if let Some(format) = &options.log_format {
        command.env("OXKEEPER_LOG_FORMAT", format);
    }
    if in_memory && std::env::var_os("RUST_LOG").is_none() {
        // log4j.properties, which would say it, is nowhere.
        let level = if options.log_level == "FATAL" { "ERROR" } else { &options.log_level };
        command.env("RUST_LOG", level.to_ascii_lowercase());
    }
    Ok(command)
}

/// Returns the command that runs a server with this configuration, with the JVM flags in `env` and
/// in the files beside it. `more` are further words `-Dname=value`.
fn command(
    kept: Kept,
    mut env: ScriptEnv,
    launcher: Launcher,
    more: &[String],
) -> Result<Command, (String, u8)> {
    // Kafka's scripts read no files.
    let conf_dir = kept.zoo_cfg.parent().filter(|_| !kept.in_memory && launcher != Launcher::Kafka);
    let findings = conf_dir.map(|dir| script_env::read_files(dir, &mut env)).unwrap_or_default();
    let mut flags = Flags::collect(&env, launcher);
    flags.findings.splice(0..0, findings);
    flags.report().map_err(|text| (text, CONFIG))?;
    flags.arguments.extend_from_slice(more);
    let command = server_process::command(&kept.zoo_cfg, &flags)
        .map_err(|error| (format!("cannot run the server: {error}"), 1))?;
    if let Some(memory) = kept.memory {
        // Stays open for the server, which reads it by its number.
        std::mem::forget(memory);
    }
    Ok(command)
}

/// Runs the server as a child, or becomes it.
fn run(supervisor: Option<Supervisor>, mut command: Command) -> ExitCode {
    let error = match supervisor {
        Some(supervisor) => match supervisor.run(command) {
            Ok(code) => return code.into(),
            Err(error) => error,
        },
        None => command.exec(),
    };
    fatal(&format!("cannot run the server: {error}"), 1)
}
