//! Answers in words for people, or as JSON: one object a line.

use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chrono::Utc;
use comfy_table::{Attribute, Cell, ContentArrangement, Table, presets};
use nu_ansi_term::Color;
use oxkeeper_client::{ErrorCode, Event, Stat, State};
use oxkeeper_files::escape;
use serde_json::{Value, json};

use crate::answer::{Answer, Presenter};
use crate::command::{self, Misuse, Opt, Parsed, Spec};
use crate::fail::{Done, Fail, is_lost, message};
use crate::format;
use crate::run::Track;

/// May this output have colours? Only a terminal, and not if `NO_COLOR` is set.
pub fn is_coloured(output: &impl IsTerminal) -> bool {
    let is_refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    !is_refused && output.is_terminal()
}

/// Shows answers to people.
pub struct Plain {
    json: bool,
    /// Is it a terminal that reads?
    is_terminal: bool,
    /// The line editor keeps its prompt whole; without one, notes go to stderr.
    editor: Option<SyncSender<String>>,
    watches: AtomicBool,
    is_lost: AtomicBool,
}

impl Plain {
    /// Results are JSON if nothing else is said.
    pub fn new(json: bool, editor: Option<SyncSender<String>>) -> Plain {
        Plain {
            json,
            is_terminal: std::io::stdout().is_terminal(),
            editor,
            watches: AtomicBool::new(true),
            is_lost: AtomicBool::new(false),
        }
    }

