//! `oxkeeper shell`: runs one command, a script from standard input, or an interactive session.
//!
//! | exit code | meaning |
//! |---|---|
//! | 0 | The command succeeded. |
//! | 1 | It failed or succeeded only in part, or `diff` found differences. |
//! | 127 | The command is unknown. |
//! | 130 | It was interrupted. |
//! | 141 | The output pipe was closed. |

mod complete;
mod errors;
mod json;
mod present;
mod terminal;

use std::io::{self, IsTerminal};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use oxkeeper_cli_common::{Failure, errln, outln};
use oxkeeper_common::bounded;
use reedline::ExternalPrinter;
use tokio::runtime::{Builder, Runtime};

use self::complete::Position;
use self::present::Plain;
use self::terminal::{Input, ShellPrompt};
use crate::answer::Presenter;
use crate::fail::Fail;
use crate::shell::Shell;
use crate::{Dialect, Settings, command, line};

/// The options of `oxkeeper shell` that do not concern the session.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Print results and errors as JSON, unless a command has `-o text`.
    pub json: bool,
    /// Go on with a script or with pasted lines after a command has failed.
    pub keep_going: bool,
    /// Do not ask for confirmation.
    pub yes: bool,
}

/// Prints a failure that kept the shell from starting, in the format that `options` or `command`
/// asks for. Returns its exit code.
pub fn report(failure: &Failure, options: Options, command: &[String]) -> u8 {
    match options.json || command::asks_for_json(command) {
        true => errln!("{}", json::line(&json::failure(failure, None))),
        false => errln!("{failure}"),
    }
    failure.code
}

/// Runs `command`. If that is empty, runs the commands from standard input, interactively in a
/// terminal. A script returns the exit code of its last failure, or 0.
pub fn run_with(settings: Settings, options: Options, command: &[String]) -> u8 {
    let typed = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            let failure = Failure::new(format!("cannot start the shell: {error}"))
                .hint("Check the limits on open files and threads with `ulimit -a`.");
            return report(&failure, options, command);
        }
    };
    let code = if !command.is_empty() {
        runtime.block_on(single(settings, options, command))
    } else if typed {
        converse(&runtime, settings, options)
    } else {
        pipe(&runtime, settings, options)
    };
    // A name that is still being resolved must not hold the end up.
    runtime.shutdown_timeout(Duration::from_millis(100));
    code
}

/// Starts the runtime. The session has a thread of its own, so that its pings go on while the
/// command waits for the reader of its output.
pub(crate) fn runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread().worker_threads(1).enable_all().build()
}

fn new_shell(settings: Settings, options: Options, show: &Arc<Plain>) -> Shell {
    let mut shell = Shell::new(settings, Dialect::Plain, show.clone());
    shell.assumes_yes = options.yes;
    shell
}

async fn single(settings: Settings, options: Options, command: &[String]) -> u8 {
    let show = Arc::new(Plain::new(options.json, None));
    let timeout = settings.timeout;
    let mut shell = new_shell(settings, options, &show);
    shell.is_single_command = true;
    let code = interruptible(shell.words(command), show.as_ref()).await;
    if code == 0 && shell.has_ephemerals {
        // Closing the session would undo what was asked for.
        show.note(&format!(
            "The znode is ephemeral. It is deleted when this session times out, in about {} s.",
            timeout.as_secs()
        ));
    } else {
        shell.session.close().await;
    }
    code
}

/// Runs a command until it is done or Ctrl-C is pressed. `watch` hears of that first, and ends well.
async fn interruptible(command: impl Future<Output = u8>, show: &Plain) -> u8 {
    tokio::pin!(command);
    tokio::select! {
        biased;
        code = &mut command => return code,
        _ = tokio::signal::ctrl_c() => {}
    }
    // The runtime's only worker wakes the listeners one by one. Once it has run a task, it has
    // woken the command too, which then gets one more poll.
    let _ = tokio::spawn(async {}).await;
    tokio::select! {
        biased;
        code = command => code,
        () = std::future::ready(()) => {
            show.note("Interrupted.");
            130
        }
    }
}

fn pipe(runtime: &Runtime, settings: Settings, options: Options) -> u8 {
    let show = Arc::new(Plain::new(options.json, None));
    let mut shell = new_shell(settings, options, &show);
    shell.session.reopens = false;
    let (mut code, mut text) = (0, String::new());
    // `Stdin::lines` would hold the lock, which `@-`, `import -` and a confirmation need too.
    for number in 1u64.. {
        let next = match text.len() as u64 <= bounded::TEXT {
            true => bounded::read_line(io::stdin().lock()),
            false => Err(bounded::too_large("the unfinished command", bounded::TEXT)),
        };
        let next = match next {
            Ok(None) => break,
            Ok(Some(next)) => next,
            Err(error) => {
                show.select_json(None);
                let what = format!("cannot read line {number} of the commands: {error}");
                code = show.failed("", &Fail::advice(what, "The commands must be UTF-8 text."));
                text.clear();
                break;
            }
        };
        // A script that was saved on Windows may begin with a byte-order mark.
        text.push_str(if text.is_empty() { next.trim_start_matches('\u{feff}') } else { &next });
        if text.trim_start().starts_with('#') {
            text.clear();
        } else if line::is_open(&text) {
            text.push('\n');
        } else {
            let command = std::mem::take(&mut text);
            let result = runtime.block_on(shell.line(&command));
            if let Some(failure) = result.filter(|result| *result != 0) {
                code = failure;
                // A closed output pipe ends the shell quietly.
                if code == 141 {
                    break;
                }
                if !may_go_on(&command, options) {
                    show.note(&format!("The script has stopped at line {number}."));
                    break;
                }
            }
        }
        if shell.quit {
            break;
        }
    }
    if !text.is_empty() {
        // The closing quote never came.
        code = runtime.block_on(shell.line(&text)).unwrap_or(code).max(code);
    }
    runtime.block_on(shell.session.close());
    code
}

