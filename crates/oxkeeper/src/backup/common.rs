//! Small parts that several subcommands use.

pub use oxkeeper_backup::select::ACTIVE_MS;
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::{Catalog, Manifest, Until};
use oxkeeper_cli_common::time::iso;
use oxkeeper_cli_common::{Failure, Table, terminal};
use oxkeeper_host::units::{count, duration, exact_duration};
use serde::{Serialize, Serializer};

use crate::backup::store::Backup;

/// A time in ms since 1970, which text and JSON show in RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// The present time.
    pub fn now() -> Timestamp {
        Timestamp(oxkeeper_backup_store::wall_ms())
    }

    /// The time that has passed since, in ms.
    pub fn age_ms(self) -> i64 {
        Timestamp::now().0.saturating_sub(self.0)
    }

    /// The age as text, such as `12m ago`.
    pub fn ago(self) -> String {
        format!("{} ago", duration(self.age_ms()))
    }
}

impl std::fmt::Display for Timestamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&iso(self.0))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Returns the retention that a timeline records, in ms.
pub fn recorded_retention_ms(manifest: &Manifest) -> Option<u64> {
    manifest.policy.as_ref()?.retention_ms
}

/// Describes a recorded retention.
pub fn retention_text(retention_ms: Option<u64>) -> String {
    match retention_ms {
        None => "not recorded".to_owned(),
        Some(0) => "everything is kept".to_owned(),
        Some(ms) => exact_duration(ms),
    }
}

/// Explains why the backup has no readable timeline, or not the one of `--timeline`.
pub fn no_timeline(backup: &Backup, catalog: &Catalog) -> Failure {
    let refusal = catalog.candidates(backup.timeline).err().unwrap_or(Refusal::Empty);
    backup.refusal(catalog, Until::End, refusal)
}

/// Says which of the server's records were compared with a tree, as a phrase.
pub fn compared(digests: u64, znode_count: bool) -> String {
    match (digests, znode_count) {
        (0, false) => "nothing, because the server recorded no digest or znode count here".into(),
        (0, true) => "the server's znode count".into(),
        (_, false) => format!("{} of the server", count(digests, "digest")),
        (_, true) => format!("{} and the znode count of the server", count(digests, "digest")),
    }
}

/// Formats lines of the form `Label:  value`, with the values in one column.
pub fn fields(fields: &[(&str, String)]) -> String {
    let width = fields.iter().map(|(label, _)| label.len() + 1).max().unwrap_or(0);
    let line = |(label, value): &(&str, String)| {
        format!("  {:width$}  {}\n", format!("{label}:"), oxkeeper_common::escape::field(value))
    };
    terminal::fit(&fields.iter().map(line).collect::<String>())
}

/// Formats a table for standard output, leaving space to indent it by `indent` columns.
pub fn table_within(indent: usize, table: Table) -> String {
    table.render(terminal::width().map(|width| width.saturating_sub(indent)))
}

/// Indents every line by two spaces.
pub fn indented(text: &str) -> String {
    text.lines().map(|line| format!("  {line}\n")).collect()
}
