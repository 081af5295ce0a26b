//! Turns the content of a Keeper snapshot into the state of a new ensemble.

use std::io::Read;

use hashbrown::HashMap;
use oxkeeper_backup::restore::EPOCH_MARGIN;
use oxkeeper_host::units::{count, size};
use oxkeeper_proto::client::perms;
use oxkeeper_proto::jute::DEFAULT_MAX_BUFFER;
use oxkeeper_proto::snapshot::{OPEN_ACL_ID, SnapshotSink, StatPersisted};
use oxkeeper_proto::txn::CreateMode;
use oxkeeper_proto::{Acl, Epoch, Zxid, keeper};
use oxkeeper_state::owner::{CONTAINER_OWNER, MAX_TTL_MS};
use oxkeeper_state::state::CONFIG_NODE;
use oxkeeper_state::{Options, OwnerRules, State, StateLoader, path};
use serde::Serialize;

use super::ConvertError::{self, Damaged, DoesNotFit};
use super::compression::{self, Compression};
use super::quoted;
use super::snapshot::{Budget, Decoder, Znode};
use super::tree::{ANY_CHILDREN, Entry, Unordered};

/// The znodes that every ZooKeeper has, and a Keeper only if it was converted from one.
const BUILT_IN: [&str; 3] = ["/zookeeper", "/zookeeper/quota", CONFIG_NODE];
/// The id of the open ACL in the new table. ZooKeeper's built-in id is only for its own znodes.
const OPEN_ID: i64 = 1;
/// The id of the ACL of `/zookeeper/config` in the new table.
const READ_ONLY_ID: i64 = 2;
/// The highest epoch of a converted ensemble. It leaves room for elections and for a restore.
const MAX_EPOCH: Epoch = i32::MAX as Epoch - 3 * EPOCH_MARGIN;
/// The bytes that a request or a reply has in addition to a znode's path and data, rounded up.
const FRAME_BYTES: usize = 1024;

/// The result of [`convert`].
#[derive(Debug)]
pub struct Converted {
    /// The state, ready for [`oxkeeper_backup::restore::write_directory`].
    pub state: State,
    /// What the snapshot held.
    pub summary: Summary,
    /// The index of the last Raft log entry in the snapshot, if its metadata has one.
    pub log_index: Option<u64>,
    /// What the user must know before starting a server, as sentences.
    pub warnings: Vec<String>,
}

/// What a snapshot held, and what was left out.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// The version of Keeper's snapshot format.
    pub format_version: u8,
    /// The compression of the file.
    pub compression: Compression,
    /// The highest zxid in the snapshot.
    #[serde(skip)]
    pub zxid: Zxid,
    /// The number of znodes that were converted, including the root.
    pub znodes: u64,
    /// The number of containers among them.
    pub containers: u64,
    /// The number of TTL znodes among them.
    pub ttl_znodes: u64,
    /// The number of sessions that were left out.
    pub sessions_removed: u64,
    /// The number of ephemeral znodes that were left out.
    pub ephemerals_removed: u64,
}

