//! The shell for people, and for programs that like JSON.
//!
//! | exit code | |
//! |---|---|
//! | 0 | done |
//! | 1 | failed, or only partly done; `diff`: there are differences |
//! | 127 | there is no such command |
//! | 130 | interrupted |
//! | 141 | nobody reads the output any more |

mod present;
mod terminal;

use std::io::{self, BufRead, IsTerminal};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use reedline::ExternalPrinter;
use tokio::runtime::{Builder, Runtime};

use self::present::Plain;
use self::terminal::{Input, ShellPrompt};
use crate::answer::Presenter;
use crate::shell::Shell;
use crate::{Dialect, Settings, line};

/// Runs one command; without one, those of a terminal or of the input. Gives the exit code. With `json` every result
/// is JSON unless the command says otherwise.
pub fn run(settings: Settings, json: bool, command: &[String]) -> u8 {
    let typed = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    let runtime = match runtime(command) {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: cannot start: {error}");
            return 1;
        }
    };
    let code = if !command.is_empty() {
        runtime.block_on(single(settings, json, command))
    } else if typed {
        converse(&runtime, settings, json)
    } else {
        pipe(&runtime, settings, json)
    };
    // A name that is still being resolved must not hold the end up.
    runtime.shutdown_timeout(Duration::from_millis(100));
    code
}

/// Where the session lives. A single command has nothing to do while it waits; a second thread would only cost time.
pub(crate) fn runtime(command: &[String]) -> io::Result<Runtime> {
    match command.is_empty() {
        true => Builder::new_multi_thread().worker_threads(1).enable_all().build(),
        false => Builder::new_current_thread().enable_all().build(),
    }
}

async fn single(settings: Settings, json: bool, command: &[String]) -> u8 {
    let show = Arc::new(Plain::new(json, None));
    let timeout = settings.timeout;
    let mut shell = Shell::new(settings, Dialect::Plain, show.clone());
    let code = interruptible(shell.words(command), show.as_ref()).await;
    if code == 0 && shell.has_ephemerals {
        // Closing the session would undo what was asked for.
        show.note(&format!("It is ephemeral, and this session ends in {} s", timeout.as_secs()));
    } else {
        shell.session.close().await;
    }
    code
}

/// Runs a command until it is done or Ctrl-C is pressed. `watch` hears of that first, and ends well.
async fn interruptible(command: impl Future<Output = u8>, show: &Plain) -> u8 {
    tokio::select! {
        biased;
        code = command => code,
        _ = tokio::signal::ctrl_c() => {
            show.note("interrupted");
            130
        }
    }
}

fn pipe(runtime: &Runtime, settings: Settings, json: bool) -> u8 {
    let show = Arc::new(Plain::new(json, None));
    let mut shell = Shell::new(settings, Dialect::Plain, show.clone());
    let (mut code, mut text) = (0, String::new());
    for next in std::io::stdin().lock().lines() {
        let Ok(next) = next else {
            show.note("the input is not UTF-8 text");
            code = 1;
            break;
        };
        // A script that was saved on Windows may begin with a byte-order mark.
        text.push_str(if text.is_empty() { next.trim_start_matches('\u{feff}') } else { &next });
        if text.trim_start().starts_with('#') {
            text.clear();
        } else if line::is_open(&text) {
            text.push('\n');
        } else {
            let command = std::mem::take(&mut text);
            code = runtime.block_on(shell.line(&command)).unwrap_or(code);
        }
        if shell.quit {
            break;
        }
    }
    if !text.is_empty() {
        // The closing quote never came.
        code = runtime.block_on(shell.line(&text)).unwrap_or(code);
    }
    runtime.block_on(shell.session.close());
    code
}

