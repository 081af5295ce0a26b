//! The file of `export` and `import`: one subtree, parents before their children.
//!
//! ```text
//! JSON lines:  {"subtree": "/app", "version": 2}     then a line for each znode:
//!              {"path": "/x", "data": "text", "acl": ["world:anyone:cdrwa"]}
//!              and as the last one {"end": 3}, the number of znodes
//! binary:      gzip of: "OXKTREE2", then records of 4 bytes length and their bytes: first the path of the subtree,
//!              then znodes, last an empty record and the number of znodes (8 bytes)
//! ```
//!
//! `path` is relative to the subtree. The subtree's top znode has an empty path, or `/` in an export
//! of `/`. `data` holds UTF-8 text and `base64` any other data. Without either, the data is null,
//! which differs from empty data. `container` and `ttl` (ms) give the type of the znode, and
//! `counter` the number of its next sequential child, which version 1 lacks. A file without the end
//! marker is incomplete and is refused.
//!
//! [`read`] also accepts the lines of `oxkeeper snapshot export` ([`ExportedZnode`]), whose paths are
//! absolute. They are the subtree `/`, unless `--path` has marked the first znode as the top. If
//! the first znode has a `format_version`, the end marker of that format is required too.

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Read, Write};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use oxkeeper_client::Acl;
use oxkeeper_common::{bounded, text};
use oxkeeper_data_files::snapshot::{EXPORT_VERSION, ExportedZnode, ZnodeKind};
use oxkeeper_live_tree::import::Znode;
use oxkeeper_live_tree::path::is_system;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::format::{acl_entry, parse_acl_entry};

const VERSION: u32 = 2;
/// How the binary format begins. One digit with the version follows.
const MAGIC: &[u8; 7] = b"OXKTREE";
/// How gzip begins.
const GZIP: &[u8; 2] = &[0x1f, 0x8b];
/// Longest record that is read: the client's longest frame, and some more for the path and ACL.
const MAX_RECORD: usize = 260 << 20;
/// Longest line with a znode that is read: [`MAX_RECORD`] bytes as base64, and some more.
const MAX_LINE: u64 = 384 << 20;
/// How a line of `snapshot export` begins.
const ZNODE_START: &[u8] = b"{\"path\"";

#[derive(Serialize, Deserialize)]
struct Begin {
    subtree: String,
    version: u32,
}

#[derive(Serialize, Deserialize)]
struct End {
    end: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    acl: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    container: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    ttl: i64,
    #[serde(default, skip_serializing_if = "is_zero")]
    counter: u32,
}

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

impl Line {
    fn of(znode: Znode) -> Line {
        let (data, base64) = match znode.data.map(String::from_utf8) {
            None => (None, None),
            Some(Ok(text)) => (Some(text), None),
            Some(Err(error)) => (None, Some(BASE64_STANDARD.encode(error.as_bytes()))),
        };
        let acl = znode.acl.iter().map(acl_entry).collect();
        Line {
            path: znode.path,
            data,
            base64,
            acl,
            container: znode.container,
            ttl: znode.ttl,
            counter: znode.counter,
        }
    }

    fn znode(self) -> Result<Znode, String> {
        let base64 = self.base64.map(|text| BASE64_STANDARD.decode(text)).transpose();
        let data = self.data.map(String::into_bytes);
        Ok(Znode {
            path: self.path,
            acl: parse_entries(&self.acl)?,
            data: data.or(base64.map_err(|error| error.to_string())?),
            container: self.container,
            ttl: self.ttl,
            counter: self.counter,
        })
    }
}

/// Parses the entries of an ACL. The error describes the first wrong one.
fn parse_entries(entries: &[String]) -> Result<Vec<Acl>, String> {
    let mut complaints = Vec::new();
    let acl = entries.iter().filter_map(|entry| parse_acl_entry(entry, &mut complaints)).collect();
    complaints.into_iter().next().map_or(Ok(acl), Err)
}

/// Writes a file, znode by znode.
pub enum Writer<W: Write> {
    /// JSON lines.
    Text(W, u64),
    /// Compact.
    Binary(Box<GzEncoder<W>>, u64),
}

