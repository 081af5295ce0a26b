//! Counts the contents of a snapshot.

use std::collections::HashSet;

use oxkeeper_host::units::{grouped, size};
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::{OwnerKind, OwnerReader};
use serde::Serialize;

use super::{Damage, Input};
use crate::Error;
use crate::progress::Progress;
use crate::text::opt_zxid_text;

/// The totals of a snapshot.
#[derive(Debug, Default, Serialize)]
pub struct Summary {
    /// The path of the snapshot.
    pub file: String,
    /// False if the snapshot is damaged, and only the part before the damage was counted.
    pub complete: bool,
    /// The zxid in the name of the file, or that of the tree if a log was applied.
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
    /// The uncompressed size of the file; 0 if it is damaged. If a log was applied, this is the
    /// approximate size of a snapshot of the tree.
    pub stream_bytes: u64,
    #[serde(skip)]
    owners: OwnerReader,
}

impl SnapshotSink for Summary {
    fn session(&mut self, id: i64, _: i32) {
        self.owners.session(id);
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
        match self.owners.kind(node.stat.ephemeral_owner) {
            OwnerKind::None => {}
            OwnerKind::Container => self.containers += 1,
            OwnerKind::Ttl { .. } => self.ttl_znodes += 1,
            OwnerKind::Ephemeral(_) => self.ephemerals += 1,
        }
        Ok(())
    }
}

/// Counts a subtree, with only the sessions and ACLs that its znodes refer to.
struct Subtree<'a> {
    summary: &'a mut Summary,
    sessions: HashSet<i64>,
    acls: HashSet<i64>,
}

impl SnapshotSink for Subtree<'_> {
    fn session(&mut self, id: i64, _: i32) {
        self.summary.owners.session(id);
    }

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        if let OwnerKind::Ephemeral(id) = self.summary.owners.kind(node.stat.ephemeral_owner) {
            self.summary.sessions += u64::from(self.sessions.insert(id));
        }
        self.summary.acls += u64::from(self.acls.insert(node.acl));
        self.summary.node(node)
    }
}

/// Counts the contents of one snapshot.
pub fn summarize(
    input: &Input<'_>,
    progress: &dyn Progress,
) -> Result<(Summary, Option<Damage>), Error> {
    let mut summary = Summary::default();
    let totals = if input.top().is_empty() {
        input.read(progress, &mut summary)?
    } else {
        let (sessions, acls) = (HashSet::new(), HashSet::new());
        input.read(progress, &mut Subtree { summary: &mut summary, sessions, acls })?
    };
    let damage = match totals {
        Ok(info) => {
            (summary.complete, summary.stream_bytes) = (true, info.stream_bytes);
            summary.last_zxid = info.last_zxid;
            None
        }
        Err(damage) => Some(damage),
    };
    summary.file = input.name();
    summary.zxid = input.zxid();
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
