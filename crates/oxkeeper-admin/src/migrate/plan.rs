//! Writes the plan of a migration as Markdown.

use super::steps::{Member, Platform};
use crate::text::counted;

/// Returns all steps for `members`, with their commands and the way back from each.
pub fn markdown(members: &[Member], on: Platform, image: &str) -> String {
    let addresses: Vec<_> =
        members.iter().filter_map(|member| Some(member.address.as_ref()?.to_string())).collect();
    let verify = on.verify(&addresses.join(","), image);
    let block = |lines: Vec<String>| format!("\n```sh\n{}\n```\n", lines.join("\n"));
    let mut text = format!(
        "# From Apache ZooKeeper to Oxkeeper\n\n{}, one at a time. Each keeps its data directory, its configuration \
         and its id.\n\n## Before\n{}",
        counted(members.len(), "server"),
        block([on.prepare(members, image), vec![verify.clone()]].concat())
    );
    for (at, member) in members.iter().enumerate() {
        let Member { name, role, host, .. } = member;
        text += &format!("\n## {}. {name}: {host}, {role}\n", at + 1);
        text += &block([on.replace(member, image, None), vec![verify.clone()]].concat());
        text += "\nGo on only when it ends with `all is well`. The way back:\n";
        text += &block([on.back(member), vec![verify.clone()]].concat());
    }
    let finish = on.finish(members);
    if !finish.is_empty() {
        text += &format!("\n## When all are replaced\n{}", block(finish));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migrate::steps;

    #[test]
    fn each_member_has_its_step_and_its_way_back() {
        let member = |id: u32, role: &str| Member {
            name: format!("server {id}"),
            role: role.to_owned(),
            host: format!("zk-{id}.zk-hs"),
            address: None,
        };
        let text = markdown(
            &[member(1, "follower"), member(2, "leader")],
            Platform::Kubernetes,
            steps::IMAGE,
        );
        let at = |part: &str| text.find(part).unwrap_or_else(|| panic!("{part} is not in {text}"));
        assert!(at("kubectl delete pod zk-1\n") < at("kubectl delete pod zk-2\n"));
        assert_eq!(text.matches("The way back").count(), 2);
        assert!(
            text.contains("kubectl patch statefulset zk --type=json --patch-file=oxkeeper.json"),
            "{text}"
        );
        let patch = &text[at("<<'END'\n") + 8..at("\nEND\n")];
        let patch: serde_json::Value = serde_json::from_str(patch).unwrap();
        assert_eq!(patch[0]["value"], steps::IMAGE);
    }
}
