//! Progress for work that may take more than a second.

use std::io::IsTerminal;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget};
use oxkeeper_common::escape;
use oxkeeper_data_files::progress::{PositionListener, Progress};
use oxkeeper_host::units::size;

use crate::errln;

/// Work that ends sooner shows no progress in a terminal. A file or a pipe waits twice as long.
const DELAY: Duration = Duration::from_secs(1);
/// The time between two frames of the spinner in a terminal.
const FRAME: Duration = Duration::from_millis(120);
/// The time between two progress lines in a file or a pipe.
const LINE_INTERVAL: Duration = Duration::from_secs(10);
/// The number of characters in the bar that shows how much has been read.
const BAR_WIDTH: usize = 20;

/// Reports on standard error what a command is doing, until it is dropped. A terminal shows a
/// spinner after one second. A file or a pipe gets a line after two seconds, and then every ten.
///
/// Drop it before you print the result or ask a question.
#[derive(Debug)]
pub struct Activity {
    message: Arc<Mutex<String>>,
    /// The thread that reports, and the sender whose end stops it.
    reporter: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Activity {
    /// Starts the clock. `message` names the work, such as "Waiting for server 4 to synchronize".
    pub fn start(message: impl Into<String>) -> Activity {
        let message = Arc::new(Mutex::new(message.into()));
        let (stop, stopped) = mpsc::channel();
        let shared = Arc::clone(&message);
        let report = move || {
            let started = Instant::now();
            let is_terminal = std::io::stderr().is_terminal();
            let mut spinner = None;
            let mut pause = if is_terminal { DELAY } else { 2 * DELAY };
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let message = shared.lock().unwrap_or_else(PoisonError::into_inner).clone();
                let seconds = started.elapsed().as_secs();
                let line = format!("{} ({seconds} s)", message.replace(escape::is_unsafe, "?"));
                if is_terminal {
                    let spinner = spinner.get_or_insert_with(new_spinner);
                    spinner.set_message(line);
                    spinner.tick();
                    pause = FRAME;
                } else {
                    errln!("{line}");
                    pause = LINE_INTERVAL;
                }
            }
            if let Some(spinner) = spinner {
                spinner.finish_and_clear();
            }
        };
        // Without a thread the work goes on, only without progress.
        let thread = thread::Builder::new().name("progress".into()).spawn(report).ok();
        Activity { message, reporter: thread.map(|thread| (stop, thread)) }
    }

    /// Replaces the message, for example to include a count.
    pub fn set_message(&self, message: impl Into<String>) {
        *self.message.lock().unwrap_or_else(PoisonError::into_inner) = message.into();
    }
}

/// Adds to the message how much of the current file has been read.
impl Progress for Activity {
    fn begin(&self, name: &Path, len: u64) -> Option<PositionListener> {
        let (message, name) = (Arc::clone(&self.message), name.display().to_string());
        Some(Box::new(move |position| {
            let done = (u128::from(position) * BAR_WIDTH as u128).checked_div(len.into());
            let bar = "#".repeat(done.unwrap_or(0).min(BAR_WIDTH as u128) as usize);
            *message.lock().unwrap_or_else(PoisonError::into_inner) =
                format!("Reading {name} [{bar:-<BAR_WIDTH$}] {} of {}", size(position), size(len));
        }))
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.reporter.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

fn new_spinner() -> ProgressBar {
    let spinner = ProgressBar::new_spinner();
    spinner.set_draw_target(ProgressDrawTarget::stderr());
    spinner
}