/// Reads a snapshot of ClickHouse Keeper from `file`, and builds a state with its znodes.
///
/// Data, ACLs, versions, zxids, times and sequence counters are kept. `/keeper`, sessions and
/// ephemeral znodes are left out. The state's last zxid is above all of the snapshot's, and the
/// same file always gives the same state.
///
/// # Errors
///
/// Fails if the file is not a whole snapshot of a known version, if ZooKeeper cannot hold one of
/// its values, or if the conversion may need more than `max_memory` bytes.
pub fn convert(file: impl Read, max_memory: u64) -> Result<Converted, ConvertError> {
    let (compression, content) = compression::open_snapshot(file)?;
    let mut decoder = Decoder::new(content, Budget::new(max_memory))?;
    let header = decoder.header()?;
    let mut loader = StateLoader::new(0, Options::default());
    let zxid = Zxid(header.zxid);
    let mut conversion = Conversion {
        acl_ids: load_acls(decoder.acls()?, &mut loader),
        summary: Summary {
            format_version: decoder.version,
            compression,
            zxid,
            ..Summary::default()
        },
        ..Conversion::default()
    };
    let mut znode = Znode::default();
    for _ in 0..decoder.znode_count()? {
        decoder.znode(&mut znode)?;
        conversion.add(&znode, &mut decoder.budget)?;
    }
    conversion.summary.sessions_removed = decoder.finish()?;
    conversion.add_built_in(&mut decoder.budget)?;
    let mut warnings = conversion.warnings();
    let Conversion { znodes, summary, .. } = conversion;

    let miscounted = znodes.load(&mut loader)?;
    // Keeper itself starts from such a snapshot, so this is no reason to refuse it.
    warnings.extend(miscounted.first.map(|first| {
        format!(
            "Keeper has recorded a wrong number of children for {}, such as {}. Children may be \
             missing there. Compare the result with that of another member's snapshot.",
            count(miscounted.count, "znode"),
            quoted(&first)
        )
    }));
    let mut state = loader.finish(first_zxid(summary.zxid)?).map_err(Damaged)?;
    let config = state.tree.lookup(CONFIG_NODE).and_then(|node| state.tree.data(node));
    if config.is_some_and(|members| !members.is_empty()) {
        // These are the members of the ZooKeeper ensemble from which Keeper was converted.
        state.set_config_node(b"", 0, 0, &mut ());
    }
    state.prepare_for_restore();
    Ok(Converted { state, summary, log_index: header.log_index, warnings })
}

/// Gives the ACLs to `loader`, and returns their new ids by Keeper's ids.
fn load_acls(table: Vec<(u64, Vec<Acl>)>, loader: &mut StateLoader) -> HashMap<u64, i64> {
    let read_only = vec![Acl::new(perms::READ, "world", "anyone")];
    // Apache ZooKeeper expects each list only once in the table.
    let mut by_list = HashMap::new();
    by_list.extend([(Acl::open_unsafe(), OPEN_ID), (read_only, READ_ONLY_ID)]);
    let mut ids = HashMap::new();
    for (id, acl) in table {
        let unused = by_list.len() as i64 + 1;
        ids.insert(
            id,
            if acl.is_empty() { OPEN_ID } else { *by_list.entry(acl).or_insert(unused) },
        );
    }
    ids.insert(0, OPEN_ID);
    by_list.into_iter().for_each(|(acl, id)| loader.acl(id, acl));
    ids
}

/// The zxid at which the new ensemble begins, given the highest one of the snapshot.
fn first_zxid(highest: Zxid) -> Result<Zxid, ConvertError> {
    if highest < Zxid::ZERO || MAX_EPOCH - EPOCH_MARGIN < highest.epoch() {
        return Err(Damaged(format!("its zxid {highest} leaves no room for higher ones")));
    }
    // The counter differs between snapshots, so members that were converted from different ones
    // by mistake do not claim the same zxid.
    Ok(Zxid::new(highest.epoch() + EPOCH_MARGIN, highest.counter() % (1 << 31)))
}

/// A conversion while the znodes are read.
#[derive(Default)]
struct Conversion {
    acl_ids: HashMap<u64, i64>,
    znodes: Unordered,
    summary: Summary,
    /// Which of [`BUILT_IN`] the snapshot has.
    has_built_in: [bool; BUILT_IN.len()],
    /// The length of the path and data of the largest znode, and its quoted path.
    largest: (usize, String),
}

