//! The screen of `oxkeeper top`. One thread asks the servers, this one draws and listens to keys.

use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use oxkeeper_admin::activity::{Rates, Sample};
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_cli_common::{Failure, Table};
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Modifier;
use ratatui::text::{Line, Span, Text};
use ratatui::widgets::{Paragraph, Wrap};
use ratatui::{DefaultTerminal, Frame};
use signal_hook::consts::{SIGHUP, SIGTERM};
use tokio::runtime::Runtime;

use super::{Sort, View};

/// Between two looks at the keys.
const TICK: Duration = Duration::from_millis(100);
/// After so many looks it is asked again who belongs to the ensemble.
const LOOKS: usize = 30;

/// The number of errors, and of herds, that are shown.
const CAUSE_ROWS: usize = 2;

/// Shows it until somebody ends it.
pub fn run(inspector: Arc<Inspector>, every: Duration, sort: Sort) -> Result<ExitCode, Failure> {
    if !std::io::stdout().is_terminal() {
        return Err(Failure::usage("standard output is not a terminal")
            .hint("Use --once to print one sample."));
    }
    let runtime = Runtime::new()
        .map_err(|error| Failure::new(format!("cannot start the I/O threads: {error}")))?;
    let (sender, looks) = sync_channel(1);
    runtime.spawn(look(inspector, every, sender));
    end_with_terminal()
        .map_err(|error| Failure::new(format!("cannot install signal handlers: {error}")))?;
    // It is restored also by a panic.
    let shown = ratatui::try_init().and_then(|mut terminal| {
        let shown = Screen::new(sort).show(&mut terminal, &looks);
        if shown.is_err() {
            // Dropped, it would panic where the terminal is gone.
            std::mem::forget(terminal);
        }
        shown
    });
    let _ = ratatui::try_restore();
    runtime.shutdown_background();
    shown.map_err(|error| Failure::new(format!("cannot use the terminal: {error}")))?;
    Ok(ExitCode::SUCCESS)
}

/// Ends the process on a signal, and when its terminal is gone: who reads keys from that one reads for ever.
fn end_with_terminal() -> std::io::Result<()> {
    let ended = Arc::new(AtomicBool::new(false));
    for signal in [SIGTERM, SIGHUP] {
        signal_hook::flag::register(signal, ended.clone())?;
    }
    std::thread::spawn(move || {
        while !ended.load(Ordering::Relaxed) && std::io::stdout().is_terminal() {
            std::thread::sleep(TICK);
        }
        // Where it is gone, nobody can be told that this fails.
        let _ = ratatui::try_restore();
        std::process::exit(0);
    });
    Ok(())
}

async fn look(inspector: Arc<Inspector>, every: Duration, looks: SyncSender<Rates>) {
    loop {
        let servers = inspector.look(&inspector.find().await).await.servers;
        let mut before = Sample::take(&inspector, &servers).await;
        for _ in 0..LOOKS {
            tokio::time::sleep(every).await;
            let now = Sample::take(&inspector, &servers).await;
            // A look that nobody has drawn yet is good enough.
            let _ = looks.try_send(now.since(&before));
            before = now;
        }
    }
}

struct Screen {
    rates: Option<Rates>,
    sort: Sort,
    by_host: bool,
    stands_still: bool,
}

impl Screen {
    fn new(sort: Sort) -> Screen {
        Screen { rates: None, sort, by_host: false, stands_still: false }
    }

    fn show(
        mut self,
        terminal: &mut DefaultTerminal,
        looks: &Receiver<Rates>,
    ) -> std::io::Result<()> {
        loop {
            if let Ok(rates) = looks.try_recv()
                && !self.stands_still
            {
                self.rates = Some(rates);
            }
            terminal.draw(|frame| self.draw(frame))?;
            if event::poll(TICK)? && !self.take(&event::read()?) {
                return Ok(());
            }
        }
    }

