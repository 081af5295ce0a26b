//! The whole model at one zxid, which is what a backup must hold and a restore must bring back.

use std::collections::BTreeMap;
use std::rc::Rc;

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink, StatPersisted};
use oxkeeper_proto::{Acl, Epoch, Zxid};
use oxkeeper_state::{Options, State, StateLoader};

use crate::check::model::{Model, Node, Owner, SessionRecord, open_acl};
use crate::clients::ops::BEN;
use crate::rng::Rng;
use crate::server::MAX_TIMEOUT_MS;

/// All znodes and sessions at one zxid.
#[derive(Debug)]
pub struct Image {
    /// The zxid of the last transaction in it.
    pub zxid: Zxid,
    /// Whether it comes from another ensemble.
    pub foreign: bool,
    nodes: BTreeMap<Rc<str>, Node>,
    /// Session timeouts in ms, by session id.
    sessions: BTreeMap<i64, i32>,
}

impl Image {
    /// The model as it was after `zxid`.
    pub fn of(model: &Model, zxid: Zxid) -> Image {
        let nodes = model.all_at(zxid.0).map(|(path, node)| (Rc::from(path), node.clone()));
        let sessions = model.sessions_at(zxid.0).collect();
        Image { zxid, foreign: false, nodes: nodes.collect(), sessions }
    }

    /// A tree of another ensemble that has reached `epoch`. It has some of the znodes that the
    /// clients use, a protected znode, and a session with ephemerals.
    pub fn foreign(epoch: Epoch, rng: &mut Rng) -> Image {
        let mut model = Model::default();
        let mut zxid = Zxid::new(epoch, rng.between(1, 100_000) as u32).0;
        let session = 0x7f << 56 | zxid;
        model.sessions.insert(session, SessionRecord::new(MAX_TIMEOUT_MS / 4, zxid));
        let protected: Rc<[Acl]> = Rc::from([Acl::new(31, "digest", BEN.1)]);
        let fixed = ["/r0", "/r1", "/t", "/t/a", "/p", "/p/0", "/seq", "/log"].map(str::to_owned);
        let numbered = (0..rng.below(40)).map(|nth| format!("/seq/other-{nth}"));
        for path in fixed.into_iter().chain(numbered) {
            zxid += 1;
            let acl = if path == "/p/0" { protected.clone() } else { open_acl() };
            let ephemeral = path.starts_with("/seq/") && rng.one_in(2);
            let owner = if ephemeral { Owner::Session(session) } else { Owner::Nobody };
            let node = Node::new(Some(b"foreign"), acl, owner, zxid, 1);
            model.create(zxid, &path, node, &mut Vec::new());
        }
        Image { foreign: true, ..Image::of(&model, Zxid(zxid)) }
    }

    /// The state that a server builds from a snapshot of an image made by [`Image::foreign`].
    pub fn to_state(&self) -> State {
        let mut loader = StateLoader::new(7, Options::default());
        for (session, timeout_ms) in &self.sessions {
            loader.session(*session, *timeout_ms);
        }
        let mut acls: Vec<&Rc<[Acl]>> = Vec::new();
        for node in self.nodes.values() {
            if !acls.contains(&&node.acl) {
                acls.push(&node.acl);
                loader.acl(acls.len() as i64, node.acl.to_vec());
            }
        }
        // The model leaves this znode out, because each server writes it itself.
        let config = Node::new(Some(b""), open_acl(), Owner::Nobody, 0, 0);
        let nodes = self.nodes.iter().map(|(path, node)| (&**path, node));
        for (path, node) in nodes.chain([("/zookeeper/config", &config)]) {
            let acl = acls.iter().position(|acl| **acl == node.acl).expect("all ACLs are listed");
            let stat = StatPersisted {
                czxid: node.czxid,
                mzxid: node.mzxid,
                ctime: node.ctime,
                mtime: node.mtime,
                version: node.version,
                cversion: node.created,
                aversion: node.aversion,
                ephemeral_owner: node.stat().ephemeral_owner,
                pzxid: node.pzxid,
            };
            let path = if path == "/" { "" } else { path }.into();
            let record = NodeRecord { path, data: node.data.as_deref(), acl: acl as i64 + 1, stat };
            loader.node(record).expect("parents sort before their children");
        }
        loader.finish(self.zxid).expect("the image is a whole tree")
    }

    /// Whether the image has this session.
    pub fn has_session(&self, session: i64) -> bool {
        self.sessions.contains_key(&session)
    }

    /// Replaces the whole model by the image, as the transaction `zxid`.
    pub fn restore(&self, model: &mut Model, zxid: i64) {
        let present = model.all().map(|(path, _)| path);
        let gone: Vec<_> =
            present.filter(|path| !self.nodes.contains_key(*path)).map(str::to_owned).collect();
        for path in gone {
            model.put(zxid, &path, None);
        }
        for (session, record) in &mut model.sessions {
            if !self.has_session(*session) {
                record.closed.get_or_insert(zxid);
            }
        }
        for (session, timeout_ms) in &self.sessions {
            let new = || SessionRecord::new(*timeout_ms, zxid);
            let record = model.sessions.entry(*session).or_insert_with(new);
            record.revive(zxid);
            record.timeouts.insert(zxid, *timeout_ms);
        }
        for (path, node) in &self.nodes {
            model.put(zxid, path, Some(node.clone()));
            if let Owner::Session(session) = node.owner
                && let Some(record) = model.sessions.get_mut(&session)
            {
                record.ephemerals.push(path.clone());
            }
        }
    }
}
