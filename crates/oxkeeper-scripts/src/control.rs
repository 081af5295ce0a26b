//! `oxkeeper control`, `zkServer.sh`: starts, stops and queries the server of a configuration file.
//!
//! Source: `docs/spec/operations.md` 6.1.

mod pid_file;

use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::four_letter;
use oxkeeper_cli_common::{Failure, errln, out, outln};
use oxkeeper_client::{Access, HostPort};
use oxkeeper_common::bounded;
use oxkeeper_config::properties::{self, Property};
use rustix::process::Pid;

use self::pid_file::{is_server, read_pid, terminate, write_pid};
use crate::fatal::fatal;
use crate::flags::Flags;
use crate::script::{self, Script};
use crate::script_env::shell::Purpose;
use crate::{own_access, server_process, start};

const AFTER_HELP: &str = "\
This command replaces Apache ZooKeeper's zkServer.sh, and has the same actions and output. If \
systemd runs the server, start and stop it with systemctl instead.

Actions:
  start             Start the server in the background, with its log in $ZOO_LOG_DIR
  start-foreground  Run the server in the foreground
  stop              Stop a server that was started with `start`
  restart           Stop the server and start it again
  status            Show whether the server is serving, and its mode
  version           Show the compatible ZooKeeper version
  print-cmd         Print the command that `start` would run

The configuration is zoo.cfg, or else Kafka's zookeeper.properties, in the directory that --config \
or $ZOOCFGDIR names. The default directory is ../conf or ../etc/zookeeper relative to this program, \
then the configuration directory of a container image, and then /etc/oxkeeper. A FILE without a \
slash is relative to that directory.

The files zookeeper-env.sh, java.env and Debian's `environment` in that directory are run in \
Bash. Without Bash, each of their lines must be a literal NAME=value. The \
-Dname=value flags in SERVER_JVMFLAGS, JVMFLAGS, JAVA_OPTS, KAFKA_OPTS, EXTRA_ARGS and the JVM's \
own variables become settings of the server. If a setting cannot be applied, the server does not \
start.

Examples:
  oxkeeper control --config /etc/zookeeper/conf start
  oxkeeper control status ./zoo.cfg";

const USAGE: &str = "Usage: zkServer.sh [--config <conf-dir>] \
                     {start|start-foreground|stop|version|restart|status|print-cmd} [config file]";

const ACTIONS: [&str; 7] =
    ["start", "start-foreground", "stop", "restart", "status", "version", "print-cmd"];

/// Time in which a server that cannot start has ended.
const SETTLE: Duration = Duration::from_secs(1);
/// Time between stop and start.
const PAUSE: Duration = Duration::from_secs(3);
/// Limit of a question to the server.
const ASK: Duration = Duration::from_secs(5);

/// The verb by which `start` calls this program again to leave its terminal: not for people.
const DETACHED: &str = "run-detached";

/// Start, stop or query a server, like zkServer.sh
#[derive(Args, Debug)]
#[command(
    after_help = AFTER_HELP,
    override_usage = "oxkeeper control [--config DIR] <ACTION> [FILE]"
)]
pub struct ControlArgs {
    /// The action, and optionally --config with a directory, and a configuration file
    #[arg(value_name = "ARGUMENT", allow_hyphen_values = true, trailing_var_arg = true)]
    args: Vec<String>,
}

/// Runs `oxkeeper control`. Unlike `zkServer.sh`, it takes `--config` in any position, and fails
/// for an unknown action.
pub fn run(args: ControlArgs) -> ExitCode {
    let mut words = args.args;
    if let [verb, arguments @ .., file] = &words[..]
        && verb == DETACHED
    {
        return detached(arguments, Path::new(file));
    }
    if let Some(at) = words.iter().position(|word| word == "--config")
        && at + 1 < words.len()
    {
        words[..at + 2].rotate_right(2);
    }
    let has_config = words.first().is_some_and(|word| word == "--config");
    let what = match words.get(if has_config { 2 } else { 0 }) {
        Some(action) if ACTIONS.contains(&action.as_str()) => {
            return main(words);
        }
        Some(action) => format!("unknown action '{action}'"),
        None => "no action was given".to_owned(),
    };
    let failure = Failure::usage(what).hint(format!("Use one of: {}.", ACTIONS.join(", ")));
    errln!("{failure}");
    failure.code.into()
}

