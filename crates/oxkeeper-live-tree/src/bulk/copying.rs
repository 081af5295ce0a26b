//! Reads the types of znodes, and raises their sequence counters, for exports and imports.

use oxkeeper_client::{Acl, Error, ErrorCode, Stat};
use oxkeeper_proto::client::PathRequest;
use oxkeeper_proto::extensions::copying::type_request;
use oxkeeper_proto::{Decode, DecodeError, OpCode, Reader};

use super::{Bulk, Failed, note};
use crate::counter::{JUMP_GAP, increment, jump, next_sequence};
use crate::path::{graft, join};
use crate::request::{refusal, sent};

/// The child that is created and deleted in one multi to raise the counter of its parent.
const COUNTER_CHILD: &str = "oxkeeper-import-counter";
/// The approximate size of one multi that raises a counter step by step, in bytes.
const MULTI_BYTES: usize = 64 << 10;

fn decode(body: &[u8], has_type: bool) -> Result<(Vec<Acl>, Stat, i64), DecodeError> {
    let reader = &mut Reader::new(body);
    Ok((reader.vec()?, Stat::decode(reader)?, if has_type { reader.long()? } else { 0 }))
}

impl Bulk<'_> {
    /// Reads the ACL and the stat of a znode, and with `has_type` also its type as
    /// [`type_request`] describes it. Without that, the type is 0.
    pub fn acl_and_type(
        &self,
        path: &str,
        has_type: bool,
    ) -> impl Future<Output = Result<(Vec<Acl>, Stat, i64), Error>> + use<> {
        let path = graft(self.chroot, path);
        let path = if has_type { type_request(&path) } else { path };
        let reply = self.client.request(OpCode::GetAcl, &PathRequest { path: path.into() });
        async move {
            decode(&reply.await?, has_type)
                .map_err(|error| Error::BadReply(format!("a malformed ACL: {error}")))
        }
    }

    /// Whether the server shows the type of the existing znode `path`. Only Oxkeeper does.
    pub async fn shows_types(&self, path: &str) -> Result<bool, Failed> {
        let ask = || self.acl_and_type(path, true);
        match self.retry(ask(), ask).await {
            Ok(_) => Ok(true),
            Err(Error::Refused(_)) => Ok(false),
            Err(error) => Err((path.to_owned(), error)),
        }
    }

    /// Raises the counter of each path to at least its number. Returns the paths that were refused.
    pub async fn raise_counters(&self, wanted: Vec<(String, u32)>) -> Result<Vec<Failed>, Failed> {
        let (mut gaps, mut failed) = (Vec::new(), Vec::new());
        let ask = |(path, _): &(String, u32)| self.client.exists(path, false);
        let take = |(path, next): (String, u32), answer: Result<Option<Stat>, Error>| {
            match answer {
                // A znode that is missing was refused or has expired.
                Ok(stat) => gaps.extend(stat.map(|it| (path, next, next_sequence(&it)))),
                // Without the permission to read, the counter is assumed to be 0.
                Err(Error::Refused(ErrorCode::NoAuth)) => gaps.push((path, next, 0)),
                Err(error) => return note(path, error, &mut failed),
            }
            Ok(())
        };
        self.each(None, wanted, ask, take).await?;

        let (acl, mut multis) = (Acl::open_unsafe(), Vec::new());
        for (path, next, current) in &gaps {
            let mut gap = next.saturating_sub(*current);
            let child = join(path, COUNTER_CHILD);
            if JUMP_GAP <= gap {
                let ask = || jump(self.client, (path, &child), &acl, *next);
                let rest = self.retry(ask(), ask).await.map_err(|error| (path.clone(), error))?;
                gap = rest.unwrap_or(gap);
            }
            // An operation takes its path and less than 50 other bytes.
            let fitting = (MULTI_BYTES / (2 * (child.len() + 50))).max(1);
            let starts = (0..gap as usize).step_by(fitting);
            multis.extend(starts.map(|start| (path, fitting.min(gap as usize - start))));
        }
        let ask = |(path, times): &(&String, usize)| {
            let child = join(path, COUNTER_CHILD);
            let answer = sent(self.client.multi(&increment(&child, &acl).repeat(*times)));
            async { refusal(answer.await) }
        };
        let take = |(path, _): (&String, usize), answer| match answer {
            Ok(None | Some((_, ErrorCode::NoNode))) => Ok(()),
            Ok(Some(_)) if failed.last().is_some_and(|(last, _)| last == path) => Ok(()),
            Ok(Some((_, code))) => note(path.clone(), Error::Refused(code), &mut failed),
            Err(error) => Err((path.clone(), error)),
        };
        self.each(Some("Raising sequence counters:"), multis, ask, take).await?;
        Ok(failed)
    }
}
