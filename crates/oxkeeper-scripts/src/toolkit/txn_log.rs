//! `zkTxnLogToolkit.sh`: dumps a transaction log, copies it with corrected checksums, or copies it
//! up to a zxid.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::{Path, PathBuf};

use oxkeeper_cli_common::{Out, ProgressBar, errln, outln, output, time};
use oxkeeper_common::bounded;
use oxkeeper_config::decode_long;
use oxkeeper_data_files::java::op_name;
use oxkeeper_data_files::progress::TrackedFile;
use oxkeeper_proto::jute::{Reader, decode_utf8};
use oxkeeper_proto::txn::{CreateMode, Payload, Txn};
use oxkeeper_proto::{Acl, DecodeError, Zxid};
use oxkeeper_storage::error::LogProblem;
use oxkeeper_storage::log_file::{
    DEFAULT_RECORD_LIMIT, HEADER, HEADER_LEN, LogFile, RECORD_END, RecordAsIs, put_record,
};
use oxkeeper_storage::{DiskFile, RealFile, StorageError};

use super::End;
use super::options::{Known, Parsed, parse};

const KNOWN: [Known; 7] = [
    Known::flag('h', "help"),
    Known::flag('r', "recover"),
    Known::flag('v', "verbose"),
    Known::flag('d', "dump"),
    Known::flag('y', "yes"),
    Known::flag('c', "chop"),
    Known { short: 'z', long: "zxid", takes_value: true, required: false },
];

const USAGE: &str = "\
usage: TxnLogToolkit [-dhrvc] <txn_log_file_name> (-z <zxid>)
 -c,--chop         Chop mode. Chop txn file to a zxid.
 -d,--dump         Dump mode. Dump all entries of the log file with printing the content of a nodepath (default)
 -h,--help         Print help message
 -r,--recover      Recovery mode. Re-calculate CRC for broken entries.
 -v,--verbose      Be verbose in recovery mode: print all entries, not just fixed ones.
 -y,--yes          Non-interactive mode: repair all CRC errors without asking
 -z,--zxid <arg>   Used with chop. Zxid to which to chop.
";

/// The reference preallocates the file that it writes by this much.
const PREALLOCATED: u64 = 64 << 20;
/// Less than this left: more is preallocated.
const SLACK: u64 = 4096;

/// Does what `words` say.
pub fn run(words: &[String]) -> Result<(), End> {
    let parsed = match parse(&KNOWN, words) {
        Ok(parsed) => parsed,
        Err(text) => {
            errln!("{text}\n");
            Out::new().text(USAGE);
            return Err(End::new(1, ""));
        }
    };
    if parsed.has('h') {
        Out::new().text(USAGE);
        return Ok(());
    }
    let Some(name) = parsed.rest.first() else {
        Out::new().text(USAGE);
        return Err(End::new(1, ""));
    };
    let path = Path::new(name);
    if File::open(path).is_err() {
        return Err(End::new(1, format!("File doesn't exist or not readable: {name}")));
    }
    match parsed.value('z').filter(|_| parsed.has('c')) {
        Some(text) => {
            let zxid = decode_long(text).filter(|zxid| 0 <= *zxid);
            let zxid = zxid.ok_or_else(|| {
                End::new(
                    1,
                    format!(
                        "error: {text:?} is not a zxid. Use a decimal number or 0x and hex digits"
                    ),
                )
            })?;
            chop(path, zxid)
        }
        None => Dump::open(path, &parsed)?.run(),
    }
}

/// Beside the log, with something added to its name.
fn beside(path: &Path, added: &str) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!("{name}{added}"))
}

/// A server takes such a name for a log, of the zxid that is in it.
fn warn_of(target: &Path) {
    if target.parent().is_some_and(|parent| parent.ends_with("version-2")) {
        let target = target.display();
        errln!(
            "note: a server would read {target} as another transaction log. Move it out of \
             version-2 before you start the server"
        );
    }
}

/// The first lines: dbid and version.
fn title(path: &Path) -> Result<(String, [u8; HEADER_LEN]), End> {
    let file = RealFile::open(path).map_err(|error| End::new(1, format!("error: {error}")))?;
    let mut header = [0; HEADER_LEN];
    let read = file.read_at(&mut header, 0);
    let read = read.map_err(|error| End::new(1, format!("error: {error}")))?;
    if read < HEADER_LEN {
        let text =
            format!("error: {} is not a transaction log: it has only {read} bytes", path.display());
        return Err(End::new(1, text));
    }
    let mut fields = Reader::new(&header[4..]);
    let (version, dbid) = (fields.int().unwrap_or(0), fields.long().unwrap_or(0));
    let text = format!(
        "ZooKeeper Transactional Log File with dbid {dbid} txnlog format version {version}"
    );
    Ok((text, header))
}

