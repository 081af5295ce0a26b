//! Transaction to effects: what a committed transaction changes, also when it is replayed on a tree
//! that already has some of its effects.
//!
//! Replay must converge: creates hit existing nodes, deletes hit missing ones, setData and setACL
//! write absolute values, cversion and pzxid only grow. Source: `docs/spec/storage-formats.md` 8.

use oxkeeper_proto::client::EventKind;
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::txn::{CreateTxn, DIGEST_VERSION, Payload, Txn, TxnHeader};
use oxkeeper_proto::{Acl, ErrorCode, OpCode, SessionId, Stat, Zxid};

use crate::digest::node_digest;
use crate::memory::parent_of;
use crate::state::State;
use crate::tree::{NewNode, NodeId, PathBuffer};

/// One change of a znode, as watches need it.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The transaction.
    pub zxid: Zxid,
    /// Created, deleted or data changed; never children changed.
    pub kind: EventKind,
    /// Full path; "/" for the root.
    pub path: &'a str,
    /// Bytes of the node's data; of a deleted node, those that it had.
    pub data_len: usize,
    /// The node's ACL; of a deleted node, the one it had. Empty if it is unknown (see
    /// [`crate::acl_table::AclTable::get`]).
    pub acl: &'a [Acl],
    /// The parent's ACL; `None` for the root.
    pub parent_acl: Option<&'a [Acl]>,
}

/// Receives every change of a znode, in order, while a transaction is applied.
pub trait Changes {
    /// One change. Readers cannot see it yet.
    fn changed(&mut self, change: &Change<'_>);

    /// Whether changes need to be reported at all.
    fn interested(&self) -> bool {
        true
    }
}

/// Ignores all changes.
impl Changes for () {
    fn changed(&mut self, _: &Change<'_>) {}

    fn interested(&self) -> bool {
        false
    }
}

/// The result of applying a transaction, from which the reply is built.
///
/// If no reply is wanted, paths are empty, stats are zero and lists are empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A create of any kind.
    Created {
        /// The type of the create record, which decides the type of its result in a multi.
        op: OpCode,
        /// Full path, sequence number included.
        path: String,
        /// The stat at the time of creation.
        stat: Stat,
    },
    /// A delete.
    Deleted,
    /// A setData; the new stat.
    DataSet(Stat),
    /// A change of the ensemble's members: their text, and the stat of the node that holds it.
    Reconfigured(Vec<u8>, Stat),
    /// A setACL; the new stat.
    AclSet(Stat),
    /// A check inside a multi.
    Checked,
    /// One of ClickHouse Keeper's writes has succeeded. See [`crate::prepare::keeper_outcome`].
    Keeper {
        /// Which one.
        op: OpCode,
        /// The path of the request.
        path: String,
        /// The znodes that it has created or deleted.
        changed: Vec<String>,
    },
    /// A multi that was applied, one outcome per operation.
    Multi(Vec<Outcome>),
    /// A multi that failed: one [`ErrorCode`] number per operation, 0 before the failed one.
    MultiFailed(Vec<i32>),
    /// A session was created.
    SessionCreated {
        /// Negotiated timeout in ms.
        timeout_ms: i32,
    },
    /// A session was closed or has expired.
    SessionClosed,
    /// The request failed with this [`ErrorCode`] number. In a replay, this also means that the
    /// transaction's effect was already present or is no longer possible.
    Failed(i32),
}

/// Number of znodes whose index entries are prefetched together in a transaction that changes many.
pub(crate) const PREFETCHED: usize = 64;

const NO_NODE: Outcome = Outcome::Failed(ErrorCode::NoNode as i32);
const NODE_EXISTS: Outcome = Outcome::Failed(ErrorCode::NodeExists as i32);

/// Parent path ("" for the root) and name of the node at `path`, which is not the root.
pub(crate) fn split_path(path: &str) -> Option<(&str, &str)> {
    let (parent, name) = crate::path::cut_last(path)?;
    // "//a" is no child of the root.
    (!name.is_empty() && parent != "/").then_some((parent, name))
}

/// The transaction that is being applied, the receiver of its changes, and whether a reply needs
/// its outcome.
struct Context<'a> {
    header: TxnHeader,
    zxid: Zxid,
    changes: &'a mut dyn Changes,
    want_reply: bool,
}

