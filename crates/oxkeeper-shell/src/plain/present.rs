//! Prints the results and notices of the plain shell, as text or as JSON.

use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;
use std::sync::{Mutex, MutexGuard, PoisonError};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use nu_ansi_term::Color;
use oxkeeper_cli_common::{Activity, Table, errln, terminal};
use oxkeeper_client::{Event, Stat, State};
use oxkeeper_common::escape;
use oxkeeper_live_tree::quota::Track;
use serde_json::json;

use super::{errors, json};
use crate::answer::{Answer, Presenter};
use crate::command::{self, Opt, Parsed};
use crate::fail::{Done, Fail};
use crate::format;

/// May this output have colours? Only a terminal, and not if `NO_COLOR` is set.
pub fn is_coloured(output: &impl IsTerminal) -> bool {
    let is_refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    !is_refused && output.is_terminal()
}

/// Shows answers to people.
pub struct Plain {
    /// Whether the shell was started with `-o json`.
    json_by_default: bool,
    /// Whether the current command prints JSON.
    json: AtomicBool,
    /// The progress message, while a command is working.
    activity: Mutex<Option<Activity>>,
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
            json_by_default: json,
            json: AtomicBool::new(json),
            activity: Mutex::default(),
            is_terminal: std::io::stdout().is_terminal(),
            editor,
            watches: AtomicBool::new(true),
            is_lost: AtomicBool::new(false),
        }
    }

    fn activity(&self) -> MutexGuard<'_, Option<Activity>> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn out(&self, bytes: &[u8]) -> Done {
        if self.is_terminal && !bytes.is_empty() {
            self.end_progress();
        }
        let mut out = std::io::stdout().lock();
        match out.write_all(bytes).and_then(|()| out.flush()) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(Fail::Unread),
            Err(error) => Err(Fail::Text(format!("cannot write to standard output: {error}"))),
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

    /// Formats the output of `get`. It ends with a line feed, unless it is only binary data.
    fn data(&self, command: &Parsed, data: &[u8]) -> Vec<u8> {
        let is_text = std::str::from_utf8(data).is_ok_and(|text| escape::lines(text) == text);
        let mut shown = if command.has("b") {
            BASE64_STANDARD.encode(data).into_bytes()
        } else if command.has("x") {
            format::hex_dump(data).into_bytes()
        } else if self.is_terminal && !is_text {
            // Control characters would command the terminal.
            self.note("Binary data is shown as a hex dump. A file or a pipe gets the raw bytes.");
            format::hex_dump(data).into_bytes()
        } else if is_text || command.has("s") {
            data.to_vec()
        } else {
            return data.to_vec();
        };
        shown.push(b'\n');
        shown
    }

    fn text(&self, command: &Parsed, answer: Answer<'_>) -> Done {
        let stat_if = |stat: &Stat| match command.has("s") {
            true => format::stat(stat),
            false => String::new(),
        };
        match answer {
            Answer::Data { data, stat, .. } => {
                let mut shown = self.data(command, &data.unwrap_or_default());
                shown.extend(stat_if(&stat).into_bytes());
                self.out(&shown)
            }
            Answer::Children { names, stat, .. } => {
                self.lines(&names)?;
                self.out(stat_if(&stat).as_bytes())
            }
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
                self.out(b"The server is standalone: it is not a member of an ensemble.\n")
            }
            Answer::Members { short: Some((version, servers)), .. } if command.has("c") => {
                self.lines(&[format!("{version:#x} {servers}")])
            }
            Answer::Members { text, stat, .. } | Answer::Reconfigured { text, stat, .. } => {
                self.paragraph(&text)?;
                self.out(stat_if(&stat).as_bytes())
            }
            Answer::Paths(paths) | Answer::Ephemerals(paths) => self.lines(&paths),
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
                self.table(&["", "used", "soft limit", "hard limit"], rows)
            }
            Answer::History(lines) => {
                let lines =
                    lines.iter().map(|(number, line)| format!("{number}  {}", redacted(line)));
                self.lines(&lines.collect::<Vec<_>>())
            }
            Answer::Watches(on) => {
                self.paragraph(if on { "printwatches is on" } else { "printwatches is off" })
            }
            Answer::Remark(text) => self.paragraph(&text),
            Answer::Help => self.help(command),
            Answer::Row(_, text) => self.lines(&[text]),
            Answer::Created { .. }
            | Answer::NoQuota(_)
            | Answer::QuotaNode(_)
            | Answer::WatchRemoved { .. } => Ok(()),
        }
    }

    /// Prints a table whose last column wraps in a narrow terminal.
    fn table(&self, names: &[&str], rows: Vec<Vec<String>>) -> Done {
        self.out(Table::new(names, rows).wrapped().text().as_bytes())
    }

    fn help(&self, command: &Parsed) -> Done {
        let Some(name) = command.args.first() else {
            let rows = command::ALL
                .iter()
                .map(|spec| vec![format!("{} {}", spec.name, spec.args), spec.about.to_owned()]);
            self.table(&["", ""], rows.collect())?;
            return self.out(b"\nRun `help COMMAND` for the options and examples of a command.\n");
        };
        let spec = command::find(name, crate::Dialect::Plain)
            .ok_or_else(|| Fail::NoCommand(name.clone()))?;
        self.paragraph(&terminal::fit(&format!("{}\n\n{}.", spec.usage(), spec.about)))?;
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
        let is_json = self.is_json();
        // Only rows are printed while the work goes on.
        if !matches!(answer, Answer::Row(..) | Answer::Paths(_) | Answer::Changed { .. }) {
            self.end_progress();
        }
        match &answer {
            Answer::Created { path } if !is_json => self.note(&format!("Created {path}")),
            Answer::NoQuota(path) if !is_json => self.note(&format!("{path} has no quota")),
            _ => {}
        }
        if !is_json || matches!(answer, Answer::Help) {
            return self.text(command, answer);
        }
        let values = json::values(command, answer);
        let text: String = values.iter().map(|value| format!("{value}\n")).collect();
        self.out(escape::json(&text).as_bytes())
    }

    fn note(&self, text: &str) {
        self.end_progress();
        match self.is_json() {
            true => errln!("{}", json::line(&json!({"note": text}))),
            false => errln!("{text}"),
        }
    }

    fn failed(&self, command: &str, fail: &Fail) -> u8 {
        self.end_progress();
        let failure = errors::explain_for(command, fail);
        if failure.what.is_empty() {
            return failure.code;
        }
        if self.is_json() {
            errln!("{}", json::line(&json::failure(&failure, Some(fail))));
            return failure.code;
        }
        let text = failure.to_string();
        match text.split_once(':').filter(|_| is_coloured(&std::io::stderr())) {
            // `Failure` has escaped the text, and `errln!` would escape the colour too.
            Some((label, rest)) => {
                let _ = writeln!(std::io::stderr(), "{}:{rest}", Color::Red.bold().paint(label));
            }
            None => errln!("{text}"),
        }
        failure.code
    }

    fn is_json(&self) -> bool {
        self.json.load(Ordering::Relaxed)
    }

    fn select_json(&self, json: Option<bool>) {
        self.json.store(json.unwrap_or(self.json_by_default), Ordering::Relaxed);
    }

    fn progress(&self, message: &str) {
        // A program that asked for JSON can parse every line of standard error.
        if self.is_json() && !std::io::stderr().is_terminal() {
            return;
        }
        self.activity().get_or_insert_with(|| Activity::start(message)).set_message(message);
    }

    fn end_progress(&self) {
        self.activity().take();
    }

    fn event(&self, event: &Event) {
        let text = match event {
            Event::Changed { .. } if !self.is_on() => return,
            Event::Changed { kind, path, zxid } => {
                let text = match self.is_json() {
                    true => json::line(&json::event(*kind, path, *zxid)),
                    false => {
                        // Servers before 3.9 send no zxid, and no server does for a missed event.
                        let zxid = if *zxid < 0 { String::new() } else { format!(" ({zxid:#x})") };
                        let verb = format::verb_text(format::verb(*kind));
                        let now = Timestamp::now().strftime("%T");
                        format!("{now} {verb} {}{zxid}", escape::field(path))
                    }
                };
                if !self.aside(&text) {
                    // An event belongs to no command that could fail.
                    let _ = self.out(format!("{text}\n").as_bytes());
                }
                return;
            }
            Event::State(State::Connecting) => {
                self.is_lost.store(true, Ordering::Relaxed);
                "warning: the connection is lost. Trying to reconnect."
            }
            Event::State(State::Connected) if self.is_lost.swap(false, Ordering::Relaxed) => {
                "The shell is connected again, in the same session."
            }
            Event::State(State::ConnectedReadOnly) => {
                "warning: this server has no quorum. It is read-only, and its data may be stale."
            }
            Event::State(State::Expired) => {
                "warning: the session has expired, and its ephemeral znodes and watches are gone. \
                 At a prompt, the next command opens a new session."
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

/// Returns a line of the history without the password that it may hold.
pub fn redacted(line: &str) -> String {
    match crate::line::is_secret(line) {
        true => format!("{} …", line.split_whitespace().next().unwrap_or_default()),
        false => line.to_owned(),
    }
}