    fn out(&self, bytes: &[u8]) -> Done {
        let mut out = std::io::stdout().lock();
        match out.write_all(bytes).and_then(|()| out.flush()) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(Fail::Unread),
            Err(error) => Err(Fail::Text(format!("the output cannot be written: {error}"))),
        }
    }

    /// Writes each entry as exactly one line, whatever characters a client has put into it.
    fn lines(&self, lines: &[String]) -> Done {
        let lines = lines.iter().flat_map(|line| [escape::field(line), "\n".into()]);
        self.out(lines.collect::<String>().as_bytes())
    }

    /// Writes text of several lines that may come from a znode.
    fn paragraph(&self, text: &str) -> Done {
        self.out(format!("{}\n", escape::lines(text)).as_bytes())
    }

    fn data(&self, command: &Parsed, data: &[u8]) -> Vec<u8> {
        let is_text = std::str::from_utf8(data).is_ok_and(|text| escape::lines(text) == text);
        if command.has("b") {
            return BASE64_STANDARD.encode(data).into_bytes();
        }
        // Control characters would command the terminal.
        let is_hidden = self.is_terminal && !is_text;
        if is_hidden && !command.has("x") {
            self.note("The data is no text; a file or a pipe gets it as it is");
        }
        match is_hidden || command.has("x") {
            true => format::hex_dump(data).into_bytes(),
            false => data.to_vec(),
        }
    }

    fn text(&self, command: &Parsed, answer: Answer<'_>) -> Done {
        let stat_if = |stat: &Stat| match command.has("s") {
            true => format::stat(stat),
            false => String::new(),
        };
        match answer {
            Answer::Data { data, stat, .. } => {
                let mut shown = self.data(command, &data.unwrap_or_default());
                shown.push(b'\n');
                shown.extend(stat_if(&stat).into_bytes());
                self.out(&shown)
            }
            Answer::Children { names, stat, .. } => {
                self.lines(&names)?;
                self.out(stat_if(&stat).as_bytes())
            }
            Answer::Subtree(tree) => self.lines(&tree.paths()),
            Answer::Stat { stat, .. } => self.out(format::stat(&stat).as_bytes()),
            Answer::Changed { stat, .. } => self.out(stat_if(&stat).as_bytes()),
            Answer::Acl { acl, stat, .. } => {
                self.lines(&acl.iter().map(format::acl_entry).collect::<Vec<_>>())?;
                self.out(stat_if(&stat).as_bytes())
            }
            Answer::Identities(ids) => {
                let lines = ids.iter().map(|id| format!("{}: {}", id.scheme, id.id));
                self.lines(&lines.collect::<Vec<_>>())
            }
            Answer::Synced => self.out(b"Sync is OK\n"),
            Answer::Members { short: None, .. } => {
                self.out(b"a single server, no member of an ensemble\n")
            }
            Answer::Members { short: Some((version, servers)), .. } if command.has("c") => {
                self.lines(&[format!("{version:#x} {servers}")])
            }
            Answer::Members { text, stat, .. } | Answer::Reconfigured { text, stat, .. } => {
                self.paragraph(&text)?;
                self.out(stat_if(&stat).as_bytes())
            }
            Answer::Ephemerals(paths) => self.lines(&paths),
            Answer::Count(count) => self.out(format!("{count}\n").as_bytes()),
            Answer::Quota { limits, used, .. } => {
                let (limits, used) =
                    (Track::parse(&limits), Track::parse(&used.unwrap_or_default()));
                let shown = |limit: i64| if limit < 0 { "-".to_owned() } else { limit.to_string() };
                let row = |name: &str, [used, soft, hard]: [i64; 3]| {
                    vec![name.to_owned(), shown(used), shown(soft), shown(hard)]
                };
                let rows = vec![
                    row("znodes", [used.0[0], limits.0[0], limits.0[3]]),
                    row("bytes", [used.0[1], limits.0[1], limits.0[2]]),
                ];
                self.table(&["", "used", "warned above", "refused above"], rows)
            }
            Answer::History(lines) => {
                let lines = lines.iter().map(|(number, line)| format!("{number}  {}", open(line)));
                self.lines(&lines.collect::<Vec<_>>())
            }
            Answer::Watches(on) => {
                self.out(if on { b"changes are told\n" } else { b"changes are not told\n" })
            }
            Answer::Remark(text) => self.paragraph(&text),
            Answer::Help => self.help(command),
            Answer::Row(_, text) => self.lines(&[text]),
            Answer::Table { names, rows } => {
                let cell = |value: Value| match value.as_str() {
                    Some(text) => escape::field(text).into_owned(),
                    None => value.to_string(),
                };
                let rows = rows.into_iter().map(|row| row.into_iter().map(cell).collect());
                self.table(names, rows.collect())
            }
            Answer::Created { .. }
            | Answer::NoQuota(_)
            | Answer::QuotaNode(_)
            | Answer::WatchRemoved { .. } => Ok(()),
        }
    }

    /// Columns that fit the terminal.
    fn table(&self, names: &[&str], rows: Vec<Vec<String>>) -> Done {
        /// Narrower ones, also those that say they have no width at all, wrap by themselves.
        const NARROWEST: u16 = 40;
        let mut table = Table::new();
        table.load_style(presets::NOTHING);
        if table.width().is_some_and(|width| width >= NARROWEST) {
            table.set_content_arrangement(ContentArrangement::Dynamic);
        }
        if names.iter().any(|name| !name.is_empty()) {
            table.set_header(
                names.iter().map(|name| Cell::new(name).add_attribute(Attribute::Bold)),
            );
        }
        table.add_rows(rows);
        table.column_iter_mut().for_each(|column| {
            column.set_padding((0, 2));
        });
        self.out(format!("{}\n", table.trim_fmt()).as_bytes())
    }

    fn help(&self, command: &Parsed) -> Done {
        let Some(name) = command.args.first() else {
            let rows = command::ALL
                .iter()
                .map(|spec| vec![format!("{} {}", spec.name, spec.args), spec.about.to_owned()]);
            self.table(&["", ""], rows.collect())?;
            return self.out(b"\n`help command` shows its options and examples.\n");
        };
        let spec = command::find(name, crate::Dialect::Plain)
            .ok_or_else(|| Fail::NoCommand(name.clone()))?;
        self.out(format!("{}\n\n{}.\n", spec.usage(), spec.about).as_bytes())?;
        if !spec.options.is_empty() {
            let row = |Opt { name, value, about, .. }: &Opt| {
                vec![format!("  -{name} {}", value.unwrap_or_default()), (*about).to_owned()]
            };
            self.table(&["", ""], spec.options.iter().map(row).collect())?;
        }
        self.out(format!("\nExamples:\n  {}\n", spec.examples.join("\n  ")).as_bytes())
    }

    /// To the line editor line by line: the terminal is in raw mode, where a line feed does not return. An editor that is
    /// swamped loses notes rather than stop the session.
    fn aside(&self, text: &str) -> bool {
        let Some(editor) = &self.editor else { return false };
        let _ = text.lines().try_for_each(|line| editor.try_send(line.to_owned()));
        true
    }
}

impl Presenter for Plain {
    fn show(&self, command: &Parsed, answer: Answer<'_>) -> Done {
        let is_json = match command.value("o") {
            None => self.json,
            Some("json") => true,
            Some("text") => false,
            Some(other) => return Err(Fail::Text(format!("-o {other}: use json or text"))),
        };
        match &answer {
            Answer::Created { path } if !is_json => self.note(&format!("Created {path}")),
            Answer::NoQuota(path) if !is_json => self.note(&format!("{path} has no quota")),
            _ => {}
        }
        if !is_json || matches!(answer, Answer::Help) {
            return self.text(command, answer);
        }
        let values = values(command, answer);
        let text: String = values.iter().map(|value| format!("{value}\n")).collect();
        self.out(escape::json(&text).as_bytes())
    }

