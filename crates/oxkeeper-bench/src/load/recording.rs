//! Writes a recording of a server's client requests (`oxkeeper bench --record`), and reads one.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::time::Duration;

use oxkeeper_admin::admin_server::{Admin, AdminAddress};
use oxkeeper_cli_common::{Failure, errln};
use oxkeeper_client::{Access, ConnectString};
use oxkeeper_common::bounded;
use oxkeeper_proto::recording::{Changes, HEAD, Recorded, rewrite};
use oxkeeper_proto::{Decode, OpCode};

/// No recording is longer, in us.
const MOST_TIME: i64 = 30 * 86_400 * 1_000_000;
/// Data of one request. No server takes that much.
const MOST_DATA: i64 = 256 << 20;

/// A file of requests, by the connection that sent them.
#[derive(Debug, Default)]
pub struct Recording {
    /// The requests of each connection, in their order.
    pub connections: Vec<Vec<Request>>,
    /// Znodes that must be there before, parents first.
    pub needed: Vec<String>,
    /// From the beginning to the last request.
    pub span: Duration,
    /// In place of data that was left out: as long as the largest piece of it.
    pub filler: Vec<u8>,
}

/// A request to be sent again.
#[derive(Debug)]
pub struct Request {
    /// Microseconds since the beginning.
    pub at_us: u64,
    /// What it asks for.
    pub op: OpCode,
    /// Bytes of each piece of data that was left out.
    pub lengths: Vec<i32>,
    /// All else of it.
    pub body: Vec<u8>,
}

/// Downloads the requests that clients send during `time` from the AdminServer into a new file.
pub async fn record(
    file: &Path,
    (connect, access): (&ConnectString, &Access),
    place: &AdminAddress,
    (time, data): (Duration, bool),
) -> Result<(), Failure> {
    let admin = match place {
        AdminAddress::Port(port) => Admin::new(&connect.servers[0].host, *port),
        AdminAddress::At(admin) => admin.clone(),
    };
    let shown = file.display();
    let mut out = File::create_new(file)
        .map_err(|error| Failure::new(format!("cannot create {shown}: {error}")))?;
    let command = format!("record?seconds={}&data={data}", time.as_secs().max(1));
    let recorded = admin.download(access, &command, |piece| out.write_all(piece)).await;
    if let Err(error) = recorded {
        // It is empty, or what is in it may be of use.
        if out.metadata().is_ok_and(|meta| meta.len() == 0) {
            let _ = fs::remove_file(file);
        }
        return Err(Failure::new(format!("cannot record at {admin}: {error}")).hint(
            "Recording needs an Oxkeeper server with admin.enableServer=true; give its port with \
             --admin. It also needs --auth for the super user, unless the server has \
             admin.record.enabled=true.",
        ));
    }
    Ok(())
}

impl Recording {
    /// Reads a file. One that was cut short counts as far as it goes.
    pub fn read(file: &Path) -> Result<Recording, Failure> {
        let shown = file.display();
        let wrong = |what: String| Failure::new(format!("{shown}: {what}"));
        let unreadable = |error: io::Error| Failure::new(format!("cannot read {shown}: {error}"));
        let mut source = BufReader::new(File::open(file).map_err(unreadable)?);
        // Returns the next `len` bytes, or fewer at the end of the file.
        let mut next = |len: u64| {
            bounded::read_from((&mut source).take(len), bounded::DATA).map_err(unreadable)
        };
        if next(HEAD.len() as u64)? != HEAD {
            return Err(wrong(
                "the file is not a recording from `oxkeeper bench --record`".to_owned(),
            ));
        }
        let (mut recording, mut needs) = (Recording::default(), Needs::default());
        let mut places = HashMap::new();
        let mut end = HEAD.len();
        loop {
            let (at, prefix) = (end, next(4)?);
            if prefix.is_empty() {
                break;
            }
            let len = prefix.first_chunk().map(|bytes| u64::from(u32::from_be_bytes(*bytes)));
            let frame = next(len.filter(|len| *len <= bounded::DATA).unwrap_or(0))?;
            if len != Some(frame.len() as u64) {
                errln!("warning: {shown} is truncated at byte {at}; using the requests before it");
                break;
            }
            end += prefix.len() + frame.len();
            let entry = Recorded::from_bytes(&frame)
                .map_err(|error| wrong(format!("damaged record at byte {at}: {error}")))?;
            let connections = &mut recording.connections;
            let place = *places.entry(entry.connection).or_insert_with(|| {
                connections.push(Vec::new());
                connections.len() - 1
            });
            let request = needs.read(entry).ok_or_else(|| {
                wrong(format!("the record at byte {at} is not a request that can be replayed"))
            })?;
            let largest = request.lengths.iter().max().map_or(0, |most| *most as usize);
            recording.filler.resize(recording.filler.len().max(largest), b'x');
            recording.span = recording.span.max(Duration::from_micros(request.at_us));
            recording.connections[place].push(request);
        }
        recording.needed = needs.finish();
        Ok(recording)
    }
}

