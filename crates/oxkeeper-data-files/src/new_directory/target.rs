//! Finds out whether a data directory may be restored into.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};

use oxkeeper_storage::names;
use oxkeeper_storage::real_disk::is_locked;

use crate::scratch::VERSION;
use crate::text::shell_word;
use oxkeeper_common::Error;

/// The directory in which the files are built. A server ignores it.
pub const STAGING: &str = ".oxkeeper-restore";
/// The file that a running Oxkeeper server has locked.
const LOCK: &str = ".oxkeeper.lock";
/// Names in any directory that say nothing about its contents.
const IGNORED: [&str; 3] = ["lost+found", STAGING, LOCK];
/// Entries that a dataDir may have before the first start of its server, or after its `version-2`
/// was renamed. The manual suggests `extracted` for history that was set aside.
const SETUP_FILES: [&str; 5] =
    ["myid", "initialize", "zookeeper_server.pid", "voters", "extracted"];

/// The directories of the server that will start from the restore.
#[derive(Debug)]
pub struct Target {
    /// Its dataDir, as an absolute path.
    pub data_dir: PathBuf,
    /// Its dataLogDir, if that is known and is another directory.
    pub log_dir: Option<PathBuf>,
    /// Whether `--config` names `data_dir` as the dataDir.
    pub is_configured: bool,
}

/// Why a directory is not restored into.
#[derive(Debug)]
pub enum Obstacle {
    /// A running server has locked this directory.
    Locked(PathBuf),
    /// This directory holds a server's files, which have these names.
    Data(PathBuf, Vec<String>),
    /// The `version-2` of the dataLogDir holds these files.
    Logs(PathBuf, Vec<String>),
    /// The dataDir holds other files, so it may have been named by mistake.
    Foreign(PathBuf, Vec<String>),
}

impl Target {
    /// Resolves `--to` and `--log-dir`. `configured` has the dataDir and dataLogDir of `--config`,
    /// which count only if `--to` names one of them.
    pub fn new(
        to: &Path,
        log_dir: Option<&Path>,
        configured: Option<(PathBuf, PathBuf)>,
    ) -> Result<Target, Error> {
        let data_dir = server_directory(to)?;
        let mut log_dir = log_dir.map(server_directory).transpose()?;
        let is_configured = configured.as_ref().is_some_and(|(data, _)| is_same(&data_dir, data));
        if let Some((data, logs)) = configured.filter(|_| log_dir.is_none()) {
            if is_configured {
                log_dir = Some(logs);
            } else if is_same(&data_dir, &logs) {
                let what = format!("{} is the dataLogDir of the server", data_dir.display());
                return Err(Error::invalid(what).hint(format!(
                    "A server looks for snapshots in its dataDir. Use --to {}.",
                    shell_word(&data)
                )));
            }
        }
        let log_dir = log_dir.filter(|logs| !is_same(logs, &data_dir));
        Ok(Target { data_dir, log_dir, is_configured })
    }

    /// The directory that receives the files.
    pub fn files(&self) -> PathBuf {
        self.data_dir.join(VERSION)
    }

    /// Whether the directory belongs to a member of an ensemble, and not to a copy for inspection.
    pub fn is_member(&self) -> bool {
        self.data_dir.join("myid").exists()
    }

    /// Returns the first reason not to restore, in the order of [`Obstacle`].
    pub fn obstacle(&self) -> Result<Option<Obstacle>, Error> {
        let files = self.files();
        let logs = self.log_dir.as_ref().map(|logs| logs.join(VERSION));
        let locked = [&files, &self.data_dir].into_iter().chain(&logs).find(|it| is_locked(it));
        if let Some(directory) = locked {
            return Ok(Some(Obstacle::Locked(directory.clone())));
        }
        let mut top = entries(&self.data_dir)?;
        let found = entries(&files)?;
        if !found.is_empty() {
            return Ok(Some(Obstacle::Data(files, found)));
        }
        // The user may have named the directory that a link `version-2` points to.
        if top.iter().any(|name| names::snapshot_zxid(name).or(names::log_zxid(name)).is_some()) {
            return Ok(Some(Obstacle::Data(self.data_dir.clone(), top)));
        }
        if let Some(logs) = logs {
            let found = entries(&logs)?;
            if !found.is_empty() {
                return Ok(Some(Obstacle::Logs(logs, found)));
            }
        }
        // A server ignores other files. They matter only as a sign that `--to` is a mistake.
        let is_data_dir = self.is_member() || top.iter().any(|name| name.starts_with(VERSION));
        top.retain(|name| !self.is_configured && !self.is_harmless(name));
        if is_data_dir {
            // A subdirectory with data may be a dataLogDir that the command was not told of.
            let has_data = |name: &String| {
                entries(&self.data_dir.join(name).join(VERSION)).is_ok_and(|it| !it.is_empty())
            };
            top.retain(|name| self.log_dir.is_none() && has_data(name));
        }
        Ok((!top.is_empty()).then(|| Obstacle::Foreign(self.data_dir.clone(), top)))
    }

