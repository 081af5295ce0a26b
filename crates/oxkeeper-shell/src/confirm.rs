//! Asks the person at the terminal a yes-or-no question.

use std::fs::OpenOptions;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;

use oxkeeper_common::{bounded, escape};
use tokio::net::unix::pipe::Receiver;

/// Returns whether standard input is a terminal, where somebody can answer.
pub fn is_possible() -> bool {
    io::stdin().is_terminal()
}

/// Returns whether the answer is `y` or `yes`. Any other answer, and the end of the input, is a no.
pub async fn ask(question: &str) -> bool {
    let question = format!("{} [y/N] ", escape::field(question));
    // The question must be visible even if standard error is redirected.
    let terminal = match io::stderr().is_terminal() {
        true => None,
        false => OpenOptions::new().write(true).open("/dev/tty").ok(),
    };
    let _ = match terminal {
        Some(mut terminal) => terminal.write_all(question.as_bytes()),
        None => io::stderr().write_all(question.as_bytes()),
    };
    // A terminal becomes readable when a line is complete. Waiting for that without blocking keeps
    // the session's heartbeats and Ctrl-C working.
    // The receiver is only polled and never read, so the descriptor need not be a pipe.
    let input = io::stdin().as_fd().try_clone_to_owned();
    if let Ok(input) = input.and_then(Receiver::from_owned_fd_unchecked) {
        let _ = input.readable().await;
    }
    let answer = bounded::read_line(io::stdin().lock()).ok().flatten().unwrap_or_default();
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}