fn failed(path: &Path) -> impl Fn(io::Error) -> End {
    move |error| End::new(1, format!("error: cannot write {}: {error}", path.display()))
}

struct Dump<'a> {
    path: &'a Path,
    verbose: bool,
    yes: bool,
    recovery: Option<Recovery>,
    /// The buffered output of a dump. A recovery has none, because [`Out`] ends the process on a
    /// closed pipe, which would leave half of the new file.
    out: Option<Out>,
}

impl Dump<'_> {
    fn open<'a>(path: &'a Path, parsed: &Parsed) -> Result<Dump<'a>, End> {
        let target = parsed.has('r').then(|| beside(path, ".fixed"));
        let recovery = target.map(Recovery::create).transpose()?;
        let out = recovery.is_none().then(Out::verbatim);
        Ok(Dump { path, verbose: parsed.has('v'), yes: parsed.has('y'), recovery, out })
    }

    fn write(&mut self, text: &str) {
        match &mut self.out {
            Some(out) => out.text(text),
            None if io::stdout().is_terminal() => _ = output::print(text),
            None => _ = output::print_verbatim(text),
        }
    }

    fn run(mut self) -> Result<(), End> {
        let (title, header) = title(self.path)?;
        let mut log = match LogFile::new(
            TrackedFile::open(self.path, &ProgressBar)?,
            false,
            DEFAULT_RECORD_LIMIT,
        ) {
            Err(StorageError::Log { problem: LogProblem::Magic { .. }, .. }) => {
                let name = self.path.file_name().unwrap_or_default().to_string_lossy();
                return Err(End::new(2, format!("Invalid magic number for {name}")));
            }
            log => log.map_err(|error| End::new(1, format!("error: {error}")))?,
        };
        self.write(&format!("{title}\n"));
        if let Some(recovery) = &mut self.recovery {
            recovery.write(&header)?;
        }
        let mut count = 0;
        while let Some(record) = log.step_as_is().map_err(|error| End::new(1, error.to_string()))? {
            self.record(&record)?;
            count += 1;
        }
        self.write(&format!("EOF reached after {count} txns.\n"));
        if let Some(recovery) = self.recovery.take() {
            let (target, fixed) = (recovery.path.clone(), recovery.fixed);
            recovery.finish()?;
            let target = target.display();
            self.write(&format!(
                "Recovery file {target} has been written with {fixed} fixed CRC error(s)\n"
            ));
        }
        Ok(())
    }

    fn record(&mut self, record: &RecordAsIs<'_>) -> Result<(), End> {
        let mut whole = Vec::with_capacity(record.payload.len() + 16);
        put_record(&mut whole, record.payload);
        if record.checksum.to_be_bytes() != whole[..8] {
            if self.recovery.is_none() || !self.yes {
                self.print("CRC ERROR - ", record)?;
            }
            if self.recovery.is_some() {
                if self.yes {
                    self.print("CRC FIXED - ", record)?;
                }
                if self.yes || self.ask()? {
                    self.recovery.iter_mut().for_each(|recovery| recovery.fixed += 1);
                } else {
                    whole[..8].copy_from_slice(&record.checksum.to_be_bytes());
                }
            }
        }
        if self.recovery.is_none() || self.verbose {
            self.print("", record)?;
        }
        if record.end != Some(RECORD_END) {
            return Err(End::new(1, "Last transaction was partial."));
        }
        self.recovery.as_mut().map_or(Ok(()), |recovery| recovery.record(&whole))
    }

    fn print(&mut self, prefix: &str, record: &RecordAsIs<'_>) -> Result<(), End> {
        let text = line(record.payload).map_err(|error| {
            let (path, offset) = (self.path.display(), record.offset);
            End::new(
                1,
                format!("error: {path}: the record at byte {offset} cannot be read: {error}"),
            )
        })?;
        self.write(&format!("{prefix}{text}"));
        Ok(())
    }

    /// Whether to write a right checksum.
    fn ask(&mut self) -> Result<bool, End> {
        loop {
            self.write("Would you like to fix it (Yes/No/Abort) ? ");
            let Ok(Some(answer)) = bounded::read_line(io::stdin().lock()) else {
                return Err(End::new(
                    1,
                    "error: standard input ended before the question was answered. Use -y to \
                     repair all checksums without asking",
                ));
            };
            match answer.trim_start().chars().next().map(|letter| letter.to_ascii_uppercase()) {
                Some('Y') => return Ok(true),
                Some('N') => return Ok(false),
                Some('A') => return Err(End::new(0, "Recovery aborted.")),
                _ => {}
            }
        }
    }
}

