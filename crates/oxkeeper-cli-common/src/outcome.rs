//! The output format of every command, and the exit code of commands that examine something.

use std::process::ExitCode;

use clap::{Args, ValueEnum};

/// How a result is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people
    #[default]
    Text,
    /// JSON for scripts
    Json,
}

/// The flag `-o`, and `--json` as another spelling of `-o json`.
#[derive(Args, Clone, Copy, Debug, Default)]
#[command(about = None, long_about = None)]
pub struct OutputArgs {
    /// Output format: text or json
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = None)]
    #[arg(hide_possible_values = true)]
    output: Format,
    /// The same as `-o json`
    #[arg(long, hide = true)]
    json: bool,
}

impl OutputArgs {
    /// Returns the format that the user chose.
    pub fn format(self) -> Format {
        if self.json { Format::Json } else { self.output }
    }

    /// Returns whether the user chose JSON.
    pub fn is_json(self) -> bool {
        self.format() == Format::Json
    }
}

impl From<Format> for OutputArgs {
    fn from(output: Format) -> OutputArgs {
        OutputArgs { output, json: false }
    }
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
