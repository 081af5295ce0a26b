//! The replicated state: znodes, ACL table, sessions, and what is derived from them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use oxkeeper_proto::client::{EventKind, perms};
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::{Acl, Epoch, SessionId, Zxid};

use crate::acl_table::{AclTable, OPEN_ACL};
use crate::apply::{Change, Changes};
use crate::charset::{Charset, Offsets, UNKNOWN_CHARSET_HINT};
use crate::cow_map::CowMap;
use crate::ending::Ending;
use crate::exactness::Trust;
use crate::memory::Ledger;
use crate::owner::{OwnerKind, OwnerRules, has_ttl_form};
use crate::quota::Quotas;
use crate::tree::{NewNode, NodeId, Tree};
use crate::zxid_times::ZxidTimes;

/// Path of the node that holds the ensemble's configuration.
pub const CONFIG_NODE: &str = "/zookeeper/config";

/// Digests are remembered after transactions whose zxid is a multiple of this.
const PAST_DIGEST_INTERVAL: i64 = 128;

/// Maximum number of past digests that are kept.
const PAST_DIGESTS: usize = 1024;

/// The options that are chosen when a state is created.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Keep the tree digest (`digest.enabled`).
    pub digests: bool,
    /// How owner fields are read.
    pub owners: OwnerRules,
}

impl Default for Options {
    fn default() -> Self {
        Options { digests: true, owners: OwnerRules::default() }
    }
}

/// A record whose digest is not that of the tree after it: this server and the leader differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestMismatch {
    /// The transaction after which it was seen.
    pub zxid: Zxid,
    /// The digest in the record, or in the snapshot's digest section.
    pub expected: u64,
    /// The digest of this tree.
    pub actual: u64,
}

/// The state of one server after all transactions up to [`State::last_zxid`].
///
/// Only [`State::apply`] changes it, apart from a few methods that are documented as local effects,
/// which no transaction records.
#[derive(Debug)]
pub struct State {
    /// The znodes.
    pub tree: Tree,
    /// The ACLs that nodes have.
    pub acls: AclTable,
    pub(crate) sessions: CowMap<i32>,
    /// Slots of the ephemerals of each session, also of sessions not in the table.
    pub(crate) ephemerals: BTreeMap<SessionId, BTreeSet<u32>>,
    /// The number of slots in `ephemerals`.
    pub(crate) ephemerals_count: usize,
    pub(crate) ending: Ending,
    pub(crate) containers: BTreeSet<u32>,
    pub(crate) ttls: BTreeSet<u32>,
    /// The TTL znodes that transactions have created since [`State::take_ttl_counts`].
    pub(crate) ttls_created: u64,
    /// The TTL znodes that transactions have deleted since [`State::take_ttl_counts`].
    pub(crate) ttls_deleted: u64,
    pub(crate) quotas: Quotas,
    pub(crate) options: Options,
    pub(crate) digest: u64,
    pub(crate) offsets: Offsets,
    /// The character set of the last digest that has matched.
    pub(crate) charset: Charset,
    /// See [`crate::StateDatabase::with_unknown_settings`].
    pub(crate) infers_settings: bool,
    pub(crate) trust: Trust,
    /// See [`State::is_restored`].
    pub(crate) restored: bool,
    /// Whether the znodes hold [stand-ins](crate::stand_in) instead of their data.
    pub(crate) has_stand_ins: bool,
    /// The tree differs from the digest section of its snapshot, and no transaction has followed.
    /// Apache ZooKeeper's snapshot can already hold the next delete or setACL, which leaves no zxid
    /// in any stat. So this mismatch is withdrawn if the next record's digest matches.
    pub(crate) section_mismatch: Option<DigestMismatch>,
    mismatches: u64,
    first_mismatch: Option<DigestMismatch>,
    last_mismatch: Option<DigestMismatch>,
    past_digests: VecDeque<(Zxid, u64)>,
    pub(crate) last_zxid: Zxid,
    /// The start of an epoch that [`State::begin_epoch`] has made the last zxid, and the last
    /// transaction before it.
    epoch_start: Option<(Zxid, Zxid)>,
    /// The largest zxid that was loaded from a snapshot, or that `last_zxid` had before it was set.
    pub(crate) highest_earlier_zxid: Zxid,
    pub(crate) path_bytes: u64,
    /// See [`State::keep_ledger`].
    pub(crate) ledger: Option<Box<Ledger>>,
    pub(crate) zxid_times: ZxidTimes,
}

