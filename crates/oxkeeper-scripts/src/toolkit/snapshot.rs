//! `zkSnapShotToolkit.sh`: the znodes of a snapshot as text, or as the JSON that ncdu reads.

use std::fs::{self, File};
use std::path::{Path, absolute};

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD as BASE64;
use oxkeeper_cli_common::Out;
use oxkeeper_data_files::files::Kind;
use oxkeeper_data_files::java::{long_hash, sort_as_hash_set};
use oxkeeper_data_files::snapshot::tree::Tree;
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_shell::date;

use super::{End, load};

const USAGE: &str = "\
USAGE: SnapshotFormatter [-d|-json] snapshot_file
       -d dump the data for each znode
       -json dump znode info in json format";

/// Buckets of a new hash map.
const SESSIONS: usize = 16;

/// Does what `words` say.
pub fn run(words: &[String]) -> Result<(), End> {
    let options = words.iter().take_while(|word| ["-d", "-json"].contains(&word.as_str())).count();
    let (options, [file]) = words.split_at(options) else { return Err(End::new(2, USAGE)) };
    let given = |option: &str| options.iter().any(|word| word == option);
    let path = Path::new(file);
    check(path)?;
    if given("-d") && given("-json") {
        let text = "Cannot specify both data dump (-d) and json mode (-json) in same call";
        return Err(End::new(2, text));
    }
    let (tree, end) = load(path, given("-d"))?;
    let mut out = Out::verbatim();
    if given("-json") {
        print_json(&tree, &mut out);
    } else {
        print_text(&tree, path, given("-d"), &mut out);
    }
    end
}

/// What is wrong with the file, in the words of the reference.
fn check(path: &Path) -> Result<(), End> {
    let shown = absolute(path).unwrap_or_else(|_| path.to_owned());
    let shown = shown.display();
    let text = match fs::metadata(path) {
        Err(_) => format!("File '{shown}' does not exist."),
        Ok(_) if File::open(path).is_err() => {
            format!("Read permission is denied on the file '{shown}'")
        }
        Ok(found) if found.is_dir() => format!("'{shown}' is a directory. it must be a file."),
        Ok(_) => return Ok(()),
    };
    Err(End::new(2, text))
}

fn print_text(tree: &Tree, path: &Path, with_data: bool, out: &mut Out) {
    // The reference counts the root twice: by its two names.
    out.line(format_args!("ZNode Details (count={}):", tree.nodes.len() + 1));
    let mut open = vec![(0, "/".to_owned())];
    while let Some((id, path)) = open.pop() {
        out.line("----");
        out.line(&path);
        let node = &tree.nodes[id as usize];
        print_stat(&node.stat, out);
        if with_data {
            out.line(format_args!("  data = {}", Base64Display::new(tree.data(id), &BASE64)));
        } else {
            out.line(format_args!("  dataLength = {}", node.data_len));
        }
        let above = if id == 0 { "" } else { &path };
        let children = tree.children(id).into_iter().rev();
        open.extend(children.map(|child| (child, format!("{above}/{}", tree.name(child)))));
    }
    out.line("----");
    out.line("Session Details (sid, timeout, ephemeralCount):");
    let mut sessions = tree.sessions.clone();
    sort_as_hash_set(&mut sessions, SESSIONS, |(session, _)| long_hash(*session));
    for (session, timeout_ms) in sessions {
        let ephemerals = tree.owned.get(&session).unwrap_or(&0);
        out.line(format_args!("{session:#016x}, {timeout_ms}, {ephemerals}"));
    }
    let changed = tree.nodes.iter().map(|node| node.stat.mzxid.max(node.stat.pzxid));
    let named = Kind::Snapshot.zxid(path).map_or(-1, |zxid| zxid.0);
    out.line("----");
    out.line(format_args!("Last zxid: {:#x}", changed.fold(named, i64::max)));
}

fn print_stat(stat: &StatPersisted, out: &mut Out) {
    out.line(format_args!("  cZxid = {:#016x}", stat.czxid));
    out.line(format_args!("  ctime = {}", date(stat.ctime)));
    out.line(format_args!("  mZxid = {:#016x}", stat.mzxid));
    out.line(format_args!("  mtime = {}", date(stat.mtime)));
    out.line(format_args!("  pZxid = {:#016x}", stat.pzxid));
    out.line(format_args!("  cversion = {}", stat.cversion));
    out.line(format_args!("  dataVersion = {}", stat.version));
    out.line(format_args!("  aclVersion = {}", stat.aversion));
    out.line(format_args!("  ephemeralOwner = {:#016x}", stat.ephemeral_owner));
}

/// Prints the JSON document that `ncdu -f` browses.
pub fn print_json(tree: &Tree, out: &mut Out) {
    oxkeeper_data_files::snapshot::ncdu(tree, "/", &mut |text| out.text(text));
}
