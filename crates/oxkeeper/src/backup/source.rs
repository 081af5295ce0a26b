//! The sources of the `snapshot` commands: a snapshot file, a data directory or a backup.
//!
//! A snapshot that no transaction follows is streamed. Anything else is built in memory by
//! [`point_in_time::read`].

use std::path::{Path, PathBuf};

use clap::Args;
use oxkeeper_backup::select::Refusal;
use oxkeeper_cli_common::point_in_time::{TimeOrZxid, with_local_time};
use oxkeeper_cli_common::time::iso;
use oxkeeper_cli_common::{Activity, Failure, Verdict, errln};
use oxkeeper_data_files::files::Kind;
use oxkeeper_data_files::point_in_time::{
    self, Files, Position, ReadError, ReadOptions, Source, TreeAt, Until,
};
use oxkeeper_data_files::snapshot::{Damage, Input};
use oxkeeper_host::units::count;

use crate::backup::store::{StoreArgs, describe, state_at};

/// The flags that select the point and the subtree to read.
#[derive(Args, Clone, Debug)]
#[command(about = None, long_about = None)]
pub struct SourceArgs {
    /// Read the tree as it was after a zxid such as 0x100000005, or at a time such as
    /// 2026-11-23T16:37:05Z, "2026-11-23 17:37" (local time) or "1 hour ago" [default: the end]
    #[arg(long, value_name = "TIME|ZXID", value_parser = TimeOrZxid::parse)]
    #[arg(allow_hyphen_values = true)]
    pub until: Option<TimeOrZxid>,
    /// Read only this znode and its descendants
    #[arg(long, value_name = "PATH", value_parser = parse_path)]
    pub path: Option<String>,
    /// The server's dataLogDir, if the transaction logs are not next to the snapshots
    #[arg(long, value_name = "DIR")]
    pub log_dir: Option<PathBuf>,
    /// Read only the snapshot, without the transactions after it. This needs little memory
    #[arg(long, conflicts_with_all = ["until", "log_dir"])]
    pub no_log: bool,
    #[command(flatten)]
    store: StoreArgs,
}

/// Parses the path of a znode. A trailing slash is dropped.
pub fn parse_path(text: &str) -> Result<String, String> {
    let path = text.strip_suffix('/').filter(|path| 1 < path.len()).unwrap_or(text);
    let is_name = |name: &str| !matches!(name, "" | "." | "..");
    match path.strip_prefix('/') {
        None => Err("the path must start with /".to_owned()),
        Some(names) if names.is_empty() || names.split('/').all(is_name) => Ok(path.to_owned()),
        Some(_) => Err("the path must not contain //, or . or .. as a name".to_owned()),
    }
}

/// One source, and how to read it.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// A file, a directory or a URL; `None` for the backup of `--store` or `--config`.
    pub source: Option<&'a Path>,
    /// The point; `None` for the default.
    pub until: Option<Until>,
    /// The directory with the logs, if they are not next to the snapshots.
    pub log_dir: Option<&'a Path>,
    /// Whether the command has other sources too. A snapshot file then stands for its own state
    /// by default, because all snapshots of a directory would lead to the same end.
    pub is_one_of_several: bool,
}

/// A source that is ready to be read.
#[derive(Debug)]
pub struct Opened {
    /// The snapshot, or the URL of the backup.
    name: PathBuf,
    /// The tree with the name for reports; `None` if the snapshot is streamed.
    tree: Option<(TreeAt, String)>,
    path: String,
}

impl SourceArgs {
    /// The request for the only source of a command. Reports which time `--until` means.
    pub fn request<'a>(&'a self, source: Option<&'a Path>) -> Request<'a> {
        let until = self.until.as_ref().map(TimeOrZxid::resolve);
        Request { source, until, log_dir: self.log_dir.as_deref(), is_one_of_several: false }
    }

