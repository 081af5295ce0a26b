//! `zkServer-initialize.sh`: directories for a new server. Source: `docs/spec/operations.md` 6.2.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use oxkeeper_cli_common::{errln, out, outln};
use oxkeeper_storage::{RealDisk, create_data_directory};

use crate::purge::configured;
use crate::script::Script;
use crate::script_env::shell::Purpose;

const DATA: &str = "version-2";

/// What is asked for.
#[derive(Debug, Default, PartialEq, Eq)]
struct Request {
    config: Option<String>,
    my_id: Option<String>,
    force: bool,
}

/// Does what `words` say.
pub fn main(name: &str, mut words: Vec<String>) -> ExitCode {
    let script = match Script::begin("zkServer-initialize.sh", &mut words, Purpose::Act) {
        Ok(script) => script,
        Err(text) => return fail(&text),
    };
    let request = match parse(&words) {
        Ok(request) => request,
        Err(unknown) => {
            out!("{unknown}{}", usage(name, &script.config(None)));
            return ExitCode::FAILURE;
        }
    };
    let config = request.config.as_ref().map_or_else(|| script.config(None), PathBuf::from);
    match script.require_files().and_then(|()| initialize(&config, &request)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(text) => fail(&text),
    }
}

fn fail(text: &str) -> ExitCode {
    outln!("{text}");
    ExitCode::FAILURE
}

/// `Err`: what stands before the usage.
fn parse(words: &[String]) -> Result<Request, String> {
    let mut request = Request::default();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) if !value.is_empty() => (name, Some(value.to_owned())),
            _ => (word.as_str(), None),
        };
        match name {
            "--configfile" => request.config = value.or_else(|| words.next().cloned()),
            "--myid" => request.my_id = value.or_else(|| words.next().cloned()),
            "--force" => request.force = true,
            "-h" | "--help" => return Err(String::new()),
            _ => return Err(format!("Unknown option: {word}\n")),
        }
    }
    Ok(request)
}

fn usage(name: &str, config: &Path) -> String {
    format!(
        "usage: {name} <parameters>
  Optional parameters:
     -h                                                    Display this message
     --help                                                Display this message
     --configfile={:<40} ZooKeeper config file
     --myid=#                                              Set the myid to be used, if any (1-255)
     --force                                               Force creation of the data/txnlog dirs
",
        config.display().to_string()
    )
}

/// Makes the directories, `myid` and the marker that permits an empty database.
fn initialize(config: &Path, request: &Request) -> Result<(), String> {
    if !config.exists() {
        return Err(format!("Unable to find config file at {}", config.display()));
    }
    let (log_dir, data_dir) = configured(config)
        .map_err(|_| format!("Unable to determine dataDir from {}", config.display()))?;
    let (data, log) = (data_dir.display(), log_dir.display());
    if request.force {
        outln!("Force enabled, data/txnlog directories will be re-initialized");
        clear(&data_dir, &log_dir)?;
    } else {
        let hint = "(or use --force to force re-initialization)";
        if data_dir.join(DATA).is_dir() {
            return Err(format!("ZooKeeper data directory already exists at {data} {hint}"));
        }
        if log_dir.join(DATA).is_dir() {
            return Err(format!("ZooKeeper txnlog directory already exists at {log} {hint}"));
        }
    }
    let make = || {
        for dir in [&data_dir, &log_dir] {
            create_data_directory(&dir.join(DATA))?;
            // A server looks for it beside its logs; the reference's script makes it in dataDir only.
            File::create(dir.join("initialize"))?;
        }
        match &request.my_id {
            Some(id) => fs::write(data_dir.join("myid"), format!("{id}\n")),
            None => remove(fs::remove_file(data_dir.join("myid"))),
        }
    };
    make().map_err(|error: io::Error| format!("cannot initialize {data}: {error}"))?;
    match &request.my_id {
        Some(id) => outln!("Using myid of {id}"),
        None => {
            outln!("No myid provided, be sure to specify it in {data}/myid if using non-standalone")
        }
    }
    if data_dir.join("voters").exists() {
        errln!(
            "note: {data}/voters was kept, so this member will copy the data from the other \
             members. If you are reinitializing the whole ensemble, move that file away on every \
             member."
        );
    }
    Ok(())
}

/// Removes the data, as `--force` asks for, unless a server of ours is using it.
fn clear(data_dir: &Path, log_dir: &Path) -> Result<(), String> {
    let _lock = RealDisk::open(data_dir, log_dir, true).map_err(|error| error.to_string())?;
    for dir in [data_dir, log_dir] {
        let dir = dir.join(DATA);
        remove(fs::remove_dir_all(&dir))
            .map_err(|error| format!("cannot remove {}: {error}", dir.display()))?;
    }
    Ok(())
}

/// What is not there need not be removed.
fn remove(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn options_are_those_of_the_script() {
        let request = parse(&words("--configfile=/c --myid 3 --force")).unwrap();
        assert_eq!(request.config.as_deref(), Some("/c"));
        assert_eq!((request.my_id.as_deref(), request.force), (Some("3"), true));
        assert_eq!(parse(&words("-h")).unwrap_err(), "");
        assert_eq!(parse(&words("--what")).unwrap_err(), "Unknown option: --what\n");
    }

    #[test]
    fn data_is_removed_only_if_that_is_asked_for() {
        let dir = tempfile::tempdir().unwrap();
        let (config, data, log) =
            (dir.path().join("zoo.cfg"), dir.path().join("data"), dir.path().join("log"));
        let text = format!("dataDir={}\ndataLogDir={}\n", data.display(), log.display());
        fs::write(&config, text).unwrap();
        let request = Request { my_id: Some("3".to_owned()), ..Request::default() };
        initialize(&config, &request).unwrap();
        assert_eq!(fs::read_to_string(data.join("myid")).unwrap(), "3\n");
        assert!(log.join("initialize").exists() && log.join(DATA).is_dir());

        let kept = log.join(DATA).join("log.1");
        fs::write(&kept, "x").unwrap();
        let error = initialize(&config, &request).unwrap_err();
        assert!(error.contains("data directory already exists at"), "{error}");
        assert!(kept.exists());

        let force = Request { force: true, ..Request::default() };
        let server = RealDisk::open(&data, &log, true).unwrap();
        assert!(initialize(&config, &force).unwrap_err().contains("in use"));
        assert!(kept.exists());
        drop(server);
        initialize(&config, &force).unwrap();
        assert!(!kept.exists() && log.join(DATA).is_dir() && !data.join("myid").exists());
    }
}