/// Runs `zkServer.sh` with these arguments.
pub(crate) fn main(mut words: Vec<String>) -> ExitCode {
    let is_alone = words == ["start-foreground"];
    let script = match Script::locate(&mut words) {
        Ok(script) => script,
        Err(text) => {
            errln!("{text}\n{USAGE}");
            return ExitCode::FAILURE;
        }
    };
    let verb = words.first().cloned().unwrap_or_default();
    let starts = matches!(verb.as_str(), "start" | "start-foreground" | "restart" | "print-cmd");
    let purpose = if starts || verb == "stop" { Purpose::Act } else { Purpose::Inspect };
    let mut script = script.run_files("zkServer.sh", &words, purpose);
    let file = script.config(words.get(1).map(String::as_str));
    if is_alone && let Some(code) = start::container::in_place_of(&file) {
        return code;
    }
    let file = match script.enter_directory(file) {
        Ok(file) => file,
        Err(error) => return fatal(&format!("cannot change the working directory: {error}"), 1),
    };
    errln!("Using config: {}", file.display());
    let sample = file.with_file_name("zoo_sample.cfg");
    if verb != "version" && !file.exists() && sample.exists() {
        errln!("That file does not exist. Create it from the sample {}", sample.display());
    }
    let control = Control::new(script, file);
    if verb != "version"
        && control.script.env.get("ZOO_DATADIR_AUTOCREATE_DISABLE").is_some()
        && !Path::new(&control.data_dir()).join("version-2").is_dir()
    {
        let dir = control.data_dir();
        outln!("ZooKeeper data directory is missing at {dir} fix the path or run initialize");
        return ExitCode::FAILURE;
    }
    // This comes before `restart` stops a server that could not be started again.
    let checked = match purpose {
        Purpose::Act if starts => control.flags.report(),
        Purpose::Act => control.script.require_files(),
        Purpose::Inspect => {
            control.script.warn_of_files();
            Ok(())
        }
    };
    if let Err(text) = checked {
        return fatal(&text, start::CONFIG);
    }
    match verb.as_str() {
        "start" => control.start(),
        "start-foreground" => control.foreground(),
        "stop" => control.stop(),
        "restart" => {
            if control.stop() != ExitCode::SUCCESS {
                return ExitCode::FAILURE;
            }
            std::thread::sleep(PAUSE);
            control.start()
        }
        "status" => control.status(),
        "version" => {
            outln!("{}", version());
            ExitCode::SUCCESS
        }
        "print-cmd" => control.print_command(),
        _ => {
            errln!("{USAGE}");
            ExitCode::SUCCESS
        }
    }
}

/// Leaves the terminal, so that closing it does not end the server, and becomes the server.
fn detached(arguments: &[String], file: &Path) -> ExitCode {
    let flags = Flags { arguments: arguments.to_vec(), ..Flags::default() };
    match rustix::process::setsid() {
        Ok(_) => exec(server_process::command(file, &flags)),
        Err(error) => fatal(&format!("cannot detach the server from the terminal: {error}"), 1),
    }
}

fn exec(server: std::io::Result<Command>) -> ExitCode {
    let error = server.map_or_else(|error| error, |mut command| command.exec());
    fatal(&format!("cannot run the server: {error}"), 1)
}

fn version() -> String {
    let version = oxkeeper_config::Compat::DEFAULT.version().replace(", built on", "");
    format!("Apache ZooKeeper, version {version}")
}

/// A server as its configuration file describes it.
struct Control {
    script: Script,
    file: PathBuf,
    /// What stands in the file; nothing if it cannot be read, which the server itself tells best.
    entries: Vec<Property>,
    /// The JVM flags for the server.
    flags: Flags,
}

impl Control {
    fn new(script: Script, file: PathBuf) -> Control {
        let entries = read(&file);
        let mut flags = script.flags(&file);
        if script.env.get("ZOO_DATADIR_AUTOCREATE_DISABLE").is_some() {
            flags.arguments.insert(0, "-Dzookeeper.datadir.autocreate=false".to_owned());
        }
        Control { script, file, entries, flags }
    }

