//! Counts the contents of a snapshot.

use std::path::Path;

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::{OwnerKind, OwnerRules};
use serde::Serialize;

use super::{Damage, read};
use crate::Error;
use crate::files::Kind;
use crate::progress::Progress;
use crate::text::{grouped, opt_zxid_text, size};

/// The totals of a snapshot.
#[derive(Debug, Default, Serialize)]
pub struct Summary {
    /// The path of the snapshot.
    pub file: String,
    /// False if the snapshot is damaged, and only the part before the damage was counted.
    pub complete: bool,
    /// The zxid in the name of the file.
    #[serde(serialize_with = "opt_zxid_text")]
    pub zxid: Option<Zxid>,
    /// The last transaction whose effects may be in the snapshot.
    #[serde(serialize_with = "opt_zxid_text")]
    pub last_zxid: Option<Zxid>,
    /// The number of znodes of all kinds.
    pub znodes: u64,
    /// The number of ephemeral znodes.
    pub ephemerals: u64,
    /// The number of container znodes.
    pub containers: u64,
    /// The number of znodes with a time to live.
    pub ttl_znodes: u64,
    /// The size of all data.
    pub data_bytes: u64,
    /// The length of all paths.
    pub path_bytes: u64,
    /// The size of the largest data of a znode, in bytes.
    pub largest_data: usize,
    /// The number of names in the deepest path.
    pub depth: usize,
    /// The number of sessions.
    pub sessions: u64,
    /// The number of different ACLs.
    pub acls: u64,
    /// The uncompressed size of the file; 0 if it is damaged.
    pub stream_bytes: u64,
}

impl SnapshotSink for Summary {
    fn session(&mut self, _: i64, _: i32) {
        self.sessions += 1;
    }

    fn acl(&mut self, _: i64, _: Vec<Acl>) {
        self.acls += 1;
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let data = node.data.map_or(0, <[u8]>::len);
        self.znodes += 1;
        self.data_bytes += data as u64;
        self.path_bytes += node.path.len() as u64;
        self.largest_data = self.largest_data.max(data);
        self.depth = self.depth.max(node.path.bytes().filter(|byte| *byte == b'/').count());
        match OwnerRules::default().kind(node.stat.ephemeral_owner) {
            OwnerKind::None => {}
            OwnerKind::Container => self.containers += 1,
            OwnerKind::Ttl { .. } => self.ttl_znodes += 1,
            OwnerKind::Ephemeral(_) => self.ephemerals += 1,
        }
        Ok(())
    }
}

/// Counts the contents of one snapshot.
pub fn summarize(path: &Path, progress: &dyn Progress) -> Result<(Summary, Option<Damage>), Error> {
    let mut summary = Summary::default();
    let damage = match read(path, progress, &mut summary)? {
        Ok(info) => {
            (summary.complete, summary.stream_bytes) = (true, info.len);
            summary.last_zxid = info.last_zxid;
            None
        }
        Err(damage) => Some(damage),
    };
    summary.file = path.display().to_string();
    summary.zxid = Kind::Snapshot.zxid(path);
    Ok((summary, damage))
}

impl Summary {
    /// Formats the summary for people.
    pub fn text(&self) -> String {
        let mut text = format!("{}{}\n", self.file, if self.complete { "" } else { " (PARTIAL)" });
        let mut line = |name: &str, value: String| text += &format!("  {name:<12} {value}\n");
        if let Some(zxid) = self.zxid {
            let last = self.last_zxid.filter(|last| zxid < *last);
            line(
                "zxid",
                match last {
                    Some(last) => format!("{zxid} (fuzzy: it may include changes up to {last})"),
                    None => zxid.to_string(),
                },
            );
        }
        let kinds = [
            (self.ephemerals, "ephemeral"),
            (self.containers, "container"),
            (self.ttl_znodes, "with a TTL"),
        ];
        let kinds: String = kinds
            .iter()
            .filter(|(number, _)| *number > 0)
            .map(|(number, kind)| format!(", {} {kind}", grouped(*number)))
            .collect();
        line("znodes", format!("{}{kinds}", grouped(self.znodes)));
        let largest = size(self.largest_data as u64);
        line("data", format!("{} in total, {largest} in the largest znode", size(self.data_bytes)));
        line("paths", format!("{} in total, maximum depth {}", size(self.path_bytes), self.depth));
        line("sessions", grouped(self.sessions));
        line("ACLs", format!("{} distinct", grouped(self.acls)));
        text
    }
}
