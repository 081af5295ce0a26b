//! `oxkeeper purge`, `zkCleanup.sh`: removes old snapshots and logs. Source:
//! `docs/spec/operations.md` 6.2.

use std::collections::BTreeMap;
use std::fs;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::UNIX_EPOCH;

use clap::Args;
use oxkeeper_cli_common::output;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, errln, outln};
use oxkeeper_common::bounded;
use oxkeeper_config::properties;
use oxkeeper_host::units::plain_count;
use oxkeeper_storage::purge::MIN_RETAIN;
use oxkeeper_storage::{Dir, Disk, RealDisk, names};
use serde_json::json;

use crate::script::{PACKAGE_CONF_DIR, Script};
use crate::script_env::shell::Purpose;

const AFTER_HELP: &str = "\
The command keeps the newest COUNT snapshots and the transaction logs that they need, and prints \
the files that it removes. It also keeps the newest snapshot whose checksums are correct, and \
removes nothing if there is none. It is safe to run while the server is running.

Without directories or --config, it looks for zoo.cfg where `oxkeeper control` does, and then in \
the current directory, ./conf, /etc/zookeeper/conf and /etc/zookeeper. /etc/oxkeeper comes last.

To let the server purge automatically, set autopurge.purgeInterval and autopurge.snapRetainCount.

Examples:
  oxkeeper purge -n 3
  oxkeeper purge -n 3 --config /etc/oxkeeper/zoo.cfg
  oxkeeper purge -n 5 /var/lib/zookeeper/log /var/lib/zookeeper/data";

/// Where zoo.cfg is looked for if the scripts' own search finds none, or only that of the package.
const USUAL_CONFIGS: [&str; 4] =
    ["zoo.cfg", "conf/zoo.cfg", "/etc/zookeeper/conf/zoo.cfg", "/etc/zookeeper/zoo.cfg"];

const CONFIG_IGNORED: &str =
    "warning: --config is ignored, because the command line names the directories";

const USAGE: &str = "\
Usage: zkCleanup.sh [--config <conf-dir>] [dataLogDir [snapDir]] -n count
  dataLogDir  directory of the transaction logs, as in zoo.cfg
  snapDir     directory of the snapshots, as in zoo.cfg
  count       how many snapshots to keep, at least 3";