    fn note(&self, text: &str) {
        let _ = writeln!(std::io::stderr().lock(), "{}", escape::lines(text));
    }

    fn failed(&self, _: &str, fail: &Fail) -> u8 {
        let (text, hint, code) = explain(fail);
        match is_coloured(&std::io::stderr()) {
            _ if text.is_empty() => {}
            true => {
                let text = Color::Red.paint(escape::lines(&text));
                let _ = writeln!(std::io::stderr().lock(), "{text}");
            }
            false => self.note(&text),
        }
        if !hint.is_empty() {
            self.note(&format!("  {hint}"));
        }
        code
    }

    fn event(&self, event: &Event) {
        let text = match event {
            Event::Changed { .. } if !self.is_on() => return,
            Event::Changed { kind, path, zxid } => {
                // Old servers do not tell it, nor does one of what happened while there was no connection.
                let zxid = if *zxid < 0 { String::new() } else { format!(" ({zxid:#x})") };
                let path = escape::field(path);
                let text =
                    format!("{} {} {path}{zxid}", Utc::now().format("%T"), format::verb(*kind));
                if !self.aside(&text) {
                    // Who has asked for it reads it; nobody else can be told that it is unread.
                    let _ = self.out(format!("{text}\n").as_bytes());
                }
                return;
            }
            Event::State(State::Connecting) => {
                self.is_lost.store(true, Ordering::Relaxed);
                "the connection is lost; looking for a server"
            }
            Event::State(State::Connected) if self.is_lost.swap(false, Ordering::Relaxed) => {
                "connected again, in the same session"
            }
            Event::State(State::ConnectedReadOnly) => {
                "connected to a server without a quorum, which lets read what it has"
            }
            Event::State(State::Expired) => {
                "the session has expired, and with it its ephemeral znodes and watches; the next \
                 command opens a new one"
            }
            _ => return,
        };
        if !self.aside(text) {
            self.note(text);
        }
    }

    fn switch(&self, on: bool) {
        self.watches.store(on, Ordering::Relaxed);
    }

    fn is_on(&self) -> bool {
        self.watches.load(Ordering::Relaxed)
    }
}

/// Paths that a failure names; of the others it tells the number.
const NAMED: usize = 10;

/// What went wrong, what to do about it, and the exit code.
pub fn explain(fail: &Fail) -> (String, String, u8) {
    let nothing = String::new;
    match fail {
        Fail::NoCommand(name) => {
            let nearest = command::nearest(name);
            let hint = nearest.map(|name| format!("did you mean '{name}'? ")).unwrap_or_default();
            (format!("Command not found: {name}"), hint + "`help` lists all commands", 127)
        }
        Fail::Misuse(spec, misuse) => (misused(spec, misuse), spec.usage(), 1),
        Fail::Refused(error, path) if is_lost(error) => {
            let hint = "whether a change was made, nobody knows: look before you try again";
            (format!("{error} ({path})"), hint.to_owned(), 1)
        }
        Fail::Refused(error, path) => {
            let hint = match error.code() {
                code if code == ErrorCode::NoAuth.code() => {
                    "getAcl shows who may; addauth proves who you are"
                }
                code if code == ErrorCode::NotEmpty.code() => "deleteall deletes what is below too",
                _ => "",
            };
            (message(error, path), hint.to_owned(), 1)
        }
        Fail::NoParent(path) => {
            let parent = format::parent(path);
            let text = format!("{path} cannot be created: {parent} does not exist");
            (text, "create -p creates missing parents".to_owned(), 1)
        }
        Fail::Partly(what, paths) => {
            let mut text = (*what).to_owned();
            for (path, error) in paths.iter().take(NAMED) {
                text.push_str(&format!("\n  {path}: {error}"));
            }
            if paths.len() > NAMED {
                text.push_str(&format!("\n  and {} more", paths.len() - NAMED));
            }
            (text, nothing(), 1)
        }
        Fail::Text(text) | Fail::Soft(text) | Fail::NoSession(text) => (text.clone(), nothing(), 1),
        Fail::NotConnected => ("there is no session".to_owned(), nothing(), 1),
        Fail::Code(code) => (nothing(), nothing(), *code),
        Fail::Unread => (nothing(), nothing(), 141),
    }
}