/// The file that a recovery writes, with the padding of the reference.
struct Recovery {
    path: PathBuf,
    file: BufWriter<File>,
    position: u64,
    size: u64,
    fixed: u64,
}

impl Recovery {
    fn create(path: PathBuf) -> Result<Recovery, End> {
        match File::options().write(true).create_new(true).open(&path) {
            Ok(file) => {
                warn_of(&path);
                let file = BufWriter::new(file);
                Ok(Recovery { path, file, position: 0, size: HEADER_LEN as u64, fixed: 0 })
            }
            Err(_) => {
                let path = path.display();
                Err(End::new(1, format!("Recovery file {path} already exists or not writable")))
            }
        }
    }

    fn record(&mut self, bytes: &[u8]) -> Result<(), End> {
        if self.size <= self.position + SLACK {
            self.size = match self.size < self.position {
                true => (self.position + PREALLOCATED) / PREALLOCATED * PREALLOCATED,
                false => self.size + PREALLOCATED,
            };
        }
        self.write(bytes)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), End> {
        self.position += bytes.len() as u64;
        self.file.write_all(bytes).map_err(failed(&self.path))
    }

    fn finish(mut self) -> Result<(), End> {
        let finish = |file: &mut BufWriter<File>| {
            file.flush()?;
            file.get_ref().set_len(self.size.max(self.position))?;
            file.get_ref().sync_all()
        };
        finish(&mut self.file).map_err(failed(&self.path))
    }
}

/// A transaction as the reference prints it, with the end of the line. Data is printed as it is.
fn line(payload: &[u8]) -> Result<String, DecodeError> {
    let decoded = Payload::decode(payload)?;
    let header = decoded.header;
    let mut text = format!(
        "{} session {:#x} cxid {:#x} zxid {:#x} {} ",
        time::short_date(header.time_ms),
        header.client_id,
        header.cxid,
        header.zxid,
        op_name(header.kind),
    );
    put_txn(&mut text, &decoded.txn, payload)?;
    if !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(text)
}

fn put_txn(text: &mut String, txn: &Txn<'_>, payload: &[u8]) -> Result<(), DecodeError> {
    match txn {
        Txn::Create(create) => {
            let acl: Vec<String> = create.acl.iter().map(entry).collect();
            let acl = acl.join("\n, ") + if acl.is_empty() { "" } else { "\n" };
            *text += &format!("{},{},[{acl}]", create.path, utf8(create.data));
            match create.mode {
                CreateMode::Container => *text += &format!(",{}", create.parent_cversion),
                CreateMode::Ttl { ttl_ms } => {
                    *text += &format!(",{},{ttl_ms}", create.parent_cversion);
                }
                mode => {
                    let ephemeral = mode == CreateMode::Ephemeral;
                    *text += &format!(",{ephemeral},{}", create.parent_cversion);
                }
            }
        }
        Txn::SetData { path, data, version, .. } => {
            *text += &format!("{path},{},{version}", utf8(*data));
        }
        Txn::Delete { path, .. } => *text += &format!("{}\n", escaped(path)),
        Txn::SetAcl { path, acl, version } => {
            let acl: Vec<String> = acl.iter().map(|acl| format!("s{{{}}}", entry(acl))).collect();
            *text += &format!("{},v{{{}}},{version}\n", escaped(path), acl.join(","));
        }
        Txn::Check { path, version } => *text += &format!("{},{version}\n", escaped(path)),
        Txn::Multi(_) => put_parts(text, payload)?,
        Txn::CreateSession { timeout_ms: number } | Txn::Error(number) => {
            *text += &format!("{number}\n");
        }
        Txn::CloseSession { paths: Some(paths) } => {
            let paths: Vec<String> = paths.iter().map(|path| escaped(path)).collect();
            *text += &format!("v{{{}}}\n", paths.join(","));
        }
        Txn::CloseSession { paths: None } => {}
    }
    Ok(())
}

/// The parts of a multi, each as the bytes of its record.
fn put_parts(text: &mut String, payload: &[u8]) -> Result<(), DecodeError> {
    const TXN_HEADER: usize = 32;
    let mut fields = Reader::new(payload);
    fields.take(TXN_HEADER)?;
    for at in 0..fields.int()? {
        let separator = if at == 0 { "" } else { ";" };
        let (kind, record) = (fields.int()?, fields.buffer()?);
        *text += &format!("{separator}{}:{}", op_name(kind), utf8(record));
    }
    Ok(())
}

