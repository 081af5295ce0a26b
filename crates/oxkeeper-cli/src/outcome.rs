//! The output format and the exit code of commands that examine files.

use std::process::ExitCode;

use clap::ValueEnum;

/// How a result is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people
    #[default]
    Text,
    /// For scripts: one JSON object a line
    Json,
}

/// What a command found, as its exit code says it. Files that cannot be opened are 2, as are wrong
/// arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All is well: 0.
    Fine,
    /// Something is damaged, or two things differ: 1.
    Wrong,
}

impl Verdict {
    /// [`Verdict::Fine`] if `fine`.
    pub fn of(fine: bool) -> Verdict {
        if fine { Verdict::Fine } else { Verdict::Wrong }
    }

    /// The worse of the two.
    pub fn and(self, other: Verdict) -> Verdict {
        Verdict::of(self == Verdict::Fine && other == Verdict::Fine)
    }
}

impl From<Verdict> for ExitCode {
    fn from(verdict: Verdict) -> ExitCode {
        match verdict {
            Verdict::Fine => ExitCode::SUCCESS,
            Verdict::Wrong => ExitCode::FAILURE,
        }
    }
}