    fn value(&self, key: &str) -> Option<&str> {
        value(&self.entries, key)
    }

    fn data_dir(&self) -> String {
        self.value("dataDir").unwrap_or_default().to_owned()
    }

    fn pid_file(&self) -> PathBuf {
        match self.script.env.get("ZOOPIDFILE") {
            Some(path) => PathBuf::from(path),
            None => Path::new(&self.data_dir()).join("zookeeper_server.pid"),
        }
    }

    /// The process in the pid file, if it is the server of this data directory.
    fn running(&self) -> Option<Pid> {
        read_pid(&self.pid_file()).filter(|pid| is_server(*pid, Path::new(&self.data_dir())))
    }

    /// Where the output of a server in the background goes.
    fn output(&self) -> PathBuf {
        let env = &self.script.env;
        let dir = env.get("ZOO_LOG_DIR").map(PathBuf::from);
        let dir = dir.unwrap_or_else(|| {
            let logs = self.script.prefix.join("logs");
            // The package's prefix is under /usr, and its user can write only to the data directory.
            let is_packaged = script::is_of_package(&self.script.conf_dir) && !logs.exists();
            self.value("dataDir").filter(|_| is_packaged).map_or(logs, PathBuf::from)
        });
        let user = env.value("USER");
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        dir.join(format!("zookeeper-{user}-server-{host}.out"))
    }

    fn server(&self) -> std::io::Result<Command> {
        server_process::command(&self.file, &self.flags)
    }

    fn start(&self) -> ExitCode {
        out!("Starting zookeeper ... ");
        let pid_file = self.pid_file();
        // Of two starts at once, the one that fails must not replace the pid of the other. If the
        // file cannot be opened, the server reports that.
        let _lock = fs::File::open(&self.file).and_then(|file| file.lock().map(|()| file));
        if let Some(pid) = self.running() {
            outln!("already running as process {}.", pid.as_raw_nonzero());
            return ExitCode::FAILURE;
        }
        let mut child = match self.spawn() {
            Ok(child) => child,
            Err(error) => {
                outln!("SERVER DID NOT START");
                errln!("error: cannot start the server: {error}");
                return ExitCode::FAILURE;
            }
        };
        if let Err(error) = write_pid(&pid_file, child.id()) {
            outln!("FAILED TO WRITE PID");
            errln!("error: cannot write the pid file {}: {error}", pid_file.display());
            return ExitCode::FAILURE;
        }
        std::thread::sleep(SETTLE);
        match child.try_wait() {
            Ok(None) => {
                outln!("STARTED");
                ExitCode::SUCCESS
            }
            _ => {
                let _ = fs::remove_file(&pid_file);
                outln!("FAILED TO START");
                errln!("The server exited during startup. Its log is {}", self.output().display());
                ExitCode::FAILURE
            }
        }
    }

    /// Starts the server in the background, by way of this program.
    fn spawn(&self) -> std::io::Result<Child> {
        let output = self.output();
        let log = output.parent().map_or(Ok(()), fs::create_dir_all);
        let log = log.and_then(|()| create_output(&output)).map_err(|error| {
            std::io::Error::other(format!(
                "cannot create its log {}: {error}. Set ZOO_LOG_DIR to a writable directory",
                output.display()
            ))
        })?;
        // A full log disk must not keep the server from starting.
        let _ = self.flags.findings.iter().try_for_each(|finding| writeln!(&log, "{finding}"));
        let errors = log.try_clone()?;
        let mut command = Command::new(std::env::current_exe()?);
        server_process::set_environment(&mut command, &self.flags);
        command
            .arg0("oxkeeper")
            .args(["control", DETACHED])
            .args(&self.flags.arguments)
            .arg(std::path::absolute(&self.file)?)
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .spawn()
    }

