//! The flags that name a backup and a point in it, and the steps that all its readers share.
//!
//! A command calls [`StoreArgs::open`], [`Backup::catalog`] and [`PointArgs::resolve`], and then
//! [`Backup::select`] for the point or [`Backup::read`] for the tree at it.

mod errors;
mod optional_store_args;
mod store_args;

use clap::Args;
use oxkeeper_backup::{Catalog, Point, Store, Until};
use oxkeeper_backup_store::Remote;
use oxkeeper_cli_common::point_in_time::{Time, TimeOrZxid, parse_zxid, with_local_time};
use oxkeeper_cli_common::{Activity, Failure, errln};
use oxkeeper_config::BackupSettings;
use oxkeeper_data_files::point_in_time::{self, ReadOptions, Source, TreeAt};
use oxkeeper_proto::Zxid;

pub(crate) use self::errors::state_at;
pub use self::optional_store_args::OptionalStoreArgs;
pub use self::store_args::StoreArgs;

/// The flags `--time` and `--zxid`. Without either, a command uses the end of the backup.
#[derive(Args, Clone, Debug, Default)]
#[command(about = None, long_about = None)]
pub struct PointArgs {
    /// Use the state at this time, such as 2026-11-23T16:37:05Z, "2026-11-23 17:37" (local time),
    /// "yesterday 14:30" or "1 hour ago" [default: the end of the backup]
    #[arg(long, value_name = "TIME", value_parser = Time::parse, allow_hyphen_values = true)]
    pub time: Option<Time>,
    /// Use the state after this transaction, such as 0x100000005
    #[arg(long, value_name = "ZXID", value_parser = parse_zxid, conflicts_with = "time")]
    pub zxid: Option<Zxid>,
}

impl PointArgs {
    /// Returns the point, and reports on standard error which time `--time` means. Call it once.
    pub fn resolve(&self) -> Until {
        let point = self.time.clone().map(TimeOrZxid::Time).or(self.zxid.map(TimeOrZxid::Zxid));
        point.map_or(Until::End, |point| point.resolve())
    }
}

/// An open backup.
#[non_exhaustive]
pub struct Backup {
    /// The store.
    pub store: Box<dyn Store>,
    /// Its URL without credentials, for messages.
    pub name: String,
    /// The settings of `--config`, if it was given.
    pub settings: Option<BackupSettings>,
    /// The value of `--timeline`.
    pub timeline: Option<u32>,
    /// The same store, for the details of its failures.
    remote: Remote,
}

impl Backup {
    /// Reads the manifests, and prints their warnings on standard error.
    pub fn catalog(&self) -> Result<Catalog, Failure> {
        let activity = Activity::start(format!("Reading the manifests of {}", self.name));
        let catalog = Catalog::read(&*self.store).map_err(|error| self.failure(error))?;
        drop(activity);
        for warning in &catalog.warnings {
            errln!("warning: {warning}. The other copy of this manifest is used instead.");
        }
        Ok(catalog)
    }

    /// Finds the point that `until` names, in the timeline of `--timeline` or the only one that fits.
    pub fn select<'a>(&self, catalog: &'a Catalog, until: Until) -> Result<Point<'a>, Failure> {
        let now_ms = Some(oxkeeper_backup_store::wall_ms());
        let point = catalog.select_at(&*self.store, self.timeline, until, now_ms);
        let point = point.map_err(|refusal| self.refusal(catalog, until, refusal))?;
        if let Until::Time(time_ms) = until
            && let Some(doubt) = point.range.clock.doubt(time_ms, point.zxid)
        {
            let zxid = point.zxid;
            return Err(Failure::new(format!(
                "the time does not name one state for certain: {doubt}"
            ))
            .hint(format!(
                "The most likely state has the zxid {zxid}. Check it with `oxkeeper backup \
                     history`, and name a zxid instead of the time."
            )));
        }
        Ok(point)
    }

    /// Builds the tree at the point that [`Backup::select`] finds for the same arguments. Shows
    /// progress, and prints the warnings of the result on standard error.
    pub fn read(
        &self,
        catalog: &Catalog,
        until: Until,
        ignore_mismatches: bool,
    ) -> Result<TreeAt, Failure> {
        if matches!(until, Until::Time(_)) {
            // Only this selection compares the backup with this machine's clock.
            self.select(catalog, until)?;
        }
        let source = Source::Backup { store: &*self.store, catalog, timeline: self.timeline };
        let activity = Activity::start(format!("Reading {}", self.name));
        let options = ReadOptions { ignore_mismatches, progress: &activity };
        let result = point_in_time::read(source, until, options);
        drop(activity);
        let tree = result.map_err(|error| match error {
            point_in_time::ReadError::Backup(refusal) => self.refusal(catalog, until, refusal),
            _ => unreachable!("the other errors are about local files"),
        })?;
        tree.warnings.iter().for_each(|warning| errln!("warning: {warning}."));
        Ok(tree)
    }
}

/// Names the state of a tree for people: `zxid 0x100000005, of 2026-11-23T16:37:05.250Z`.
pub fn describe(tree: &TreeAt) -> String {
    let time = tree.time_ms.map(|ms| format!(", of {}", with_local_time(ms)));
    format!("zxid {}{}", tree.state.last_zxid(), time.unwrap_or_default())
}