impl State {
    /// The state of an empty database: the root, `/zookeeper`, `/zookeeper/quota` and
    /// `/zookeeper/config` (`docs/spec/client-protocol.md` 7.6).
    ///
    /// `seed` decides where entries lie in memory, never what the state holds or in which order. It
    /// should be unknown to clients.
    pub fn new(seed: u64) -> State {
        State::with_options(seed, Options::default())
    }

    /// As [`State::new`], with options.
    pub fn with_options(seed: u64, options: Options) -> State {
        let mut state = State::bare(seed, options);
        let zookeeper = state.insert_plain(Tree::ROOT, "zookeeper");
        state.insert_plain(zookeeper, "quota");
        state.insert_config_node(zookeeper);
        state.path_bytes = ["/zookeeper", "/zookeeper/quota", CONFIG_NODE]
            .iter()
            .map(|path| path.len() as u64)
            .sum();
        state.recompute_digest();
        state
    }

    /// The root alone, with a digest of 0.
    pub(crate) fn bare(seed: u64, options: Options) -> State {
        State {
            tree: Tree::with_owners(seed, options.owners),
            acls: AclTable::new(seed),
            sessions: CowMap::default(),
            ephemerals: BTreeMap::new(),
            ephemerals_count: 0,
            ending: Ending::default(),
            containers: BTreeSet::new(),
            ttls: BTreeSet::new(),
            ttls_created: 0,
            ttls_deleted: 0,
            quotas: Quotas::new(seed),
            options,
            digest: 0,
            offsets: Offsets::default(),
            charset: Charset::Utf8,
            infers_settings: false,
            trust: Trust::Exact,
            restored: false,
            has_stand_ins: false,
            section_mismatch: None,
            mismatches: 0,
            first_mismatch: None,
            last_mismatch: None,
            past_digests: VecDeque::new(),
            last_zxid: Zxid::ZERO,
            epoch_start: None,
            highest_earlier_zxid: Zxid(i64::MIN),
            path_bytes: 0,
            ledger: None,
            zxid_times: ZxidTimes::default(),
        }
    }

    fn insert_plain(&mut self, parent: NodeId, name: &str) -> NodeId {
        let stat = StatPersisted::default();
        let new = NewNode { name, data: Some(b""), acl: OPEN_ACL, stat };
        self.tree.insert(parent, &new).expect("built-in nodes are inserted once")
    }

    fn insert_config_node(&mut self, zookeeper: NodeId) -> NodeId {
        let acl = self.acls.intern(&[Acl::new(perms::READ, "world", "anyone")]);
        let stat = StatPersisted { aversion: -1, ..StatPersisted::default() };
        let new = NewNode { name: "config", data: Some(b""), acl, stat };
        self.tree.insert(zookeeper, &new).expect("built-in nodes are inserted once")
    }

    fn recompute_digest(&mut self) {
        self.digest = 0;
        if !self.options.digests {
            return;
        }
        let mut sum = self.tree.digest(Tree::ROOT, "");
        self.tree.visit_below(Tree::ROOT, |node| {
            sum = sum.wrapping_add(self.tree.digest(node, &self.tree.path(node)));
        });
        self.digest = sum;
    }

    /// Zxid of the last applied transaction, or of the snapshot; -1: an empty database that may not
    /// be trusted.
    pub fn last_zxid(&self) -> Zxid {
        self.last_zxid
    }