    /// Builds the tree of a source if that is necessary, and reports on standard error which zxid
    /// and time it has.
    ///
    /// Only damage has exit code 1, which `snapshot compare` also uses for differences.
    pub fn open(&self, request: Request<'_>) -> Result<Opened, Failure> {
        let is_backup = |source: &Path| {
            source.to_string_lossy().contains("://")
                || oxkeeper_backup_store::is_backup_folder(source)
        };
        match request.source {
            Some(source) if !is_backup(source) => self.open_files(source, request),
            None if self.store.store.is_none() && self.store.config.is_none() => {
                Err(Failure::usage("no source was named").hint(
                    "Name a snapshot file, a data directory, or the folder or URL of a backup.",
                ))
            }
            _ => self.open_backup(request),
        }
    }

    fn open_backup(&self, request: Request<'_>) -> Result<Opened, Failure> {
        if self.no_log {
            return Err(Failure::usage("--no-log does not apply to a backup")
                .hint("Choose a point with --until. `oxkeeper backup list` shows the ranges."));
        }
        let unreadable = |failure| Failure { code: 2, ..failure };
        let source = request.source.map(|source| source.to_string_lossy().into_owned());
        let store = StoreArgs { store: source.or(self.store.store.clone()), ..self.store.clone() };
        let backup = store.open().map_err(unreadable)?;
        let catalog = backup.catalog().map_err(unreadable)?;
        let until = request.until.unwrap_or_default();
        if let Err(refusal) = catalog.select(&*backup.store, backup.timeline, until) {
            let is_damage = matches!(&refusal, Refusal::Failed(error) if error.is_damage());
            let failure = backup.refusal(&catalog, until, refusal);
            return Err(if is_damage { failure } else { unreadable(failure) });
        }
        let tree = backup.read(&catalog, until, false)?;
        Ok(self.built(backup.name.into(), tree))
    }

    fn open_files(&self, source: &Path, request: Request<'_>) -> Result<Opened, Failure> {
        if self.store.timeline.is_some() && !request.is_one_of_several {
            return Err(Failure::usage(format!("{} is not a backup", source.display()))
                .hint("Leave out --timeline, or name the folder that has the timelines."));
        }
        let files = Files::find(source, request.log_dir)?;
        if files.lacks_logs() && !self.no_log {
            return Err(Failure::usage(format!(
                "{} has no transaction logs, so its snapshot may lack the latest writes",
                source.display()
            ))
            .hint("Name the server's dataLogDir with --log-dir, or read only the snapshot with --no-log."));
        }
        let snapshot = files.newest_snapshot();
        let is_named = snapshot == source;
        if request.until.is_none() {
            if self.no_log || (is_named && request.is_one_of_several) {
                return Ok(self.streamed(snapshot, None, "without the log after it."));
            }
            let log = files.log_after();
            if !log.has_more {
                let note = match files.has_logs() || !is_named {
                    true => "which no logged transaction follows.",
                    false => "which has no log next to it. For a dataLogDir, pass --log-dir.",
                };
                return Ok(self.streamed(snapshot, log.snapshot_time_ms, note));
            }
        }
        let until = request.until.unwrap_or_default();
        let activity = Activity::start(format!("Reading {}", source.display()));
        let options = ReadOptions { progress: &activity, ..ReadOptions::default() };
        let result = point_in_time::read(Source::Files(&files), until, options);
        drop(activity);
        match result {
            Ok(tree) => {
                tree.warnings.iter().for_each(|warning| errln!("warning: {warning}."));
                Ok(self.built(tree.snapshot_file.clone().unwrap_or_default(), tree))
            }
            // The intact part of a damaged snapshot may be all that is left of the data.
            Err(ReadError::Damaged { .. })
                if request.until.is_none() && files.is_newest_snapshot_damaged() =>
            {
                Ok(self.streamed(snapshot, None, "without the log after it."))
            }
            Err(ReadError::Damaged { .. })
                if request.until.is_none() && is_named && files.is_log_purged() =>
            {
                let note = "without a log, because the transactions after it have been purged.";
                Ok(self.streamed(snapshot, None, note))
            }
            Err(error) => Err(files_failure(source, until, error, files.has_logs())),
        }
    }

