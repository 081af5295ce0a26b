//! Lets the import write a znode whose final ACL would forbid that, without giving any other client
//! a permission that the source does not give it.

use std::fs::File;
use std::io::Read;

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error, ErrorCode};
use oxkeeper_proto::client::perms;

use super::{Content, Copy};
use crate::acl::granted_to;
use crate::link::Failed;
use crate::write::Change;

/// The start of the digest identity that an import without credentials gives itself.
const OWN_USER: &str = "oxkeeper-import:";

/// Whether this entry is for the identity that an import has given itself.
pub(super) fn is_temporary(entry: &Acl) -> bool {
    entry.id.scheme == "digest" && entry.id.id.starts_with(OWN_USER)
}

impl Copy<'_> {
    /// Gives the target's znode the ACL of `source` and one more entry, for the identities of this
    /// session. If the znode exists `here`, others keep only what its old ACL allows too, because
    /// it still has its old data. Otherwise it is created. Returns the refusal, if it is known yet.
    pub(super) async fn grant(
        &mut self,
        path: &str,
        source: &Content,
        here: Option<&Content>,
    ) -> Result<Option<Error>, Failed> {
        let mut acl = source.acl.clone();
        if let Some(here) = here {
            acl.retain_mut(|entry| {
                entry.perms &= granted_to(&here.acl, &entry.id);
                entry.perms != 0
            });
        }
        acl.push(Acl::new(perms::READ | perms::WRITE | perms::ADMIN, "auth", ""));
        let change = match here {
            Some(_) => Change::SetAcl { acl, version: ANY_VERSION },
            None => Change::Create { data: source.data.clone(), acl, mode: CreateMode::Persistent },
        };
        let write = (path.to_owned(), change);
        // The writes after a refused create fail too, but those after a refused setACL would not.
        if self.has_identity && here.is_none() {
            return self.writer.push(write.0, write.1).await.map(|()| None);
        }
        let mut outcome = self.writer.apply(vec![write.clone()]).await?.remove(0);
        // The scheme `auth` is invalid in a session that has no identity.
        if outcome == Err(Error::Refused(ErrorCode::InvalidAcl))
            && !self.has_identity
            && let Some(password) = random_password()
        {
            let (target, login) = (&self.target, format!("{OWN_USER}{password:032x}"));
            target.retry(path, || target.client.add_auth("digest", login.clone())).await?;
            self.has_identity = true;
            outcome = self.writer.apply(vec![write]).await?.remove(0);
        }
        self.has_identity |= outcome.is_ok();
        Ok(outcome.err())
    }
}

fn random_password() -> Option<u128> {
    let mut bytes = [0; 16];
    File::open("/dev/urandom").ok()?.read_exact(&mut bytes).ok()?;
    Some(u128::from_be_bytes(bytes))
}
