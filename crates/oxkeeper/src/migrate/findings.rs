//! The findings of `migrate check` and `migrate verify`, and the one verdict that follows from them.

use std::process::ExitCode;

use oxkeeper_admin::{Finding, Level};
use oxkeeper_cli_common::{OutputArgs, outln, output, terminal};
use oxkeeper_host::units::plain_count;
use serde_json::{Value, json};

/// Collects findings. As text, each is printed when it is added.
pub struct Findings {
    all: Vec<Finding>,
    is_json: bool,
}

impl Findings {
    pub fn new(output: OutputArgs) -> Findings {
        Findings { all: Vec::new(), is_json: output.is_json() }
    }

    pub fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            if !self.is_json {
                outln!("{}", terminal::fit(&finding.to_string()));
            }
            self.all.push(finding);
        }
    }

    /// Prints the verdict, and returns the exit code that goes with it.
    ///
    /// As text, the verdict is `fine` or the number of the worst findings, with what to do before
    /// `next`. As JSON, the worst level and the findings are added to the object `document`.
    pub fn conclude(self, fine: &str, next: &str, mut document: Value) -> ExitCode {
        let worst = self.all.iter().map(|finding| finding.level).max().unwrap_or(Level::Ok);
        if self.is_json {
            document["level"] = worst.name().into();
            document["findings"] = json!(self.all);
            output::print(&output::json(&document));
        } else {
            let count = self.all.iter().filter(|finding| finding.level == worst).count();
            let found = plain_count(count, worst.name());
            let them = if count == 1 { "it" } else { "them" };
            match worst {
                Level::Ok => outln!("{fine}"),
                Level::Warning => outln!("{found} found. Read {them} before you {next}."),
                Level::Problem => {
                    outln!("{found} found. Do not {next} until you have fixed {them}.")
                }
            }
        }
        (worst as u8).into()
    }
}