impl<W: Write> Writer<W> {
    /// Begins a file for the subtree of this path.
    pub fn new(mut out: W, is_binary: bool, subtree: &str) -> io::Result<Writer<W>> {
        if is_binary {
            let mut out = GzEncoder::new(out, Compression::default());
            out.write_all(MAGIC)?;
            write!(out, "{VERSION}")?;
            put_record(&mut out, subtree.as_bytes())?;
            return Ok(Writer::Binary(Box::new(out), 0));
        }
        put_line(&mut out, &Begin { subtree: subtree.to_owned(), version: VERSION })?;
        Ok(Writer::Text(out, 0))
    }

    /// Adds a znode.
    pub fn add(&mut self, znode: Znode) -> io::Result<()> {
        match self {
            Writer::Text(out, count) => {
                *count += 1;
                put_line(out, &Line::of(znode))
            }
            Writer::Binary(out, count) => {
                *count += 1;
                put_record(out, &znode.encode())
            }
        }
    }

    /// Ends the file; without this it is not whole. Gives the number of znodes.
    pub fn end(self) -> io::Result<u64> {
        match self {
            Writer::Text(mut out, count) => {
                put_line(&mut out, &End { end: count })?;
                out.flush()?;
                Ok(count)
            }
            Writer::Binary(mut out, count) => {
                put_record(&mut out, &[])?;
                out.write_all(&count.to_be_bytes())?;
                out.finish()?.flush()?;
                Ok(count)
            }
        }
    }
}

fn put_line(out: &mut impl Write, line: &impl Serialize) -> io::Result<()> {
    out.write_all(oxkeeper_common::escape::json(&serde_json::to_string(line)?).as_bytes())?;
    out.write_all(b"\n")
}

fn put_record(out: &mut impl Write, record: &[u8]) -> io::Result<()> {
    out.write_all(&(record.len() as u32).to_be_bytes())?;
    out.write_all(record)
}

/// The contents of a file, besides its znodes.
#[derive(Debug, PartialEq, Eq)]
pub struct Contents {
    /// The path from which the znodes were exported.
    pub subtree: String,
    /// The number of ephemeral znodes that were left out.
    pub ephemerals: usize,
}

/// Receives the znodes of a file, parents first.
type Sink<'a> = &'a mut dyn FnMut(Znode);

/// Reads a whole file of any kind. Its znodes are valid only if this succeeds.
pub fn read(source: impl Read, add: Sink<'_>) -> Result<Contents, String> {
    let mut source = BufReader::new(source);
    let begins = source.fill_buf().map_err(|error| error.to_string())?;
    match begins.starts_with(GZIP) {
        true => read_binary(GzDecoder::new(source), add),
        false => read_lines(source, add),
    }
}

const CUT: &str = "the file has no end marker, so it was truncated or its export was \
                   interrupted. Export it again";
const FOREIGN: &str = "the file was not written by `export`";

fn unknown_version(version: impl std::fmt::Display) -> String {
    format!(
        "the file has format version {version}, which this release cannot read. Use the release \
         that exported it"
    )
}

/// A line of the file, and its number.
type Numbered = (Vec<u8>, usize);

