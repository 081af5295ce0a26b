//! Requests as a server's clients sent them, in a file from which they can be sent again.
//!
//! [`HEAD`], then a frame for each request with a [`Recorded`]. Handshakes, logins and ACLs are left out, so nothing in
//! it opens a door; versions too, as no other tree has the same.
//!
//! A recording contains only ZooKeeper's own operations. Those of ClickHouse Keeper are replaced.

mod standard;

use std::borrow::Cow;

use crate::client::{
    AclEntry, CheckRequest, CreateRequest, CreateTtlRequest, DeleteRequest, MultiHeader,
    PathRequest, ReadRequest, SetAclRequest, SetDataRequest, perms, put_frame,
};
use crate::{Decode, DecodeError, Encode, OpCode, Reader, records};

/// How a recording begins.
pub const HEAD: &[u8; 8] = b"OXKREC01";

records! {
    /// One request.
    Recorded<'a> {
        /// Counts the connections of the server.
        connection: i64,
        /// Microseconds since the recording began.
        at_us: i64,
        /// An [`OpCode`].
        op: i32,
        /// Bytes of each piece of data that was left out of the body, in their order.
        lengths: Vec<i32>,
        body: Option<&'a [u8]>,
    }
}

/// What takes the place of a request's paths and data.
pub trait Changes {
    /// Instead of the path that an operation is about.
    fn path(&mut self, op: OpCode, path: &str) -> String;
    /// Instead of the data of a znode.
    fn data<'d>(&mut self, data: &'d [u8]) -> Cow<'d, [u8]>;
}

/// Appends a client's request to a recording, if it is of a kind that is kept. With `data`, znodes' data as well.
pub fn put(
    out: &mut Vec<u8>,
    (connection, at_us): (i64, i64),
    (op, body): (i32, &[u8]),
    data: bool,
) {
    let mut shortened = Shortened { lengths: Vec::new(), data };
    // A request that cannot be read is one that the server refuses.
    let requests = OpCode::from_code(op).map(|op| standard::requests(op, body, &mut shortened));
    for (op, body) in requests.and_then(Result::ok).unwrap_or_default() {
        let (op, lengths) = (op.code(), std::mem::take(&mut shortened.lengths));
        put_frame(out, |out| {
            Recorded { connection, at_us, op, lengths, body: Some(&body) }.encode(out);
        });
    }
}

struct Shortened {
    lengths: Vec<i32>,
    data: bool,
}

impl Changes for Shortened {
    fn path(&mut self, _: OpCode, path: &str) -> String {
        path.to_owned()
    }

    fn data<'d>(&mut self, data: &'d [u8]) -> Cow<'d, [u8]> {
        if self.data {
            return data.into();
        }
        self.lengths.push(data.len() as i32);
        Cow::Borrowed(&[])
    }
}

/// A request's body with other paths and data, open to all, whatever the version. `None`: of a kind that is not sent
/// again.
pub fn rewrite(
    op: OpCode,
    body: &[u8],
    changes: &mut dyn Changes,
) -> Result<Option<Vec<u8>>, DecodeError> {
    let (mut r, mut out) = (Reader::new(body), Vec::with_capacity(body.len()));
    let known = match op {
        OpCode::Multi | OpCode::MultiRead => loop {
            let header = MultiHeader::decode(&mut r)?;
            header.encode(&mut out);
            if header.done {
                break true;
            }
            let Some(op) = OpCode::from_code(header.kind) else { break false };
            if !operation(op, &mut r, &mut out, changes)? {
                break false;
            }
        },
        _ => operation(op, &mut r, &mut out, changes)?,
    };
    Ok(known.then_some(out))
}