    fn streamed(&self, snapshot: &Path, time_ms: Option<i64>, note: &str) -> Opened {
        let time = time_ms.map(|ms| format!(", of {}", with_local_time(ms))).unwrap_or_default();
        let zxid = Kind::Snapshot.zxid(snapshot).map(|zxid| format!(" (zxid {zxid}{time})"));
        errln!("Reading {}{}, {note}", snapshot.display(), zxid.unwrap_or_default());
        Opened { name: snapshot.to_owned(), tree: None, path: self.subtree() }
    }

    fn built(&self, name: PathBuf, tree: TreeAt) -> Opened {
        let (shown, transactions) =
            (name.display().to_string(), count(tree.transactions, "transaction"));
        match tree.snapshot_file {
            Some(_) => errln!("Read {shown} and {transactions}, up to {}.", describe(&tree)),
            None => errln!("Read the backup {shown} up to {}.", describe(&tree)),
        }
        Opened { name, tree: Some((tree, shown)), path: self.subtree() }
    }

    fn subtree(&self) -> String {
        self.path.clone().unwrap_or_default()
    }
}

impl Opened {
    /// The znodes to report on.
    pub fn input(&self) -> Input<'_> {
        match &self.tree {
            Some((tree, name)) => Input::tree(&tree.state, name),
            None => Input::file(&self.name),
        }
        .subtree(&self.path)
    }

    /// Fails if `--path` was not found in `input`, which was read without `damage`.
    pub fn check_path(&self, input: &Input<'_>, damage: Option<&Damage>) -> Result<(), Failure> {
        if self.path.is_empty() || input.has_subtree() || damage.is_some() {
            return Ok(());
        }
        Err(Failure::usage(format!("the znode {} does not exist at this point", self.path)).hint(
            "Check the path. If the znode was deleted, choose an earlier point with --until.",
        ))
    }

    /// Reports the `damage` of a streamed snapshot. Any damaged snapshot makes the verdict bad,
    /// even if an older one has replaced it.
    pub fn verdict(&self, damage: Option<Damage>) -> Verdict {
        let Some(damage) = damage else {
            return Verdict::of(!self.tree.as_ref().is_some_and(|(tree, _)| tree.skipped_damage));
        };
        errln!(
            "error: {}: {damage}\n  The output may be incomplete or wrong. Use an older snapshot, \
             or one of another member.",
            self.name.display()
        );
        Verdict::Wrong
    }
}

/// Explains why the files of `source` do not give the tree at `until`.
fn files_failure(source: &Path, until: Until, error: ReadError, has_logs: bool) -> Failure {
    let (source, point) = (source.display(), state_at(until));
    let (failure, before, after) = match error {
        ReadError::Outside { before, after } => {
            (Failure::usage(format!("{source} does not hold {point}")), before, after)
        }
        ReadError::Damaged { problem, before, after } => {
            (Failure::new(format!("cannot read {point}: {problem}")), before, after)
        }
        ReadError::Unreadable(error) => return error.into(),
        ReadError::Backup(_) => return Failure::new(format!("cannot read {point} from {source}")),
    };
    let nearest = |side: &str, position: Option<Position>| {
        let Position { zxid, time_ms } = position?;
        let time = time_ms.map(|ms| format!(", of {}", iso(ms))).unwrap_or_default();
        Some(format!("The nearest {side} point is --until {zxid}{time}."))
    };
    let advice = match until {
        _ if !has_logs => Some("No transaction log was found. For a dataLogDir, pass --log-dir."),
        Until::End => Some("--no-log reads the snapshot alone."),
        _ if failure.code == 2 && after.is_none() && before.is_some() => {
            Some("Without --until, the log is read to its end.")
        }
        _ => None,
    };
    let lines = [nearest("earlier", before), nearest("later", after), advice.map(str::to_owned)];
    let hint = lines.into_iter().flatten().collect::<Vec<_>>().join("\n");
    if hint.is_empty() { failure } else { failure.hint(hint) }
}
