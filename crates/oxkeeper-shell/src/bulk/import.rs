//! `import`: creates the znodes of an export file.
//!
//! A znode that already matches the file counts as imported, so an interrupted import can be
//! repeated. Conflicts are found before anything is changed.

use std::fs::File;
use std::io;

use oxkeeper_client::{ANY_VERSION, Acl, Error, ErrorCode};
use oxkeeper_host::units::plain_count;
use serde_json::json;

use super::file::{Contents, Znode, read};
use super::{Tally, note_ephemerals};
use crate::fail::{Done, Fail, is_lost};
use crate::format::check_path;
use crate::path::{graft, without_trailing_slash};
use crate::run::Run;

/// What the user can do after an import has stopped early.
const RESUME: &str = "Run the same import again to continue.";

/// What to do with a znode that exists with different content.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Meeting {
    Fail,
    Skip,
    Overwrite,
}

/// A znode and its path on the servers.
type Placed = (String, Znode);

/// What the servers have of a file.
#[derive(Default)]
struct Found {
    missing: Vec<Placed>,
    same: usize,
    other: Vec<Placed>,
}

/// Creates the znodes of a file.
pub async fn run(run: &Run<'_>) -> Done {
    let meeting = match run.p.value("x") {
        None | Some("fail") => Meeting::Fail,
        Some("skip") => Meeting::Skip,
        Some("overwrite") => Meeting::Overwrite,
        Some(other) => {
            return Err(Fail::advice(
                format!("unknown value '{other}' for -x"),
                "Use fail, skip or overwrite.",
            ));
        }
    };
    let target = run.p.args.get(1).map(|path| without_trailing_slash(path));
    target.map_or(Ok(()), check_path)?;
    let name = &run.p.args[0];
    let file = match name.as_str() {
        "-" => read(io::stdin().lock()),
        name => {
            run.show.progress(&format!("Reading {name}"));
            File::open(name).map_err(|error| error.to_string()).and_then(read)
        }
    };
    let Contents { subtree: top, znodes, ephemerals } =
        file.map_err(|error| format!("cannot import {name}: {error}"))?;
    let target = graft(target.unwrap_or(&top), "/");
    check_path(&target)?;
    let placed =
        znodes.into_iter().map(|znode| place(&target, znode)).collect::<Result<Vec<_>, _>>()?;
    let (reserved, placed): (Vec<_>, Vec<_>) =
        placed.into_iter().partition(|(path, _)| run.is_hidden(&target, path));
    if !reserved.is_empty() && meeting != Meeting::Skip {
        return Err(Fail::advice(
            "nothing was imported: the file would write to /zookeeper, which is reserved",
            "Import it below another path, or pass -x skip to leave those znodes out.",
        ));
    }
    let found = look(run, placed, top == "/" || target == "/").await?;
    if meeting == Meeting::Fail && !found.other.is_empty() {
        let other = found.other.into_iter();
        let other = other.map(|(path, _)| (path, Error::Refused(ErrorCode::NodeExists)));
        return Err(Fail::Partly {
            what: "nothing was imported, because these znodes exist with different data or ACLs, \
                   or cannot be read:",
            hint: "Pass -x skip to keep them, or -x overwrite to replace them.",
            paths: other.collect(),
        });
    }
    if let Some((first, _)) = found.missing.first().filter(|(path, _)| path != "/") {
        run.make_parents(first).await?;
    }
    let (all, others) = (found.missing.len(), found.other.len());
    let mut failed = create(run, found.missing).await?;
    let created = all - failed.len();
    let (mut overwritten, mut skipped) = (0, others + reserved.len());
    if meeting == Meeting::Overwrite {
        let refused = overwrite(run, found.other).await?;
        (overwritten, skipped) = (others - refused.len(), 0);
        failed.extend(refused);
    }
    let same = found.same;
    let text = format!(
        "{} created, {overwritten} overwritten, {skipped} skipped, {same} already existed",
        plain_count(created, "znode")
    );
    let value = json!({"created": created, "overwritten": overwritten, "skipped": skipped,
        "same": same, "failed": failed.len()});
    run.show.end_progress();
    let shown = run.row(value, text);
    note_ephemerals(run.show.as_ref(), ephemerals);
    match failed.is_empty() {
        true => shown,
        false => Err(Fail::Partly {
            what: "these znodes were not imported:",
            hint: "Remove the cause and run the same import again. If an ACL in the file does not \
                   let you create children, import as the super user.",
            paths: failed,
        }),
    }
}