/// Remove old snapshots and transaction logs, like zkCleanup.sh
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct PurgeArgs {
    /// Number of snapshots to keep, at least 3
    #[arg(short = 'n', long, value_parser = parse_count, allow_negative_numbers = true)]
    count: usize,
    /// The server's zoo.cfg, or the directory that contains it
    #[arg(long, value_name = "PATH")]
    config: Option<String>,
    /// The server's dataLogDir, or its dataDir if it has no dataLogDir [default: from zoo.cfg]
    #[arg(value_name = "DATA_LOG_DIR")]
    log_dir: Option<PathBuf>,
    /// The server's dataDir, which has the snapshots [default: DATA_LOG_DIR]
    #[arg(value_name = "DATA_DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

fn parse_count(text: &str) -> Result<usize, String> {
    let count = text.trim().parse().ok().filter(|count| *count >= MIN_RETAIN);
    count.ok_or_else(|| format!("must be a whole number of at least {MIN_RETAIN}"))
}

/// Runs `oxkeeper purge`.
pub fn run(args: PurgeArgs) -> ExitCode {
    crate::links::end(purge_and_print(args))
}

fn purge_and_print(args: PurgeArgs) -> Result<(), Failure> {
    let (log_dir, data_dir) = match args.log_dir {
        Some(log_dir) => {
            if args.config.is_some() {
                errln!("{CONFIG_IGNORED}");
            }
            (log_dir.clone(), args.data_dir.unwrap_or(log_dir))
        }
        None => {
            let mut words = args.config.map_or_else(Vec::new, |path| vec!["--config".into(), path]);
            let is_named = names_config(&words);
            let script =
                Script::begin("zkCleanup.sh", &mut words, Purpose::Act).map_err(Failure::usage)?;
            let file = find_config(&script, is_named);
            file.and_then(|file| configured(&file)).map_err(Failure::new)?
        }
    };
    let request = Request { log_dir, data_dir, keep: args.count };
    let activity = Activity::start("Verifying the newest snapshot and removing old files");
    let removed = purge(&request, true).map_err(|error| {
        Failure::new(format!("cannot purge {}: {error}", request.data_dir.display())).hint(
            "Check that the directories are the server's dataLogDir and dataDir, which contain \
             version-2, and that this user may write to them.",
        )
    })?;
    drop(activity);
    if args.output.is_json() {
        let paths = |files: &[RemovedFile]| -> Vec<String> {
            files.iter().map(|file| file.path.display().to_string()).collect()
        };
        output::print_verbatim(&output::json(&json!({
            "data_dir": request.data_dir.display().to_string(),
            "data_log_dir": request.log_dir.display().to_string(),
            "removed_snapshots": paths(&removed.snapshots),
            "removed_logs": paths(&removed.logs),
        })));
        return Ok(());
    }
    removed.print();
    // Scripts get one line per file, and a cron job that removes nothing stays silent.
    if std::io::stdout().is_terminal() {
        let (snapshots, logs) = (removed.snapshots.len(), removed.logs.len());
        outln!(
            "Removed {} from {} and {} from {}.",
            plain_count(snapshots, "snapshot"),
            request.data_dir.display(),
            plain_count(logs, "transaction log"),
            request.log_dir.display()
        );
    }
    Ok(())
}

/// `zkCleanup.sh …`. It makes only the quick check of snapshots, as Apache ZooKeeper's script does.
pub(crate) fn main(mut words: Vec<String>) -> ExitCode {
    let is_named = names_config(&words);
    let request = Script::begin("zkCleanup.sh", &mut words, Purpose::Act)
        .and_then(|script| parse(&words, || configured(&find_config(&script, is_named)?)));
    let removed = request.inspect_err(|_| outln!("{USAGE}")).and_then(|it| purge(&it, false));
    match removed {
        Ok(removed) => {
            removed.print();
            ExitCode::SUCCESS
        }
        Err(text) => {
            errln!("{text}");
            ExitCode::FAILURE
        }
    }
}

/// Do the arguments or the environment say where the configuration is?
fn names_config(words: &[String]) -> bool {
    words.first().is_some_and(|word| word == "--config")
        || ["ZOOCFGDIR", "ZOOCFG"].iter().any(|name| std::env::var_os(name).is_some())
}

/// Finds zoo.cfg. If the user has named a location, no other one is tried.
fn find_config(script: &Script, is_named: bool) -> Result<PathBuf, String> {
    if script.conf_dir.is_file() {
        return Ok(script.conf_dir.clone());
    }
    script.require_files()?;
    let file = script.config(None);
    // Installing the package must not redirect an existing cron job to another server's data.
    let is_of_package = script.conf_dir == Path::new(PACKAGE_CONF_DIR);
    if is_named || file.exists() && !is_of_package {
        return Ok(file);
    }
    match USUAL_CONFIGS.iter().map(PathBuf::from).find(|file| file.is_file()) {
        Some(usual) if is_of_package && usual.is_absolute() => {
            errln!(
                "note: using {}, not {}. Choose the configuration with --config",
                usual.display(),
                file.display()
            );
            Ok(usual)
        }
        Some(usual) => Ok(usual),
        None if is_of_package => Ok(file),
        None => Err(format!(
            "cannot find zoo.cfg: {} does not exist, and there is none in the current directory \
             or in /etc/zookeeper. Name the file with --config, or name the data directories",
            file.display()
        )),
    }
}

/// The directories to purge, and the number of snapshots to keep.
#[derive(Debug, PartialEq)]
struct Request {
    log_dir: PathBuf,
    data_dir: PathBuf,
    keep: usize,
}

/// Parses the arguments of `zkCleanup.sh`, with the messages of Apache ZooKeeper.
fn parse(
    words: &[String],
    configured: impl FnOnce() -> Result<(PathBuf, PathBuf), String>,
) -> Result<Request, String> {
    let Some((dirs, [flag, count])) = words.split_last_chunk::<2>() else {
        return Err(
            "the last two arguments must be -n and the number of snapshots to keep".to_owned()
        );
    };
    if flag != "-n" {
        return Err(
            "the last two arguments must be -n and the number of snapshots to keep".to_owned()
        );
    }
    let number: i32 =
        count.trim().parse().map_err(|_| format!("'{count}' can not be parsed to integer."))?;
    let keep = usize::try_from(number).ok().filter(|keep| *keep >= MIN_RETAIN);
    let keep = keep.ok_or("count should be greater than or equal to 3")?;
    let (log_dir, data_dir) = match dirs {
        [] => configured()?,
        [both] => (both.into(), both.into()),
        [log_dir, data_dir] => (log_dir.into(), data_dir.into()),
        _ => return Err("too many directories: give at most dataLogDir and snapDir".to_owned()),
    };
    Ok(Request { log_dir, data_dir, keep })
}

/// The directories that a configuration file names: of logs, of snapshots.
pub(super) fn configured(file: &Path) -> Result<(PathBuf, PathBuf), String> {
    let shown = file.display();
    let text = bounded::read(file).map_err(|error| format!("cannot read {shown}: {error}"))?;
    let entries = properties::parse_file(&text).map_err(|error| format!("{shown}: {error}"))?;
    let value = |key: &str| {
        let found = entries.iter().rev().find(|entry| entry.key == key && !entry.value.is_empty());
        found.map(|entry| PathBuf::from(&entry.value))
    };
    let data_dir = value("dataDir").ok_or_else(|| format!("{shown} does not set dataDir"))?;
    Ok((value("dataLogDir").unwrap_or_else(|| data_dir.clone()), data_dir))
}

/// The files that a purge has removed.
struct Removed {
    snapshots: Vec<RemovedFile>,
    logs: Vec<RemovedFile>,
}

struct RemovedFile {
    path: PathBuf,
    /// The time of its last change, formatted by [`medium_date`].
    date: String,
}

impl Removed {
    /// Prints one line per file, as Apache ZooKeeper does.
    fn print(&self) {
        for RemovedFile { path, date } in self.snapshots.iter().chain(&self.logs) {
            outln!("Removing file: {date}\t{}", path.display());
        }
    }
}

/// Removes the old files. With `verify`, it also keeps the newest snapshot whose checksums are
/// correct.
fn purge(request: &Request, verify: bool) -> Result<Removed, String> {
    let (data, log) = (request.data_dir.join("version-2"), request.log_dir.join("version-2"));
    let times = [dates(&data), dates(&log)];
    // Without a lock: a server may hold it, and never needs what is removed.
    let disk = RealDisk::open_unlocked(&request.data_dir, &request.log_dir)
        .map_err(|error| error.to_string())?;
    check_directories(&disk)?;
    let purged = match verify {
        true => oxkeeper_storage::purge_verified(
            &disk,
            request.keep,
            oxkeeper_data_files::MAX_RECORD_BYTES,
        ),
        false => oxkeeper_storage::purge(&disk, request.keep),
    };
    let purged = purged.map_err(|error| error.to_string())?;
    let files = |dir: &Path, times: &BTreeMap<String, String>, names: &[String]| {
        let date = |name: &String| times.get(name).cloned().unwrap_or_default();
        names.iter().map(|name| RemovedFile { path: dir.join(name), date: date(name) }).collect()
    };
    Ok(Removed {
        snapshots: files(&data, &times[0], &purged.snapshots),
        logs: files(&log, &times[1], &purged.logs),
    })
}

/// Refuses directories that a server would refuse: they are swapped or belong to different servers,
/// so the snapshots do not show which logs are still needed. Warns if there is no snapshot.
fn check_directories(disk: &RealDisk) -> Result<(), String> {
    let find = |place, is_wanted: fn(&str) -> bool| {
        let names = disk.list(place).map_err(|error| error.to_string())?;
        let name = names.into_iter().find(|name| is_wanted(name));
        Ok::<_, String>(name.map(|name| disk.path(place, &name)))
    };
    if !disk.one_directory() {
        let log = find(Dir::Snapshots, |name| name.starts_with("log."))?;
        let snapshot = find(Dir::Logs, |name| name.starts_with("snapshot."))?;
        let log = log.map(|path| format!("the snapshot directory contains the log {path}"));
        let snapshot =
            snapshot.map(|path| format!("the log directory contains the snapshot {path}"));
        if let Some(what) = log.or(snapshot) {
            return Err(format!(
                "{what}, so nothing was removed. Name the dataLogDir first and the dataDir second, \
                 both of the same server"
            ));
        }
    }
    if find(Dir::Snapshots, |name| names::snapshot_zxid(name).is_some())?.is_none() {
        errln!(
            "warning: {} has no snapshot, so nothing can be removed. If the server has a \
             dataLogDir, name it first and the dataDir second",
            disk.path(Dir::Snapshots, "")
        );
    }
    Ok(())
}

/// When the files of a directory were last changed.
fn dates(dir: &Path) -> BTreeMap<String, String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let dated = entries.filter_map(|entry| {
        let changed = entry.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
        let ms = i64::try_from(changed.as_millis()).ok()?;
        Some((entry.file_name().into_string().ok()?, medium_date(ms)))
    });
    dated.collect()
}

