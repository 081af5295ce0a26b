//! `oxkeeper migrate plan`: all steps with their commands, as Markdown.

use std::process::ExitCode;

use clap::Args;

use super::steps::{self, Member, Platform};
use crate::failure::Failure;
use crate::ops::{AskArgs, block_on, show};

const AFTER_HELP: &str = "\
The order is that of the moment: who leads may change until the end. Ask again then.

Examples:
  oxkeeper migrate plan --connect zk1:2181 --on systemd > plan.md
  oxkeeper migrate plan --connect zk-0.zk-hs:2181 --on kubernetes";

/// Write down how to replace each member, and the way back
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct PlanArgs {
    #[command(flatten)]
    ask: AskArgs,
    /// What runs the servers
    #[arg(long, value_enum, default_value = "systemd")]
    on: Platform,
    /// This release as your containers find it
    #[arg(long, default_value = steps::IMAGE)]
    image: String,
}

/// Runs it.
pub fn run(args: &PlanArgs) -> Result<ExitCode, Failure> {
    let source = args.ask.source()?;
    let ensemble = block_on(async { source.look(&source.find().await).await })?;
    if !ensemble.serves() {
        return Err(
            Failure::new("nobody serves at these addresses").hint("`oxkeeper status` tells why")
        );
    }
    let members = steps::order(&ensemble);
    match members.is_empty() {
        true => show::print("All members are Oxkeeper already.\n"),
        false => show::print(&text(&members, args.on, &args.image)),
    };
    Ok(ExitCode::SUCCESS)
}

fn text(members: &[Member], on: Platform, image: &str) -> String {
    let addresses: Vec<_> =
        members.iter().filter_map(|member| Some(member.address.as_ref()?.to_string())).collect();
    let verify = on.verify(&addresses.join(","), image);
    let block = |lines: Vec<String>| format!("\n```sh\n{}\n```\n", lines.join("\n"));
    let mut text = format!(
        "# From Apache ZooKeeper to Oxkeeper\n\n{}, one at a time. Each keeps its data directory, its configuration \
         and its id.\n\n## Before\n{}",
        show::counted(members.len(), "server"),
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

    #[test]
    fn each_member_has_its_step_and_its_way_back() {
        let member = |id: u32, role: &str| Member {
            name: format!("server {id}"),
            role: role.to_owned(),
            host: format!("zk-{id}.zk-hs"),
            address: None,
        };
        let text =
            text(&[member(1, "follower"), member(2, "leader")], Platform::Kubernetes, steps::IMAGE);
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