/// Computes the path that a znode of the file gets below `target`.
fn place(target: &str, znode: Znode) -> Result<Placed, Fail> {
    if !znode.path.is_empty() {
        // Without its leading slash, the path would end up next to the target instead of below it.
        check_path(&znode.path).map_err(|_| {
            Fail::advice(
                format!("nothing was imported: the file has the invalid path '{}'", znode.path),
                "A path in the file must be empty or start with /, and must not contain . or .. \
                 as a name.",
            )
        })?;
    }
    let path = graft(target, &znode.path);
    Ok((path, znode))
}

/// Compares the znodes on the servers with those of the file. `has_root` says that the subtree
/// comes from `/` or goes to `/`.
async fn look(run: &Run<'_>, placed: Vec<Placed>, has_root: bool) -> Result<Found, Fail> {
    let mut found = Found::default();
    let ask = |(path, _): &Placed| {
        let (data, acl) = (run.client.get_data(path, false), run.client.get_acl(path));
        async move { Ok((data.await?.0, acl.await?.0)) }
    };
    let take = |(path, znode): Placed, answer: Result<(_, Vec<Acl>), _>| {
        match answer {
            Ok((data, acl)) if is_same(&znode, &data, &acl, has_root) => found.same += 1,
            Err(Error::Refused(ErrorCode::NoNode)) => found.missing.push((path, znode)),
            Err(error) if is_lost(&error) => return Err(Fail::Refused(error, path)),
            // One that cannot be read is not known to be the same.
            _ => found.other.push((path, znode)),
        }
        Ok(())
    };
    run.each(Some("Checking"), placed, ask, take).await?;
    Ok(found)
}

fn is_same(znode: &Znode, data: &Option<Vec<u8>>, acl: &[Acl], has_root: bool) -> bool {
    let sorted = |acl: &[Acl]| {
        let mut acl = acl.to_vec();
        acl.sort_unstable();
        acl
    };
    // The root has empty data, and a znode that was created without data has null. Nobody chose
    // that difference, so it is no conflict between the root and the top of a subtree.
    let is_blank = |data: &Option<Vec<u8>>| data.as_ref().is_none_or(Vec::is_empty);
    let is_top = matches!(znode.path.as_str(), "" | "/");
    let both_blank = has_root && is_top && is_blank(data) && is_blank(&znode.data);
    (*data == znode.data || both_blank) && sorted(acl) == sorted(&znode.acl)
}

/// Creates what is missing, parents first; gives those that could not be made.
async fn create(run: &Run<'_>, missing: Vec<Placed>) -> Result<Vec<(String, Error)>, Fail> {
    let tally = Tally::new(run.show.as_ref(), missing.len(), RESUME);
    let (mut failed, mut met) = (Vec::new(), Vec::new());
    let ask = |(path, znode): &Placed| {
        run.client.create(path, znode.data.as_deref(), &znode.acl, znode.mode())
    };
    let take = |(path, znode): Placed, answer| {
        tally.step();
        match answer {
            Ok(_) => {}
            // By somebody else, or by us, if the answer was lost with a connection.
            Err(Error::Refused(ErrorCode::NodeExists)) => met.push((path, znode)),
            Err(error) if is_lost(&error) => return Err(Fail::Refused(error, path)),
            Err(error) => failed.push((path, error)),
        }
        Ok(())
    };
    run.each(Some("Creating"), missing, ask, take).await?;
    let others = look(run, met, false).await?.other.into_iter();
    failed.extend(others.map(|(path, _)| (path, Error::Refused(ErrorCode::NodeExists))));
    Ok(failed)
}

/// Replaces data and ACLs; gives those that refuse. Whether a znode is a container cannot be changed.
async fn overwrite(run: &Run<'_>, others: Vec<Placed>) -> Result<Vec<(String, Error)>, Fail> {
    let tally = Tally::new(run.show.as_ref(), others.len(), RESUME);
    let mut failed = Vec::new();
    let ask = |(path, znode): &Placed| {
        let data = run.client.set_data(path, znode.data.as_deref(), ANY_VERSION);
        let acl = run.client.set_acl(path, &znode.acl, ANY_VERSION);
        async move {
            data.await?;
            acl.await
        }
    };
    let take = |(path, _): Placed, answer| {
        tally.step();
        match answer {
            Ok(_) => {}
            Err(error) if is_lost(&error) => return Err(Fail::Refused(error, path)),
            Err(error) => failed.push((path, error)),
        }
        Ok(())
    };
    run.each(Some("Overwriting"), others, ask, take).await?;
    Ok(failed)
}
