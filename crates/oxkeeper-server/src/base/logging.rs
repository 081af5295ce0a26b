//! Chooses the level of the log lines about single connections.

use std::sync::OnceLock;

/// Whether `OXKEEPER_LOG_COMPAT=3.4` asks for the log lines of ZooKeeper 3.4. That release logs
/// each connection and four-letter command at INFO, while later ones use DEBUG.
pub(crate) fn as_in_3_4() -> bool {
    static ASKED: OnceLock<bool> = OnceLock::new();
    *ASKED.get_or_init(|| std::env::var("OXKEEPER_LOG_COMPAT").is_ok_and(|asked| asked == "3.4"))
}

/// A line about one connection: INFO in the logs of 3.4, DEBUG since.
macro_rules! connection_line {
    ($($arg:tt)+) => {
        if $crate::base::logging::as_in_3_4() {
            tracing::info!($($arg)+);
        } else {
            tracing::debug!($($arg)+);
        }
    };
}
pub(crate) use connection_line;
