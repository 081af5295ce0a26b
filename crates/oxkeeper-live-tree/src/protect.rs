//! Changes the ACLs of a subtree, while applications write to it. Nested lock-downs are left out.

use oxkeeper_client::{Acl, Error, ErrorCode, Stat};
use oxkeeper_proto::lockdown::{copy_of, exactly, has_marker, is_declared_top, is_open};

use crate::acl::{Edit, hides_digest, is_alike, or_open};
use crate::link::{Failed, Link};
use crate::lockdown::Inherited;
use crate::walk::{Options, Walk, Znode};
use crate::write::{self, Writer};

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

/// The result of [`protect`].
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

/// Reads the ACLs below a znode, parents first, outside nested lock-downs and `/zookeeper`.
pub struct Descendants<'a> {
    walk: Walk<'a>,
    change: &'a Change,
    /// The level of the nested top whose descendants are being passed.
    nested_level: Option<usize>,
    /// The tops of the nested lock-downs that were passed.
    nested: Vec<String>,
    /// The znodes whose ACL this session may not read.
    unreadable: Vec<Failed>,
    /// The znodes whose children this session may not list.
    unlisted: Vec<Failed>,
}

impl<'a> Descendants<'a> {
    /// Begins below `top`, and goes down `levels`.
    ///
    /// # Errors
    ///
    /// Fails if `top` cannot be listed, or if the connection stays lost.
    pub async fn of(
        link: &Link<'a>,
        top: &str,
        levels: usize,
        change: &'a Change,
    ) -> Result<Descendants<'a>, Failed> {
        let options = Options { levels, skipped: link.system_subtrees(), ..Options::ACLS };
        let mut walk = Walk::new(link, top, options);
        walk.next().await?;
        let (nested_level, nested, unreadable, unlisted) = Default::default();
        Ok(Descendants { walk, change, nested_level, nested, unreadable, unlisted })
    }

    /// Returns the next znode with its ACL and its stat, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<(String, Vec<Acl>, Stat)>, Failed> {
        while let Some(znode) = self.walk.next_any().await? {
            if znode.is_gone() || self.nested_level.is_some_and(|level| level < znode.level) {
                continue;
            }
            let Znode { path, level, acl, stat, error, .. } = znode;
            let is_top = |acl: &[Acl]| is_declared_top(acl) && !is_alike(acl, &self.change.old);
            self.nested_level = acl.as_deref().is_some_and(is_top).then_some(level);
            if self.nested_level.is_some() {
                self.nested.push(path);
                continue;
            }
            let failed = error.map(|error| (path.clone(), error));
            self.unlisted.extend(failed.clone());
            match acl.zip(stat) {
                Some((acl, stat)) => return Ok(Some((path, acl, stat))),
                None => self.unreadable.extend(failed),
            }
        }
        Ok(None)
    }
}

