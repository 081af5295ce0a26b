//! The signals after which a command cleans up before it ends.

use oxkeeper_data_files::scratch;
use oxkeeper_host::process::is_ignored;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

/// Calls `handler` on a new thread for each Ctrl-C, SIGTERM and SIGHUP, instead of ending the
/// process. Under `nohup`, SIGHUP stays ignored.
pub fn handle(handler: impl FnMut(i32) + Send + 'static) {
    let hangup = (is_ignored(SIGHUP) == Some(false)).then_some(SIGHUP);
    // Without the handler, a signal ends the process at once, as SIGKILL does.
    if let Ok(mut signals) = Signals::new([SIGINT, SIGTERM].into_iter().chain(hangup)) {
        std::thread::spawn(move || signals.forever().for_each(handler));
    }
}

/// Makes Ctrl-C, SIGTERM and SIGHUP remove every [`scratch::Scratch`] before they end the process.
pub fn remove_scratch_first() {
    handle(|signal| scratch::remove_all_before(|| std::process::exit(128 + signal)));
}
