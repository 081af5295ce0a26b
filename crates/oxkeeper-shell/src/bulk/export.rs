//! `export`: a subtree into a file.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;

use oxkeeper_client::{Acl, Stat};
use oxkeeper_files::{Access, Output};
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::acl::{hides_digest, or_open};
use oxkeeper_live_tree::bulk::import::Znode;
use oxkeeper_live_tree::bulk::{Prefetch, known};
use oxkeeper_live_tree::keeper::is_ephemeral;
use oxkeeper_live_tree::path::contains;

use super::file::Writer;
use super::{Tally, note_ephemerals};
use crate::fail::{Done, Fail};
use crate::run::Run;

/// Opens the named file, which must be committed when it is complete, or else stdout.
fn open(name: Option<&String>) -> io::Result<(Option<Output>, Box<dyn Write>)> {
    let Some(name) = name else {
        return Ok((None, Box::new(BufWriter::new(io::stdout()))));
    };
    // The file holds data that ACLs keep from other users.
    let output = Output::open(Path::new(name), Access::Secret)?;
    let writer = BufWriter::with_capacity(1 << 20, output.handle()?);
    Ok((Some(output), Box::new(writer)))
}

/// Writes the znodes of a subtree as they are, one after the other, into a file or to stdout.
pub async fn run(run: &Run<'_>) -> Done {
    let (top, name) = (run.p.path(), run.p.args.get(1));
    let file = name.filter(|name| *name != "-");
    let about = file.map_or("standard output", String::as_str);
    let failed = |error: io::Error| match error.kind() {
        io::ErrorKind::BrokenPipe => Fail::Unread,
        _ => Fail::Text(format!("cannot write the export to {about}: {error}")),
    };
    let ((paths, mut refused), sizes) = run.own_paths_and_sizes(top).await?;
    let (target, out) = open(file).map_err(failed)?;
    let mut writer = Writer::new(out, run.p.has("b"), top).map_err(failed)?;
    let tally =
        Tally::new(run.show.as_ref(), paths.len(), "The export is incomplete; run it again.");
    // A spinner would garble an export that is written to the same terminal.
    let verb = (file.is_some() || !io::stdout().is_terminal()).then_some("Exporting");
    if verb.is_none() {
        run.show.end_progress();
    }
    let (mut ephemerals, mut hidden) = (0, 0);
    let prefetch = Prefetch::new(&run.client, &sizes);
    let ask = |path: &String| {
        // No list includes ACLs.
        let (data, acl) = (prefetch.read(path), run.client.get_acl(path));
        async move {
            let ((data, stat), (acl, _)) = (data.await?, acl.await?);
            Ok((data, stat, acl))
        }
    };
    let take = |path: String, answer: Result<(_, Stat, Vec<Acl>), _>| {
        tally.step();
        let Some((data, stat, acl)) = known(&path, answer, &mut refused)? else { return Ok(()) };
        // ClickHouse Keeper has znodes of its own, an owner for containers, and an empty open ACL.
        if stat.czxid == 0 && contains("/keeper", &path) {
            return Ok(());
        }
        let acl = or_open(acl);
        if is_ephemeral(&stat) {
            ephemerals += 1;
            return Ok(());
        }
        hidden += usize::from(acl.iter().any(hides_digest));
        let path = path[top.trim_end_matches('/').len()..].to_owned();
        writer.add(Znode { path, data, acl, container: false, ttl: 0 }).map_err(failed)
    };
    run.bulk().each(verb, paths, ask, take).await?;
    drop(tally);
    let count = writer.end().map_err(failed)?;
    target.map_or(Ok(()), Output::commit).map_err(failed)?;
    run.show.note(&format!(
        "{} exported",
        plain_count(usize::try_from(count).unwrap_or(usize::MAX), "znode")
    ));
    note_ephemerals(run.show.as_ref(), ephemerals);
    if hidden > 0 {
        run.show.note(&format!(
            "warning: the server hid the password digests in the ACLs of {hidden} znodes, so an \
             import of this file would lock their users out. Export again as the super user, or \
             with the ADMIN permission on those znodes."
        ));
    }
    run.unless_refused(refused)
}