/// Applies `change` to the descendants of `top`. The caller must have changed `top`.
///
/// A znode that is created before its parent has been changed gets the old ACL, so the subtree is
/// read again until a pass changes nothing.
///
/// # Errors
///
/// Fails if the connection stays lost. It is safe to call this again.
pub async fn protect(link: &Link<'_>, top: &str, change: &Change) -> Result<Protected, Failed> {
    let (mut result, mut writer) = (Protected::default(), Writer::new(link));
    for _ in 0..MAX_PASSES {
        let Protected { changed, recreated, .. } = result;
        result = Protected { changed, recreated, is_settled: true, ..Protected::default() };
        let mut descendants = Descendants::of(link, top, usize::MAX, change).await?;
        let mut due = Vec::new();
        while let Some((path, old, stat)) = descendants.next().await? {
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
            // Each write follows its read closely, so that the znode is seldom recreated between.
            if descendants.walk.is_waiting() {
                set_unchanged(&mut writer, std::mem::take(&mut due), &mut result).await?;
            }
        }
        set_unchanged(&mut writer, due, &mut result).await?;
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

/// Sets each ACL of `due`, unless an application has set another since the stat was read.
async fn set_unchanged(
    writer: &mut Writer<'_>,
    due: Vec<(String, Vec<Acl>, Stat)>,
    result: &mut Protected,
) -> Result<(), Failed> {
    let (mut writes, mut read) = (Vec::new(), Vec::new());
    for (path, acl, stat) in due {
        writes.push((path.clone(), write::Change::SetAcl { acl, version: stat.aversion }));
        read.push((path, stat.czxid));
    }
    for ((path, czxid), outcome) in read.into_iter().zip(writer.apply(writes).await?) {
        match outcome {
            Ok(stat) => {
                result.changed += 1;
                result.recreated.extend((stat.czxid != czxid).then_some(path));
            }
            Err(Error::Refused(ErrorCode::BadVersion | ErrorCode::NoNode)) => {}
            Err(error) => {
                result.refused.push((path, error));
                continue;
            }
        }
        result.is_settled = false;
    }
    Ok(())
}

/// One ACL for all descendants of a znode.
pub struct Replacement<'a> {
    /// The new ACL.
    pub acl: &'a [Acl],
    /// The ACL version that each znode must have.
    pub version: i32,
    /// The subtrees to leave out.
    pub skipped: Vec<&'static str>,
    /// Whether a znode with this ACL, whose siblings inherit that one, is a nested top.
    pub is_nested: &'a dyn Fn(&[Acl], &Inherited) -> bool,
}

impl Replacement<'_> {
    /// Changes the descendants of `top`, which inherited `inherited` before the caller changed
    /// `top`. Calls `changed` for each, and returns the nested tops.
    ///
    /// It goes level by level, because a znode gets its ACL before its children are listed. The old
    /// ACL may hide them, and may let clients add more.
    ///
    /// # Errors
    ///
    /// Fails at the first znode that refuses, or if the connection stays lost.
    pub async fn below(
        &self,
        link: &Link<'_>,
        top: &str,
        inherited: Inherited,
        changed: &mut dyn FnMut(&str, Stat),
    ) -> Result<Vec<String>, Failed> {
        let (mut parents, mut nested) = (vec![(top.to_owned(), inherited)], Vec::new());
        let (mut writer, mut count) = (Writer::new(link), 0_u64);
        let options =
            Options { levels: 1, skipped: self.skipped.clone(), verb: "", ..Options::ACLS };
        let change = write::Change::SetAcl { acl: self.acl.to_vec(), version: self.version };
        while !parents.is_empty() {
            let (tops, inherited): (Vec<_>, Vec<_>) =
                std::mem::take(&mut parents).into_iter().unzip();
            let (mut walk, mut inherited) =
                (Walk::of_all(link, tops, options.clone()), inherited.into_iter());
            let (mut above, mut due) = (Inherited::default(), Vec::new());
            while let Some(znode) = walk.next_any().await? {
                let is_gone = znode.is_gone();
                // If the ACL cannot be read, the write fails in the same way.
                let own = znode.acl.unwrap_or_default();
                match (znode.level, znode.error) {
                    (0, Some(error)) if !is_gone => return Err((znode.path, error)),
                    (0, _) => above = inherited.next().unwrap_or_default(),
                    _ if (self.is_nested)(&own, &above) => nested.push(znode.path),
                    _ => due.push((znode.path, above.below(&own))),
                }
                if !walk.is_waiting() {
                    continue;
                }
                (link.progress)(&format!("Changed {count} ACLs"));
                let writes = due.iter().map(|(path, _)| (path.clone(), change.clone())).collect();
                for ((path, below), outcome) in due.drain(..).zip(writer.apply(writes).await?) {
                    let stat = match outcome {
                        Err(Error::Refused(ErrorCode::NoNode)) => continue,
                        Err(error) => return Err((path, error)),
                        Ok(stat) => stat,
                    };
                    count += 1;
                    changed(&path, stat);
                    parents.extend((stat.num_children > 0).then_some((path, below)));
                }
            }
        }
        Ok(nested)
    }
}