    /// Whether the dataDir may have the entry `name`.
    fn is_harmless(&self, name: &str) -> bool {
        let path = self.data_dir.join(name);
        // `version-2.1767225600` is old data that the operator has moved out of the server's sight.
        name.starts_with(VERSION)
            || SETUP_FILES.contains(&name)
            || name.starts_with("zoo.cfg")
            // The packages make the dataDir the home of the server's user.
            || name.starts_with('.')
            || name.starts_with("audit.log")
            || name.starts_with("recover-copy-")
            || self.log_dir.as_ref().is_some_and(|logs| is_same(logs, &path))
            || is_empty_layout(&path)
    }
}

impl Obstacle {
    /// The directory in which a server has run before, if that is the obstacle.
    pub fn server_directory(&self) -> Option<&Path> {
        match self {
            Obstacle::Locked(found) | Obstacle::Data(found, _) | Obstacle::Logs(found, _) => {
                Some(found)
            }
            Obstacle::Foreign(..) => None,
        }
    }
}

impl From<Obstacle> for Error {
    fn from(obstacle: Obstacle) -> Error {
        let rename = |directory: &Path| {
            format!(
                "Stop the server and rename the directory, then repeat the command:\n\
                 mv {0} {0}.$(date +%s)",
                shell_word(directory)
            )
        };
        let (what, hint) = match obstacle {
            Obstacle::Locked(directory) => (
                format!("{} is in use by a running server", directory.display()),
                "Stop that server and rename the directory, or restore into another one.".into(),
            ),
            Obstacle::Data(directory, names) => (
                format!("{} already holds data: {}", directory.display(), listed(&names)),
                format!("Existing data is never replaced. {}", rename(&directory)),
            ),
            Obstacle::Logs(directory, names) => (
                format!("the log directory {} holds data: {}", directory.display(), listed(&names)),
                format!(
                    "The server would read these logs together with the restored snapshot. {}",
                    rename(&directory)
                ),
            ),
            Obstacle::Foreign(directory, names) => (
                format!("{} is not empty: it holds {}", directory.display(), listed(&names)),
                "If this is the server's dataDir, add --config with its zoo.cfg. Otherwise give \
                 --to a new or empty directory."
                    .into(),
            ),
        };
        Error::failed(what).hint(hint)
    }
}

/// The dataDir or dataLogDir that `named` means: itself, or its parent if it is a `version-2`.
pub fn server_directory(named: &Path) -> Result<PathBuf, Error> {
    let invalid = |why: &dyn std::fmt::Display| {
        Error::invalid(format!("cannot use '{}' as a directory: {why}", named.display()))
    };
    let path = std::path::absolute(named).map_err(|error| invalid(&error))?;
    let path: PathBuf = path.components().collect();
    let real = path.canonicalize();
    // Creating the missing part would give the path a meaning that was never examined.
    if real.is_err() && path.components().any(|part| part == Component::ParentDir) {
        let existing = path.ancestors().find(|ancestor| ancestor.exists()).unwrap_or(&path);
        let rest = path.strip_prefix(existing).unwrap_or(&path);
        if rest.components().any(|part| part == Component::ParentDir) {
            return Err(invalid(&"'..' follows a directory that does not exist"));
        }
    }
    let mut spellings = [Some(&path), real.as_ref().ok()].into_iter().flatten();
    let parent = spellings.find(|path| path.ends_with(VERSION)).and_then(|path| path.parent());
    Ok(parent.unwrap_or(&path).to_owned())
}

fn is_same(one: &Path, other: &Path) -> bool {
    let real = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path)).ok();
    real(one).is_some_and(|one| Some(one) == real(other))
}

/// Whether `path` is a directory with no more than an empty `version-2`, such as a new dataLogDir.
fn is_empty_layout(path: &Path) -> bool {
    entries(path).is_ok_and(|names| names.iter().all(|name| name == VERSION))
        && entries(&path.join(VERSION)).is_ok_and(|names| names.is_empty())
}

/// The sorted names in `directory`, except the [`IGNORED`] ones. A missing directory has none.
pub(super) fn entries(directory: &Path) -> Result<Vec<String>, Error> {
    let read = fs::read_dir(directory).and_then(|entries| {
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect::<io::Result<Vec<_>>>()
    });
    match read {
        Ok(mut names) => {
            names.retain(|name| !IGNORED.contains(&name.as_str()));
            names.sort();
            Ok(names)
        }
        Err(error) if error.kind() == ErrorKind::NotFound && !directory.is_symlink() => {
            Ok(Vec::new())
        }
        Err(error) => Err(Error::failed(format!(
            "cannot read the directory {}: {error}",
            directory.display()
        ))
        .hint("Check the path, and that its volume is mounted and readable by this user.")),
    }
}

fn listed(names: &[String]) -> String {
    const SHOWN: usize = 4;
    let first = names.iter().take(SHOWN).map(|name| oxkeeper_common::escape::field(name));
    let first = first.collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(SHOWN) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
