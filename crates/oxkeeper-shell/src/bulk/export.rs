//! `export`: a subtree into a file.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;

use oxkeeper_common::files::{Access, Output};
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::acl::{hides_digest, or_open};
use oxkeeper_live_tree::import::Znode;
use oxkeeper_live_tree::keeper::{Quirks, is_ephemeral};
use oxkeeper_live_tree::path::contains;
use oxkeeper_live_tree::walk::{self, Options, Walk, shows_types};
use oxkeeper_proto::extensions::copying::CONTAINER_TYPE;

use super::file::Writer;
use super::{Unfinished, note_ephemerals};
use crate::fail::{Done, Fail};
use crate::format::check_path;
use crate::run::Run;

/// Reads the znodes of a subtree that can be created elsewhere.
pub(super) struct Source<'a> {
    walk: Walk<'a>,
    top: &'a str,
    /// The top, which is read before anything else happens.
    first: Option<walk::Znode>,
    quirks: Quirks,
    /// The number of znodes whose password hashes the server hides.
    hidden: usize,
    ephemerals: usize,
}

impl<'a> Source<'a> {
    /// Begins at `top`. `verb` begins the progress messages, unless it is empty.
    pub(super) async fn open(
        run: &'a Run<'_>,
        top: &'a str,
        verb: &'static str,
    ) -> Result<Source<'a>, Fail> {
        check_path(top)?;
        run.show.progress(&format!("Listing {top}"));
        let types = shows_types(&run.link(), top).await?;
        let quirks = if types { Quirks::default() } else { Quirks::of(&run.link()).await? };
        let mut walk = run.walk(top, Options { types, verb, ..Options::CONTENT })?;
        let first = walk.next().await?;
        Ok(Source { walk, top, first, quirks, hidden: 0, ephemerals: 0 })
    }

    /// Returns the next znode, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Znode>, Fail> {
        loop {
            let znode = match self.first.take() {
                None => self.walk.next().await?,
                first => first,
            };
            let Some(walk::Znode { path, data, acl, stat, kind, error, .. }) = znode else {
                return Ok(None);
            };
            let (Some(acl), Some(stat), None) = (acl, stat, error) else { continue };
            // ClickHouse Keeper has znodes of its own, an owner for containers, and an empty open ACL.
            if stat.czxid == 0 && contains("/keeper", &path) {
                continue;
            }
            if is_ephemeral(&stat) {
                self.ephemerals += 1;
                continue;
            }
            self.hidden += usize::from(acl.iter().any(hides_digest));
            let path = path[self.top.trim_end_matches('/').len()..].to_owned();
            let (container, ttl) = (kind == CONTAINER_TYPE, kind.max(0));
            let counter = self.quirks.next_sequence(&stat);
            return Ok(Some(Znode { path, data, acl: or_open(acl), container, ttl, counter }));
        }
    }

    /// Fails unless all znodes were read completely. `done` is a word such as "exported". Returns
    /// the number of ephemeral znodes, which were left out.
    pub(super) fn finish(self, run: &Run<'_>, done: &str) -> Result<usize, Fail> {
        if !self.walk.refused.is_empty() {
            run.show.note(&format!("Nothing was {done}, because the result must be complete."));
        }
        run.unless_refused(self.walk.refused)?;
        if self.hidden > 0 {
            return Err(Fail::advice(
                format!(
                    "nothing was {done}, because the server hid the password digests in the ACLs of {}",
                    plain_count(self.hidden, "znode")
                ),
                "Run the command as the super user, or with the ADMIN permission on those znodes.",
            ));
        }
        Ok(self.ephemerals)
    }
}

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
    // A spinner would garble an export that is written to the same terminal.
    let is_silent = file.is_none() && io::stdout().is_terminal();
    let mut source = Source::open(run, top, if is_silent { "" } else { "Exporting" }).await?;
    if is_silent {
        run.show.end_progress();
    }
    let (target, out) = open(file).map_err(failed)?;
    let mut writer = Writer::new(out, run.p.has("b"), top).map_err(failed)?;
    let unfinished = Unfinished::new(run, "The export is incomplete; run it again.".to_owned());
    while let Some(znode) = source.next().await? {
        writer.add(znode).map_err(failed)?;
    }
    unfinished.finish();
    // An incomplete export gets no end marker, and replaces no file.
    let ephemerals = source.finish(run, "exported")?;
    let count = writer.end().map_err(failed)?;
    target.map_or(Ok(()), Output::commit).map_err(failed)?;
    run.show.note(&format!(
        "{} exported",
        plain_count(usize::try_from(count).unwrap_or(usize::MAX), "znode")
    ));
    note_ephemerals(run.show.as_ref(), ephemerals);
    Ok(())
}