impl State {
    /// Prefetches the znodes of the transactions that will be applied next into the CPU cache. A
    /// batch is applied faster that way.
    pub fn prefetch<'a, 'b: 'a>(&self, next: impl Iterator<Item = &'a Payload<'b>>) {
        self.tree.prefetch(next.filter_map(|payload| payload.txn.path()));
    }

    /// Applies a committed transaction, and tells `changes` of each changed node.
    ///
    /// `want_reply`: whether the outcome is used for a reply. A digest that differs from the
    /// record's is counted ([`State::digest_mismatches`]) and stops nothing.
    pub fn apply(
        &mut self,
        payload: &Payload<'_>,
        changes: &mut dyn Changes,
        want_reply: bool,
    ) -> Outcome {
        let header = payload.header;
        let zxid = Zxid(header.zxid);
        let mut context = Context { header, zxid, changes, want_reply };
        let outcome = self.apply_txn(&payload.txn, &mut context);
        // Advance the zxid only now: a snapshot named after it must have all effects of a multi.
        self.last_zxid = self.last_zxid.max(zxid);
        self.zxid_times.note(header.time_ms, zxid);
        let digest = payload.digest.filter(|digest| digest.version == DIGEST_VERSION);
        if let Some(digest) = digest {
            self.match_ttl_format(payload, digest.tree as u64);
        }
        self.settle(zxid, digest.map(|digest| digest.tree as u64));
        outcome
    }

    #[inline]
    fn apply_txn(&mut self, txn: &Txn<'_>, context: &mut Context<'_>) -> Outcome {
        let Some(before) = self.bytes_before_change() else { return self.change(txn, context) };
        let writer = context.header.client_id;
        self.ledger.iter_mut().for_each(|ledger| ledger.set_writer(writer));
        let outcome = self.change(txn, context);
        match txn {
            Txn::Create(it) => self.record_growth(before, parent_of(&it.path), parent_of(&it.path)),
            Txn::SetData { path, .. } | Txn::SetAcl { path, .. } => {
                self.record_growth(before, path, parent_of(path));
            }
            // A repeated createSession adds no bytes.
            Txn::CreateSession { .. } if before < self.live_bytes() => {
                self.ledger.iter_mut().for_each(|it| it.note_new_session(writer, context.zxid));
            }
            Txn::CloseSession { .. } => {
                self.ledger.iter_mut().for_each(|ledger| ledger.forget_writer(writer));
            }
            // `remove` records each deleted znode, whichever transaction deletes it.
            _ => {}
        }
        outcome
    }

    fn change(&mut self, txn: &Txn<'_>, context: &mut Context<'_>) -> Outcome {
        match txn {
            Txn::Create(create) => self.create(create, context),
            Txn::Delete { op: _, path } => self.delete(context.zxid, path, context.changes),
            Txn::SetData { op, path, data, version } => {
                match (op, self.set_data(path, *data, *version, context)) {
                    (OpCode::Reconfig, Outcome::DataSet(stat)) => {
                        let text = data.filter(|_| context.want_reply).unwrap_or_default();
                        Outcome::Reconfigured(text.to_vec(), stat)
                    }
                    (_, outcome) => outcome,
                }
            }
            Txn::SetAcl { path, acl, version } => self.set_acl(path, acl, *version, context),
            Txn::Check { path: _, version: _ } => Outcome::Checked,
            Txn::Multi(txns) => self.multi(txns, context),
            Txn::CreateSession { timeout_ms } => {
                self.sessions.insert(context.header.client_id, *timeout_ms);
                self.ending.set_timeout(context.header.client_id, *timeout_ms);
                Outcome::SessionCreated { timeout_ms: *timeout_ms }
            }
            Txn::CloseSession { paths } => {
                self.close_session(paths.as_deref().unwrap_or_default(), context)
            }
            Txn::Error(code) => Outcome::Failed(*code),
        }
    }

    fn create(&mut self, create: &CreateTxn<'_>, context: &mut Context<'_>) -> Outcome {
        let path = &*create.path;
        let Some((parent_path, name)) = split_path(path) else { return NO_NODE };
        let Some(parent) = self.tree.lookup_parent(parent_path) else { return NO_NODE };
        let (zxid, time_ms) = (context.zxid.0, context.header.time_ms);
        let stat = StatPersisted {
            czxid: zxid,
            mzxid: zxid,
            pzxid: zxid,
            ctime: time_ms,
            mtime: time_ms,
            ephemeral_owner: self.options.owners.owner(create.mode, context.header.client_id),
            ..StatPersisted::default()
        };
        let acl = self.acls.intern(&create.acl);
        let new = NewNode { name, data: create.data, acl, stat };
        let Some(node) = self.tree.insert(parent, &new) else {
            self.acls.release(acl);
            return self.create_existing(create, parent, parent_path, name, context.zxid);
        };
        self.raise_cversion(parent, parent_path, create.parent_cversion, context.zxid);
        let ttls = self.ttls.len();
        self.register_owner(node, stat.ephemeral_owner);
        self.ttls_created += (self.ttls.len() - ttls) as u64;
        self.path_bytes += path.len() as u64;
        if self.options.digests {
            self.add_digest(node, path, node_digest(path, create.data, &stat));
        }
        self.quota_created(path, parent_path, name, create.data.map_or(0, <[u8]>::len));
        self.report(context.changes, context.zxid, EventKind::NodeCreated, path, node);
        match context.want_reply {
            true => Outcome::Created {
                op: create.op,
                path: path.to_owned(),
                stat: self.tree.stat(node),
            },
            false => Outcome::Created { op: create.op, path: String::new(), stat: Stat::default() },
        }
    }

    /// Replays the create of a node that a fuzzy snapshot already has.
    ///
    /// The snapshot may have the parent from before the create. A plain create (type 1) therefore
    /// still raises the parent's cversion. As in Apache ZooKeeper, the other types do not.
    ///
    /// The snapshot's ACL table may also lack the node's ACL. A plain create always sets the ACL.
    /// The other types set it only if it is unknown, because nothing else would ever repair that.
    fn create_existing(
        &mut self,
        create: &CreateTxn<'_>,
        parent: NodeId,
        parent_path: &str,
        name: &str,
        zxid: Zxid,
    ) -> Outcome {
        let node = self.tree.child(parent, name).expect("the name is taken");
        let plain = create.op == OpCode::Create;
        if plain {
            self.raise_cversion(parent, parent_path, create.parent_cversion, zxid);
        }
        if plain || self.acls.get(self.tree.acl(node)).is_none() {
            self.replace_acl(node, &create.acl);
        }
        NODE_EXISTS
    }

    /// Updates the parent's cversion and pzxid for a create, unless its cversion is already that
    /// high. A `cversion` of -1 means the current one plus 1.
    fn raise_cversion(&mut self, parent: NodeId, path: &str, cversion: i32, zxid: Zxid) {
        let stored = self.tree.persisted(parent).cversion;
        let cversion = if cversion == -1 { stored.wrapping_add(1) } else { cversion };
        if cversion > stored {
            self.change_stat(parent, path, |stat| {
                stat.cversion = cversion;
                stat.pzxid = zxid.0;
            });
        }
    }

    /// Deletes a node as part of transaction `zxid`, with any descendants that it has in a replay.
    pub(crate) fn delete(&mut self, zxid: Zxid, path: &str, changes: &mut dyn Changes) -> Outcome {
        let Some((parent_path, name)) = split_path(path) else { return NO_NODE };
        let Some(parent) = self.tree.lookup_parent(parent_path) else { return NO_NODE };
        // Do this even if the node is missing: a fuzzy snapshot may have an older parent.
        if self.tree.persisted(parent).pzxid < zxid.0 {
            self.change_stat(parent, parent_path, |stat| stat.pzxid = zxid.0);
        }
        let Some(node) = self.tree.child(parent, name) else { return NO_NODE };
        self.remove(zxid, node, path, name, changes);
        Outcome::Deleted
    }

    /// Removes `node`, which is at `path` and is called `name`. The parent's pzxid is not changed.
    fn remove(
        &mut self,
        zxid: Zxid,
        node: NodeId,
        path: &str,
        name: &str,
        changes: &mut dyn Changes,
    ) {
        let parent_path = &path[..path.len() - name.len() - 1];
        let before = self.bytes_before_change();
        self.report(changes, zxid, EventKind::NodeDeleted, path, node);
        self.quota_deleted(path, parent_path, name, self.tree.data(node).map_or(0, <[u8]>::len));
        let mut doomed = vec![];
        if self.tree.child_count(node) > 0 {
            // Descendants exist only in a replay. Later transactions will create them again.
            self.tree.visit_below(node, |node| doomed.push(node));
        }
        for below in doomed {
            let path = self.tree.path(below);
            self.forget(below, &path);
        }
        self.forget(node, path);
        self.tree.remove(node);
        if let Some(before) = before {
            self.record_growth(before, parent_path, parent_path);
        }
    }

    /// Removes a node that is about to be deleted from the digest, the size of all paths, the
    /// indexes by owner and the reference count of its ACL.
    fn forget(&mut self, node: NodeId, path: &str) {
        self.subtract_digest(node, path);
        self.path_bytes -= path.len() as u64;
        let ttls = self.ttls.len();
        self.unregister_owner(node);
        self.ttls_deleted += (ttls - self.ttls.len()) as u64;
        self.acls.release(self.tree.acl(node));
    }

    fn set_data(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
        context: &mut Context<'_>,
    ) -> Outcome {
        let Some(node) = self.tree.lookup_by_parent(path) else { return NO_NODE };
        let (zxid, time_ms) = (context.zxid, context.header.time_ms);
        let old_len = self.tree.data(node).map_or(0, <[u8]>::len) as i64;
        self.subtract_digest(node, path);
        self.tree.set_data(node, data);
        self.finish_change(node, path, |stat| {
            stat.version = version;
            stat.mzxid = zxid.0;
            stat.mtime = time_ms;
        });
        self.quota_changed(path, data.map_or(0, <[u8]>::len) as i64 - old_len);
        self.report(context.changes, zxid, EventKind::NodeDataChanged, path, node);
        Outcome::DataSet(if context.want_reply { self.tree.stat(node) } else { Stat::default() })
    }

    fn set_acl(
        &mut self,
        path: &str,
        acl: &[Acl],
        version: i32,
        context: &mut Context<'_>,
    ) -> Outcome {
        let Some(node) = self.tree.lookup_by_parent(path) else { return NO_NODE };
        self.replace_acl(node, acl);
        self.change_stat(node, path, |stat| stat.aversion = version);
        Outcome::AclSet(if context.want_reply { self.tree.stat(node) } else { Stat::default() })
    }

    pub(crate) fn replace_acl(&mut self, node: NodeId, acl: &[Acl]) {
        let id = self.acls.intern(acl);
        self.acls.release(self.tree.acl(node));
        self.tree.set_acl(node, id);
    }

    /// Changes a stat, and the digest with it.
    pub(crate) fn change_stat(
        &mut self,
        node: NodeId,
        path: &str,
        change: impl FnOnce(&mut StatPersisted),
    ) {
        self.subtract_digest(node, path);
        self.finish_change(node, path, change);
    }

    /// Changes the stat of a node whose digest was subtracted, and adds its new digest.
    fn finish_change(&mut self, node: NodeId, path: &str, change: impl FnOnce(&mut StatPersisted)) {
        if !self.options.digests {
            return self.tree.update_stat(node, change);
        }
        let new = self.tree.update_stat_digested(node, path, change);
        self.add_digest(node, path, new);
    }

    /// Adds `digest`, that of `node` as it is now, to the tree digest.
    #[inline]
    fn add_digest(&mut self, node: NodeId, path: &str, digest: u64) {
        self.digest = self.digest.wrapping_add(digest);
        if !path.is_ascii() {
            self.offsets.add(path, self.hashed_len(self.tree.data(node)), digest);
        }
    }

    /// Takes `node`, which is about to change or to be deleted, out of the tree digest.
    #[inline]
    fn subtract_digest(&mut self, node: NodeId, path: &str) {
        if !self.options.digests {
            return;
        }
        let digest = self.tree.digest(node, path);
        self.digest = self.digest.wrapping_sub(digest);
        if !path.is_ascii() {
            self.offsets.remove(path, self.hashed_len(self.tree.data(node)), digest);
        }
    }

    /// Applies all operations of a multi, or none if the leader has recorded an error for any.
    fn multi(&mut self, txns: &[Txn<'_>], context: &mut Context<'_>) -> Outcome {
        if txns.iter().any(|txn| matches!(txn, Txn::Error(_))) {
            let code = |txn: &Txn<'_>| if let Txn::Error(code) = txn { *code } else { 0 };
            let codes = if context.want_reply { txns.iter().map(code).collect() } else { vec![] };
            return Outcome::MultiFailed(codes);
        }
        let mut outcomes = Vec::new();
        for batch in txns.chunks(PREFETCHED) {
            if txns.len() > PREFETCHED {
                self.tree.prefetch(batch.iter().filter_map(Txn::path));
            }
            for txn in batch {
                let outcome = self.apply_txn(txn, context);
                if context.want_reply {
                    outcomes.push(outcome);
                }
            }
        }
        Outcome::Multi(outcomes)
    }

    /// Closes a session, and deletes the listed nodes and all other ephemerals that it owns.
    fn close_session<P: AsRef<str>>(&mut self, paths: &[P], context: &mut Context<'_>) -> Outcome {
        let session = context.header.client_id;
        self.sessions.remove(&session);
        self.ending.closed(session);
        for path in paths {
            self.delete(context.zxid, path.as_ref(), context.changes);
        }
        if self.ephemerals.contains_key(&session) {
            self.delete_ephemerals(context.zxid, session, context.changes);
        }
        Outcome::SessionClosed
    }

    /// Deletes all ephemerals of a session, in slot order. It holds one path at a time, because the
    /// paths together can be far larger than the tree, which stores each name once.
    pub(crate) fn delete_ephemerals(
        &mut self,
        zxid: Zxid,
        session: SessionId,
        changes: &mut dyn Changes,
    ) {
        let slots = Vec::from_iter(self.ephemerals.remove(&session).unwrap_or_default());
        self.ephemerals_count -= slots.len();
        let mut paths = PathBuffer::default();
        for batch in slots.chunks(PREFETCHED) {
            self.tree.prefetch_index(batch);
            for slot in batch {
                // In a replay it may have gone together with an ancestor.
                let Some(node) = self.tree.at_slot(*slot) else { continue };
                let Some(parent) = self.tree.parent(node) else { continue };
                let path = paths.path(&self.tree, node);
                let Some((parent_path, name)) = split_path(path) else { continue };
                if self.tree.persisted(parent).pzxid < zxid.0 {
                    self.change_stat(parent, parent_path, |stat| stat.pzxid = zxid.0);
                }
                self.remove(zxid, node, path, name, changes);
            }
        }
    }
}
