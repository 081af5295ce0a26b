//! `import`: creates the znodes of an export file.
//!
//! A znode that already matches the file counts as imported, so an interrupted import can be
//! repeated. Conflicts, and a znode that is too large, are found before anything is changed.

use std::fs::File;
use std::io;

use oxkeeper_client::{Error, ErrorCode};
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::import::{Options, Placed, Written, Znode, compare, find_too_large, write};
use oxkeeper_live_tree::path::{graft, without_trailing_slash};
use serde_json::json;

use super::file::{Contents, read};
use super::{Unfinished, note_ephemerals};
use crate::fail::{Done, Fail};
use crate::format::check_path;
use crate::run::Run;

const IMPORT_CONFLICT: &str = "nothing was imported, because these znodes exist with different data \
                               or ACLs, or cannot be read:";
const COPY_CONFLICT: &str = "nothing was copied, because these znodes exist with different data or \
                             ACLs, or cannot be read:";

/// What to do with a znode that exists with different content.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Meeting {
    Fail,
    Skip,
    Overwrite,
}

impl Meeting {
    /// Reads the option `-x`.
    pub(super) fn of(run: &Run<'_>) -> Result<Meeting, Fail> {
        match run.p.value("x") {
            None | Some("fail") => Ok(Meeting::Fail),
            Some("skip") => Ok(Meeting::Skip),
            Some("overwrite") => Ok(Meeting::Overwrite),
            Some(other) => Err(Fail::advice(
                format!("unknown value '{other}' for -x"),
                "Use fail, skip or overwrite.",
            )),
        }
    }
}

/// Creates the znodes of a file.
pub async fn run(run: &Run<'_>) -> Done {
    let meeting = Meeting::of(run)?;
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
    let contents = file.map_err(|error| format!("cannot import {name}: {error}"))?;
    let target = graft(target.unwrap_or(&contents.subtree), "/");
    create(run, contents, &target, meeting).await
}

/// Creates `contents` at `target`, and reports the result.
pub(super) async fn create(
    run: &Run<'_>,
    contents: Contents,
    target: &str,
    meeting: Meeting,
) -> Done {
    let (Contents { subtree: top, znodes, ephemerals }, link) = (contents, run.link());
    let (done, source, conflict) = match run.p.spec.name {
        "cp" => ("copied", "source", COPY_CONFLICT),
        _ => ("imported", "file", IMPORT_CONFLICT),
    };
    check_path(target)?;
    let placed =
        znodes.into_iter().map(|znode| place(target, znode)).collect::<Result<Vec<_>, _>>()?;
    let (reserved, placed): (Vec<_>, Vec<_>) =
        placed.into_iter().partition(|(path, _)| link.is_system(path) && !link.is_system(target));
    if !reserved.is_empty() && meeting != Meeting::Skip {
        return Err(Fail::advice(
            format!(
                "nothing was {done}: the {source} would write to /zookeeper, which is reserved"
            ),
            "Choose another path, or pass -x skip to leave those znodes out.",
        ));
    }
    let parents = placed.iter().filter(|(_, znode)| znode.counter > 0);
    let counters = parents.map(|(path, znode)| (path.clone(), znode.counter)).collect();
    let (has_root, overwrites) = (top == "/" || target == "/", meeting == Meeting::Overwrite);
    let mut found = compare(&link, placed, Options { has_root, overwrites }).await?;
    if let Some(path) = found.doubtful {
        return Err(Fail::advice(
            format!(
                "nothing was {done}: the {source} gives {path} the inheritance marker, with another \
                 ACL than the lock-down above it has now"
            ),
            "Create that znode first, so that it inherits. If it was a lock-down of its own, also \
             run `setAcl --inherit` on it. Then repeat the command with -x overwrite.",
        ));
    }
    if meeting == Meeting::Fail && !found.other.is_empty() {
        let other = found.other.into_iter();
        let other = other.map(|(path, _)| (path, Error::Refused(ErrorCode::NodeExists)));
        return Err(Fail::Partly {
            what: conflict,
            hint: "Pass -x skip to keep them, or -x overwrite to replace them.",
            paths: other.collect(),
        });
    }
    let skipped =
        reserved.len() + if overwrites { 0 } else { std::mem::take(&mut found.other).len() };
    if let Some((path, bytes)) = find_too_large(&link, &found.missing, &found.other).await? {
        return Err(Fail::advice(
            format!(
                "nothing was {done}: {path} is too large. It needs a request of {bytes} bytes, \
                 and the server closes the connection at a request of that size"
            ),
            format!(
                "Raise jute.maxbuffer to at least {bytes} on all servers, or remove the znode from \
                 the {source}."
            ),
        ));
    }
    if let Some((first, _)) = found.missing.first().filter(|(path, _)| path != "/") {
        run.make_parents(first).await?;
    }
    let resume = format!("Not all znodes were {done}. Run the same command again to continue.");
    let unfinished = Unfinished::new(run, resume);
    let Written { created, overwritten, failed, uncounted } =
        write(&link, found.missing, found.other, counters).await?;
    unfinished.finish();
    let same = found.same;
    let text = format!(
        "{} created, {overwritten} overwritten, {skipped} skipped, {same} already existed",
        plain_count(created, "znode")
    );
    let value = json!({"created": created, "overwritten": overwritten, "skipped": skipped,
        "same": same, "locked_down": found.locked, "failed": failed.len()});
    run.show.end_progress();
    let shown = run.row(value, text);
    note_ephemerals(run.show.as_ref(), ephemerals);
    if let Some(first) = found.first_locked {
        run.show.note(&format!(
            "A lock-down decides the ACL of {}, such as {first}, in place of the {source}.",
            plain_count(found.locked, "znode")
        ));
    }
    match failed.is_empty() {
        true if uncounted.is_empty() => shown,
        true => Err(Fail::Partly {
            what: "these znodes were written, but their sequence counters are too low:",
            hint: "Run the same command again as the super user, or with the permissions CREATE \
                   and DELETE on these znodes.",
            paths: uncounted,
        }),
        false => Err(Fail::Partly {
            what: "these znodes were not written:",
            hint: "Remove the cause and run the same command again. If the ACL of a new znode \
                   does not let you create children, run it as the super user.",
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
