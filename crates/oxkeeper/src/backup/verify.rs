//! `backup verify`: checks the chains of a backup, and records the results in its manifests.

mod objects;
mod report;

use std::path::Path;

use clap::Args;
use oxkeeper_backup::read::Reader;
use oxkeeper_backup::verify::{self, Chain, Checked, Method};
use oxkeeper_backup::{Catalog, Error, Manifest, catalog};
use oxkeeper_cli_common::{Activity, OutputArgs, Verdict, errln, out, output};
use oxkeeper_data_files::progress;

use self::report::{ChainResult, Report, Status};
use crate::backup::common::{Timestamp, no_timeline};
use crate::backup::store::{Backup, StoreArgs};
use crate::backup::{Outcome, timeline};

const AFTER_HELP: &str = "\
The command restores chains in memory, and compares each tree with the digests and the znode count \
that the server recorded. It needs as much memory as a server. With --stream it needs only a few \
MiB: it checks the checksums, decodes every record and finds missing transactions, but builds no \
tree.

By default it checks the timeline of the server that --config names, or else the one that was \
written last: its newest chain, and older chains that were never verified to their end. Damage that \
an earlier run has found is reported again until the chain is pruned, or until --all finds it \
repaired.

The results are recorded in the backup, where `oxkeeper backup list`, the metrics and the retention \
use them. Servers replace a damaged newest chain with a new snapshot. If the store is read-only, \
the command only warns that it cannot record.

Exit codes: 0 no damage; 1 the backup is damaged or empty, or cannot be read.

Examples:
  oxkeeper backup verify --config zoo.cfg
  oxkeeper backup verify --store /mnt/backup/zk --all --stream
  oxkeeper backup verify --store s3://backups/zk --age-identity key.txt --no-record";

/// Restore the backup in memory, and compare it with what the server recorded
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct VerifyArgs {
    /// Check every chain, of every timeline unless --timeline names one
    #[arg(long)]
    all: bool,
    /// Check the objects without building the tree, in a few MiB of memory
    #[arg(long)]
    stream: bool,
    /// Do not record the results in the backup
    #[arg(long)]
    no_record: bool,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper backup verify`.
pub fn run(args: &VerifyArgs) -> Outcome {
    let backup = args.store.open()?;
    let activity = Activity::start(format!("Reading the manifests of {}", backup.name));
    let catalog = Catalog::read(&*backup.store).map_err(|error| backup.failure(error))?;
    drop(activity);
    let manifests: Vec<&Manifest> = match args.all && backup.timeline.is_none() {
        true => catalog.timelines.iter().collect(),
        false => vec![timeline::choose(&backup, &catalog)?],
    };
    if manifests.iter().all(|manifest| manifest.restorable().next().is_none()) {
        let mut backup = backup;
        backup.timeline = manifests.last().map(|manifest| manifest.timeline);
        return Err(no_timeline(&backup, &catalog));
    }
    let method = if args.stream { Method::Stream } else { Method::Restore };
    let mut verifier = Verifier { backup: &backup, method, records: !args.no_record };
    let mut report = Report::new(&backup.name, method, manifest_damage(&catalog, backup.timeline));
    let is_text = !args.output.is_json();
    let mut check_all = || {
        for manifest in &manifests {
            let due = verify::due_chains(manifest);
            for chain in verify::chains(manifest) {
                let is_due = due.iter().any(|it| std::ptr::eq(it.snapshot, chain.snapshot));
                let result = match &chain.snapshot.damage {
                    _ if args.all || is_due => verifier.chain(manifest, &chain)?,
                    Some(damage) => ChainResult::known(manifest, &chain, damage),
                    None => continue,
                };
                if is_text {
                    out!("{}", result.text());
                }
                report.add(result);
            }
        }
        Ok::<(), Error>(())
    };
    check_all().map_err(|error| backup.failure(error))?;
    out!("{}", if is_text { report.summary() } else { output::json(&report) });
    Ok(Verdict::of(report.ok))
}

/// The damaged manifests of `timeline`, or of all timelines.
fn manifest_damage(catalog: &Catalog, timeline: Option<u32>) -> Vec<String> {
    let prefix = timeline.map(|number| format!("{}/", catalog::folder(number))).unwrap_or_default();
    let is_wanted =
        |error: &&Error| !matches!(error, Error::Object { name, .. } if !name.starts_with(&prefix));
    let replaced = catalog.warnings.iter().filter(is_wanted);
    let unreadable = catalog.unreadable.iter().filter(|_| timeline.is_none());
    unreadable
        .map(|(number, error)| format!("timeline {number} cannot be read: {error}"))
        .chain(replaced.map(|error| format!("{error}. The other copy of this manifest is intact")))
        .collect()
}

struct Verifier<'a> {
    backup: &'a Backup,
    method: Method,
    /// Whether results are recorded. It becomes false when the store refuses one.
    records: bool,
}

impl Verifier<'_> {
    /// Checks one chain. An error means that the store or the key has failed, not the backup.
    fn chain(&mut self, manifest: &Manifest, chain: &Chain<'_>) -> Result<ChainResult, Error> {
        let (store, began) = (&*self.backup.store, Timestamp::now());
        let name = format!("chain {} of timeline {}", chain.snapshot.zxid, manifest.timeline);
        let activity = Activity::start(format!("Verifying {name}"));
        let progress = progress::counter(&activity, Path::new(&name), chain.stored_bytes());
        let checked =
            chain.check(Reader::new(store, manifest).with_progress(&progress), self.method);
        drop(progress);
        let (figures, damage): (Option<Checked>, _) = match checked {
            Ok(figures) => (Some(figures), Vec::new()),
            Err(error) if !error.is_damage() => return Err(error),
            Err(_) if self.is_pruned(manifest, chain)? => {
                return Ok(ChainResult::new(manifest, chain, Status::Pruned));
            }
            Err(first) => {
                activity.set_message(format!("Looking for more damage in {name}"));
                let mut others = objects::damaged(store, manifest, chain)?;
                others.retain(|other| other.to_string() != first.to_string());
                (None, [vec![first], others].concat())
            }
        };
        let record = self.records.then(|| {
            let record =
                chain.record(store, manifest.timeline, (self.method, began.0), damage.first());
            pollster::block_on(record)
        });
        drop(activity);
        let mut result = match (figures, &chain.snapshot.damage) {
            // A stream cannot see a mismatch, so it does not clear what a restore has found.
            (Some(_), Some(known)) if self.method == Method::Stream => {
                ChainResult::known(manifest, chain, known)
            }
            (Some(figures), _) => ChainResult::intact(manifest, chain, figures),
            (None, _) => ChainResult::damaged(manifest, chain, &damage),
        };
        match record {
            Some(Ok(exists)) => result.recorded = exists,
            Some(Err(error)) => {
                self.records = matches!(error, Error::Conflict { .. });
                errln!(
                    "warning: cannot record the result in the backup: {error}. Use --no-record if \
                     the store is read-only."
                );
            }
            None => {}
        }
        Ok(result)
    }

    /// Whether a prune has removed the chain, or its end, since the manifest was read.
    fn is_pruned(&self, manifest: &Manifest, chain: &Chain<'_>) -> Result<bool, Error> {
        let catalog = Catalog::read(&*self.backup.store)?;
        let is_same = |it: &Chain<'_>| {
            it.snapshot.index == chain.snapshot.index && chain.end <= it.range.end.through
        };
        let newest = catalog.timeline(manifest.timeline);
        Ok(newest.is_some_and(|newest| !verify::chains(newest).iter().any(is_same)))
    }
}
