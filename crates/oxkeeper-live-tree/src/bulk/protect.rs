//! Changes the ACLs of a subtree, while applications write to it.
//!
//! A znode that is created before its parent has been changed gets the old ACL, so the subtree is
//! read again until a pass changes nothing. Nested lock-downs are left out.

use oxkeeper_client::{Acl, Error, ErrorCode, Stat};
use oxkeeper_proto::lockdown::{copy_of, exactly, has_marker, is_declared_top, is_open};

use super::{Bulk, Failed, WINDOW, known, note};
use crate::acl::{Edit, hides_digest, is_alike, or_open};
use crate::lockdown::Inherited;
use crate::path::{graft, is_system, line};

/// Maximum number of passes. Under a leader that does not inherit, open znodes never stop coming.
const MAX_PASSES: usize = 8;

/// A change of the ACLs below a znode.
#[derive(Clone, Debug)]
pub struct Change {
    /// What happens to each ACL.
    pub edit: Edit,
    /// Whether the ACLs that are neither open nor marked stay as they are.
    pub keeps_own: bool,
    /// The ACL of the subtree's top before the change. A descendant with this very ACL is not taken
    /// for a nested lock-down, because applications and release 0.6.0 copy the top entry too.
    pub old: Vec<Acl>,
}

impl Change {
    /// The new ACL of a descendant that has `acl`, unless it is to be kept.
    pub fn of_descendant(&self, acl: &[Acl]) -> Option<Vec<Acl>> {
        let is_kept = self.keeps_own && !is_open(acl) && !has_marker(acl);
        (!is_kept).then(|| copy_of(&self.edit.applied_to(acl)))
    }
}

/// The result of [`Bulk::protect`].
#[derive(Debug, Default)]
pub struct Protected {
    /// The number of ACLs that were changed.
    pub changed: usize,
    /// The number of znodes that keep an ACL of their own, including those that cannot be read.
    pub kept: usize,
    /// The tops of the nested lock-downs.
    pub nested: Vec<String>,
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

/// A znode, its ACL and its stat.
pub type WithAcl = (String, Vec<Acl>, Stat);

/// Reads the ACLs below a znode piece by piece, parents first, outside nested lock-downs.
pub struct Descendants<'a> {
    bulk: &'a Bulk<'a>,
    change: &'a Change,
    paths: std::vec::IntoIter<String>,
    /// The tops of the nested lock-downs that were passed.
    pub nested: Vec<String>,
    /// The znodes whose ACL this session may not read.
    pub unreadable: Vec<Failed>,
    /// The znodes whose children this session may not list.
    pub unlisted: Vec<Failed>,
}

impl Descendants<'_> {
    /// Returns the next znodes, or `None` at the end. Fails if a reply stays lost.
    pub async fn next_piece(&mut self) -> Result<Option<Vec<WithAcl>>, Failed> {
        let Descendants { bulk, change, paths, nested, unreadable, unlisted } = self;
        let is_below = |top: &String, path: &str| line(path).any(|above| above == top);
        let some = Vec::from_iter(paths.take(WINDOW));
        if some.is_empty() {
            unlisted.retain(|(path, _)| !nested.iter().any(|top| is_below(top, path)));
            return Ok(None);
        }
        let mut piece = Vec::new();
        let take = |path: String, answer: Result<(Vec<Acl>, Stat), Error>| {
            // The descendants of a znode follow it directly.
            if nested.last().is_some_and(|top| is_below(top, &path)) {
                return Ok(());
            }
            match known(&path, answer, unreadable)? {
                Some((acl, _)) if is_declared_top(&acl) && !is_alike(&acl, &change.old) => {
                    nested.push(path)
                }
                Some((acl, stat)) => piece.push((path, acl, stat)),
                None => {}
            }
            Ok::<_, Failed>(())
        };
        bulk.each(None, some, |path| bulk.client.get_acl(path), take).await?;
        Ok(Some(piece))
    }
}

