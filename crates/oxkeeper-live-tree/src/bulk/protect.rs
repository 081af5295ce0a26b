//! Gives an inherited ACL to the znodes of a subtree, while applications write to it.
//!
//! A znode that is created below a parent with the marker inherits. One that is created before its
//! parent has been changed is open, so the subtree is read again until a pass changes nothing.

use oxkeeper_client::{Acl, Error, ErrorCode, Stat};

use super::{Bulk, Failed, WINDOW, known, note};
use crate::acl::{has_marker, is_open};
use crate::path::{graft, is_system};

/// Maximum number of passes. Under a leader that does not inherit, open znodes never stop coming.
const MAX_PASSES: usize = 8;

/// The result of [`Bulk::protect`].
#[derive(Debug, Default)]
pub struct Protected {
    /// The number of ACLs that were changed.
    pub changed: usize,
    /// The number of znodes that keep an ACL of their own, including those that cannot be read.
    pub kept: usize,
    /// One of those whose ACL can be read. Its new children do not inherit.
    pub first_kept: Option<String>,
    /// The number of changed znodes whose ACL had the marker, but was not that of the top.
    pub different: usize,
    /// The first of those.
    pub first_different: Option<String>,
    /// The znodes whose children this session may not list.
    pub unlisted: Vec<Failed>,
    /// The znodes that have refused the change.
    pub refused: Vec<Failed>,
    /// The changed znodes that were deleted and created again after their ACL had been read. No
    /// request can exclude that, and their new ACL may have been one of their own.
    pub recreated: Vec<String>,
    /// Whether the last pass found nothing to change.
    pub is_settled: bool,
}

impl Bulk<'_> {
    /// Gives `acl` to each descendant of `top` that is open or has the inheritance marker. The
    /// caller must have given it to `top`, in place of `previous`.
    ///
    /// # Errors
    ///
    /// Fails if a reply stays lost. It is safe to call this again.
    pub async fn protect(
        &self,
        top: &str,
        acl: &[Acl],
        previous: &[Acl],
    ) -> Result<Protected, Failed> {
        // Servers expand the scheme `auth`, so only they know how `acl` is stored.
        let stored = self.retry(self.client.get_acl(top), || self.client.get_acl(top)).await;
        let stored = known(top, stored, &mut Vec::new())?.map_or(acl.to_vec(), |(acl, _)| acl);
        let mut result = Protected::default();
        let is_reserved = |path: &str| is_system(&graft(self.chroot, path));
        for _ in 0..MAX_PASSES {
            let tree = self.list(top, false, usize::MAX).await?;
            let mut paths = tree.paths();
            paths.retain(|path| path != top && (is_reserved(top) || !is_reserved(path)));
            let Protected { changed, recreated, different, first_different, .. } = result;
            let unlisted = tree.refused();
            result = Protected {
                changed,
                recreated,
                different,
                first_different,
                unlisted,
                is_settled: true,
                ..Protected::default()
            };
            let mut reported = None;
            // Each write follows its read closely, so that the znode is seldom recreated between.
            for (index, some) in paths.chunks(WINDOW).enumerate() {
                let progress = || format!("Protecting znode {} of {}", index * WINDOW, paths.len());
                self.report(&mut reported, progress);
                let due = self.find_due(some, &stored, previous, &mut result).await?;
                self.replace_acls(due, acl, &mut result).await?;
            }
            if result.is_settled {
                break;
            }
        }
        Ok(result)
    }

    /// Returns those of `paths` whose ACL is to be replaced, with their stats.
    async fn find_due<'p>(
        &self,
        paths: &'p [String],
        stored: &[Acl],
        previous: &[Acl],
        result: &mut Protected,
    ) -> Result<Vec<(&'p String, Stat)>, Failed> {
        let mut due = Vec::new();
        let mut unreadable = Vec::new();
        let take = |path: &'p String, answer: Result<(Vec<Acl>, Stat), Error>| {
            match known(path, answer, &mut unreadable)? {
                Some((acl, _)) if acl == stored => {}
                Some((acl, stat)) if is_open(&acl) || has_marker(&acl) => {
                    if has_marker(&acl) && acl != previous {
                        result.different += 1;
                        result.first_different.get_or_insert_with(|| path.clone());
                    }
                    due.push((path, stat));
                }
                Some(_) => {
                    result.kept += 1;
                    result.first_kept.get_or_insert_with(|| path.clone());
                }
                None => {}
            }
            Ok::<_, Failed>(())
        };
        self.each(None, Vec::from_iter(paths), |path| self.client.get_acl(path), take).await?;
        result.kept += unreadable.len();
        Ok(due)
    }

    async fn replace_acls(
        &self,
        due: Vec<(&String, Stat)>,
        acl: &[Acl],
        result: &mut Protected,
    ) -> Result<(), Failed> {
        // With the version, an ACL that an application has set meanwhile is not replaced.
        let ask = |(path, read): &(&String, Stat)| self.client.set_acl(path, acl, read.aversion);
        let take = |(path, read): (&String, Stat), answer: Result<Stat, Error>| {
            match answer {
                Ok(stat) => {
                    result.changed += 1;
                    result.recreated.extend((stat.czxid != read.czxid).then(|| path.clone()));
                }
                Err(Error::Refused(ErrorCode::BadVersion | ErrorCode::NoNode)) => {}
                Err(error) => return note(path.clone(), error, &mut result.refused),
            }
            result.is_settled = false;
            Ok(())
        };
        self.each(None, due, ask, take).await
    }
}
