//! Lets a restore remove its temporary ACL entries before a signal ends the process.

use std::time::{Duration, Instant};

use oxkeeper_cli_common::errln;
use oxkeeper_cli_common::signals;
use oxkeeper_live_tree::restore::apply::Interrupt;
use signal_hook::consts::SIGINT;
use tokio::sync::watch;

/// A signal that follows the first one sooner than this is a duplicate. Programs such as `timeout`
/// and `sudo` can deliver one signal twice.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(1);

/// Catches Ctrl-C, SIGTERM and SIGHUP. After the result is dropped, they end the process again.
pub fn on_signals() -> Interrupt {
    let (sender, receiver) = watch::channel(None);
    let mut first = None;
    signals::handle(move |signal| {
        let is_repeated = first.is_some();
        if first.get_or_insert_with(Instant::now).elapsed() < DUPLICATE_WINDOW && is_repeated {
            return;
        }
        if sender.send(Some(signal)).is_err() {
            std::process::exit(128 + signal);
        }
        if is_repeated && signal == SIGINT {
            errln!("warning: temporary ACL entries may be left. A second run removes them.");
            std::process::exit(128 + signal);
        }
    });
    Interrupt(receiver)
}
