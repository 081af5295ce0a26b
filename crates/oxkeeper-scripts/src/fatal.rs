//! Reports a fatal error, also in the termination log that `kubectl describe pod` shows.
//! Source: `docs/spec/kubernetes.md` 11.

use std::process::ExitCode;

use oxkeeper_cli_common::errln;
pub use oxkeeper_host::termination::report;

/// Prints `text` to stderr, writes it to the termination log, and returns the exit code.
pub fn fatal(text: &str, code: u8) -> ExitCode {
    errln!("{text}");
    report(text);
    code.into()
}