    fn foreground(&self) -> ExitCode {
        if self.script.env.get("ZOO_NOEXEC").is_none() {
            return exec(self.server());
        }
        match self.server().and_then(|mut command| command.status()) {
            Ok(status) => {
                use std::os::unix::process::ExitStatusExt;
                let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
                code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1).into()
            }
            Err(error) => fatal(&format!("cannot run the server: {error}"), 1),
        }
    }

    fn stop(&self) -> ExitCode {
        out!("Stopping zookeeper ... ");
        let pid_file = self.pid_file();
        if !pid_file.is_file() {
            outln!("no zookeeper to stop (could not find file {})", pid_file.display());
            if script::is_of_package(&self.script.conf_dir) {
                errln!("If systemd runs the server, stop it with `systemctl stop oxkeeper`.");
            }
            return ExitCode::SUCCESS;
        }
        let running = self.running();
        if let Some(Err(why)) = running.map(|pid| terminate(pid, Path::new(&self.data_dir()))) {
            outln!("FAILED TO STOP");
            errln!("error: {why}");
            return ExitCode::FAILURE;
        }
        if let Err(error) = fs::remove_file(&pid_file) {
            errln!("warning: cannot remove the pid file {}: {error}", pid_file.display());
        }
        match running {
            Some(_) => outln!("STOPPED"),
            None => outln!("no zookeeper to stop ({} names no running server)", pid_file.display()),
        }
        ExitCode::SUCCESS
    }

    fn print_command(&self) -> ExitCode {
        match self.server() {
            Ok(command) => {
                let line = server_process::line(&command);
                outln!("{line} > {} 2>&1 < /dev/null", self.output().display());
                ExitCode::SUCCESS
            }
            Err(error) => fatal(&format!("cannot find the path of this program: {error}"), 1),
        }
    }

    fn status(&self) -> ExitCode {
        let plain = self.client_port();
        let is_tls = plain.is_none();
        if is_tls {
            outln!("Client port not found. Looking for secureClientPort in the static config.");
        }
        let Some((address, port)) = plain.or_else(|| self.secure_client_port()) else {
            errln!("{}", self.why_no_port());
            return ExitCode::FAILURE;
        };
        outln!("Client port found: {port}. Client address: {address}. Client SSL: {is_tls}.");
        let access = match is_tls {
            true => own_access::of_server(&self.entries, &self.flags.properties()),
            false => Ok(Access::default()),
        };
        let access = match access {
            Ok(access) => access,
            Err(failure) => {
                errln!("{failure}");
                return ExitCode::FAILURE;
            }
        };
        let answer = reachable(&address, &port)
            .and_then(|server| four_letter::ask(&access, &server, "srvr", ASK).ok())
            .unwrap_or_default();
        match four_letter::mode(&answer) {
            Some(mode) => {
                outln!("Mode: {mode}");
                ExitCode::SUCCESS
            }
            None => {
                outln!("Error contacting service. It is probably not running.");
                ExitCode::FAILURE
            }
        }
    }

    /// Returns the reason why no client port was found, which may be a file that cannot be read.
    fn why_no_port(&self) -> String {
        let dynamic = self.value("dynamicConfigFile").map(Path::new);
        let unreadable = [Some(&*self.file), dynamic]
            .into_iter()
            .flatten()
            .find_map(|file| try_read(file).err());
        unreadable
            .or_else(|| start::data::read_myid(Path::new(&self.data_dir())).err())
            .unwrap_or_else(|| {
                format!(
                    "{} names no client port. Set clientPort or secureClientPort",
                    self.file.display()
                )
            })
    }

    fn secure_client_port(&self) -> Option<(String, String)> {
        let address = self.value("secureClientPortAddress").unwrap_or("localhost");
        Some((address.to_owned(), self.value("secureClientPort")?.to_owned()))
    }

    /// Address and port of the plain client port: from the file, or from this server's line in it, or
    /// in the dynamic file.
    fn client_port(&self) -> Option<(String, String)> {
        if let Some(port) = self.value("clientPort") {
            let address = self.value("clientPortAddress").unwrap_or("localhost");
            return Some((address.to_owned(), port.to_owned()));
        }
        let myid = start::data::read_myid(Path::new(&self.data_dir())).ok()??;
        let key = format!("server.{myid}");
        let entries = with_members(self.entries.clone());
        let line = value(&entries, &key)?;
        let client = line.split_once(';')?.1;
        Some(match client.rsplit_once(':') {
            Some((address, port)) => (address.to_owned(), port.to_owned()),
            None => ("localhost".to_owned(), client.to_owned()),
        })
    }
}

