//! Combines the problems that have one cause, for the text of `status` and for the console.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::kind::{CHECK, PURGE};
use super::{Kind, Problem, Severity};
use crate::text::join_names;

/// The problems of one kind and severity, with the symptoms that they explain.
#[derive(Clone, Debug)]
pub struct Group {
    /// Their kind.
    pub kind: Kind,
    /// Their severity.
    pub severity: Severity,
    /// The groups that are shown only by their titles.
    pub symptoms: Vec<Group>,
    problems: Vec<Problem>,
}

impl Group {
    /// Groups `problems`. Warnings come last, and causes come before their symptoms.
    pub fn all<'a>(problems: impl Iterator<Item = &'a Problem>) -> Vec<Group> {
        let mut groups = Vec::<Group>::new();
        for problem @ &Problem { kind, severity, .. } in problems {
            match groups.iter_mut().find(|it| (it.kind, it.severity) == (kind, severity)) {
                Some(group) => group.problems.push(problem.clone()),
                None => {
                    let problems = vec![problem.clone()];
                    groups.push(Group { kind, severity, symptoms: Vec::new(), problems });
                }
            }
        }
        groups.sort_by_key(|it| (Reverse(it.severity), it.kind.order()));
        let mut causes = Vec::<Group>::new();
        for group in groups {
            match causes.iter_mut().find(|cause| cause.explains(&group)) {
                Some(cause) => cause.symptoms.push(group),
                None => causes.push(group),
            }
        }
        causes
    }

    fn explains(&self, other: &Group) -> bool {
        let own = self.members();
        self.kind.symptoms().contains(&other.kind)
            && (own.is_empty() || other.members().iter().all(|name| own.contains(name)))
    }

    /// Returns the members, and the other ends of their links.
    fn members(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for name in self.problems.iter().flat_map(ends) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Returns a few words for the kind, and the members. If several links fail, those are the
    /// members that all the links have in common.
    pub fn title(&self) -> String {
        let (title, mut members) = (self.kind.presentation().1, self.members());
        let is_common =
            |name: &&str| self.problems.iter().all(|it| ends(it).any(|end| end == *name));
        if self.problems.iter().any(|it| it.peer.is_some()) && members.iter().any(is_common) {
            members.retain(is_common);
        }
        if members.is_empty() { title.to_owned() } else { format!("{title} ({})", list(&members)) }
    }

    /// Returns the lines of evidence, each with its advice unless an earlier line has the same.
    /// Members with the same evidence share a line.
    pub fn entries(&self) -> Vec<(String, Option<&str>)> {
        let mut shared = Vec::<(&Problem, Vec<&str>)>::new();
        for problem in &self.problems {
            match shared.iter_mut().find(|(first, _)| first.text() == problem.text()) {
                Some((_, subjects)) => subjects.push(problem.subject()),
                None => shared.push((problem, vec![problem.subject()])),
            }
        }
        let mut given = BTreeSet::from([""]);
        let mut entries = Vec::new();
        for (Problem { evidence, advice, .. }, subjects) in shared {
            let advice = Some(advice.as_str()).filter(|advice| given.insert(advice));
            entries.push((format!("{}: {evidence}", list(&subjects)), advice));
        }
        entries
    }

    /// Returns the [entries](Group::entries), each as one line.
    pub fn lines(&self) -> Vec<String> {
        let join = |(evidence, advice): (String, Option<&str>)| match advice {
            Some(advice) => format!("{evidence}. {advice}"),
            None => evidence,
        };
        self.entries().into_iter().map(join).collect()
    }

    /// Returns the titles of the symptoms as one sentence, if there are any.
    pub fn effects(&self) -> Option<String> {
        let titles = Vec::from_iter(self.symptoms.iter().map(Group::title));
        (!titles.is_empty()).then(|| format!("{}.", titles.join(". ")))
    }

    /// Returns the command for the next step. It loses no data.
    pub fn next_step(&self) -> &'static str {
        self.kind.presentation().2
    }

    /// Whether the next step must run on the host of a member.
    pub fn is_next_step_local(&self) -> bool {
        [CHECK, PURGE].contains(&self.next_step())
    }
}

fn ends(problem: &Problem) -> impl Iterator<Item = &str> {
    problem.member.iter().chain(&problem.peer).map(String::as_str)
}

/// Writes `server 1` and `server 2` as `servers 1 and 2`.
fn list(names: &[&str]) -> String {
    let ids = names.iter().map(|name| name.strip_prefix("server ").map(str::to_owned));
    match ids.collect::<Option<Vec<_>>>() {
        Some(ids) if ids.len() > 1 => format!("servers {}", join_names(&ids)),
        _ => join_names(&Vec::from_iter(names.iter().map(|name| (*name).to_owned()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(id: u8, kind: Kind, text: &str) -> Problem {
        Problem { member: Some(format!("server {id}")), ..Problem::of_ensemble(kind, text) }
    }

    #[test]
    fn a_cause_stands_first_with_its_members_and_its_symptoms() {
        let groups = Group::all(
            [
                problem(1, Kind::Lagging, "is behind"),
                problem(3, Kind::Overloaded, "requests wait"),
                problem(1, Kind::SlowDisk, "it takes 200 ms").advise("Buy a disk"),
                problem(2, Kind::SlowDisk, "it takes 300 ms").advise("Buy a disk"),
            ]
            .iter(),
        );
        let titles = Vec::from_iter(groups.iter().map(Group::title));
        assert_eq!(titles, ["A disk is slow (servers 1 and 2)", "Requests pile up (server 3)"]);
        let lines = ["server 1: it takes 200 ms. Buy a disk", "server 2: it takes 300 ms"];
        assert_eq!(groups[0].lines(), lines);
        assert_eq!(groups[0].effects().unwrap(), "A member lags (server 1).");
    }

    #[test]
    fn a_warning_hides_no_problem_and_equal_texts_share_a_line() {
        let warning = problem(1, Kind::SlowDisk, "it was slow").rated(Severity::Warning);
        let lagging = [1, 2].map(|id| problem(id, Kind::Lagging, "is behind"));
        let groups = Group::all([&warning].into_iter().chain(&lagging));
        assert_eq!(groups[0].lines(), ["servers 1 and 2: is behind"]);
        assert_eq!(groups[1].kind, Kind::SlowDisk);
    }
}
