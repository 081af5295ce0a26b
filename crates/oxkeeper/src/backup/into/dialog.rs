//! Shows the plan, asks for confirmation, and reports how the restore has ended.

use std::fs::OpenOptions;
use std::io::{self, BufRead, IsTerminal, Read, Write};

use oxkeeper_cli_common::{Failure, Format, output};
use oxkeeper_common::escape::field;
use oxkeeper_host::units::{count, plain_count};
use oxkeeper_live_tree::restore::apply::Applied;
use oxkeeper_live_tree::restore::diff::Diff;
use oxkeeper_live_tree::restore::plan::Plan;
use oxkeeper_live_tree::restore::problem::Problem;
use signal_hook::low_level::signal_name;

use super::report::{Report, Status};
use super::{IntoArgs, list, text};

/// The dialog with the user.
pub struct Dialog<'a> {
    pub args: &'a IntoArgs,
    pub format: Format,
    pub diff: &'a Diff<'a>,
    pub report: Report<'a>,
}

impl Dialog<'_> {
    /// Shows the plan. Returns the result of the command, or `None` if the plan is to be applied.
    pub fn propose(&mut self, plan: &Plan) -> Option<Result<(), Failure>> {
        let can_write = self.diff.has_changes() && plan.problems.is_empty();
        let asks = can_write && !self.args.dry_run && !self.args.yes;
        self.show_plan(can_write, asks && io::stdin().is_terminal());
        if !plan.problems.is_empty() {
            let failure = self.failure("nothing was changed, because of", plan.problems.clone());
            return Some(self.end(Status::Refused, Err(failure)));
        }
        if !can_write {
            return Some(self.end(Status::Unchanged, Ok(text::unchanged(&self.report))));
        }
        if self.args.dry_run {
            let text = "\nThis was a dry run. Nothing was changed.\n";
            return Some(self.end(Status::Planned, Ok(text.to_owned())));
        }
        if asks && !io::stdin().is_terminal() {
            let failure = Failure::usage(
                "nothing was changed, because there is no terminal to ask",
            )
            .hint("Pass --yes to restore without confirmation, or --dry-run to only compare.");
            return Some(self.end(Status::Planned, Err(failure)));
        }
        if asks && !self.is_confirmed() {
            let failure = Failure::new("the restore was not confirmed, and nothing was changed");
            return Some(self.end(Status::Declined, Err(failure)));
        }
        None
    }

    /// Prints the difference and the warnings. A user who is asked always sees the difference.
    fn show_plan(&mut self, can_write: bool, asks: bool) {
        let report = &mut self.report;
        let mut text = text::difference(report);
        if can_write {
            text += &text::consequences(report);
        }
        let is_text = self.format == Format::Text;
        if is_text {
            output::print(&text);
        }
        if asks && !(is_text && io::stdout().is_terminal()) {
            output::print_to_stderr(&text);
        }
        for warning in
            text::counter_warning(report).into_iter().chain(text::recreated_warnings(report))
        {
            report.warn(warning);
        }
        if report.is_other_ensemble() {
            report.warn(format!(
                "these servers belong to another ensemble than the backup: their ensemble id is \
                 {}, and the backup's is {}.",
                output::or_dash(report.live_ensemble_id.as_ref()),
                output::or_dash(report.backup_ensemble_id.as_ref()),
            ));
        }
    }

    /// Asks at the terminal. The session stays alive meanwhile, on the runtime's other threads.
    fn is_confirmed(&self) -> bool {
        /// A longer line is no answer.
        const MAX_ANSWER_BYTES: u64 = 64;
        let Report { path, servers, .. } = &self.report;
        let other = if self.report.is_other_ensemble() { "ANOTHER ensemble, at " } else { "" };
        let overwrite = match self.report.overwritten() {
            0 => String::new(),
            znodes => format!(", and OVERWRITE {}", count(znodes, "recreated znode")),
        };
        let (path, servers) = (field(path), field(servers));
        let question = format!("\nRestore {path} into {other}{servers}{overwrite}? [y/N] ");
        // The question must be visible even if standard error is redirected.
        match OpenOptions::new().write(true).open("/dev/tty") {
            Ok(mut terminal) if !io::stderr().is_terminal() => {
                let _ = terminal.write_all(question.as_bytes());
            }
            _ => output::print_to_stderr(&question),
        }
        let mut answer = String::new();
        io::stdin().lock().take(MAX_ANSWER_BYTES).read_line(&mut answer).is_ok()
            && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
    }

    /// Prints the end of a restore that was applied, and returns the result of the command.
    pub fn conclude(&mut self, applied: Applied) -> Result<(), Failure> {
        self.report.atomic &= !applied.was_split;
        self.report.unconfirmed = applied.unconfirmed;
        let status = if applied.has_written { Status::Failed } else { Status::Refused };
        let state = match (applied.is_complete, applied.has_written) {
            (true, _) => "all changes were applied, but the restore ended with",
            (false, true) => "the restore is incomplete, because of",
            (false, false) => "nothing was changed, because of",
        };
        if let Some(signal) = applied.signal {
            self.report.set_problems(self.diff.subtree, applied.problems);
            let name = signal_name(signal).unwrap_or("a signal");
            let what = format!("{state} an interruption by {name}{}", text::problems(&self.report));
            let hint =
                format!("Run the command again with --zxid {} to continue.", self.report.zxid);
            let failure = Failure { code: 128 + signal as u8, ..Failure::new(what).hint(hint) };
            return self.end(status, Err(failure));
        }
        if let Some(error) = &applied.error {
            self.report.set_problems(self.diff.subtree, applied.problems);
            let what = format!("{state} this error: {error}{}", text::problems(&self.report));
            let hint = format!(
                "Run the command again with --zxid {} to continue. If the connection is lost each \
                 time, a znode may be larger than the servers' jute.maxbuffer.",
                self.report.zxid
            );
            return self.end(status, Err(Failure::new(what).hint(hint)));
        }
        if !applied.problems.is_empty() {
            let failure = self.failure(state, applied.problems);
            return self.end(status, Err(failure));
        }
        self.end(Status::Restored, Ok(text::restored(&self.report)))
    }

    /// Records `problems`, and returns the error that lists them after `start`.
    fn failure(&mut self, start: &str, problems: Vec<Problem>) -> Failure {
        let number = plain_count(problems.len(), "problem");
        let mut hints = Vec::new();
        for hint in problems.iter().map(|problem| problem.cause.hint(&self.report.zxid)) {
            if !hints.contains(&hint) {
                hints.push(hint);
            }
        }
        self.report.set_problems(self.diff.subtree, problems);
        Failure::new(format!("{start} {number}:{}", text::problems(&self.report)))
            .hint(hints.join("\n"))
    }

    /// Prints the report as JSON, or the last lines of the text.
    pub fn end(&mut self, status: Status, result: Result<String, Failure>) -> Result<(), Failure> {
        self.report.status = status;
        match (self.format, &result) {
            (Format::Json, _) => list::print_json(&self.report),
            (Format::Text, Ok(text)) => _ = output::print(text),
            (Format::Text, Err(_)) => {}
        }
        result.map(drop)
    }
}