fn utf8(data: Option<&[u8]>) -> Cow<'_, str> {
    decode_utf8(data.unwrap_or_default())
}

/// `31,s{'world,'anyone}`
fn entry(acl: &Acl) -> String {
    format!("{},s{{{},{}}}", acl.perms, escaped(&acl.id.scheme), escaped(&acl.id.id))
}

/// A string of a record: behind a quote, with `%` before the numbers of letters that mean something.
fn escaped(string: &str) -> String {
    let mut text = String::with_capacity(string.len() + 1);
    text.push('\'');
    for letter in string.chars() {
        match letter {
            '\0' | '\n' | '\r' | ',' | '}' | '%' => {
                let _ = write!(text, "%{:02X}", letter as u32);
            }
            letter => text.push(letter),
        }
    }
    text
}

/// Copies the log up to `zxid`. The reference tells a failure on standard output and ends with 0.
fn chop(path: &Path, zxid: i64) -> Result<(), End> {
    let target = beside(path, &format!(".chopped{zxid}"));
    warn_of(&target);
    let file = File::create(&target).map_err(failed(&target))?;
    let mut file = BufWriter::new(file);
    let result = copy(path, Zxid(zxid), &mut file);
    file.flush().map_err(failed(&target))?;
    if let Err(text) = result {
        outln!("Got exception: {text}");
    }
    Ok(())
}

fn copy(path: &Path, to: Zxid, file: &mut impl Write) -> Result<(), String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let nothing = Err(format!("Failed to chop {name}"));
    let (title, header) = title(path).map_err(|end| end.text)?;
    if header[..4] != HEADER[..4] {
        errln!("Invalid magic number in txn log file");
        return nothing;
    }
    outln!("{title}");
    let write = |file: &mut dyn Write, bytes: &[u8]| {
        file.write_all(bytes).map_err(|error| error.to_string())
    };
    write(file, &header)?;
    let watched = TrackedFile::open(path, &ProgressBar).map_err(|error| error.to_string())?;
    let mut log =
        LogFile::new(watched, false, DEFAULT_RECORD_LIMIT).map_err(|error| error.to_string())?;
    let (mut count, mut previous, mut found, mut whole) = (0, None, false, Vec::new());
    while let Some(record) = log.step_as_is().map_err(|error| error.to_string())? {
        whole.clear();
        put_record(&mut whole, record.payload);
        if record.checksum.to_be_bytes() != whole[..8] {
            let computed = Reader::new(&whole).long().unwrap_or(0);
            return Err(format!("CRC doesn't match {} vs {computed}", record.checksum as i64));
        }
        let payload = Payload::decode(record.payload).map_err(|error| error.to_string())?;
        if record.end != Some(RECORD_END) {
            outln!("Last transaction was partial.");
            return Err("Last transaction was partial.".to_owned());
        }
        let zxid = Zxid(payload.header.zxid);
        found |= zxid == to;
        if let Some(gap) = previous.replace(zxid).and_then(|previous| gap(previous, zxid)) {
            outln!("{gap}");
        }
        if to < zxid {
            if count == 0 || !found {
                outln!("This log does not contain zxid {:x}", to.0);
                return nothing;
            }
            outln!("Chopping at {:x} new log has {count} records", to.0);
            return Ok(());
        }
        write(file, &whole)?;
        count += 1;
    }
    outln!("EOF reached after {count} txns.");
    nothing
}

/// What the reference says if transactions are missing between two.
fn gap(previous: Zxid, zxid: Zxid) -> Option<String> {
    let kind = match previous.epoch() == zxid.epoch() {
        _ if previous.0 + 1 == zxid.0 => return None,
        true => "intra",
        false if zxid.counter() == 1 => return None,
        false => "inter",
    };
    Some(format!("There is {kind}-epoch gap between {:x} and {:x}", previous.0, zxid.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_escaped_as_records_are_printed() {
        assert_eq!(escaped("/a,b}%\n\r\0é"), "'/a%2Cb%7D%25%0A%0D%00é");
    }

    #[test]
    fn gaps_are_told_as_the_reference_does() {
        let check = |previous, zxid, expected: Option<&str>| {
            assert_eq!(gap(Zxid(previous), Zxid(zxid)).as_deref(), expected);
        };
        check(1, 2, None);
        check(5, 0x1_0000_0001, None);
        check(1, 3, Some("There is intra-epoch gap between 1 and 3"));
        check(5, 0x1_0000_0002, Some("There is inter-epoch gap between 5 and 100000002"));
    }
}
