//! Lets a restore remove its temporary ACL entries before a signal ends the process.

use std::time::{Duration, Instant};

use oxkeeper_cli::errln;
use oxkeeper_cli::signals;
use signal_hook::consts::SIGINT;
use tokio::sync::watch;

/// A signal that follows the first one sooner than this is a duplicate. Programs such as `timeout`
/// and `sudo` can deliver one signal twice.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(1);

/// The number of the signal that has asked the restore to stop, once there is one.
pub struct Interrupt(pub watch::Receiver<Option<i32>>);

impl Interrupt {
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

    /// Runs `work` until a signal arrives. The error is the number of that signal.
    pub async fn unless<T>(&mut self, work: impl Future<Output = T>) -> Result<T, i32> {
        let signal = async { *self.0.wait_for(Option::is_some).await.ok()? };
        tokio::select! {
            biased;
            Some(signal) = signal => Err(signal),
            result = work => Ok(result),
        }
    }
}
