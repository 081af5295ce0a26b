//! One finding about an ensemble, as `status`, the console and the operator show it.

mod group;
mod kind;

use std::fmt;

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

pub use self::group::Group;
pub use self::kind::Kind;
use crate::ensemble::Server;

/// How urgent a [`Problem`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// It is over, or does not threaten the service yet. It changes no exit code.
    Warning,
    /// It needs an operator now.
    Problem,
}

impl Severity {
    pub(crate) fn problem_if(is_urgent: bool) -> Severity {
        if is_urgent { Severity::Problem } else { Severity::Warning }
    }
}

/// A finding about one server or the whole ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Its kind, which names its runbook.
    pub kind: Kind,
    /// How urgent it is.
    pub severity: Severity,
    /// The name of the server; `None` for the whole ensemble.
    pub member: Option<String>,
    /// The name of the server at the other end of a link that fails.
    pub peer: Option<String>,
    /// What was observed. It follows the name and a colon, and has no final period.
    pub evidence: String,
    /// What to do, in sentences without a final period. It may be empty.
    pub advice: String,
}

impl Problem {
    /// Returns a problem that concerns no single member.
    pub fn of_ensemble(kind: Kind, evidence: impl Into<String>) -> Problem {
        let (evidence, advice) = (evidence.into(), String::new());
        Problem { kind, severity: Severity::Problem, member: None, peer: None, evidence, advice }
    }

    pub(crate) fn of(server: &Server, kind: Kind, evidence: impl Into<String>) -> Problem {
        Problem { member: Some(server.name()), ..Problem::of_ensemble(kind, evidence) }
    }

    pub(crate) fn advise(self, advice: impl Into<String>) -> Problem {
        Problem { advice: advice.into(), ..self }
    }

    /// Returns the evidence, followed by the advice.
    pub fn text(&self) -> String {
        let separator = if self.advice.is_empty() { "" } else { ". " };
        format!("{}{separator}{}", self.evidence, self.advice)
    }

    pub(crate) fn rated(self, severity: Severity) -> Problem {
        Problem { severity, ..self }
    }

    /// Returns the name of the server, or `ensemble`.
    pub fn subject(&self) -> &str {
        self.member.as_deref().unwrap_or("ensemble")
    }

    /// Whether it is more than a warning.
    pub fn is_urgent(&self) -> bool {
        self.severity == Severity::Problem
    }

    /// Whether a migration must wait for its end before it restarts another member.
    pub fn blocks_restarts(&self) -> bool {
        self.is_urgent() && self.kind.blocks_restarts()
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.subject(), self.text())
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Serialize for Problem {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_struct("Problem", 5)?;
        object.serialize_field("of", self.subject())?;
        object.serialize_field("text", &self.text())?;
        object.serialize_field("kind", &self.kind)?;
        object.serialize_field("severity", &self.severity)?;
        object.serialize_field("runbook", self.kind.runbook())?;
        object.end()
    }
}

#[cfg(test)]
mod tests;