    /// Sets the last zxid without a transaction, as to the name of a loaded snapshot.
    pub fn set_last_zxid(&mut self, zxid: Zxid) {
        self.highest_earlier_zxid = self.highest_zxid();
        self.last_zxid = zxid;
        self.epoch_start = None;
    }

    /// Advances the last zxid to the start of `epoch`, unless it is there already. No transaction
    /// of an earlier epoch may be missing.
    pub fn begin_epoch(&mut self, epoch: Epoch) {
        let (start, last) = (Zxid::new(epoch, 0), self.last_transaction().max(Zxid::ZERO));
        if self.last_zxid < start {
            self.set_last_zxid(start);
            self.epoch_start = Some((start, last));
        }
    }

    /// Like [`State::last_zxid`], but without the effect of [`State::begin_epoch`]. The history on
    /// disk reaches this zxid, whereas no log contains the start of an epoch.
    pub fn last_transaction(&self) -> Zxid {
        match self.epoch_start {
            Some((start, last)) if start == self.last_zxid => last,
            _ => self.last_zxid,
        }
    }

    /// The largest zxid that clients of this tree may have seen: no stat has a larger one, and
    /// neither has any value that [`State::last_zxid`] has had. It is above the last zxid if the
    /// tree came from a fuzzy snapshot, from a snapshot file under a low name, or from a restore.
    ///
    /// A configuration version given to [`State::set_config_node`] does not count.
    pub fn highest_zxid(&self) -> Zxid {
        self.highest_earlier_zxid.max(self.last_zxid)
    }

    /// The tree digest (`docs/spec/storage-formats.md` 9); 0 if digests are off.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// How the owner fields of znodes are read.
    pub fn owner_rules(&self) -> OwnerRules {
        self.options.owners
    }

    /// Whether the tree digest is kept.
    pub fn digests_enabled(&self) -> bool {
        self.options.digests
    }

    /// How many records had another digest than the tree after them.
    pub fn digest_mismatches(&self) -> u64 {
        self.mismatches + u64::from(self.section_mismatch.is_some())
    }

    /// The first digest mismatch since this state was loaded: the tree has differed from the
    /// leader's at least since that transaction.
    pub fn first_digest_mismatch(&self) -> Option<DigestMismatch> {
        self.first_mismatch.or(self.section_mismatch)
    }

    /// The latest digest mismatch.
    pub fn last_digest_mismatch(&self) -> Option<DigestMismatch> {
        self.section_mismatch.or(self.last_mismatch)
    }

    /// Tree digests of the past, oldest first: every 128th, while the tree was exact. Nothing of
    /// them is kept on disk (`docs/spec/operations.md` 2.2, `hash`).
    pub fn past_digests(&self) -> impl ExactSizeIterator<Item = (Zxid, u64)> {
        self.past_digests.iter().copied()
    }

    pub(crate) fn remember_digest(&mut self, zxid: Zxid) {
        if zxid.0 % PAST_DIGEST_INTERVAL != 0 {
            return;
        }
        if self.past_digests.len() == PAST_DIGESTS {
            self.past_digests.pop_front();
        }
        // Members are compared by these, so they use the leader's character set.
        self.past_digests.push_back((zxid, self.logged_digest()));
    }

    /// Counts and logs a digest mismatch. Once a tree differs, every later transaction mismatches
    /// too, so only the 1st, 10th, 100th and so on are logged.
    #[cold]
    pub(crate) fn note_mismatch(&mut self, mismatch: DigestMismatch) {
        self.mismatches += 1;
        self.last_mismatch = Some(mismatch);
        let first = *self.first_mismatch.get_or_insert(mismatch);
        if 10u64.pow(self.mismatches.ilog10()) == self.mismatches {
            let DigestMismatch { zxid, expected, actual } = mismatch;
            tracing::error!(
                "Digest mismatch at zxid {zxid}: expected digest {expected}, actual digest \
                 {actual}. This server's data differs from that of the server that wrote the \
                 transaction (mismatches so far: {}, the first at zxid {}). Run `oxkeeper status` \
                 to see which member differs from the others.",
                self.mismatches,
                first.zxid,
            );
            if self.digest_depends_on_charset() {
                tracing::warn!("{UNKNOWN_CHARSET_HINT}.");
            }
        }
    }

