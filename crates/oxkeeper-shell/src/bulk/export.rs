//! `export`: a subtree into a file.

use std::io::{self, BufWriter, Write};
use std::path::Path;

use oxkeeper_client::{Acl, Stat};
use oxkeeper_files::{Access, Output};

use super::Progress;
use super::file::{Writer, Znode};
use super::look::known;
use crate::fail::{Done, Fail};
use crate::run::Run;

/// Opens the named file, which must be committed when it is complete, or else stdout.
fn open(name: Option<&String>) -> io::Result<(Option<Output>, Box<dyn Write>)> {
    let Some(name) = name.filter(|name| *name != "-") else {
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
    let about = name.map_or("stdout", String::as_str);
    let failed = |error: io::Error| match error.kind() {
        io::ErrorKind::BrokenPipe => Fail::Unread,
        _ => Fail::Text(format!("{about}: {error}")),
    };
    let (paths, mut refused) = run.own_paths(top).await?;
    let (target, out) = open(name).map_err(failed)?;
    let mut writer = Writer::new(out, run.p.has("b"), top).map_err(failed)?;
    let progress = Progress::new(paths.len(), "what was written is not whole, and cannot be used");
    let (mut ephemerals, mut hidden) = (0, 0);
    let ask = |path: &String| {
        let (data, acl) = (run.client.get_data(path, false), run.client.get_acl(path));
        async move {
            let ((data, stat), (acl, _)) = (data.await?, acl.await?);
            Ok((data, stat, acl))
        }
    };
    let take = |path: String, answer: Result<(_, Stat, Vec<Acl>), _>| {
        progress.step();
        let Some((data, stat, acl)) = known(&path, answer, &mut refused)? else { return Ok(()) };
        if stat.ephemeral_owner != 0 {
            ephemerals += 1;
            return Ok(());
        }
        hidden += usize::from(acl.iter().any(is_hidden));
        let path = path[top.trim_end_matches('/').len()..].to_owned();
        writer.add(Znode { path, data, acl, container: false, ttl: 0 }).map_err(failed)
    };
    run.each(paths, ask, take).await?;
    drop(progress);
    let count = writer.end().map_err(failed)?;
    target.map_or(Ok(()), Output::commit).map_err(failed)?;
    run.show.note(&format!("{count} znodes exported"));
    if ephemerals > 0 {
        run.show.note(&format!("{ephemerals} ephemeral znodes left out: they belong to a session"));
    }
    if hidden > 0 {
        run.show.note(&format!(
            "{hidden} ACLs hide their digests from this client, and would lock their users out of \
             a copy; export as super user, or as one who may change them"
        ));
    }
    run.unless_refused(refused)
}

/// Servers show the digest of a password only to who may change the ACL.
fn is_hidden(entry: &Acl) -> bool {
    entry.id.scheme == "digest" && entry.id.id.ends_with(":x")
}
