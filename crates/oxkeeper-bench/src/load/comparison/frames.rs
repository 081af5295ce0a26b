//! Both ways of a comparison with raw frames, which cost the client as little as possible.

use std::borrow::Cow;
use std::io;
use std::time::Duration;

use oxkeeper_client::{Error, ErrorCode, Wire, bad_reply, reply};
use oxkeeper_proto::client::{DeleteRequest, ReadRequest};
use oxkeeper_proto::keeper::{FEATURE_FLAGS, KeeperRead, KeeperWrite};
use oxkeeper_proto::{Decode, DecodeError, Encode, OpCode, Reader, Stat};

use super::Check;
use crate::load::Plan;
use crate::load::closed_loop::close;
use crate::load::requests::next_xid;

/// A connection that has read the feature flags.
pub struct Frames {
    wire: Wire,
    xid: i32,
}

fn malformed(error: DecodeError) -> io::Error {
    bad_reply(error.to_string())
}

impl Frames {
    /// Opens a session at the first server of `plan`, which must offer the extensions.
    pub async fn open(plan: &Plan) -> io::Result<Frames> {
        let opened = Wire::open(&plan.access, &plan.servers[0], plan.hello()).await;
        let mut frames = Frames { wire: opened.map_err(io::Error::other)?.0, xid: 0 };
        frames.put(OpCode::GetData, &ReadRequest { path: FEATURE_FLAGS.into(), watch: false });
        frames.next_reply().await?;
        Ok(frames)
    }

    /// Ends the session.
    pub async fn close(mut self) {
        let _ = tokio::time::timeout(Duration::from_secs(1), close(&mut self.wire)).await;
    }

    /// Passes each child of `root` with its data to `check`.
    pub async fn read(
        &mut self,
        root: &str,
        is_extended: bool,
        check: &mut Check,
    ) -> io::Result<()> {
        if is_extended {
            let list =
                KeeperRead { with_data: true, ..KeeperRead::new(OpCode::ListWithData, root) };
            self.put(list.op, &list);
            return check_list(self.next_reply().await?, check).map_err(malformed);
        }
        let list = self.list(root).await?;
        let names = Vec::<Cow<'_, str>>::from_bytes(&list).map_err(malformed)?;
        for_each_path(root, &names, |path| {
            self.put(OpCode::GetData, &ReadRequest { path: path.into(), watch: false });
        });
        for name in &names {
            check.child(name, Reader::new(self.next_reply().await?).buffer().map_err(malformed)?);
        }
        Ok(())
    }

    /// Deletes `root` and its `children`, which must be leaves.
    pub async fn remove(&mut self, root: &str, is_extended: bool, children: u64) -> io::Result<()> {
        if is_extended {
            let removal =
                KeeperWrite::RemoveRecursive { path: root.into(), limit: children as u32 + 1 };
            self.put(removal.op(), &removal);
            return self.next_reply().await.map(drop);
        }
        let list = self.list(root).await?;
        let names = Vec::<Cow<'_, str>>::from_bytes(&list).map_err(malformed)?;
        let mut delete = |path: &str| {
            self.put(OpCode::Delete, &DeleteRequest { path: path.into(), version: -1 });
        };
        for_each_path(root, &names, &mut delete);
        delete(root);
        for _ in 0..=names.len() {
            self.next_reply().await?;
        }
        Ok(())
    }

    /// Returns the body of the reply to a getChildren.
    async fn list(&mut self, path: &str) -> io::Result<Vec<u8>> {
        self.put(OpCode::GetChildren, &ReadRequest { path: path.into(), watch: false });
        Ok(self.next_reply().await?.to_vec())
    }

    fn put(&mut self, op: OpCode, body: &impl Encode) {
        self.xid = next_xid(self.xid);
        self.wire.put(self.xid, op, body);
    }

    /// Sends the queued requests, and returns the body of the next reply, which must be a success.
    async fn next_reply(&mut self) -> io::Result<&[u8]> {
        let (header, body) = reply(self.wire.wait_frame().await?)?;
        if header.err == 0 {
            return Ok(body);
        }
        let code = ErrorCode::from_code(header.err);
        Err(io::Error::other(code.map_or(Error::Unknown(header.err), Error::Refused)))
    }
}

/// Calls `visit` with the path of each child, without an allocation for each.
fn for_each_path(parent: &str, names: &[Cow<'_, str>], mut visit: impl FnMut(&str)) {
    let mut path = format!("{parent}/");
    for name in names {
        path.truncate(parent.len() + 1);
        path.push_str(name);
        visit(&path);
    }
}

/// Passes the children in the reply to a list with data to `check`.
fn check_list(body: &[u8], check: &mut Check) -> Result<(), DecodeError> {
    let mut reader = Reader::new(body);
    let names: Vec<Cow<'_, str>> = reader.vec()?;
    let (_parent, _stats) = (Stat::decode(&mut reader)?, reader.vec::<Stat>()?);
    for name in names.iter().take(reader.count(4)?.unwrap_or(0)) {
        check.child(name, reader.buffer()?);
    }
    Ok(())
}
