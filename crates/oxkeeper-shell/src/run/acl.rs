//! The commands `getAcl` and `setAcl`.

use oxkeeper_client::{Acl, Error, ErrorCode, perms};
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::acl::{granted_to, has_marker, is_open, parse_typed};
use oxkeeper_live_tree::bulk::Protected;
use oxkeeper_live_tree::path::join;
use serde_json::json;

use super::Run;
use crate::answer::Answer;
use crate::fail::{Done, Fail, unless};
use crate::format::{check_path, parse_acl};
use crate::{Dialect, Settings, servers};

const ACL_HINT: &str = "Write each entry as scheme:id:permissions, such as world:anyone:cdrwa. If \
                        this argument is part of the data, put the data in quotes.";

impl Run<'_> {
    pub async fn get_acl(&self) -> Done {
        let path = self.p.path();
        let (acl, stat) = self.wait(path, self.client_for(path)?.get_acl(path)).await?;
        // ClickHouse Keeper sends the open ACL as an empty list.
        let acl =
            if acl.is_empty() && self.dialect == Dialect::Plain { Acl::open_unsafe() } else { acl };
        let is_inherited = has_marker(&acl);
        self.show(Answer::Acl { path, acl, stat })?;
        if is_inherited && self.dialect == Dialect::Plain && !self.show.is_json() {
            self.show.note(
                "ip:0.0.0.3 is the inheritance marker: children that are created with the open ACL \
                 get this ACL instead.",
            );
        }
        Ok(())
    }

    pub async fn set_acl(&self, settings: &Settings) -> Done {
        let path = self.p.path();
        let inherits = self.p.has("-inherit");
        let mut acl = self.acl(&self.p.args[1])?;
        let version = self.version()?;
        check_path(path)?;
        if acl.is_empty() {
            return Err(empty_acl());
        }
        // The open ACL needs no marker, so with it the flag undoes a protection.
        if inherits && !is_open(&acl) && !has_marker(&acl) {
            acl.push(Acl::inheritance_marker());
        }
        if self.dialect == Dialect::Plain && has_marker(&acl) {
            self.warn_about_marker(&acl, settings).await?;
        }
        let previous = match self.dialect {
            Dialect::Plain => self.wait(path, self.client.get_acl(path)).await.ok(),
            Dialect::ZkCli => None,
        };
        let previous = previous.map(|(acl, _)| acl).unwrap_or_default();
        // A closed output pipe must not leave the subtree with two different ACLs.
        let mut shown = Ok(());
        let mut set = async |path: &str| {
            let stat = self.wait(path, self.client.set_acl(path, &acl, version)).await?;
            if shown.is_ok() {
                shown = self.show(Answer::Changed { path, stat });
            }
            Ok::<_, Fail>(())
        };
        set(path).await?;
        if inherits && self.p.has("R") {
            return self.protect(path, &acl, &previous).await.and(shown);
        }
        if !inherits && has_marker(&previous) && !has_marker(&acl) {
            self.show.note(&format!(
                "warning: {path} has lost the inheritance marker, so new znodes below it stay \
                 open. To keep the marker, add --inherit."
            ));
        }
        let mut stack = vec![path.to_owned()];
        // A znode gets its ACL before it is asked for its children, which it may have hidden so far.
        while let Some(path) = stack.pop().filter(|_| self.p.has("R")) {
            let children = unless(ErrorCode::NoNode, self.children_of(&path, false).await)?;
            let (names, _) = children.unwrap_or_default();
            let mut below: Vec<_> = names.iter().map(|name| join(&path, name)).collect();
            below.retain(|path| self.dialect == Dialect::ZkCli || !self.is_system(path));
            for path in &below {
                self.show.progress(&format!("Setting the ACL of {path}"));
                set(path).await?;
            }
            stack.extend(below.into_iter().rev());
        }
        shown
    }

    /// Warns about the ways in which an ACL with the marker may not work as intended.
    async fn warn_about_marker(&self, acl: &[Acl], settings: &Settings) -> Done {
        const USE: i32 = perms::READ | perms::WRITE;
        for Acl { id, .. } in acl.iter().filter(|entry| entry.perms & perms::CREATE != 0) {
            if granted_to(acl, id) & USE != USE {
                // The hash of a password stays out of the terminal's history.
                let user = id.id.split(':').next().filter(|_| id.scheme == "digest");
                self.show.note(&format!(
                    "warning: {}:{} may create znodes, but may not both read and write them",
                    id.scheme,
                    user.unwrap_or(&id.id)
                ));
            }
        }
        if let Some(notice) = servers::inheritance_notice(settings).await? {
            self.show.note(&format!("warning: {notice}"));
        }
        Ok(())
    }

    /// Gives `acl` to the open and the marked znodes below `top`, and reports the result.
    async fn protect(&self, top: &str, acl: &[Acl], previous: &[Acl]) -> Done {
        let result = self.bulk().protect(top, acl, previous).await;
        self.show.end_progress();
        let result = result.inspect_err(|_| {
            self.show.note(&format!(
                "warning: {top} has the new ACL, but the znodes below it may not. Run the command \
                 again as the super user."
            ));
        })?;
        let Protected { changed, kept, unlisted, refused, recreated, is_settled, .. } = result;
        let text = format!(
            "{} below {top} changed, {kept} kept because of an ACL of their own",
            plain_count(changed, "znode")
        );
        self.row(json!({"changed": changed, "kept": kept, "failed": refused.len()}), text)?;
        if let Some(first) = result.first_kept.filter(|_| has_marker(acl)) {
            self.show.note(&format!(
                "warning: new znodes do not inherit below those that were kept, such as {first}. \
                 Run this command on each of them that gets open children."
            ));
        }
        if let Some(first) = result.first_different {
            self.show.note(&format!(
                "warning: {}, such as {first}, had the marker with another ACL than {top}. If that \
                 ACL was stricter on purpose, set it again.",
                plain_count(result.different, "changed znode")
            ));
        }
        if let Some((first, _)) = unlisted.first() {
            self.show.note(&format!(
                "warning: this session may not list the children of {}, such as {first}. Any \
                 znodes below them were not checked.",
                plain_count(unlisted.len(), "znode")
            ));
        }
        for path in recreated {
            self.show.note(&format!(
                "warning: {path} was created again while it was being changed. If its application \
                 sets an ACL of its own, that ACL was replaced."
            ));
        }
        if !refused.is_empty() {
            return Err(Fail::Partly {
                what: "the ACL of these znodes could not be changed:",
                hint: "Run the command again as a user who has the ADMIN permission on them.",
                paths: refused,
            });
        }
        match is_settled {
            true => Ok(()),
            false => Err(Fail::advice(
                format!("clients keep creating znodes below {top} that do not inherit"),
                "`find PATH --open` lists them. If their parent has an ACL of its own, run this \
                 command on that parent. Otherwise the leader is Apache ZooKeeper or an earlier \
                 release.",
            )),
        }
    }

    /// Parses `scheme:id:perms,…`. Like the original, `zkCli.sh` reports each part that it cannot
    /// parse and goes on without it.
    pub(super) fn acl(&self, text: &str) -> Result<Vec<Acl>, Fail> {
        if self.dialect == Dialect::Plain {
            let advice = |why| Fail::advice(format!("the ACL is not valid: {why}"), ACL_HINT);
            return parse_typed(text).map_err(advice);
        }
        let (acl, complaints) = parse_acl(text);
        complaints.iter().for_each(|complaint| self.show.note(complaint));
        Ok(acl)
    }
}

/// The failure for an ACL argument without a valid entry.
pub(super) fn empty_acl() -> Fail {
    Fail::Refused(Error::Refused(ErrorCode::InvalidAcl), "null".to_owned())
        .reworded("the ACL has no valid entry", ACL_HINT)
}