fn converse(runtime: &Runtime, settings: Settings, json: bool) -> u8 {
    let notes = ExternalPrinter::new(1000);
    let show = Arc::new(Plain::new(json, Some(notes.sender())));
    let client = Arc::new(Mutex::new(None));
    let mut editor = terminal::Editor::new(notes, client.clone(), runtime.handle().clone());
    println!("{}: `help` lists the commands, Tab completes", settings.version);
    let mut shell = Shell::new(settings, Dialect::Plain, show.clone());
    if let Err(fail) = runtime.block_on(shell.session.open()) {
        show.failed("", &fail);
        show.note("  the next command tries again; `connect host:port` goes elsewhere");
    }
    let mut code = 0;
    while !shell.quit {
        client
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone_from(&shell.session.current().cloned());
        let state = shell.session.current().map(oxkeeper_client::Client::state);
        match editor.read(&ShellPrompt::new(&shell.session.settings, state)) {
            Ok(Input::Line(line)) => {
                let done = async { shell.line(&line).await.unwrap_or(code) };
                code = runtime.block_on(interruptible(done, &show));
            }
            Ok(Input::Nothing) => {}
            Ok(Input::End) => break,
            Err(error) => {
                eprintln!("cannot read from the terminal: {error}");
                code = 1;
                break;
            }
        }
    }
    runtime.block_on(shell.session.close());
    code
}

#[cfg(test)]
mod tests {
    use oxkeeper_client::Event;

    use super::*;
    use crate::answer::Answer;
    use crate::command::Parsed;
    use crate::fail::{Done, Fail};

    /// Keeps what it is told.
    #[derive(Default)]
    struct Told(Mutex<String>);

    impl Told {
        fn add(&self, text: &str) {
            self.0.lock().unwrap().push_str(&format!("{text}\n"));
        }
    }

    impl Presenter for Told {
        fn show(&self, _: &Parsed, answer: Answer<'_>) -> Done {
            self.add(&format!("{answer:?}"));
            Ok(())
        }

        fn note(&self, text: &str) {
            self.add(text);
        }

        fn failed(&self, _: &str, fail: &Fail) -> u8 {
            let (text, hint, code) = present::explain(fail);
            self.add(&text);
            self.add(&hint);
            code
        }

        fn event(&self, _: &Event) {}

        fn switch(&self, _: bool) {}

        fn is_on(&self) -> bool {
            true
        }
    }

    /// Runs lines without a server; checks how the answer to the last one begins, and the exit code.
    fn check(lines: &[&str], begin: &str, code: u8) {
        let runtime = runtime(&[]).unwrap();
        let told = Arc::new(Told::default());
        let settings =
            Settings { timeout: Duration::from_millis(500), ..Settings::new("127.0.0.1:1") };
        let mut shell = Shell::new(settings, Dialect::Plain, told.clone());
        let mut last = None;
        for line in lines {
            told.0.lock().unwrap().clear();
            last = runtime.block_on(shell.line(line));
        }
        let text = told.0.lock().unwrap().clone();
        assert!(text.starts_with(begin), "{lines:?}: {text}");
        assert_eq!(last, Some(code), "{lines:?}");
    }

    #[test]
    fn wrong_commands_need_no_server_to_be_refused() {
        check(
            &["gte /a"],
            "Command not found: gte\ndid you mean 'get'? `help` lists all commands\n",
            127,
        );
        check(
            &["set /a"],
            "something is missing, or not known:\nset [-s] [-v version] [-b] path data\n",
            1,
        );
        check(&["set /a two words"], "'words' is one word too many", 1);
        check(&["set /a 'two"], "a quote is still open", 1);
    }

    #[test]
    fn an_absent_server_is_named() {
        let why =
            "no session with any server\n  127.0.0.1:1 refuses connections: no server runs there\n";
        check(&["ls /"], why, 1);
    }

    #[test]
    fn the_history_can_be_shown_and_run_again() {
        check(&["version", "history"], r#"History([(0, "version"), (1, "history")])"#, 0);
        check(&["version", "redo 0"], "Remark(\"oxkeeper ", 0);
        check(&["redo 7"], "Command index out of range\n", 1);
        check(&["version", "redo 0", "redo 1", "redo 3"], "No redoing redos\n", 1);
    }
}