    /// All sessions and their timeouts in ms, by id.
    pub fn sessions(&self) -> impl ExactSizeIterator<Item = (SessionId, i32)> {
        self.sessions.iter().map(|(id, timeout_ms)| (*id, *timeout_ms))
    }

    /// The timeout of a session in ms, if it exists.
    pub fn session(&self, id: SessionId) -> Option<i32> {
        self.sessions.get(&id).copied()
    }

    /// The ephemeral nodes of a session, unordered.
    pub fn ephemeral_nodes(&self, session: SessionId) -> impl Iterator<Item = NodeId> {
        let slots = self.ephemerals.get(&session);
        slots.into_iter().flatten().map(|slot| NodeId::from_slot(*slot))
    }

    /// The paths of the ephemerals of a session, in the order of the strings.
    pub fn ephemerals(&self, session: SessionId) -> impl ExactSizeIterator<Item = String> + use<> {
        let mut paths: Vec<String> =
            self.ephemeral_nodes(session).map(|node| self.tree.path(node)).collect();
        paths.sort_unstable();
        paths.into_iter()
    }

    /// Number of all ephemeral nodes.
    pub fn ephemerals_count(&self) -> usize {
        self.ephemerals_count
    }

    /// Number of the ephemeral nodes of one session.
    pub fn ephemerals_count_of(&self, session: SessionId) -> usize {
        self.ephemerals.get(&session).map_or(0, BTreeSet::len)
    }

    /// The sessions that have ephemerals, and how many, by id.
    pub fn sessions_with_ephemerals(&self) -> impl ExactSizeIterator<Item = (SessionId, usize)> {
        self.ephemerals.iter().map(|(id, slots)| (*id, slots.len()))
    }

    /// The approximate memory of the sessions and the lists of their ephemerals, in bytes.
    pub fn session_memory(&self) -> usize {
        // Nodes of B-trees are two thirds full on average.
        let tree = |entries: usize, entry: usize| entries * entry * 3 / 2;
        tree(self.sessions.len(), size_of::<(SessionId, i32)>())
            + tree(self.ephemerals.len(), size_of::<(SessionId, BTreeSet<u32>)>())
            + tree(self.ephemerals_count(), size_of::<u32>())
            + tree(1, self.ending.entry_bytes())
    }

    /// The container nodes, unordered.
    pub fn containers(&self) -> impl ExactSizeIterator<Item = NodeId> {
        self.containers.iter().map(|slot| NodeId::from_slot(*slot))
    }

    /// Returns how many TTL znodes were created and how many were deleted since the last call.
    pub fn take_ttl_counts(&mut self) -> (u64, u64) {
        (std::mem::take(&mut self.ttls_created), std::mem::take(&mut self.ttls_deleted))
    }

    /// The nodes with a time to live, unordered.
    pub fn ttl_nodes(&self) -> impl ExactSizeIterator<Item = NodeId> {
        self.ttls.iter().map(|slot| NodeId::from_slot(*slot))
    }

    /// Bytes of all paths and data, as `mntr` reports them. The path of the root is `/`.
    pub fn approximate_data_size(&self) -> u64 {
        1 + self.path_bytes + self.tree.data_bytes()
    }