/// Where to ask a server that listens on `address`.
fn reachable(address: &str, port: &str) -> Option<HostPort> {
    let host = match address.trim_matches(['[', ']']) {
        "0.0.0.0" | "::" | "*" => "localhost",
        host => host,
    };
    Some(HostPort { host: host.to_owned(), port: port.parse().ok()? })
}

/// What stands in a configuration file; nothing if it cannot be read.
pub(crate) fn read(file: &Path) -> Vec<Property> {
    try_read(file).unwrap_or_default()
}

/// Returns the entries of a configuration file, or a message that names the file and the cause.
pub(super) fn try_read(file: &Path) -> Result<Vec<Property>, String> {
    let failed = |error: &dyn std::fmt::Display| format!("cannot read {}: {error}", file.display());
    let bytes = bounded::read(file).map_err(|error| failed(&error))?;
    properties::parse_file(&bytes).map_err(|error| failed(&error))
}

/// A configuration with its dynamic file, where the members may stand.
pub(super) fn with_members(mut entries: Vec<Property>) -> Vec<Property> {
    let dynamic = value(&entries, "dynamicConfigFile").map(|path| read(Path::new(path)));
    entries.extend(dynamic.unwrap_or_default());
    entries
}

/// The value of a key, the last if there are several.
pub(super) fn value<'a>(entries: &'a [Property], key: &str) -> Option<&'a str> {
    let found = entries.iter().rev().find(|entry| entry.key == key)?;
    Some(found.value.as_str()).filter(|value| !value.is_empty())
}

/// Creates or empties the `.out` file of a server. It is opened for appending, because otherwise
/// the next write after logrotate's `copytruncate` would restore its size.
pub(crate) fn create_output(path: &Path) -> std::io::Result<fs::File> {
    let append = rustix::fs::OFlags::APPEND.bits() as i32;
    fs::File::options().write(true).create(true).truncate(true).custom_flags(append).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn control(text: &str) -> (tempfile::TempDir, Control) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("zoo.cfg");
        fs::write(&file, format!("dataDir={}\n{text}", dir.path().display())).unwrap();
        let script = Script {
            conf_dir: dir.path().to_owned(),
            prefix: dir.path().to_owned(),
            env: Default::default(),
            findings: Vec::new(),
        };
        let control = Control::new(script, file);
        (dir, control)
    }

    #[test]
    fn the_client_port_is_found_wherever_it_stands() {
        let found = |text: &str| {
            let (dir, control) = control(text);
            fs::write(dir.path().join("myid"), "\u{feff}2\r\n").unwrap();
            control.client_port()
        };
        let pair = |address: &str, port: &str| Some((address.to_owned(), port.to_owned()));
        assert_eq!(found("clientPort=5\n"), pair("localhost", "5"));
        assert_eq!(found("clientPort=5\nclientPortAddress=::1\n"), pair("::1", "5"));
        let line = "server.2=h:1:2:participant;";
        assert_eq!(found(&format!("{line}7\n")), pair("localhost", "7"));
        assert_eq!(found(&format!("{line}0.0.0.0:7\n")), pair("0.0.0.0", "7"));
        assert_eq!(found(&format!("{line}[::1]:7\n")), pair("[::1]", "7"));
        assert_eq!(found("server.1=h:1:2;7\n"), None);
        let dynamic = tempfile::NamedTempFile::new().unwrap();
        fs::write(dynamic.path(), format!("{line}8\n")).unwrap();
        let text = format!("dynamicConfigFile={}\n", dynamic.path().display());
        assert_eq!(found(&text), pair("localhost", "8"));
    }

    #[test]
    fn a_file_that_hides_the_client_port_is_named() {
        let (dir, control) = control("server.2=h:1:2;7\n");
        assert!(control.why_no_port().contains("names no client port"));
        fs::write(dir.path().join("myid"), "").unwrap();
        assert!(control.why_no_port().contains("the file is empty"));
        fs::write(&control.file, b"a\0\0\0").unwrap();
        assert!(control.why_no_port().contains("UTF-32"));
    }

    #[test]
    fn the_version_begins_as_tools_expect_it() {
        assert!(version().starts_with("Apache ZooKeeper, version 3.9.5"), "{}", version());
        assert!(!version().contains("built on"));
    }
}