fn read_lines(mut source: impl BufRead, add: Sink<'_>) -> Result<Contents, String> {
    let unreadable = |error: io::Error| match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::FileTooLarge => format!("{FOREIGN}: {error}"),
        _ => error.to_string(),
    };
    // A first line that is no znode is short, so a foreign file is refused early.
    let begins_with_znode = source.fill_buf().map_err(unreadable)?.starts_with(ZNODE_START);
    let mut limit = if begins_with_znode { MAX_LINE } else { bounded::TEXT };
    let mut source = text::Lines::new(source);
    let lines = std::iter::from_fn(|| {
        source.next_line(std::mem::replace(&mut limit, MAX_LINE)).map_err(unreadable).transpose()
    });
    let mut lines =
        lines.filter(|it| !it.as_ref().is_ok_and(|(line, _)| line.trim_ascii().is_empty()));
    let (line, at) = lines.next().ok_or_else(|| format!("{FOREIGN}: it is empty"))??;
    // A newer version of `snapshot export` may have changed all other keys.
    let first: Value = serde_json::from_slice(&line).unwrap_or_default();
    if let Some(version) = first.get("format_version").filter(|it| **it != EXPORT_VERSION) {
        return Err(unknown_version(version));
    }
    let is_cut_znode = |error: serde_json::Error| error.is_eof() && line.starts_with(ZNODE_START);
    if serde_json::from_slice::<ExportedZnode<'_>>(&line).err().is_none_or(is_cut_znode) {
        return read_snapshot_export(std::iter::once(Ok((line, at))).chain(lines), add);
    }
    let begin: Begin = serde_json::from_slice(&line).map_err(|_| {
        format!(r#"{FOREIGN}: line {at} is not of the form {{"subtree":"/path","version":1}}"#)
    })?;
    if !(1..=VERSION).contains(&begin.version) {
        return Err(unknown_version(begin.version));
    }
    let mut count = 0;
    while let Some((line, at)) = lines.next().transpose()? {
        let line = str::from_utf8(&line).map_err(|_| text::Error::NotUtf8(at).to_string())?;
        let parsed = serde_json::from_str::<Line>(line);
        if parsed.is_err()
            && let Ok(End { end }) = serde_json::from_str(line)
        {
            for rest in lines {
                let (line, at) = rest?;
                if serde_json::from_slice::<Begin>(&line).is_ok() {
                    return Err(format!("line {at}: a second export begins. Split the file there"));
                }
            }
            return whole(begin.subtree, count, end);
        }
        let wrong = |what: String| format!("line {at}: {what}");
        let line = parsed.map_err(|error| wrong(error.to_string()))?;
        add(line.znode().map_err(wrong)?);
        count += 1;
    }
    Err(CUT.to_owned())
}

/// Reads the numbered lines of `oxkeeper snapshot export`. As in an `export` of `/`, ephemeral
/// znodes and those below `/zookeeper` are left out.
fn read_snapshot_export(
    lines: impl Iterator<Item = Result<Numbered, String>>,
    add: Sink<'_>,
) -> Result<Contents, String> {
    let mut contents = Contents { subtree: "/".to_owned(), ephemerals: 0 };
    let mut lacks_end = false;
    for (number, line) in lines.enumerate() {
        let (line, at) = line?;
        let wrong = |what: String| format!("line {at}: {what}");
        let znode: ExportedZnode<'_> = serde_json::from_slice(&line).map_err(|error| {
            wrong(if error.is_eof() { CUT.to_owned() } else { error.to_string() })
        })?;
        if lacks_end && znode.format_version.is_some() {
            return Err(wrong(CUT.to_owned()));
        }
        lacks_end = (lacks_end || znode.format_version.is_some()) && !znode.end;
        if !znode.path.starts_with('/') {
            return Err(wrong("the path does not begin with /".to_owned()));
        }
        if znode.subtree && number > 0 {
            return Err(wrong("a second export begins. Split the file there".to_owned()));
        } else if znode.subtree {
            contents.subtree = znode.path.to_string();
        }
        if contents.subtree == "/" && is_system(&znode.path) {
            continue;
        }
        let below = znode.path.strip_prefix(contents.subtree.trim_end_matches('/'));
        let path = match below.filter(|below| below.is_empty() || below.starts_with('/')) {
            Some("/") => String::new(),
            Some(below) => below.to_owned(),
            None => return Err(wrong(format!("the znode is not below {}", contents.subtree))),
        };
        if znode.kind == ZnodeKind::Ephemeral {
            contents.ephemerals += 1;
            continue;
        }
        let acl = znode.acl.ok_or_else(|| wrong("the znode has no ACL".to_owned()))?;
        add(Znode {
            path,
            data: znode.data.map(Cow::into_owned),
            acl: parse_entries(&acl).map_err(wrong)?,
            container: znode.kind == ZnodeKind::Container,
            ttl: znode.ttl_ms.unwrap_or(0),
            counter: znode.cversion.try_into().unwrap_or(0),
        });
    }
    if lacks_end {
        return Err(format!(
            "{CUT}. To import a part of an export on purpose, remove the key format_version from \
             its first line"
        ));
    }
    Ok(contents)
}

fn whole(subtree: String, count: u64, end: u64) -> Result<Contents, String> {
    match count == end {
        true => Ok(Contents { subtree, ephemerals: 0 }),
        false => Err(format!(
            "the file has {count} znodes, but its end marker says {end}. If you have edited the file, \
             correct the number in its last line"
        )),
    }
}