/// Says whether it is of a kind that is sent again.
fn operation(
    op: OpCode,
    r: &mut Reader<'_>,
    out: &mut Vec<u8>,
    changes: &mut dyn Changes,
) -> Result<bool, DecodeError> {
    let open = || {
        let (scheme, id) = (Some("world".into()), Some("anyone".into()));
        Some(vec![AclEntry { perms: perms::ALL, scheme, id }])
    };
    let version = -1;
    match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer => {
            let CreateRequest { path, data, flags, .. } = CreateRequest::decode(r)?;
            let path = changes.path(op, &path).into();
            let data = data.map(|data| changes.data(data));
            CreateRequest { path, data: data.as_deref(), acl: open(), flags }.encode(out);
        }
        OpCode::CreateTtl => {
            let CreateTtlRequest { path, data, flags, ttl, .. } = CreateTtlRequest::decode(r)?;
            let path = changes.path(op, &path).into();
            let data = data.map(|data| changes.data(data));
            CreateTtlRequest { path, data: data.as_deref(), acl: open(), flags, ttl }.encode(out);
        }
        OpCode::SetData => {
            let SetDataRequest { path, data, .. } = SetDataRequest::decode(r)?;
            let path = changes.path(op, &path).into();
            let data = data.map(|data| changes.data(data));
            SetDataRequest { path, data: data.as_deref(), version }.encode(out);
        }
        OpCode::Delete => {
            let path = changes.path(op, &DeleteRequest::decode(r)?.path).into();
            DeleteRequest { path, version }.encode(out);
        }
        OpCode::Check => {
            let path = changes.path(op, &CheckRequest::decode(r)?.path).into();
            CheckRequest { path, version }.encode(out);
        }
        OpCode::SetAcl => {
            let path = changes.path(op, &SetAclRequest::decode(r)?.path).into();
            SetAclRequest { path, acl: open(), version }.encode(out);
        }
        OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 => {
            let ReadRequest { path, watch } = ReadRequest::decode(r)?;
            ReadRequest { path: changes.path(op, &path).into(), watch }.encode(out);
        }
        OpCode::GetAcl | OpCode::Sync | OpCode::GetEphemerals | OpCode::GetAllChildrenNumber => {
            let path = changes.path(op, &PathRequest::decode(r)?.path).into();
            PathRequest { path }.encode(out);
        }
        OpCode::CloseSession => {}
        _ => return Ok(false),
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Stat;
    use crate::keeper::{KeeperRead, KeeperWrite};

    fn recorded(op: OpCode, request: &impl Encode, data: bool) -> Vec<u8> {
        let mut out = Vec::new();
        put(&mut out, (7, 42), (op.code(), &request.to_bytes()), data);
        out
    }

    fn create(data: &'static [u8]) -> CreateRequest<'static> {
        let (scheme, id) = (Some("digest".into()), Some("ben:hash".into()));
        let acl = Some(vec![AclEntry { perms: 1, scheme, id }]);
        CreateRequest { path: "/a".into(), data: Some(data), acl, flags: 2 }
    }

    #[test]
    fn data_is_kept_only_if_asked_for_and_an_acl_never() {
        let frame = recorded(OpCode::Create, &create(b"secret"), false);
        let entry = Recorded::from_bytes(&frame[4..]).unwrap();
        assert_eq!((entry.connection, entry.at_us, entry.op), (7, 42, 1));
        assert_eq!(entry.lengths, [6]);
        let request = CreateRequest::from_bytes(entry.body.unwrap()).unwrap();
        assert_eq!((&*request.path, request.data, request.flags), ("/a", Some(&b""[..]), 2));
        assert_eq!(request.acl.unwrap()[0].scheme.as_deref(), Some("world"));
        let frame = recorded(OpCode::Create, &create(b"secret"), true);
        let entry = Recorded::from_bytes(&frame[4..]).unwrap();
        assert!(entry.lengths.is_empty());
        assert_eq!(
            CreateRequest::from_bytes(entry.body.unwrap()).unwrap().data,
            Some(&b"secret"[..])
        );
    }

    #[test]
    fn a_multi_is_kept_whole_or_not_at_all() {
        let multi = |kind: OpCode| {
            let mut body = Vec::new();
            for (op, data) in [(OpCode::Create, &b"xy"[..]), (kind, b"z")] {
                MultiHeader { kind: op.code(), done: false, err: -1 }.encode(&mut body);
                create(data).encode(&mut body);
            }
            MultiHeader::END.encode(&mut body);
            let mut out = Vec::new();
            put(&mut out, (1, 0), (OpCode::Multi.code(), &body), false);
            out
        };
        let frame = multi(OpCode::Create2);
        assert_eq!(Recorded::from_bytes(&frame[4..]).unwrap().lengths, [2, 1]);
        // No operation of a multi, and one that would call itself.
        assert!(multi(OpCode::Reconfig).is_empty());
        assert!(multi(OpCode::Multi).is_empty());
    }

    /// Returns the recording of a multi or a multiRead.
    fn recorded_multi(op: OpCode, parts: &[(OpCode, Vec<u8>)]) -> Vec<u8> {
        let (mut body, mut out) = (Vec::new(), Vec::new());
        for (op, part) in parts {
            MultiHeader { kind: op.code(), done: false, err: -1 }.encode(&mut body);
            body.extend(part);
        }
        MultiHeader::END.encode(&mut body);
        put(&mut out, (7, 42), (op.code(), &body), false);
        assert!(!out.is_empty(), "the request is recorded");
        out
    }

    fn keeper_writes() -> [KeeperWrite<'static>; 5] {
        let check = CheckRequest { path: "/a".into(), version: 3 };
        [
            KeeperWrite::CheckNotExists(check.clone()),
            KeeperWrite::CheckStat(check, Stat::default()),
            KeeperWrite::CreateIfNotExists(create(b"secret")),
            KeeperWrite::TryRemove(DeleteRequest { path: "/a".into(), version: 3 }),
            KeeperWrite::RemoveRecursive { path: "/a".into(), limit: 10 },
        ]
    }

    #[test]
    fn an_operation_of_keeper_is_recorded_as_the_nearest_standard_one() {
        let read = |op, watch| recorded(op, &ReadRequest { path: "/a".into(), watch }, false);
        let list =
            |op| recorded(op, &KeeperRead { watch: true, ..KeeperRead::new(op, "/a") }, false);
        assert_eq!(list(OpCode::FilteredList), read(OpCode::GetChildren2, true));
        assert_eq!(list(OpCode::ListWithData), read(OpCode::GetChildren2, true));
        assert_eq!(list(OpCode::ListRecursive), read(OpCode::GetChildren, false));

        let exists = read(OpCode::Exists, false);
        let created = recorded(OpCode::Create, &create(b"secret"), false);
        let deleted =
            recorded(OpCode::Delete, &DeleteRequest { path: "/a".into(), version: -1 }, false);
        assert_eq!(
            keeper_writes().map(|write| recorded(write.op(), &write, false)),
            [exists.clone(), exists, created, deleted.clone(), deleted]
        );
    }

    #[test]
    fn a_multi_with_writes_of_keeper_is_recorded_with_standard_ones() {
        let any_version = DeleteRequest { path: "/a".into(), version: -1 }.to_bytes();
        let empty = CreateRequest { data: None, flags: 0, ..create(b"") };
        let standard = [
            (OpCode::Create, empty.to_bytes()),
            (OpCode::Delete, any_version.clone()),
            (OpCode::Check, any_version.clone()),
            (OpCode::Create, create(b"secret").to_bytes()),
            (OpCode::Delete, any_version.clone()),
            (OpCode::Delete, any_version),
        ];
        let extended = keeper_writes().map(|write| (write.op(), write.to_bytes()));
        assert_eq!(
            recorded_multi(OpCode::Multi, &extended),
            recorded_multi(OpCode::Multi, &standard)
        );
    }

    #[test]
    fn a_multi_read_is_recorded_in_a_form_that_zookeeper_accepts() {
        use OpCode::{Exists, GetChildren, GetChildren2, GetData, ListRecursive, ListWithData};
        let reads = |ops: &[OpCode]| {
            let parts = ops.iter().map(|op| (*op, KeeperRead::new(*op, "/a").to_bytes()));
            recorded_multi(OpCode::MultiRead, &parts.collect::<Vec<_>>())
        };
        assert_eq!(
            reads(&[Exists, GetData, GetChildren2, ListWithData, ListRecursive]),
            reads(&[GetData, GetData, GetChildren, GetChildren, GetChildren])
        );
        let full = reads(&[GetData; 1000]);
        assert_eq!(Reader::new(&full).buffer().unwrap().unwrap().len() + 4, full.len());
        assert!(reads(&[Exists; 1001]) == [full, reads(&[GetData])].concat());
        let long = (GetData, KeeperRead::new(GetData, "/x".repeat(150_000)).to_bytes());
        let long_reads = |count| recorded_multi(OpCode::MultiRead, &vec![long.clone(); count]);
        assert!(long_reads(4) == long_reads(2).repeat(2));
    }

    #[test]
    fn what_opens_doors_or_cannot_be_read_is_left_out() {
        for op in [OpCode::Auth, OpCode::Sasl, OpCode::Reconfig, OpCode::Ping, OpCode::SetWatches] {
            assert!(recorded(op, &create(b""), true).is_empty(), "{op:?}");
        }
        let mut out = Vec::new();
        put(&mut out, (1, 0), (OpCode::SetData.code(), &[0, 0, 0, 9, 1]), false);
        assert!(out.is_empty());
    }
}