/// Finds out which znodes were there before the first request.
#[derive(Default)]
struct Needs {
    needed: BTreeSet<String>,
    /// Those, and what the requests have made.
    there: HashSet<String>,
    /// Znodes that only a multiRead has read so far. Such a read may be a recorded exists, so the
    /// znode is needed only if no later request creates it.
    uncertain: BTreeSet<String>,
    /// Whether the current request is a multiRead.
    in_multi_read: bool,
}

impl Needs {
    fn read(&mut self, entry: Recorded<'_>) -> Option<Request> {
        let Recorded { at_us, op, lengths, body, .. } = entry;
        let (op, body) = (OpCode::from_code(op)?, body?);
        let whole: i64 = lengths.iter().map(|length| i64::from(*length)).sum();
        let in_time = (0..=MOST_TIME).contains(&at_us);
        if !in_time || lengths.iter().any(|length| *length < 0) || MOST_DATA < whole {
            return None;
        }
        self.in_multi_read = op == OpCode::MultiRead;
        rewrite(op, body, self).ok()??;
        Some(Request { at_us: at_us as u64, op, lengths, body: body.to_vec() })
    }

    fn need(&mut self, path: &str) {
        let ends = path.match_indices('/').map(|(at, _)| at).skip(1).chain([path.len()]);
        for path in ends.map(|end| &path[..end]).filter(|path| path.len() > 1) {
            if self.there.insert(path.to_owned()) {
                self.needed.insert(path.to_owned());
            } else if !self.needed.contains(path) {
                // The replay creates this znode, so nothing below it can be created in advance.
                return;
            }
        }
    }

    /// Returns the znodes to create before the replay, parents first.
    fn finish(mut self) -> Vec<String> {
        // `need` skips those that a request has created.
        std::mem::take(&mut self.uncertain).iter().for_each(|path| self.need(path));
        self.needed.into_iter().collect()
    }
}

impl Changes for Needs {
    fn path(&mut self, op: OpCode, path: &str) -> String {
        match op {
            OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
                self.need(path.rsplit_once('/').map_or("", |(parent, _)| parent));
                self.there.insert(path.to_owned());
            }
            // Whoever asks for these does not know whether the znode is there.
            OpCode::Exists | OpCode::Sync | OpCode::GetEphemerals => {}
            // Made by one of the requests, which did not say the number.
            _ if numbered(path).is_some_and(|prefix| self.there.contains(prefix)) => {}
            _ if self.in_multi_read => {
                self.uncertain.insert(path.to_owned());
            }
            _ => self.need(path),
        }
        String::new()
    }

    fn data<'d>(&mut self, data: &'d [u8]) -> Cow<'d, [u8]> {
        data.into()
    }
}

