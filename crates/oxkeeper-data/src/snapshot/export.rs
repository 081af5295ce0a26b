//! Exports the znodes of a snapshot as JSON lines.

use std::collections::HashMap;
use std::path::Path;

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD as BASE64;
use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::{NodeRecord, OPEN_ACL_ID, SnapshotSink};
use oxkeeper_state::{OwnerKind, OwnerRules};
use serde::{Serialize, Serializer};

use super::{Damage, read, shown};
use crate::Error;
use crate::progress::Progress;
use crate::text::acls;

/// Passes one JSON object for each znode to `line`, parents first, without a line end.
pub fn export(
    path: &Path,
    progress: &dyn Progress,
    line: &mut dyn FnMut(&str),
) -> Result<Option<Damage>, Error> {
    let open = acls(&Acl::open_unsafe());
    let mut export = Export { line, acls: HashMap::from([(OPEN_ACL_ID, open)]) };
    Ok(read(path, progress, &mut export)?.err())
}

struct Export<'a> {
    line: &'a mut dyn FnMut(&str),
    acls: HashMap<i64, Vec<String>>,
}

/// A znode as it is stored: `cversion` counts creations of children only.
#[derive(Serialize)]
struct Line<'a> {
    path: &'a str,
    #[serde(serialize_with = "base64")]
    data: Option<&'a [u8]>,
    /// Null: the table has none of this id.
    acl: Option<&'a Vec<String>>,
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<i64>,
    czxid: String,
    mzxid: String,
    pzxid: String,
    ctime_ms: i64,
    mtime_ms: i64,
    version: i32,
    cversion: i32,
    aversion: i32,
}

/// Null and empty differ, here as in a znode.
fn base64<S: Serializer>(data: &Option<&[u8]>, serializer: S) -> Result<S::Ok, S::Error> {
    match data {
        Some(data) => serializer.collect_str(&Base64Display::new(data, &BASE64)),
        None => serializer.serialize_none(),
    }
}

impl SnapshotSink for Export<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.acls.insert(id, acls(&acl));
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let stat = &node.stat;
        let (kind, session, ttl_ms) = match OwnerRules::default().kind(stat.ephemeral_owner) {
            OwnerKind::None => ("persistent", None, None),
            OwnerKind::Container => ("container", None, None),
            OwnerKind::Ttl { ttl_ms } => ("ttl", None, Some(ttl_ms)),
            OwnerKind::Ephemeral(session) => ("ephemeral", Some(format!("{session:#x}")), None),
        };
        let line = serde_json::to_string(&Line {
            path: shown(&node.path),
            data: node.data,
            acl: self.acls.get(&node.acl),
            kind,
            session,
            ttl_ms,
            czxid: format!("{:#x}", stat.czxid),
            mzxid: format!("{:#x}", stat.mzxid),
            pzxid: format!("{:#x}", stat.pzxid),
            ctime_ms: stat.ctime,
            mtime_ms: stat.mtime,
            version: stat.version,
            cversion: stat.cversion,
            aversion: stat.aversion,
        });
        (self.line)(&line.expect("a line consists of text and numbers"));
        Ok(())
    }
}
