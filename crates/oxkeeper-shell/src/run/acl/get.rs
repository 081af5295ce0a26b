//! The command `getAcl`.

use std::collections::HashMap;

use oxkeeper_client::Acl;
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::acl::{or_open, sorted};
use oxkeeper_live_tree::walk::{Options, Znode};
use oxkeeper_proto::lockdown::{has_marker, is_declared_top};
use serde_json::json;

use crate::Dialect;
use crate::answer::Answer;
use crate::fail::Done;
use crate::format::acl_entry;
use crate::run::Run;

/// The znodes of a subtree that have the same ACL.
struct Group {
    acl: Vec<Acl>,
    znodes: usize,
    /// The first of them, or all if they are the tops of lock-downs.
    paths: Vec<String>,
}

impl Run<'_> {
    pub async fn get_acl(&self) -> Done {
        if self.p.has("R") {
            return self.distinct_acls().await;
        }
        let path = self.p.path();
        let (acl, stat) = self.wait(path, self.client_for(path)?.get_acl(path)).await?;
        // ClickHouse Keeper sends the open ACL as an empty list.
        let acl = if self.dialect == Dialect::Plain { or_open(acl) } else { acl };
        let (is_marked, is_top) = (has_marker(&acl), is_declared_top(&acl));
        self.show(Answer::Acl { path, acl, stat })?;
        if is_marked && self.dialect == Dialect::Plain && !self.show.is_json() {
            self.show.note(
                "ip:0.0.0.3 is the inheritance marker: children that are created with the open ACL \
                 get this ACL instead.",
            );
            if is_top {
                self.show.note("ip:0.0.0.4 says that the lock-down begins at this znode.");
            }
        }
        Ok(())
    }

    /// Shows one row for each ACL of the subtree, in the order of their first znodes.
    async fn distinct_acls(&self) -> Done {
        let mut walk = self.walk(self.p.path(), Options::ACLS)?;
        let (mut groups, mut indices) = (Vec::new(), HashMap::new());
        while let Some(Znode { path, acl, .. }) = walk.next().await? {
            let Some(acl) = acl.map(or_open) else { continue };
            let index = *indices.entry(sorted(acl.clone())).or_insert_with(|| {
                groups.push(Group { acl, znodes: 0, paths: Vec::new() });
                groups.len() - 1
            });
            let group = &mut groups[index];
            group.znodes += 1;
            if group.paths.is_empty() || is_declared_top(&group.acl) {
                group.paths.push(path);
            }
        }
        self.show.end_progress();
        for Group { acl, znodes, paths } in groups {
            let entries = Vec::from_iter(acl.iter().map(acl_entry));
            let text = format!(
                "{}  ({}{} {})",
                entries.join(","),
                plain_count(znodes, "znode"),
                if paths.len() < znodes { ", such as" } else { ":" },
                paths.join(", ")
            );
            self.row(json!({"acl": entries, "znodes": znodes, "paths": paths}), text)?;
        }
        self.unless_refused(walk.refused)
    }
}