fn misused(spec: &Spec, misuse: &Misuse) -> String {
    match misuse {
        Misuse::Unknown(word) => {
            format!("{} has no option {word} (write -- before data that begins with -)", spec.name)
        }
        Misuse::NoValue(name) => format!("-{name} needs a value"),
        Misuse::Second { second, first } => format!("-{second} cannot stand beside -{first}"),
        Misuse::NoLimit => "which limit? -n, -b, -N or -B".to_owned(),
        Misuse::TooFew => "something is missing, or not known:".to_owned(),
        Misuse::TooMany(word) => {
            format!("'{word}' is one word too many; quotes hold words together: 'two words'")
        }
    }
}

/// A line without the password that it may hold.
fn open(line: &str) -> String {
    match crate::line::is_secret(line) {
        true => format!("{} …", line.split_whitespace().next().unwrap_or_default()),
        false => line.to_owned(),
    }
}

fn stat_value(stat: &Stat) -> Value {
    json!({
        "czxid": hex(stat.czxid), "ctime": time(stat.ctime),
        "mzxid": hex(stat.mzxid), "mtime": time(stat.mtime),
        "pzxid": hex(stat.pzxid), "cversion": stat.cversion, "version": stat.version,
        "aversion": stat.aversion, "ephemeral_owner": hex(stat.ephemeral_owner),
        "data_length": stat.data_length, "children": stat.num_children,
    })
}

fn hex(number: i64) -> String {
    format!("{number:#x}")
}

fn time(ms: i64) -> String {
    let time = chrono::DateTime::from_timestamp_millis(ms).unwrap_or_default();
    time.to_rfc3339_opts(chrono::SecondsFormat::Millis, true)
}

/// One object a line.
fn values(command: &Parsed, answer: Answer<'_>) -> Vec<Value> {
    let with_stat = |mut value: Value, stat: &Stat| {
        if command.has("s") {
            value["stat"] = stat_value(stat);
        }
        vec![value]
    };
    let paths = |paths: Vec<String>| paths.into_iter().map(|path| json!({"path": path})).collect();
    match answer {
        Answer::Data { path, data, stat } => {
            let (name, data) = format::data_value(data.as_deref());
            with_stat(json!({"path": path, name: data}), &stat)
        }
        Answer::Children { path, names, stat } => {
            with_stat(json!({"path": path, "children": names}), &stat)
        }
        Answer::Subtree(tree) => paths(tree.paths()),
        Answer::Ephemerals(found) => paths(found),
        Answer::Stat { path, stat } => vec![json!({"path": path, "stat": stat_value(&stat)})],
        Answer::Changed { path, stat } => with_stat(json!({"path": path}), &stat),
        Answer::Created { path } => vec![json!({"path": path})],
        Answer::Acl { path, acl, stat } => {
            let acl: Vec<_> = acl.iter().map(format::acl_entry).collect();
            with_stat(json!({"path": path, "acl": acl}), &stat)
        }
        Answer::Identities(ids) => ids
            .iter()
            .map(|id| json!({"scheme": id.scheme.as_str(), "id": id.id.as_str()}))
            .collect(),
        Answer::Members { text, short, stat } | Answer::Reconfigured { text, short, stat } => {
            let (version, connect) = short.unwrap_or_default();
            let servers = text.lines().filter(|line| !line.starts_with("version="));
            let servers: Vec<_> = servers.collect();
            let value = json!({"version": hex(version), "connect": connect, "servers": servers});
            with_stat(value, &stat)
        }
        Answer::Count(count) => vec![json!({"path": command.path(), "below": count})],
        Answer::Quota { path, limits, used } => {
            let [count, bytes, byte_hard, count_hard] = Track::parse(&limits).0;
            let [used_count, used_bytes, ..] = Track::parse(&used.unwrap_or_default()).0;
            let limit = |limit: i64| (limit >= 0).then_some(limit);
            vec![json!({
                "path": path,
                "znodes": {"used": used_count, "warned": limit(count), "refused": limit(count_hard)},
                "bytes": {"used": used_bytes, "warned": limit(bytes), "refused": limit(byte_hard)},
            })]
        }
        Answer::NoQuota(path) => vec![json!({"path": path, "znodes": null, "bytes": null})],
        Answer::History(lines) => lines
            .iter()
            .map(|(number, line)| json!({"number": number, "line": open(line)}))
            .collect(),
        Answer::Watches(on) => vec![json!({"printwatches": on})],
        Answer::Remark(text) => vec![json!({"text": text})],
        Answer::Row(value, _) => vec![value],
        Answer::Table { names, rows } => rows
            .into_iter()
            .map(|row| names.iter().map(|name| (*name).to_owned()).zip(row).collect())
            .collect(),
        Answer::Synced | Answer::QuotaNode(_) | Answer::WatchRemoved { .. } | Answer::Help => {
            Vec::new()
        }
    }
}
