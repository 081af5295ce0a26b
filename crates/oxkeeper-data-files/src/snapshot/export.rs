//! Exports the znodes of a snapshot as JSON lines.
//!
//! Every line is a znode, which programs such as `jq` rely on. The version of the format and the end
//! marker are therefore additional keys of the first and the last znode.

use std::borrow::Cow;
use std::collections::HashMap;

use base64::Engine;
use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD as BASE64;
use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::{NodeRecord, OPEN_ACL_ID, SnapshotSink};
use oxkeeper_state::{OwnerKind, OwnerReader};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Damage, Input, shown};
use crate::Error;
use crate::progress::Progress;
use crate::text::acls;

/// The version of the format that [`export`] writes. Adding a key does not change it.
pub const EXPORT_VERSION: u32 = 1;

/// Passes one JSON object for each znode to `line`, parents first, without a line end. The export of
/// a damaged input gets no end marker.
pub fn export(
    input: &Input<'_>,
    progress: &dyn Progress,
    line: &mut dyn FnMut(&str),
) -> Result<Option<Damage>, Error> {
    let acls = HashMap::from([(OPEN_ACL_ID, acls(&Acl::open_unsafe()))]);
    let owners = OwnerReader::default();
    let mut export = Export { top: input.top(), line, acls, owners, last: None };
    let read = input.read(progress, &mut export);
    if let Some(mut last) = export.last {
        if matches!(read, Ok(Ok(_))) {
            last.insert_str(last.len() - 1, r#","end":true"#);
        }
        (export.line)(&last);
    }
    Ok(read?.err())
}

struct Export<'a> {
    top: &'a str,
    line: &'a mut dyn FnMut(&str),
    acls: HashMap<i64, Vec<String>>,
    owners: OwnerReader,
    /// The latest line. It is held back, because it gets the end marker if no other follows.
    last: Option<String>,
}

/// One line of an [`export`]: a znode as the snapshot stores it. `oxkeeper shell import` reads it.
#[derive(Debug, Serialize, Deserialize)]
pub struct ExportedZnode<'a> {
    /// The absolute path.
    pub path: Cow<'a, str>,
    /// The data, in JSON as base64. Null and empty differ, as in a znode.
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub data: Option<Cow<'a, [u8]>>,
    /// The entries as `scheme:id:permissions`; `None` if the snapshot lacks the ACL.
    pub acl: Option<Cow<'a, [String]>>,
    /// How long the znode lives.
    pub kind: ZnodeKind,
    /// The owner of an ephemeral znode, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// The time to live of a [`ZnodeKind::Ttl`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<i64>,
    czxid: String,
    mzxid: String,
    pzxid: String,
    ctime_ms: i64,
    mtime_ms: i64,
    version: i32,
    /// Unlike the value that clients see, this counts only the creations of children.
    pub cversion: i32,
    aversion: i32,
    /// True on the first line of an export of a subtree other than `/`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub subtree: bool,
    /// [`EXPORT_VERSION`] on the first line. An export without it has no end marker either.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format_version: Option<u32>,
    /// The end marker: true on the last line of a complete export.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub end: bool,
}

/// How long a znode lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ZnodeKind {
    /// Until it is deleted.
    Persistent,
    /// Until its last child is deleted.
    Container,
    /// Until it has had no child and no change for its time to live.
    Ttl,
    /// Until its session ends.
    Ephemeral,
}

fn from_base64<'de, 'a, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Cow<'a, [u8]>>, D::Error> {
    let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
    BASE64.decode(text).map(|data| Some(data.into())).map_err(serde::de::Error::custom)
}

fn to_base64<S: Serializer>(
    data: &Option<Cow<'_, [u8]>>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match data {
        Some(data) => serializer.collect_str(&Base64Display::new(data, &BASE64)),
        None => serializer.serialize_none(),
    }
}

impl SnapshotSink for Export<'_> {
    fn session(&mut self, id: i64, _: i32) {
        self.owners.session(id);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.acls.insert(id, acls(&acl));
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let stat = &node.stat;
        let (kind, session, ttl_ms) = match self.owners.kind(stat.ephemeral_owner) {
            OwnerKind::None => (ZnodeKind::Persistent, None, None),
            OwnerKind::Container => (ZnodeKind::Container, None, None),
            OwnerKind::Ttl { ttl_ms } => (ZnodeKind::Ttl, None, Some(ttl_ms)),
            OwnerKind::Ephemeral(session) => {
                (ZnodeKind::Ephemeral, Some(format!("{session:#x}")), None)
            }
        };
        let line = serde_json::to_string(&ExportedZnode {
            path: shown(&node.path).into(),
            data: node.data.map(Cow::Borrowed),
            acl: self.acls.get(&node.acl).map(Cow::from),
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
            subtree: !self.top.is_empty() && node.path == self.top,
            format_version: self.last.is_none().then_some(EXPORT_VERSION),
            end: false,
        });
        if let Some(previous) = self.last.replace(line.expect("a line has only text and numbers")) {
            (self.line)(&previous);
        }
        Ok(())
    }
}
