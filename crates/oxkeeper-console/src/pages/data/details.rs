//! A znode's stat, ACL and quota.

use oxkeeper_client::{Acl, Client, Error, Stat, perms};
use oxkeeper_proto::lockdown;
use oxkeeper_state::quota::{Track, limits_path, stats_path};

use super::shell;
use crate::pages::account::identities;
use crate::request::Request;
use crate::view::format::{ago, date_time, grouped, now_ms, size};
use crate::view::{Block, Cell, Link, Panel, Span, Table, Tone, href};
use crate::znodes::{REPLY_LIMIT, Session, explain};

/// The kind of a znode. A stat does not tell containers and TTL znodes from persistent ones.
pub fn kind(stat: &Stat) -> &'static str {
    if stat.ephemeral_owner == 0 { "persistent" } else { "ephemeral" }
}

pub fn stat(request: &Request, path: &str, stat: &Stat) -> Panel {
    let link = |route| href(route, &[("path", path)]);
    let moment = |ms, zxid: i64| match ms {
        0 => Cell::from("With the ensemble"),
        _ => Cell::from(date_time(ms)).note(format!("{} · zxid {zxid:#x}", ago(ms))),
    };
    let versions =
        format!("data {}, children {}, ACL {}", stat.version, stat.cversion, stat.aversion);
    let owner = format!("{:#x}", stat.ephemeral_owner);
    let owner = match (stat.ephemeral_owner, request.is_admin()) {
        (0, _) => "None".into(),
        (_, true) => Span::session(&owner).into(),
        (_, false) => Span::code(owner).into(),
    };
    let mut panel =
        Panel::new("stat", "Stat").source(now_ms(), shell("stat", path)).with(Block::facts([
            ("Created", moment(stat.ctime, stat.czxid)),
            ("Modified", moment(stat.mtime, stat.mzxid)),
            ("Versions", versions.into()),
            (
                "Children",
                Cell::from(grouped(stat.num_children.unsigned_abs().into()))
                    .note(format!("pzxid {:#x}", stat.pzxid)),
            ),
            ("Ephemeral owner", owner),
        ]));
    let mut links = Vec::new();
    if stat.num_children > 0 {
        links.push(Link::new("Lock queue", link("locks")));
    }
    if request.is_admin() {
        links.push(Link::new("Watches", link("watches")));
        links.push(Link::new("History", link("history")));
        links.push(Link::new("Changes below", link("changes")));
    }
    panel.blocks.extend(Some(links).filter(|links| !links.is_empty()).map(Block::buttons));
    match request.app.options.may_write(path) && path != "/" {
        true => panel.action("Delete", link("delete")),
        false => panel,
    }
}

/// The ACL, and the identities against which it is checked. `was_read` says whether the server has
/// just given the znode's data to this session.
pub fn access(
    request: &Request,
    session: &Session,
    path: &str,
    acl: &Result<(Vec<Acl>, Stat), Error>,
    was_read: bool,
) -> Panel {
    let mut panel = Panel::new("access", "ACL").source(now_ms(), shell("getAcl", path));
    match acl {
        Ok((acl, _)) => {
            let mut table = Table::new(&["Identity", "Permissions"]);
            for entry in acl {
                let id = Span::code(format!("{}:{}", entry.id.scheme, entry.id.id));
                let meaning = if lockdown::is_marker(entry) {
                    "Inheritance marker: new open children get this ACL".to_owned()
                } else if lockdown::is_top_entry(entry) {
                    "Top of a lock-down: it keeps the marker until an undo".to_owned()
                } else {
                    permissions(entry.perms)
                };
                table.row([id.into(), meaning.into()]);
            }
            panel =
                panel.table_or(table, Block::footnote("The ACL is empty, which allows everything"));
            if request.app.options.may_write(path) {
                panel = panel.action("Edit", href("acl", &[("path", path)]));
            }
            if was_read && session.is_granted(acl, perms::READ) == Some(false) {
                panel = panel.problems([
                    "This ACL does not seem to let you read the znode, but the server did. It may \
                     run with skipACL=yes, which lets every user read and change everything.",
                ]);
            }
        }
        Err(error) => panel = panel.problems([explain(request, path, error).message]),
    }
    let mut you = identities(session.identities.as_deref());
    let next = href("data", &[("path", path)]);
    you.spans
        .extend([Span::plain(" "), Span::plain("Change").to(href("account", &[("next", &next)]))]);
    panel.with(Block::facts([("You are", you)]))
}

fn permissions(bits: i32) -> String {
    let names = [
        (perms::CREATE, "create"),
        (perms::DELETE, "delete"),
        (perms::READ, "read"),
        (perms::WRITE, "write"),
        (perms::ADMIN, "admin"),
    ];
    let granted: Vec<_> = names.iter().filter(|(bit, _)| bits & bit != 0).map(|it| it.1).collect();
    match granted.len() {
        0 => "none".to_owned(),
        5 => "all".to_owned(),
        _ => granted.join(", "),
    }
}

/// Returns `None` if the znode has no quota of its own, or if that cannot be read.
pub async fn quota(client: &Client, path: &str) -> Option<Panel> {
    let read = |path: String| async move {
        let (data, _) = client.get_data(&path, false).within(REPLY_LIMIT).await.ok()?;
        Some(Track::parse(&data?))
    };
    if path == "/" {
        return None;
    }
    let (limits, usage) = tokio::join!(read(limits_path(path)), read(stats_path(path)));
    let limits = limits?;
    let mut table = Table::new(&["Limit", ">Used", ">Allowed"]);
    let (znodes, bytes) = (usage.as_ref().map(|it| it.count), usage.as_ref().map(|it| it.bytes));
    for (name, used, limit, format) in [
        ("Znodes, soft", znodes, limits.count, grouped as fn(u64) -> String),
        ("Znodes, hard", znodes, limits.count_hard(), grouped),
        ("Data, soft", bytes, limits.bytes, size),
        ("Data, hard", bytes, limits.bytes_hard(), size),
    ] {
        let Ok(allowed) = u64::try_from(limit) else { continue };
        let used = Cell::known(used.and_then(|used| u64::try_from(used).ok()), |used| {
            match used > allowed {
                true => Span::badge(Tone::Warning, format!("{}, above the limit", format(used))),
                false => Span::plain(format(used)),
            }
        });
        table.row([name.into(), used, format(allowed).into()]);
    }
    let panel = Panel::new("quota", "Quota").source(now_ms(), shell("listquota", path));
    Some(panel.table_or(table, Block::footnote("The quota sets no limit")))
}
