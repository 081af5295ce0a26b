//! Reports why the process ends.

use std::cell::RefCell;

pub use oxkeeper_host::termination::report;

use crate::base::failure::{Failure, FailureCause};

/// The log target of storage failures.
const DISK: &str = "oxkeeper_server::driver::disk";

thread_local! {
    /// The last panic of this thread.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Logs that the process is exiting: at INFO after a normal end or a signal, otherwise at ERROR.
///
/// There are two lines, because log alerts match either wording. The first is that of Apache
/// ZooKeeper and of Oxkeeper 0.1.0.
pub(crate) fn announce(code: i32) {
    for words in ["Exiting JVM with code", "Exiting with code"] {
        match code {
            0 | 129 | 130 | 143 => tracing::info!("{words} {code}"),
            _ => tracing::error!("{words} {code}"),
        }
    }
}

/// Panics go to the log, and are remembered for [`exit_after`]: not every panic ends the process.
pub(crate) fn watch_panics() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("?").to_owned();
        // Log alerts match "Severe unrecoverable error", which is Apache ZooKeeper's wording.
        let text = format!("Severe unrecoverable error, from thread : {name}: {info}");
        // The previous hook prints to stderr, which may be all that the user reads.
        before(info);
        tracing::error!("{text}. This is a bug in Oxkeeper. Keep this log for a bug report");
        PANIC.with_borrow_mut(|last| *last = Some(text));
    }));
}

/// Reports `failure` and exits. Runs on the thread that failed.
pub(crate) fn exit_after(failure: &Failure) -> ! {
    match failure.cause {
        FailureCause::Storage(_) => {
            report(&failure.to_string());
            tracing::error!(target: DISK, "Severe unrecoverable error, exiting");
            tracing::error!(target: DISK, "{failure}");
        }
        // The panic hook has logged it, and knows its place in the source.
        FailureCause::Panic(_) => {
            report(&PANIC.with_borrow_mut(Option::take).unwrap_or_else(|| failure.to_string()));
        }
    }
    announce(failure.exit_code());
    std::process::exit(failure.exit_code())
}
