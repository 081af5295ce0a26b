//! `export`: a subtree into a file.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;

use oxkeeper_client::{Acl, Stat};
use oxkeeper_common::files::{Access, Output};
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::acl::{hides_digest, or_open};
use oxkeeper_live_tree::bulk::import::Znode;
use oxkeeper_live_tree::bulk::{Prefetch, known};
use oxkeeper_live_tree::keeper::{Quirks, is_ephemeral};
use oxkeeper_live_tree::path::contains;
use oxkeeper_proto::extensions::copying::CONTAINER_TYPE;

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
    let bulk = run.bulk();
    let has_types = bulk.shows_types(top).await?;
    let quirks = match has_types {
        true => Quirks::default(),
        false => Quirks::of_server(&run.client).await.map_err(|error| (top.to_owned(), error))?,
    };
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
        let (data, acl) = (prefetch.read(path), bulk.acl_and_type(path, has_types));
        async move {
            let ((data, stat), (acl, _, kind)) = (data.await?, acl.await?);
            Ok((data, stat, acl, kind))
        }
    };
    let take = |path: String, answer: Result<(_, Stat, Vec<Acl>, i64), _>| {
        tally.step();
        let Some((data, stat, acl, kind)) = known(&path, answer, &mut refused)? else {
            return Ok(());
        };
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
        let (container, ttl) = (kind == CONTAINER_TYPE, kind.max(0));
        let counter = quirks.next_sequence(&stat);
        writer.add(Znode { path, data, acl, container, ttl, counter }).map_err(failed)
    };
    bulk.each(verb, paths, ask, take).await?;
    drop(tally);
    // An incomplete export gets no end marker, and replaces no file.
    if !refused.is_empty() {
        run.show.note("Nothing was exported, because an export must be complete.");
    }
    run.unless_refused(refused)?;
    if hidden > 0 {
        return Err(Fail::advice(
            format!(
                "nothing was exported, because the server hid the password digests in the ACLs of {}",
                plain_count(hidden, "znode")
            ),
            "Export as the super user, or with the ADMIN permission on those znodes.",
        ));
    }
    let count = writer.end().map_err(failed)?;
    target.map_or(Ok(()), Output::commit).map_err(failed)?;
    run.show.note(&format!(
        "{} exported",
        plain_count(usize::try_from(count).unwrap_or(usize::MAX), "znode")
    ));
    note_ephemerals(run.show.as_ref(), ephemerals);
    Ok(())
}
