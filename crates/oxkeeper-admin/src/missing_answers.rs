//! Describes the answers that are missing, with one sentence for all servers that share a reason.

use std::fmt::Display;

use crate::ensemble::{Server, name_list};
use crate::text::join_names;

/// Returns the reason why a server has left `count` paths out of an answer.
pub(crate) fn hidden_paths(count: u64) -> String {
    let subject = if count == 1 { "1 path is".to_owned() } else { format!("{count} paths are") };
    format!("{subject} hidden without the super user's credentials (--auth, --jaas or --cert)")
}

/// The answers that are missing from a result.
#[derive(Default)]
pub(crate) struct MissingAnswers<'a> {
    /// The missing information, the reason and the servers, in the order of the first mention.
    missing: Vec<(&'static str, String, Vec<&'a Server>)>,
}

impl<'a> MissingAnswers<'a> {
    /// Notes that `server` did not give `what`, such as "the watches".
    pub fn add(&mut self, what: &'static str, server: &'a Server, reason: impl Display) {
        let reason = reason.to_string();
        match self.missing.iter_mut().find(|known| known.0 == what && known.1 == reason) {
            Some((_, _, servers)) => servers.push(server),
            None => self.missing.push((what, reason, vec![server])),
        }
    }

    /// Returns the answer, or notes that it is missing.
    pub fn take<T>(
        &mut self,
        what: &'static str,
        server: &'a Server,
        answer: Result<T, impl Display>,
    ) -> Option<T> {
        answer.map_err(|reason| self.add(what, server, reason)).ok()
    }

    /// Whether no answer is missing.
    pub fn is_empty(&self) -> bool {
        self.missing.is_empty()
    }

    /// Returns one sentence for each group of servers and reason.
    pub fn sentences(self) -> Vec<String> {
        let mut groups: Vec<(Vec<String>, String, String)> = Vec::new();
        for (what, reason, servers) in self.missing {
            let names = name_list(&servers);
            match groups.iter_mut().find(|group| group.1 == names && group.2 == reason) {
                Some((all, ..)) => all.push(what.to_owned()),
                None => groups.push((vec![what.to_owned()], names, reason)),
            }
        }
        let sentence = |(what, names, reason): (Vec<String>, String, String)| {
            let reason = reason.trim_end_matches('.');
            format!("Cannot show {} of {names}: {reason}.", join_names(&what))
        };
        groups.into_iter().map(sentence).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_with_the_same_reason_share_a_sentence() {
        let servers = [1, 2, 3].map(|id| Server { id: Some(id), ..Server::default() });
        let mut problems = MissingAnswers::default();
        for what in ["the connections", "the watches"] {
            problems.add(what, &servers[0], "no answer");
            problems.add(what, &servers[2], "no answer");
        }
        problems.add("the watches", &servers[1], "The list is too long.");
        assert_eq!(
            problems.sentences(),
            [
                "Cannot show the connections and the watches of servers 1 and 3: no answer.",
                "Cannot show the watches of server 2: The list is too long."
            ]
        );
    }
}