impl Conversion {
    fn add(&mut self, znode: &Znode, budget: &mut Budget) -> Result<(), ConvertError> {
        let Znode { path, data, stat, .. } = znode;
        let newest = Zxid(stat.czxid.max(stat.mzxid).max(stat.pzxid));
        self.summary.zxid = self.summary.zxid.max(newest);
        let below_keeper = path.strip_prefix(keeper::ROOT);
        if below_keeper.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
            return budget.spend(path.len() + data.len() + 100);
        }
        if !matches!(stat.ephemeral_owner, 0 | CONTAINER_OWNER) {
            self.summary.ephemerals_removed += 1;
            budget.spend(data.len())?;
            return self.znodes.leave_out(path, budget);
        }
        if !path::is_valid(path) {
            return Err(DoesNotFit(format!("ZooKeeper does not allow the path {}", quoted(path))));
        }
        let acl = *self.acl_ids.get(&znode.acl).ok_or_else(|| {
            Damaged(format!("the ACL of the znode {} is not in its ACL table", quoted(path)))
        })?;
        // ZooKeeper stores the sequence counter as the cversion. Keeper has a field for each.
        let cversion = i32::try_from(znode.next_sequence).map_err(|_| {
            DoesNotFit(format!(
                "the sequence counter of the znode {} is {}, and ZooKeeper's maximum is {}",
                quoted(path),
                znode.next_sequence,
                i32::MAX
            ))
        })?;
        let stat = StatPersisted { cversion, ephemeral_owner: self.owner(znode)?, ..*stat };
        if let Some(index) = BUILT_IN.iter().position(|built_in| built_in == path) {
            self.has_built_in[index] = true;
        }
        if self.largest.0 < path.len() + data.len() {
            self.largest = (path.len() + data.len(), quoted(path));
        }
        self.summary.znodes += 1;
        // The children of these two change in the conversion.
        let is_checked = !matches!(path.as_str(), "/" | "/zookeeper");
        let num_children = if is_checked { znode.num_children } else { ANY_CHILDREN };
        self.znodes.add(&Entry { path, data, acl, stat, num_children }, budget)
    }

    /// ZooKeeper's owner field for a znode that is not ephemeral. It encodes the znode's type.
    fn owner(&mut self, znode: &Znode) -> Result<i64, ConvertError> {
        let owner = znode.stat.ephemeral_owner;
        if path::is_protected(&znode.path) && (owner != 0 || znode.ttl_ms.is_some()) {
            return Err(DoesNotFit(format!(
                "the znode {} is a container or has a TTL, but ZooKeeper must never delete it",
                quoted(&znode.path)
            )));
        }
        match znode.ttl_ms {
            None => {
                self.summary.containers += u64::from(owner == CONTAINER_OWNER);
                Ok(owner)
            }
            Some(ttl_ms @ 1..=MAX_TTL_MS) => {
                self.summary.ttl_znodes += 1;
                Ok(OwnerRules::default().owner(CreateMode::Ttl { ttl_ms }, 0))
            }
            Some(ttl_ms) => Err(DoesNotFit(format!(
                "the TTL of the znode {} is {ttl_ms} ms, and ZooKeeper allows 1 to {MAX_TTL_MS} ms",
                quoted(&znode.path)
            ))),
        }
    }

    /// Adds those of ZooKeeper's own znodes that the snapshot lacks, as an empty server has them.
    fn add_built_in(&mut self, budget: &mut Budget) -> Result<(), ConvertError> {
        for (path, _) in BUILT_IN.into_iter().zip(self.has_built_in).filter(|(_, has)| !has) {
            let (acl, aversion) = match path {
                CONFIG_NODE => (READ_ONLY_ID, -1),
                _ => (OPEN_ACL_ID, 0),
            };
            let stat = StatPersisted { aversion, ..StatPersisted::default() };
            let entry = Entry { path, data: b"", acl, stat, num_children: ANY_CHILDREN };
            self.znodes.add(&entry, budget)?;
        }
        Ok(())
    }

    /// Names the settings without which a server cannot use the znodes.
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.summary.ttl_znodes > 0 {
            warnings.push(format!(
                "The snapshot has {}. Set extendedTypesEnabled=true on every server before its \
                 first start, so that they expire.",
                count(self.summary.ttl_znodes, "TTL znode")
            ));
        }
        let (bytes, path) = &self.largest;
        if DEFAULT_MAX_BUFFER < bytes + FRAME_BYTES {
            warnings.push(format!(
                "The znode {path} has {}, which is too much for the default jute.maxbuffer. Set \
                 jute.maxbuffer={} or more on every server before its first start.",
                size(*bytes as u64),
                bytes + FRAME_BYTES
            ));
        }
        warnings
    }
}
