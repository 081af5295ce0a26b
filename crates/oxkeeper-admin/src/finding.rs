//! The result of one check, with its severity and its remedy.

use std::fmt;

use serde::Serialize;

/// The severity of a [`Finding`]. As a number it is the exit code of the commands that check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Nothing needs to be done.
    Ok,
    /// It works, but is probably not intended.
    Warning,
    /// It must be fixed first.
    Problem,
}

impl Level {
    /// The word for this level in reports.
    pub fn name(self) -> &'static str {
        match self {
            Level::Ok => "ok",
            Level::Warning => "warning",
            Level::Problem => "problem",
        }
    }
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Its severity.
    pub level: Level,
    /// The topic, such as `dataDir`.
    #[serde(rename = "topic")]
    pub of: &'static str,
    /// What was found.
    #[serde(rename = "message")]
    pub what: String,
    /// What to do about it.
    pub remedy: Option<String>,
}

impl Finding {
    /// Returns a finding of [`Level::Ok`].
    pub fn ok(of: &'static str, what: impl Into<String>) -> Finding {
        Finding { level: Level::Ok, of, what: what.into(), remedy: None }
    }

    /// Returns a finding of [`Level::Warning`].
    pub fn warning(
        of: &'static str,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        Finding { level: Level::Warning, of, what: what.into(), remedy: Some(remedy.into()) }
    }

    /// Returns a finding of [`Level::Problem`].
    pub fn problem(
        of: &'static str,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        Finding { level: Level::Problem, ..Finding::warning(of, what, remedy) }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<8} {:<9} {}", self.level.name(), self.of, self.what)?;
        match &self.remedy {
            Some(remedy) => write!(f, "\n{:19}-> {remedy}", ""),
            None => Ok(()),
        }
    }
}
