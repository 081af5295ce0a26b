//! Compares the continuous backup with the survivor, and offers a restore if the backup is newer.

use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use oxkeeper_admin::recover::History;
use oxkeeper_admin::text::quote;
use oxkeeper_api::report::HexZxid;
use oxkeeper_backup::manifest::Range;
use oxkeeper_backup::{Catalog, Manifest, origin};
use oxkeeper_cli_common::{Failure, time};
use oxkeeper_config::{BackupSettings, BackupStoreConfig, ServerConfig};
use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_storage::RealDisk;
use serde::Serialize;

use crate::backup::store::StoreArgs;

/// The result of the comparison.
#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    /// The URL of the store, once it has been read.
    store: Option<String>,
    /// The timeline that reaches furthest among those that may hold the survivor's history.
    timeline: Option<u32>,
    last_zxid: Option<HexZxid>,
    time: Option<String>,
    /// Whether that timeline has transactions that the recovery would lose.
    pub newer: bool,
    /// Why the backup, or a part of it, could not be read.
    error: Option<String>,
    /// The commands that verify and restore a newer backup.
    commands: Vec<String>,
    /// The highest epoch of any timeline.
    #[serde(skip)]
    pub highest_epoch: Epoch,
    /// Whether the timeline is known to be the survivor's.
    #[serde(skip)]
    is_certain: bool,
}

/// The flags that open the backup, or `None` if neither `given` nor the server names one.
///
/// Settings that the server has from `-D` become flags, since `oxkeeper backup` reads only the file.
pub fn store_args(given: &StoreArgs, file: &Path, config: &ServerConfig) -> Option<StoreArgs> {
    fn fill<T: Clone + PartialEq>(flag: &mut Option<T>, used: &Option<T>, in_file: &Option<T>) {
        if flag.is_none() && used != in_file {
            flag.clone_from(used);
        }
    }
    let mut args = given.clone();
    args.store = args.store.filter(|url| !url.is_empty());
    if args.config.is_some() {
        return Some(args);
    }
    args.config = Some(file.to_owned());
    let Some(used) = config.backup.as_ref().map(|backup| &backup.store) else {
        return args.store.is_some().then_some(args);
    };
    let in_file = BackupSettings::load(file)
        .map_or_else(|_| BackupStoreConfig::new(""), |settings| settings.backup.store);
    fill(&mut args.store, &Some(used.url.clone()), &Some(in_file.url.clone()));
    fill(&mut args.endpoint, &used.endpoint, &in_file.endpoint);
    fill(&mut args.region, &used.region, &in_file.region);
    fill(&mut args.credentials_file, &used.credentials_file, &in_file.credentials_file);
    fill(&mut args.ca_file, &used.ca_file, &in_file.ca_file);
    fill(&mut args.age_identity, &used.age_identity_file, &in_file.age_identity_file);
    fill(&mut args.conditional_put, &Some(used.conditional_put), &Some(in_file.conditional_put));
    args.instance_credentials |= used.instance_credentials && !in_file.instance_credentials;
    Some(args)
}

/// Reads the manifests for at most `limit`. `newest` is the zxid from which a recovery would go on.
pub fn compare(
    args: &StoreArgs,
    limit: Duration,
    config: &ServerConfig,
    history: &History,
    newest: Zxid,
) -> Comparison {
    let (store, catalog) = match read(args.clone(), limit) {
        Ok(found) => found,
        Err(failure) => return Comparison { error: Some(failure.what), ..Comparison::default() },
    };
    let epochs = catalog.timelines.iter().map(|manifest| manifest.highest_zxid().epoch());
    let mut comparison = Comparison {
        highest_epoch: epochs.max().unwrap_or(0),
        error: catalog.unreadable.first().map(|(_, error)| error.to_string()),
        ..Comparison::default()
    };
    let disk = RealDisk::open_unlocked(&config.data.data_dir, &config.data.log_dir);
    let remembered = disk.ok().as_ref().and_then(origin::remembered);
    let own = catalog.timelines.iter().find(|manifest| Some(&manifest.id) == remembered.as_ref());
    // A clone has the same ensemble id, so a fork counts as certain only if this member has used it.
    let is_certain = |manifest: &Manifest| match own {
        Some(own) => own.id == manifest.id,
        None => has_same_id(manifest, history) && forked_from(manifest).is_none(),
    };
    let is_clone = |manifest: &Manifest| {
        let parent = forked_from(manifest).and_then(|number| catalog.timeline(number));
        let origins = manifest.origin.as_ref().zip(parent.and_then(|it| it.origin.as_ref()));
        !is_certain(manifest)
            && origins.is_some_and(|(fork, parent)| fork.site.is_separate_from(&parent.site))
    };
    let ends = catalog.timelines.iter().filter_map(|manifest| {
        let range = manifest.restorable().next_back()?;
        let fits = match args.timeline {
            Some(wanted) => manifest.timeline == wanted,
            None => may_continue(manifest, range, history) && !is_clone(manifest),
        };
        fits.then_some((manifest, range))
    });
    let best = ends.max_by_key(|(manifest, range)| {
        (
            newest < range.end.last,
            is_certain(manifest),
            has_same_id(manifest, history),
            range.end.last,
        )
    });
    if let Some((manifest, range)) = best {
        comparison.timeline = Some(manifest.timeline);
        comparison.last_zxid = Some(HexZxid(range.end.last));
        comparison.time = Some(time::iso(range.to_ms()));
        comparison.is_certain = is_certain(manifest);
        comparison.newer = newest < range.end.last;
        if comparison.newer {
            let flags = format!("--timeline {}{}", manifest.timeline, flags(args, &store));
            comparison.commands = commands(&flags, config, history.last_zxid);
        }
    }
    Comparison { store: Some(store), ..comparison }
}

