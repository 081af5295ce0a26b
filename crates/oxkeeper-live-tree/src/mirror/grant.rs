//! Lets the import write a znode whose final ACL would forbid that, without giving any other client
//! a permission that the source does not give it.

use std::fs::File;
use std::io::Read;

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error, ErrorCode};
use oxkeeper_proto::client::perms;

use super::{Content, Copy};
use crate::acl::granted_to;

/// The start of the digest identity that an import without credentials gives itself.
const OWN_USER: &str = "oxkeeper-import:";

/// Whether this entry is for the identity that an import has given itself.
pub(super) fn is_temporary(entry: &Acl) -> bool {
    entry.id.scheme == "digest" && entry.id.id.starts_with(OWN_USER)
}

impl Copy<'_> {
    /// Gives the target's znode the ACL of `source` and one more entry, for the identities of this
    /// session. If the znode exists `here`, others keep only what its old ACL allows too, because
    /// it still has its old data. Otherwise it is created.
    pub(super) async fn grant(
        &mut self,
        path: &str,
        source: &Content,
        here: Option<&Content>,
    ) -> Result<(), Error> {
        let mut acl = source.acl.clone();
        if let Some(here) = here {
            acl.retain_mut(|entry| {
                entry.perms &= granted_to(&here.acl, &entry.id);
                entry.perms != 0
            });
        }
        acl.push(Acl::new(perms::READ | perms::WRITE | perms::ADMIN, "auth", ""));
        let target = self.target;
        let send = || async {
            if here.is_some() {
                return target.set_acl(path, &acl, ANY_VERSION).await.map(drop);
            }
            let data = source.data.as_deref();
            target.create(path, data, &acl, CreateMode::Persistent).await.map(drop)
        };
        let sent = send().await;
        // The scheme `auth` is invalid in a session that has no identity.
        if sent == Err(Error::Refused(ErrorCode::InvalidAcl))
            && !std::mem::replace(&mut self.has_own_user, true)
            && let Some(password) = random_password()
        {
            target.add_auth("digest", format!("{OWN_USER}{password:032x}")).await?;
            return send().await;
        }
        sent
    }
}

fn random_password() -> Option<u128> {
    let mut bytes = [0; 16];
    File::open("/dev/urandom").ok()?.read_exact(&mut bytes).ok()?;
    Some(u128::from_be_bytes(bytes))
}
