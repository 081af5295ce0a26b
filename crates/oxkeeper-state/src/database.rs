//! Builds a state from a data directory: loads the snapshot, and then replays the log.
//!
//! Source: `docs/spec/storage-formats.md` 7, 8.

use oxkeeper_proto::snapshot::{Database, DigestCheck, NodeRecord, SnapshotDigest, SnapshotSink};
use oxkeeper_proto::txn::{DIGEST_VERSION, Payload};
use oxkeeper_proto::{Acl, Zxid};

use crate::{Options, State, StateLoader, Walk};

/// Receives the snapshot and the transactions of a data directory, and builds a state from them.
#[derive(Debug)]
pub struct StateDatabase {
    seed: u64,
    options: Options,
    stage: Stage,
    began_empty: bool,
    /// Whether the loaded tree has the digest that the snapshot names for its own zxid.
    matches_snapshot: bool,
    infers_settings: bool,
    snapshot_bytes: u64,
}

#[derive(Debug)]
enum Stage {
    /// Nothing has been loaded yet. A directory may have no snapshot at all.
    Empty,
    Loading(Box<StateLoader>),
    Loaded(Box<State>),
}

impl StateDatabase {
    /// Creates an empty database. The arguments are those of [`State::with_options`].
    pub fn new(seed: u64, options: Options) -> StateDatabase {
        StateDatabase {
            seed,
            options,
            stage: Stage::Empty,
            began_empty: false,
            matches_snapshot: false,
            infers_settings: false,
            snapshot_bytes: 0,
        }
    }

    /// A database for tools that read a server's files without its `zoo.cfg`. It accepts both
    /// formats of TTL znodes. Call [`State::infer_owner_rules`] after the last transaction.
    pub fn with_unknown_settings() -> StateDatabase {
        StateDatabase { infers_settings: true, ..StateDatabase::new(0, Options::default()) }
    }

    fn empty_state(&self) -> State {
        let mut state = State::with_options(self.seed, self.options);
        state.infers_settings = self.infers_settings;
        state
    }

    /// Whether the loaded snapshot held the tree of a new ensemble.
    pub fn began_empty(&self) -> bool {
        self.began_empty
    }

    /// The size that the loaded snapshot would have without compression.
    pub fn snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes
    }

    /// The state, once the directory is loaded.
    pub fn into_state(self) -> State {
        match self.stage {
            Stage::Loaded(mut state) => {
                state.tree.end_start();
                *state
            }
            _ => self.empty_state(),
        }
    }

    /// Declares that the snapshot that follows, and all transactions, hold
    /// [stand-ins](crate::stand_in) instead of data.
    pub fn expect_stand_ins(&mut self) {
        self.loader().state.has_stand_ins = true;
    }

    fn loader(&mut self) -> &mut StateLoader {
        if matches!(self.stage, Stage::Empty) {
            self.stage = Stage::Loading(Box::new(StateLoader::new(self.seed, self.options)));
        }
        match &mut self.stage {
            Stage::Loading(loader) => loader,
            _ => panic!("a snapshot's body comes before its end"),
        }
    }
}

impl SnapshotSink for StateDatabase {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.loader().session(id, timeout_ms);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.loader().acl(id, acl);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        self.loader().node(node)
    }

    fn digest_of(node: &NodeRecord<'_>) -> u64 {
        StateLoader::digest_of(node)
    }

    fn node_digested(&mut self, node: NodeRecord<'_>, digest: u64) -> Result<(), String> {
        self.loader().node_digested(node, digest)
    }
}

impl Database for StateDatabase {
    fn snapshot_loaded(
        &mut self,
        zxid: Zxid,
        digest: Option<SnapshotDigest>,
    ) -> Result<(), String> {
        let state = match std::mem::replace(&mut self.stage, Stage::Empty) {
            Stage::Loading(loader) => {
                let mut state = loader.finish_for_replay(zxid)?;
                state.infers_settings = self.infers_settings;
                // A digest section with zxid 0 means that no digest is known. One that is older
                // than the snapshot's name comes from a leader that has just begun its epoch.
                let known = digest.filter(|digest| {
                    digest.version == DIGEST_VERSION
                        && digest.zxid != Zxid::ZERO
                        && zxid <= digest.zxid
                });
                // Every write leaves a trace in the digest: in its znode, or in the parent's stat.
                // So a snapshot with the initial digest overlaps no write, and is not fuzzy.
                self.began_empty = state.digests_enabled()
                    && state.is_exact()
                    && state.digest() == State::with_options(self.seed, self.options).digest();
                if let Some(digest) = known {
                    state.expect_digest(digest.zxid, digest.tree as u64);
                    self.matches_snapshot = digest.zxid == zxid
                        && state.digests_enabled()
                        && state.is_verified()
                        && state.has_digest(digest.tree as u64);
                } else if self.began_empty {
                    state.mark_exact();
                } else if digest.is_some_and(|digest| digest.zxid == Zxid::ZERO) {
                    state.note_unverified_snapshot();
                }
                state
            }
            _ => {
                let mut state = self.empty_state();
                state.set_last_zxid(zxid);
                state
            }
        };
        self.snapshot_bytes = Walk::snapshot_bytes(&state);
        self.stage = Stage::Loaded(Box::new(state));
        Ok(())
    }

    fn has_confirmed_digest(&self) -> bool {
        self.began_empty || self.matches_snapshot
    }

    fn apply(&mut self, payload: &Payload<'_>, _bytes: &[u8]) -> Result<DigestCheck, String> {
        match &mut self.stage {
            Stage::Loaded(state) => Ok(apply_and_compare(state, payload)),
            _ => {
                Err("a transaction was replayed before the snapshot was completely loaded"
                    .to_owned())
            }
        }
    }

    fn expect(&self, next: &mut dyn Iterator<Item = &Payload<'_>>) {
        if let Stage::Loaded(state) = &self.stage {
            state.prefetch(next);
        }
    }
}

fn apply_and_compare(state: &mut State, payload: &Payload<'_>) -> DigestCheck {
    let exact_before = state.is_verified();
    state.apply(payload, &mut (), false);
    let digest = payload.digest.filter(|digest| digest.version == DIGEST_VERSION);
    match digest.filter(|_| state.digests_enabled()) {
        Some(digest) if state.has_digest(digest.tree as u64) && state.is_verified() => {
            DigestCheck::Equal
        }
        // A different digest is a mismatch only if the tree was exact before.
        Some(_) if exact_before => DigestCheck::Unequal,
        _ => DigestCheck::NotCompared,
    }
}