impl Bulk<'_> {
    /// What a znode at `path` inherits, as far as this session may read the ACLs above it.
    ///
    /// # Errors
    ///
    /// Fails if a reply stays lost.
    pub async fn inherited_at(&self, path: &str) -> Result<Inherited, Failed> {
        let mut inherited = Inherited::default();
        let take = |path: &str, answer: Result<(Vec<Acl>, Stat), Error>| {
            if let Some((acl, _)) = known(path, answer, &mut Vec::new())? {
                inherited = inherited.below(&acl);
            }
            Ok::<_, Failed>(())
        };
        let above = Vec::from_iter(line(path).filter(|above| *above != path));
        self.each(Some("Checking"), above, |path| self.client.get_acl(path), take).await?;
        Ok(inherited)
    }

    /// Lists the descendants of `top` down to `depth`, without `/zookeeper` unless `top` is there.
    ///
    /// # Errors
    ///
    /// Fails if `top` cannot be listed, or if a reply stays lost.
    pub async fn descendants<'a>(
        &'a self,
        top: &str,
        depth: usize,
        change: &'a Change,
    ) -> Result<Descendants<'a>, Failed> {
        let is_reserved = |path: &str| is_system(&graft(self.chroot, path));
        let tree = self.list(top, false, depth).await?;
        let mut paths = tree.paths();
        paths.retain(|path| path != top && (is_reserved(top) || !is_reserved(path)));
        let (paths, unlisted) = (paths.into_iter(), tree.refused());
        Ok(Descendants {
            bulk: self,
            change,
            paths,
            nested: Vec::new(),
            unreadable: Vec::new(),
            unlisted,
        })
    }

    /// Applies `change` to the descendants of `top`. The caller must have changed `top`.
    ///
    /// # Errors
    ///
    /// Fails if a reply stays lost. It is safe to call this again.
    pub async fn protect(&self, top: &str, change: &Change) -> Result<Protected, Failed> {
        let mut result = Protected::default();
        for _ in 0..MAX_PASSES {
            let Protected { changed, recreated, .. } = result;
            result = Protected { changed, recreated, is_settled: true, ..Protected::default() };
            let mut descendants = self.descendants(top, usize::MAX, change).await?;
            let mut reported = None;
            // Each write follows its read closely, so that the znode is seldom recreated between.
            while let Some(piece) = descendants.next_piece().await? {
                self.report(&mut reported, || format!("Changed {} ACLs", result.changed));
                self.replace_acls(piece, change, &mut result).await?;
            }
            (result.nested, result.unlisted) = (descendants.nested, descendants.unlisted);
            match change.keeps_own {
                true => result.kept += descendants.unreadable.len(),
                false => result.refused.extend(descendants.unreadable),
            }
            if result.is_settled {
                break;
            }
        }
        Ok(result)
    }

    async fn replace_acls(
        &self,
        piece: Vec<WithAcl>,
        change: &Change,
        result: &mut Protected,
    ) -> Result<(), Failed> {
        let mut due = Vec::new();
        for (path, old, stat) in piece {
            match change.of_descendant(&old) {
                None => result.kept += 1,
                Some(new) if is_alike(&new, &or_open(old.clone())) => {}
                // Only a session without ADMIN sees such an entry, but it may gain ADMIN meanwhile.
                Some(new) if new.iter().any(hides_digest) => {
                    result.refused.push((path, Error::Refused(ErrorCode::NoAuth)));
                }
                // Below a changed top, a copy counts as a top, and would keep its marker.
                Some(new) if has_marker(&old) => due.push((path, exactly(&new), stat)),
                Some(new) => due.push((path, new, stat)),
            }
        }
        // With the version, an ACL that an application has set meanwhile is not replaced.
        let ask = |(path, acl, read): &WithAcl| self.client.set_acl(path, acl, read.aversion);
        let take = |(path, _, read): WithAcl, answer: Result<Stat, Error>| {
            match answer {
                Ok(stat) => {
                    result.changed += 1;
                    result.recreated.extend((stat.czxid != read.czxid).then_some(path));
                }
                Err(Error::Refused(ErrorCode::BadVersion | ErrorCode::NoNode)) => {}
                Err(error) => return note(path, error, &mut result.refused),
            }
            result.is_settled = false;
            Ok(())
        };
        self.each(None, due, ask, take).await
    }
}
