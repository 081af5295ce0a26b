//! The shell in a terminal: line editor, history and prompt.

use std::borrow::Cow;
use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use nu_ansi_term::{Color, Style};
use oxkeeper_client::{ConnectString, State};
use oxkeeper_common::{bounded, escape};
use reedline::{
    ColumnarMenu, Emacs, ExternalPrinter, FileBackedHistory, Highlighter, History, HistoryItem,
    KeyCode, KeyModifiers, MenuBuilder, Prompt, PromptEditMode, PromptHistorySearch, Reedline,
    ReedlineEvent, ReedlineMenu, Signal, StyledText, ValidationResult, Validator,
    default_emacs_keybindings,
};
use tokio::runtime::Handle;

use super::complete::{Position, ShellCompleter};
use super::present::is_coloured;
use crate::{Dialect, Settings, command, line};

/// Lines that the history keeps.
const HISTORY: usize = 1000;
/// Stands for a line feed in the history file, where a line is a command.
const LINE_FEED: &str = "<\\n>";
const MENU: &str = "completion";

/// The prompt: the servers or their context, the working directory unless it is `/`, and the state
/// of the session unless it is connected.
pub struct ShellPrompt(String);

impl ShellPrompt {
    /// For the servers of these settings.
    pub fn new(settings: &Settings, state: Option<State>, directory: &str) -> ShellPrompt {
        let connect = settings.server.parse::<ConnectString>();
        let short = connect.map(|connect| {
            let others = match connect.servers.len() {
                1 => String::new(),
                all => format!("+{}", all - 1),
            };
            format!("{}{others}{}", connect.servers[0], connect.chroot)
        });
        let name = settings.name.clone().or(short.ok()).unwrap_or_default();
        let state = match state {
            Some(State::Connected) => "",
            Some(State::ConnectedReadOnly) => " (read-only)",
            Some(State::Connecting) => " (connecting)",
            _ => " (no session)",
        };
        // The space tells the working directory from a chroot.
        let directory = if directory == "/" { String::new() } else { format!(" {directory}") };
        ShellPrompt(escape::field(&format!("{name}{directory}{state}")).into_owned())
    }
}

impl Prompt for ShellPrompt {
    fn render_prompt_left(&self) -> Cow<'_, str> {
        self.0.as_str().into()
    }

    fn render_prompt_right(&self) -> Cow<'_, str> {
        "".into()
    }

    fn render_prompt_indicator(&self, _: PromptEditMode) -> Cow<'_, str> {
        "> ".into()
    }

    fn render_prompt_multiline_indicator(&self) -> Cow<'_, str> {
        "| ".into()
    }

    fn render_prompt_history_search_indicator(&self, search: PromptHistorySearch) -> Cow<'_, str> {
        format!(" (search: {}) ", search.term).into()
    }

    // Magenta has the same contrast to white as to black.
    fn get_prompt_color(&self) -> Color {
        Color::Magenta
    }

    fn get_prompt_multiline_color(&self) -> Color {
        Color::Magenta
    }

    fn get_indicator_color(&self) -> Color {
        Color::Magenta
    }
}

/// What a line of input comes to.
pub enum Input {
    /// The text to run. It has several commands if it was pasted.
    Line(String),
    /// Nothing: the line was given up.
    Nothing,
    /// No more lines.
    End,
}

/// A line editor with all that belongs to it.
pub struct Editor {
    editor: Reedline,
    /// Without a home, or with one that cannot be written, the history ends with the shell.
    history: Option<File>,
}

impl Editor {
    /// An editor that knows what was typed in earlier shells.
    pub fn new(
        printer: ExternalPrinter<String>,
        position: Arc<Mutex<Position>>,
        handle: Handle,
    ) -> Editor {
        let mut keys = default_emacs_keybindings();
        keys.add_binding(
            KeyModifiers::NONE,
            KeyCode::Tab,
            ReedlineEvent::UntilFound(vec![
                ReedlineEvent::Menu(MENU.to_owned()),
                ReedlineEvent::MenuNext,
            ]),
        );
        let menu = ColumnarMenu::default()
            .with_name(MENU)
            .with_text_style(Style::new())
            .with_selected_text_style(Style::new().reverse());
        let mut editor = Reedline::create()
            .with_external_printer(printer)
            .with_ansi_colors(is_coloured(&io::stdout()))
            .use_bracketed_paste(true)
            .with_completer(Box::new(ShellCompleter { position, handle }))
            .with_highlighter(Box::new(OwnColour))
            .with_validator(Box::new(Quotes))
            .with_menu(ReedlineMenu::EngineCompleter(Box::new(menu)))
            .with_quick_completions(true)
            .with_partial_completions(true)
            .with_edit_mode(Box::new(Emacs::new(keys)));
        let (lines, file) = match history_file().map(|file| open_history(&file)) {
            Some(Ok((lines, file))) => (lines, Some(file)),
            _ => (Vec::new(), None),
        };
        if let Ok(mut history) = FileBackedHistory::new(HISTORY) {
            for line in lines {
                let _ = history.save(HistoryItem::from_command_line(line));
            }
            editor = editor.with_history(Box::new(history));
        }
        Editor { editor, history: file }
    }