    /// Returns the path of the quota that applies to `path`: the nearest one at or above it.
    pub fn quota_of<'a>(&self, path: &'a str) -> Option<&'a str> {
        self.quotas.longest(path)
    }

    /// Writes the ensemble's configuration into `/zookeeper/config`, which is made if an old
    /// snapshot lacks it. A local effect: the text is the same everywhere, the times are not, and
    /// the node is not part of the digest (`docs/spec/quorum-protocol.md` 10.7, 15.4).
    pub fn set_config_node(
        &mut self,
        text: &[u8],
        version: i64,
        now_ms: i64,
        changes: &mut dyn Changes,
    ) {
        let Some(zookeeper) = self.tree.lookup("/zookeeper") else { return };
        let node = match self.tree.child(zookeeper, "config") {
            Some(node) => node,
            None => {
                self.path_bytes += CONFIG_NODE.len() as u64;
                self.insert_config_node(zookeeper)
            }
        };
        let stat = self.tree.persisted(node);
        if self.tree.data(node) == Some(text) && stat.mzxid == version && stat.version == -1 {
            return;
        }
        self.tree.set_data(node, Some(text));
        self.tree.update_stat(node, |stat| {
            stat.version = -1;
            stat.mzxid = version;
            stat.mtime = now_ms;
        });
        self.report(changes, Zxid(version), EventKind::NodeDataChanged, CONFIG_NODE, node);
    }

    /// Deletes the ephemerals of sessions that are not in the session table: what a standalone
    /// server or a new leader does after loading. A local effect
    /// (`docs/spec/storage-formats.md` 7.6).
    ///
    /// A server that lacks the settings for its TTL znodes takes them for such ephemerals. They
    /// are kept, so that a forgotten setting loses no data.
    pub fn remove_orphan_ephemerals(&mut self) {
        let owners = self.ephemerals.keys().filter(|id| !self.sessions.contains_key(id)).copied();
        let (ttls, orphans): (Vec<SessionId>, Vec<SessionId>) =
            owners.partition(|owner| !self.infers_settings && has_ttl_form(*owner));
        if !ttls.is_empty() {
            tracing::warn!(
                "This server has TTL znodes that cannot expire with its settings. Give all members \
                 the extendedTypesEnabled and emulate353TTLNodes with which the znodes were created"
            );
        }
        for session in orphans {
            self.delete_ephemerals(self.last_zxid, session, &mut ());
        }
    }

    /// Puts a node into the indexes by owner.
    pub(crate) fn register_owner(&mut self, node: NodeId, owner: i64) {
        match self.options.owners.kind(owner) {
            OwnerKind::None => {}
            OwnerKind::Container => {
                self.containers.insert(node.slot());
            }
            OwnerKind::Ttl { .. } => {
                self.ttls.insert(node.slot());
            }
            OwnerKind::Ephemeral(session) => {
                let added = self.ephemerals.entry(session).or_default().insert(node.slot());
                self.ephemerals_count += usize::from(added);
                if let Some(parent) = self.tree.parent(node).filter(|_| added) {
                    self.ending.ephemeral_created(session, parent);
                }
            }
        }
    }

    /// Takes a node out of the indexes by owner.
    pub(crate) fn unregister_owner(&mut self, node: NodeId) {
        match self.tree.owner_kind(node) {
            OwnerKind::None => {}
            OwnerKind::Container => {
                self.containers.remove(&node.slot());
            }
            OwnerKind::Ttl { .. } => {
                self.ttls.remove(&node.slot());
            }
            OwnerKind::Ephemeral(session) => {
                if let Some(parent) = self.tree.parent(node) {
                    self.ending.ephemeral_deleted(session, parent);
                }
                let Some(slots) = self.ephemerals.get_mut(&session) else { return };
                self.ephemerals_count -= usize::from(slots.remove(&node.slot()));
                if slots.is_empty() {
                    self.ephemerals.remove(&session);
                }
            }
        }
    }

    /// Reports a change of `node` to `changes`. The node must exist, so call this after a create
    /// and before a delete.
    pub(crate) fn report(
        &self,
        changes: &mut dyn Changes,
        zxid: Zxid,
        kind: EventKind,
        path: &str,
        node: NodeId,
    ) {
        if !changes.interested() {
            return;
        }
        let acl_of = |node| self.acls.get(self.tree.acl(node)).unwrap_or_default();
        changes.changed(&Change {
            zxid,
            kind,
            path,
            data_len: self.tree.data(node).map_or(0, <[u8]>::len),
            acl: acl_of(node),
            parent_acl: self.tree.parent(node).map(acl_of),
        });
    }
}