    /// False: it is to end.
    fn take(&mut self, event: &Event) -> bool {
        let Event::Key(key) = event else { return true };
        if key.kind == KeyEventKind::Release {
            return true;
        }
        match key.code {
            KeyCode::Char('q') | KeyCode::Esc => return false,
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return false,
            KeyCode::Char('n') => self.sort = Sort::Requests,
            KeyCode::Char('r') => self.sort = Sort::Reads,
            KeyCode::Char('w') => self.sort = Sort::Writes,
            KeyCode::Char('b') => self.sort = Sort::Bytes,
            KeyCode::Char('h') => self.by_host = !self.by_host,
            KeyCode::Char(' ') => self.stands_still = !self.stands_still,
            _ => {}
        }
        true
    }

    fn draw(&self, frame: &mut Frame<'_>) {
        let keys =
            "Sort: n requests, r reads, w writes, b bytes   h by host   space pause   q quit";
        let Some(rates) = &self.rates else {
            frame.render_widget(Line::from("Querying the servers …"), frame.area());
            return;
        };
        let view = View::of(rates, self.sort);
        let [of_errors, of_herds] = [view.errors.len(), view.herds.len()]
            .map(|rows| if rows == 0 { 0 } else { rows.min(CAUSE_ROWS) as u16 + 2 });
        // Znodes get no more than they need, and half of the lines at most.
        let of_paths = match view.paths.len() as u16 {
            0 => 0,
            count => (count + 2).min(frame.area().height.saturating_sub(of_errors + of_herds) / 2),
        };
        let note = view.missing_note();
        // Wrapping at words can take one line more than the length suggests.
        let width = usize::from(frame.area().width.max(1));
        let note_height: usize = note.lines().map(|line| line.len().div_ceil(width) + 1).sum();
        let parts = [
            Constraint::Length(2),
            Constraint::Length((note_height as u16).min(frame.area().height / 3)),
            Constraint::Length(of_paths),
            Constraint::Length(of_errors),
            Constraint::Length(of_herds),
            Constraint::Min(2),
            Constraint::Length(1),
        ];
        let [top, notes, paths, errors, herds, clients, bottom] =
            Layout::vertical(parts).areas(frame.area());
        let (told, all) = view.told;
        let still = if self.stands_still { ", paused" } else { "" };
        let head = format!("{told} of {all} servers report{still}. {}", view.summary());
        frame.render_widget(Paragraph::new(head).wrap(Wrap { trim: true }), top);
        frame.render_widget(Paragraph::new(note).wrap(Wrap { trim: true }), notes);
        self.table(frame, paths, view.path_table(paths.height.saturating_sub(2).into()));
        self.table(frame, errors, view.error_table(CAUSE_ROWS));
        self.table(frame, herds, view.herd_table(CAUSE_ROWS));
        if view.shows_clients {
            let table = if self.by_host { View::host_table } else { View::client_table };
            self.table(frame, clients, table(&view, clients.height.saturating_sub(2).into()));
        }
        frame.render_widget(Line::from(keys).style(Modifier::DIM), bottom);
    }

    /// Draws a table, and below it the names of the columns that do not fit.
    fn table(&self, frame: &mut Frame<'_>, area: Rect, table: Table) {
        let width = usize::from(area.width);
        let (text, omitted) = table.fit(width);
        let mut lines = text.lines();
        let header = lines.next().unwrap_or_default().split_inclusive(' ').map(|word| {
            let is_sorted = self.sort.headings().contains(&word.trim_end());
            Span::styled(word, if is_sorted { Modifier::REVERSED } else { Modifier::BOLD })
        });
        let mut text = Text::from(Line::from_iter(header));
        text.extend(lines);
        if text.width() > width {
            // The edge of the window would cut a number.
            text = Text::from("Widen the window.");
        } else if !omitted.is_empty() {
            let note = format!("Not shown: {}", omitted.join(", "));
            text.push_line(Line::styled(note, Modifier::DIM));
        }
        frame.render_widget(text, area);
    }
}