    /// Reads the next line.
    pub fn read(&mut self, prompt: &ShellPrompt) -> io::Result<Input> {
        Ok(match self.editor.read_line(prompt)? {
            Signal::Success(line) => {
                line::commands(&line).into_iter().for_each(|command| self.remember(command));
                Input::Line(line)
            }
            Signal::CtrlD => Input::End,
            _ => Input::Nothing,
        })
    }

    fn remember(&mut self, line: &str) {
        if let Some(file) = &mut self.history
            && !line::is_secret(line)
        {
            let _ = writeln!(file, "{}", line.replace('\n', LINE_FEED));
        }
    }
}

fn history_file() -> Option<PathBuf> {
    let home = std::env::var_os("HOME").filter(|home| !home.is_empty())?;
    Some(PathBuf::from(home).join(".oxkeeper_history"))
}

/// Reads the last lines, and writes them anew if there are more, or if one should not be there. Only its owner may
/// read the file, whoever made it.
fn open_history(path: &Path) -> io::Result<(Vec<String>, File)> {
    let text = match bounded::read(path) {
        Ok(text) => String::from_utf8_lossy(&text).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(error),
    };
    let mut lines: Vec<_> =
        text.lines().filter(|entry| !entry.split(LINE_FEED).any(line::is_secret)).collect();
    lines.drain(..lines.len().saturating_sub(HISTORY));
    let mut options = OpenOptions::new();
    options.create(true).mode(0o600);
    if lines.len() < text.lines().count() {
        let mut file = options.clone().write(true).truncate(true).open(path)?;
        file.set_permissions(Permissions::from_mode(0o600))?;
        lines.iter().try_for_each(|line| writeln!(file, "{line}"))?;
    }
    let file = options.append(true).open(path)?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    Ok((lines.into_iter().map(|line| line.replace(LINE_FEED, "\n")).collect(), file))
}

/// Typed text in the terminal's own colour, which is legible on its background; a known command is bold.
struct OwnColour;

impl Highlighter for OwnColour {
    fn highlight(&self, line: &str, _: usize) -> StyledText {
        let start = line.len() - line.trim_start().len();
        let end = line[start..].find(char::is_whitespace).map_or(line.len(), |at| start + at);
        let name = &line[start..end];
        let known = match command::find(name, Dialect::Plain) {
            Some(_) => Style::new().bold(),
            None => Style::new(),
        };
        let mut text = StyledText::new();
        text.push((Style::new(), line[..start].to_owned()));
        text.push((known, name.to_owned()));
        text.push((Style::new(), line[end..].to_owned()));
        text
    }
}

/// A line with an open quote goes on.
struct Quotes;

impl Validator for Quotes {
    fn validate(&self, line: &str) -> ValidationResult {
        match line::commands(line).pop().is_some_and(line::is_open) {
            true => ValidationResult::Incomplete,
            false => ValidationResult::Complete,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prompt_is_short_whatever_the_connect_string() {
        let prompt = |server: &str, name: Option<&str>, state| {
            let mut settings = Settings::new(server);
            settings.name = name.map(str::to_owned);
            ShellPrompt::new(&settings, state, "/").0
        };
        let connected = Some(State::Connected);
        assert_eq!(prompt("a:1,b:2,c:3/app", None, connected), "a:1+2/app");
        assert_eq!(prompt("a:1,b:2,c:3/app", Some("prod"), connected), "prod");
        assert_eq!(prompt("a:1", None, Some(State::Connecting)), "a:1 (connecting)");
        assert_eq!(ShellPrompt::new(&Settings::new("a:1/app"), connected, "/x").0, "a:1/app /x");
    }

    #[test]
    fn the_history_is_its_owners_and_holds_no_password() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history");
        std::fs::write(&path, "ls /\naddauth digest bob:secret\nset /a 'x<\\n>y'\n").unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        let (lines, _) = open_history(&path).unwrap();
        assert_eq!(lines, ["ls /", "set /a 'x\ny'"]);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "ls /\nset /a 'x<\\n>y'\n");
    }
}
