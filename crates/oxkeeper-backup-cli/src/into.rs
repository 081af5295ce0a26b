//! `backup restore --into`: puts a subtree of the backup back into a running ensemble.

mod args;

use std::process::ExitCode;

use oxkeeper_backup::replay::Replayed;
use oxkeeper_backup::{Point, Store};
use oxkeeper_cli::{Failure, Format};

pub use self::args::IntoArgs;

/// Shows how the servers differ from `replayed`, the tree at `point`, and restores the subtree.
///
/// Call it if `args.into` is set, outside of a Tokio runtime. It prints the whole result, including
/// the point. Call [`IntoArgs::check`] before the backup is read.
pub fn run(
    args: &IntoArgs,
    _store: &dyn Store,
    _point: Point<'_>,
    _replayed: &Replayed,
    _format: Format,
) -> Result<ExitCode, Failure> {
    args.check()?;
    Err(Failure::new("--into is not implemented yet"))
}