fn read_binary(mut source: impl Read, add: Sink<'_>) -> Result<Contents, String> {
    let cut = |error: io::Error| match error.kind() {
        io::ErrorKind::UnexpectedEof => CUT.to_owned(),
        _ => error.to_string(),
    };
    let mut start = [0; MAGIC.len() + 1];
    source.read_exact(&mut start).map_err(cut)?;
    let [magic @ .., digit] = start;
    let version = char::from(digit).to_digit(10).filter(|_| magic == *MAGIC).ok_or(FOREIGN)?;
    if !(1..=VERSION).contains(&version) {
        return Err(unknown_version(version));
    }
    let mut next = || {
        let mut len = [0; 4];
        source.read_exact(&mut len).map_err(cut)?;
        let len = u32::from_be_bytes(len) as usize;
        if len > MAX_RECORD {
            return Err(format!("the file is damaged: a record claims to have {len} bytes"));
        }
        // What is claimed is allocated only as it comes.
        let mut record = Vec::new();
        let read = source.by_ref().take(len as u64).read_to_end(&mut record).map_err(cut)?;
        if read == len { Ok(record) } else { Err(CUT.to_owned()) }
    };
    let subtree = String::from_utf8(next()?).map_err(|_| FOREIGN.to_owned())?;
    let mut count = 0;
    loop {
        let record = next()?;
        if record.is_empty() {
            break;
        }
        count += 1;
        let damaged = |error| format!("the file is damaged at znode {count}: {error}");
        add(Znode::decode(&record, version > 1).map_err(damaged)?);
    }
    let mut end = [0; 8];
    source.read_exact(&mut end).map_err(cut)?;
    // Reads the checksum too.
    io::copy(&mut source, &mut io::sink()).map_err(cut)?;
    whole(subtree, count, u64::from_be_bytes(end))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A file with its znodes.
    #[derive(Debug, PartialEq)]
    struct Contents {
        subtree: String,
        znodes: Vec<Znode>,
        ephemerals: usize,
    }

    fn read(source: impl Read) -> Result<Contents, String> {
        let mut znodes = Vec::new();
        let file = super::read(source, &mut |znode| znodes.push(znode))?;
        Ok(Contents { subtree: file.subtree, znodes, ephemerals: file.ephemerals })
    }

    fn written(is_binary: bool, znodes: &[Znode]) -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out, is_binary, "/app").unwrap();
        znodes.iter().for_each(|znode| writer.add(znode.clone()).unwrap());
        assert_eq!(writer.end().unwrap(), znodes.len() as u64);
        out
    }

    fn znodes() -> Vec<Znode> {
        let znode = |path: &str, data: Option<&[u8]>| Znode {
            path: path.to_owned(),
            data: data.map(<[u8]>::to_vec),
            acl: vec![Acl::new(31, "x509", "CN=ann,O=a:b"), Acl::new(1, "world", "anyone")],
            container: path == "/c",
            ttl: if path == "/t" { 5000 } else { 0 },
            counter: if path == "/a" { 50_000_000 } else { 0 },
        };
        let datas =
            [("", None), ("/a", Some(&b"x\n"[..])), ("/a/b", Some(&[255, 0])), ("/c", None)];
        datas.map(|(path, data)| znode(path, data)).into_iter().chain([znode("/t", None)]).collect()
    }

    fn contents() -> Contents {
        Contents { subtree: "/app".to_owned(), znodes: znodes(), ephemerals: 0 }
    }

    #[test]
    fn the_lines_of_snapshot_export_are_read_without_what_cannot_be_created() {
        let line = |path: &str, data: &str, rest: &str| {
            format!(
                r#"{{"path":"{path}","data":{data},"acl":["ip:::1:r"],{rest},"czxid":"0x1",
                "mzxid":"0x1","pzxid":"0x1","ctime_ms":5,"mtime_ms":5,"version":0,"cversion":0,
                "aversion":0}}"#
            )
            .replace('\n', "")
        };
        let file = [
            line("/", r#""""#, r#""kind":"persistent""#),
            line("/zookeeper/quota", "null", r#""kind":"persistent""#),
            line("/c", "null", r#""kind":"container""#),
            line("/c/lock", "null", r#""kind":"ephemeral","session":"0x7""#),
            line("/t", r#""/wA=""#, r#""kind":"ttl","ttl_ms":5000"#),
        ]
        .join("\n");
        let znode = |path: &str, data, container, ttl| {
            let acl = vec![Acl::new(1, "ip", "::1")];
            Znode { path: path.to_owned(), data, acl, container, ttl, counter: 0 }
        };
        let znodes = vec![
            znode("", Some(vec![]), false, 0),
            znode("/c", None, true, 0),
            znode("/t", Some(vec![255, 0]), false, 5000),
        ];
        let expected = Contents { subtree: "/".to_owned(), znodes, ephemerals: 1 };
        assert_eq!(read(file.as_bytes()).unwrap(), expected);
        let cut = read(&file.as_bytes()[..file.len() - 1]).unwrap_err();
        assert!(cut.starts_with("line 5: "), "{cut}");
        let without_acl = file.replace(r#"["ip:::1:r"]"#, "null");
        assert_eq!(read(without_acl.as_bytes()).unwrap_err(), "line 1: the znode has no ACL");

        let plain = r#""kind":"persistent""#;
        let top = line("/app", "null", r#""kind":"persistent","subtree":true"#);
        let child = line("/app/x", "null", plain);
        let subtree = read(format!("{top}\n{child}").as_bytes()).unwrap();
        assert_eq!(subtree.subtree, "/app");
        assert_eq!(subtree.znodes, [znode("", None, false, 0), znode("/x", None, false, 0)]);
        assert_eq!(read(child.as_bytes()).unwrap().znodes, [znode("/app/x", None, false, 0)]);
        let outside = read(format!("{top}\n{}", line("/apple", "null", plain)).as_bytes());
        assert_eq!(outside.unwrap_err(), "line 2: the znode is not below /app");
        assert!(read(format!("{top}\n{top}").as_bytes()).unwrap_err().contains("a second export"));
    }

    #[test]
    fn both_kinds_of_files_keep_everything() {
        for is_binary in [false, true] {
            let file = written(is_binary, &znodes());
            assert_eq!(read(file.as_slice()).unwrap(), contents());
        }
    }

    #[test]
    fn a_file_that_was_cut_anywhere_is_refused() {
        for is_binary in [false, true] {
            let file = written(is_binary, &znodes());
            // The last line may lack its line feed.
            for len in 0..file.len() - 1 {
                assert!(read(&file[..len]).is_err(), "{is_binary} {len}");
            }
        }
    }

    #[test]
    fn json_lines_are_read_as_editors_and_shells_save_them() {
        let clean = String::from_utf8(written(false, &znodes())).unwrap();
        let saved = format!("\u{feff}\r\n{}", clean.replace('\n', "\r\n\r\n"));
        for file in [saved.encode_utf16().flat_map(u16::to_le_bytes).collect(), saved.into_bytes()]
        {
            assert_eq!(read(file.as_slice()).unwrap(), contents());
        }
        let error = read(clean.repeat(2).as_bytes()).unwrap_err();
        assert!(error.starts_with("line 8: a second export begins"), "{error}");
        let latin1 = b"{\"subtree\":\"/a\",\"version\":1}\n\n{\"path\":\"/\xf6\",\"acl\":[]}\n";
        assert!(read(&latin1[..]).unwrap_err().starts_with("line 3 is not valid UTF-8"));
    }

    #[test]
    fn an_endless_foreign_file_is_refused_at_its_first_line() {
        for start in ["", "a log\n"] {
            let error = read(start.as_bytes().chain(io::repeat(b'x'))).unwrap_err();
            assert!(error.starts_with(FOREIGN), "{error}");
        }
    }

    #[test]
    fn a_wrong_line_is_named() {
        let text = "{\"subtree\":\"/a\",\"version\":1}\n{\"path\":\"\",\"acl\":[\"x\"]}\n";
        let error = read(text.as_bytes()).unwrap_err();
        assert_eq!(error, "line 2: x does not have the form scheme:id:perm");
        assert!(read(&b"hello"[..]).unwrap_err().starts_with(&format!("{FOREIGN}: line 1 ")));
    }

    proptest! {
        #[test]
        fn no_file_makes_the_reader_panic(bytes: Vec<u8>) {
            let _ = read(bytes.as_slice());
            let mut out = GzEncoder::new(Vec::new(), Compression::fast());
            out.write_all(MAGIC).unwrap();
            out.write_all(&bytes).unwrap();
            let _ = read(out.finish().unwrap().as_slice());
        }
    }
}