fn converse(runtime: &Runtime, settings: Settings, options: Options) -> u8 {
    let notes = ExternalPrinter::new(1000);
    let show = Arc::new(Plain::new(options.json, Some(notes.sender())));
    let position = Arc::new(Mutex::new(Position::default()));
    let mut editor = terminal::Editor::new(notes, position.clone(), runtime.handle().clone());
    outln!("{}. Type `help` for the commands, Tab to complete, `exit` to leave.", settings.version);
    let mut shell = new_shell(settings, options, &show);
    shell.is_interactive = true;
    if let Err(fail) = runtime.block_on(shell.session.open()) {
        show.failed("", &fail);
        show.note("The next command tries again. Use `connect host:port` for other servers.");
    }
    let mut code = 0;
    while !shell.quit {
        *position.lock().unwrap_or_else(PoisonError::into_inner) = Position {
            client: shell.session.current().cloned(),
            directory: shell.directory().to_owned(),
        };
        let state = shell.session.current().map(oxkeeper_client::Client::state);
        match editor.read(&ShellPrompt::new(&shell.session.settings, state, shell.directory())) {
            Ok(Input::Line(text)) => {
                let done =
                    async { run_input(&mut shell, &text, options, &show).await.unwrap_or(code) };
                code = runtime.block_on(interruptible(done, &show));
            }
            Ok(Input::Nothing) => {}
            Ok(Input::End) => break,
            Err(error) => {
                let what = format!("cannot read from the terminal: {error}");
                let hint = "Pass the command as arguments, or pipe commands into the shell.";
                code = show.failed("", &Fail::advice(what, hint));
                break;
            }
        }
    }
    runtime.block_on(shell.session.close());
    code
}

/// Runs the commands that were typed or pasted at one prompt, and returns the last exit code.
async fn run_input(shell: &mut Shell, text: &str, options: Options, show: &Plain) -> Option<u8> {
    let mut code = None;
    let mut commands = line::commands(text).into_iter().peekable();
    while let Some(line) = commands.next().filter(|_| !shell.quit) {
        let Some(result) = shell.line(line).await else { continue };
        code = Some(result);
        if result != 0 && !may_go_on(line, options) && commands.peek().is_some() {
            let name = line.split_whitespace().next().unwrap_or_default();
            show.note(&format!("The remaining lines were not run, because {name} failed."));
            break;
        }
    }
    code
}

/// Whether the commands after the failed `line` may run. After a failed `cd` or `connect`, they
/// would change other znodes than were meant.
fn may_go_on(line: &str, options: Options) -> bool {
    let name = line.split_whitespace().next().unwrap_or_default();
    options.keep_going && !["cd", "connect"].iter().any(|known| name.eq_ignore_ascii_case(known))
}

#[cfg(test)]
mod tests {
    use oxkeeper_client::{Error, ErrorCode, Event};

    use super::*;
    use crate::answer::Answer;
    use crate::command::Parsed;
    use crate::fail::Done;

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
            let failure = errors::explain(fail);
            self.add(&failure.what);
            self.add(&failure.hint.unwrap_or_default());
            failure.code
        }

        fn event(&self, _: &Event) {}

        fn switch(&self, _: bool) {}

        fn is_on(&self) -> bool {
            true
        }
    }

    /// Runs lines without a server; checks how the answer to the last one begins, and the exit code.
    fn check(lines: &[&str], begin: &str, code: u8) {
        let runtime = runtime().unwrap();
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
            "Command not found: gte\nDid you mean 'get'? Run `help` to list the commands.\n",
            127,
        );
        check(
            &["set /a"],
            "missing argument: data\nUsage: set [-s] [-v version] [-b] path data\n",
            1,
        );
        check(&["set /a two words"], "unexpected argument 'words'", 1);
        check(&["set /a 'two"], "a quote is still open", 1);
    }

    #[test]
    fn a_rejected_reconfig_gets_advice_on_server_lines() {
        let fail = Fail::Refused(Error::Refused(ErrorCode::BadArguments), String::new());
        let hint = |name| errors::explain_for(name, &fail).hint.unwrap();
        assert!(hint("reconfig").contains("server.ID=") && !hint("reconfig").contains("path"));
        assert!(hint("create").contains("path"));
    }

    #[test]
    fn an_absent_server_is_named() {
        let why = "cannot open a session with any server\n  127.0.0.1:1 refuses connections";
        check(&["ls /"], why, 1);
    }

    #[test]
    fn the_history_can_be_shown_and_run_again() {
        check(&["version", "history"], r#"History([(0, "version"), (1, "history")])"#, 0);
        check(&["version", "redo 0"], "Remark(\"oxkeeper ", 0);
        check(&["redo 7"], "the history has no command number 7\n", 1);
        check(&["version", "redo 0", "redo 1", "redo 3"], "command number 3 is itself a redo\n", 1);
    }
}