/// What stands before the number of a sequential znode.
pub fn numbered(path: &str) -> Option<&str> {
    let (prefix, number) = path.split_at_checked(path.len().checked_sub(10)?)?;
    number.bytes().all(|byte| byte.is_ascii_digit()).then_some(prefix)
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Encode;
    use oxkeeper_proto::client::{CreateRequest, DeleteRequest, MultiHeader, ReadRequest};
    use oxkeeper_proto::recording::put;

    use super::*;

    fn file(requests: &[(i64, OpCode, Vec<u8>)], cut: usize) -> tempfile::NamedTempFile {
        let mut bytes = HEAD.to_vec();
        for (connection, op, body) in requests {
            put(&mut bytes, (*connection, 1_000_000), (op.code(), body), false);
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), &bytes[..bytes.len() - cut]).unwrap();
        file
    }

    fn requests() -> Vec<(i64, OpCode, Vec<u8>)> {
        let create = |path: &'static str, flags| {
            let data = Some(&b"12345"[..]);
            CreateRequest { path: path.into(), data, acl: None, flags }.to_bytes()
        };
        let get = |path: &'static str| ReadRequest { path: path.into(), watch: false }.to_bytes();
        let delete =
            |path: &'static str| DeleteRequest { path: path.into(), version: 3 }.to_bytes();
        vec![
            (5, OpCode::GetData, get("/a/b")),
            (9, OpCode::Create, create("/locks/x-", 3)),
            (9, OpCode::Create2, create("/made", 0)),
            (5, OpCode::GetData, get("/made")),
            (5, OpCode::Exists, get("/perhaps")),
            (9, OpCode::Delete, delete("/locks/x-0000000007")),
        ]
    }

    #[test]
    fn a_recording_knows_its_connections_and_what_was_there_before() {
        let recording = Recording::read(file(&requests(), 0).path()).unwrap();
        let counts: Vec<_> = recording.connections.iter().map(Vec::len).collect();
        assert_eq!(counts, [3, 3]);
        assert_eq!(recording.needed, ["/a", "/a/b", "/locks"]);
        assert_eq!((recording.span, recording.filler.len()), (Duration::from_secs(1), 5));
    }

    #[test]
    fn a_znode_below_one_that_the_replay_creates_is_not_created_in_advance() {
        let mut requests = requests();
        let child = ReadRequest { path: "/made/absent".into(), watch: false };
        requests.push((5, OpCode::GetData, child.to_bytes()));
        let recording = Recording::read(file(&requests, 0).path()).unwrap();
        assert_eq!(recording.needed, ["/a", "/a/b", "/locks"]);
    }

    #[test]
    fn a_znode_that_is_created_after_a_multi_read_is_not_created_in_advance() {
        let mut body = Vec::new();
        for path in ["/made", "/old"] {
            MultiHeader { kind: OpCode::Exists.code(), done: false, err: -1 }.encode(&mut body);
            ReadRequest { path: path.into(), watch: false }.encode(&mut body);
        }
        MultiHeader::END.encode(&mut body);
        let requests = [vec![(5, OpCode::MultiRead, body)], requests()].concat();
        let recording = Recording::read(file(&requests, 0).path()).unwrap();
        assert_eq!(recording.needed, ["/a", "/a/b", "/locks", "/old"]);
    }

    #[test]
    fn a_file_cut_short_counts_as_far_as_it_goes_and_any_other_is_refused() {
        let recording = Recording::read(file(&requests(), 3).path()).unwrap();
        assert_eq!(recording.connections.iter().map(Vec::len).sum::<usize>(), 5);
        let other = tempfile::NamedTempFile::new().unwrap();
        fs::write(other.path(), b"ZKLG....").unwrap();
        assert!(Recording::read(other.path()).unwrap_err().what.contains("not a recording"));
        fs::write(other.path(), [&HEAD[..], &[0, 0, 0, 4, 1, 2, 3, 4]].concat()).unwrap();
        assert!(Recording::read(other.path()).unwrap_err().what.contains("byte 8"));
    }
}
