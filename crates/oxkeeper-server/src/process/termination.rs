//! Reports why the process ends.

use std::cell::RefCell;

pub use oxkeeper_host::termination::report;

thread_local! {
    /// The last panic of this thread.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Says in the log that the process ends. That is no error if a signal asked for it.
pub(crate) fn announce(code: i32) {
    match code {
        0 | 129 | 130 | 143 => tracing::info!("Exiting JVM with code {code}"),
        _ => tracing::error!("Exiting JVM with code {code}"),
    }
}

/// Panics go to the log, and are remembered for [`report_panic`]: not every panic ends the process.
pub(crate) fn watch_panics() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("?").to_owned();
        let text = format!("Severe unrecoverable error, from thread : {name}: {info}");
        // Somebody may read stderr only.
        before(info);
        tracing::error!("{text}");
        PANIC.with_borrow_mut(|last| *last = Some(text));
    }));
}

/// The panic of this thread ends the process.
pub(crate) fn report_panic() {
    let text = PANIC.with_borrow_mut(Option::take);
    report(text.as_deref().unwrap_or("a broken invariant"));
}
