//! Searches the names and the data of a subtree.

use std::ops::ControlFlow;

use oxkeeper_client::{Client, Error};
use serde::Serialize;

use super::{Coverage, Limits, Znode, walk};

/// The text to search for. The search is case-sensitive.
#[derive(Clone, Debug)]
pub struct Search {
    /// A part of the name. If it has `*` or `?`, it is a pattern that the whole name must fit.
    pub text: String,
    /// Whether a znode also matches if its data contains `text` literally.
    pub in_data: bool,
    /// The search ends when it has found this many znodes.
    pub max_matches: usize,
}

/// A znode that a search has found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Match {
    /// Its path.
    pub path: String,
    /// Whether its name matches.
    pub in_name: bool,
    /// Whether its data matches.
    pub in_data: bool,
    /// The length of its data, unless its ACL forbids reading the stat.
    pub bytes: Option<u64>,
    /// The number of its children, unless its ACL forbids reading the stat.
    pub children: Option<u64>,
}

/// The result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Matches {
    /// The znodes that match, those nearest to the top first.
    pub matches: Vec<Match>,
    /// The parts that the search has seen and missed.
    pub coverage: Coverage,
    /// One sentence for each part that was not searched.
    pub problems: Vec<String>,
}

/// Searches `top` and its descendants.
///
/// # Errors
///
/// Fails if not even the stat of `top` can be read.
pub async fn search(
    client: &Client,
    top: &str,
    wanted: &Search,
    limits: &Limits,
) -> Result<Matches, Error> {
    let text = wanted.text.as_str();
    let is_pattern = text.contains(['*', '?']);
    let mut matches = Vec::new();
    let mut test = |znode: &Znode| {
        let name = znode.name();
        let in_name = if is_pattern { fits(name, text) } else { name.contains(text) };
        let in_data = znode.data.as_ref().is_some_and(|data| contains(data, text.as_bytes()));
        if !znode.is_gone() && (in_name || in_data) {
            matches.push(Match {
                path: znode.path.clone(),
                in_name,
                in_data,
                bytes: znode.stat.map(|_| znode.bytes()),
                children: znode.stat.map(|_| znode.children()),
            });
        }
        match matches.len() < wanted.max_matches {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    };
    let coverage = walk(client, top, limits, wanted.in_data, &mut test).await?;
    matches.sort_by_key(|it| it.path.trim_end_matches('/').matches('/').count());
    Ok(Matches { matches, problems: coverage.problems(limits), coverage })
}

/// Whether `data` contains `text`.
pub fn contains(data: &[u8], text: &[u8]) -> bool {
    text.is_empty() || data.windows(text.len()).any(|window| window == text)
}

/// Whether a name fits a pattern, in which `*` stands for any text and `?` for one character.
pub fn fits(name: &str, pattern: &str) -> bool {
    let (name, pattern): (Vec<char>, Vec<char>) =
        (name.chars().collect(), pattern.chars().collect());
    let (mut at, mut want) = (0, 0);
    // Where the last star stands, and how far it reaches.
    let mut star = None;
    while at < name.len() {
        if pattern.get(want) == Some(&'*') {
            star = Some((want, at));
            want += 1;
        } else if pattern.get(want).is_some_and(|c| *c == '?' || *c == name[at]) {
            (at, want) = (at + 1, want + 1);
        } else if let Some((from, reach)) = star {
            star = Some((from, reach + 1));
            (at, want) = (reach + 1, from + 1);
        } else {
            return false;
        }
    }
    pattern[want..].iter().all(|c| *c == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_have_stars_and_question_marks() {
        for (name, pattern) in
            [("job-1", "job-*"), ("job-1", "*-?"), ("", "*"), ("aab", "*ab"), ("a", "a**")]
        {
            assert!(fits(name, pattern), "{name} {pattern}");
        }
        for (name, pattern) in [("job", "job-*"), ("job-12", "*-?"), ("a", ""), ("ab", "a")] {
            assert!(!fits(name, pattern), "{name} {pattern}");
        }
    }
}