/// Returns the name of the store and its manifests. A thread reads them, because nothing can
/// interrupt a read from a mount that hangs. That thread ends with the process.
fn read(args: StoreArgs, limit: Duration) -> Result<(String, Catalog), Failure> {
    let (sender, receiver) = mpsc::channel();
    let work = move || {
        let _ = sender.send(args.open().and_then(|backup| {
            let catalog = Catalog::read(&*backup.store).map_err(|error| backup.failure(error))?;
            Ok((backup.name, catalog))
        }));
    };
    std::thread::Builder::new().spawn(work).map_err(|error| Failure::new(error.to_string()))?;
    receiver.recv_timeout(limit).map_err(|_| {
        Failure::new(format!("the store did not answer within {limit:?} (--backup-timeout)"))
    })?
}

fn forked_from(manifest: &Manifest) -> Option<u32> {
    manifest.origin.as_ref()?.forked_from
}

fn has_same_id(manifest: &Manifest, history: &History) -> bool {
    manifest.ensemble.as_ref().is_some_and(|it| Some(&it.id) == history.ensemble_id.as_ref())
}

/// Whether a timeline that ends with `range` may hold the survivor's history or a successor of it.
fn may_continue(manifest: &Manifest, range: &Range, history: &History) -> bool {
    if has_same_id(manifest, history) {
        return true;
    }
    // An ensemble that began empty has no earlier data. A member without an id may still belong to
    // it, if Apache ZooKeeper ran on that member.
    let began_empty = manifest.ensemble.as_ref().is_some_and(|ensemble| ensemble.founded);
    let may_be_member = history.ensemble_id.is_none() && history.current_epoch > 0;
    (!began_empty || may_be_member) && history.last_time_ms <= Some(range.to_ms())
}

/// `args` as shell words, each after a space. `store` is the URL without credentials.
fn flags(args: &StoreArgs, store: &str) -> String {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let values = [
        ("config", path(&args.config)),
        ("store", args.store.as_ref().map(|_| store.to_owned())),
        ("endpoint", args.endpoint.clone()),
        ("region", args.region.clone()),
        ("credentials-file", path(&args.credentials_file)),
        ("conditional-put", args.conditional_put.map(|value| value.to_string())),
        ("ca-file", path(&args.ca_file)),
        ("age-identity", path(&args.age_identity)),
    ];
    let words = values
        .into_iter()
        .filter_map(|(name, value)| Some(format!(" --{name} {}", quote(&value?))));
    words.chain(args.instance_credentials.then(|| " --instance-credentials".to_owned())).collect()
}

/// The verification, followed by the commands that replace this member's data.
fn commands(flags: &str, config: &ServerConfig, last: Zxid) -> Vec<String> {
    let word = |path: &Path| quote(&path.display().to_string());
    let mut directories = vec![config.data.snapshot_dir(), config.data.txn_log_dir()];
    directories.dedup();
    let rename = |from: &PathBuf| {
        format!("mv {} {}", word(from), word(&from.with_extension(last.0.to_string())))
    };
    let mut commands = vec![format!("oxkeeper backup verify {flags}")];
    commands.extend(directories.iter().map(rename));
    commands.push(format!("oxkeeper backup restore --to {} {flags}", word(&config.data.data_dir)));
    commands
}

impl Comparison {
    /// The findings that the operator must weigh before a recovery.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(error) = &self.error {
            warnings.push(format!(
                "The backup could not be read, so it may have writes that this member lacks: {}.",
                error.trim_end_matches('.')
            ));
        }
        if let Some(end) = self.end().filter(|_| self.newer) {
            let doubt = match self.is_certain {
                true => "",
                false => {
                    " That timeline may hold another history, such as that of a clone, so check it \
                     with `oxkeeper backup list`."
                }
            };
            warnings.push(format!(
                "The backup is newer than this member: {end}. A recovery loses the writes in \
                 between, and issues their sequence numbers again.{doubt}"
            ));
        }
        warnings
    }

    /// The text that follows the warnings: how to restore, or that a restore would gain nothing.
    pub fn advice(&self) -> String {
        match (self.commands.split_first(), self.end(), &self.store) {
            (Some((verify, restore)), ..) => format!(
                "\nTo keep those writes, restore the backup instead of recovering:\n  \
                 1. Check that it can be restored:\n       {verify}\n  \
                 2. Stop all members. Then run this on every member, with its own paths.\n     \
                 Leave out `mv` on a member that has no such directory.\n       {}\n  \
                 3. Start all members, and restart the clients.\n\
                 For pods, see \"Restoring after all volumes are lost\" in the manual.\n\n",
                restore.join("\n       ")
            ),
            _ if self.error.is_some() => String::new(),
            (_, Some(end), _) => format!("The backup has no newer writes: {end}.\n"),
            (_, None, Some(store)) => {
                format!(
                    "The backup in {store} has no timeline that continues this member's data.\n"
                )
            }
            (_, None, None) => String::new(),
        }
    }

    fn end(&self) -> Option<String> {
        let (store, time) = (self.store.as_ref()?, self.time.as_ref()?);
        let (timeline, zxid) = (self.timeline?, self.last_zxid?.0);
        Some(format!("timeline {timeline} of {store} reaches zxid {zxid} and the time {time}"))
    }
}