/// A date as `Nov 23, 2026, 4:45:50 PM`, in UTC. `ms` counts from 1970.
fn medium_date(ms: i64) -> String {
    let long = oxkeeper_shell::date(ms);
    let words: Vec<_> = long.split_whitespace().collect();
    let [_, month, day, clock, _, year] = words[..] else { return long };
    let (hour, rest) = clock.split_once(':').unwrap_or((clock, ""));
    let hour: u8 = hour.parse().unwrap_or(0);
    let half = if hour < 12 { "AM" } else { "PM" };
    let hour = match hour % 12 {
        0 => 12,
        hour => hour,
    };
    format!("{month} {}, {year}, {hour}:{rest} {half}", day.trim_start_matches('0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(words: &[&str]) -> Result<Request, String> {
        let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
        parse(&words, || Ok(("/log".into(), "/data".into())))
    }

    #[test]
    fn directories_come_from_the_command_line_or_the_configuration() {
        let dirs = |words: &[&str]| {
            let found = request(words).unwrap();
            (found.log_dir.display().to_string(), found.data_dir.display().to_string(), found.keep)
        };
        let expected = |log: &str, data: &str, keep| (log.to_owned(), data.to_owned(), keep);
        assert_eq!(dirs(&["-n", "4"]), expected("/log", "/data", 4));
        assert_eq!(dirs(&["/a", "-n", "3"]), expected("/a", "/a", 3));
        assert_eq!(dirs(&["/a", "/b", "-n", "3"]), expected("/a", "/b", 3));
    }

    #[test]
    fn wrong_counts_are_told_as_the_reference_does() {
        let low = "count should be greater than or equal to 3";
        assert_eq!(request(&["-n", "2"]).unwrap_err(), low);
        assert_eq!(request(&["-n", "-5"]).unwrap_err(), low);
        assert_eq!(request(&["-n", "x"]).unwrap_err(), "'x' can not be parsed to integer.");
        assert!(request(&[]).is_err() && request(&["-n"]).is_err() && request(&["3"]).is_err());
    }

    #[test]
    fn dates_are_short_ones_of_the_united_states() {
        assert_eq!(medium_date(1_795_452_350_000), "Nov 23, 2026, 4:45:50 PM");
        assert_eq!(medium_date(0), "Jan 1, 1970, 12:00:00 AM");
    }
}
