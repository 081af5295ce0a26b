//! Reads the timelines of a backup while no ensemble serves.
//!
//! The command runs in a member's pod, which has the store's credentials, volume and network rules.
//! Without `pods/exec`, it runs in a short-lived copy of that pod.
//! It runs in the background, because a slow store must not outdate the observation.

use std::time::{Duration, Instant};

use oxkeeper_cli_common::NO_LOCATION;
use oxkeeper_operator_core::model::{Goal, Role, Timeline};
use oxkeeper_operator_core::render;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::observe::Pass;
use crate::command_pod;
use crate::error::{Error, Result};
use crate::exec::{exec, json_in};
use crate::objects::{Objects, items, text};

/// The time after which the command counts as failed.
const COMMAND_LIMIT: Duration = Duration::from_secs(120);
/// The time for which a pass waits for the command.
const PASS_LIMIT: Duration = Duration::from_secs(2);
/// The longest pause between two commands. The pause grows by a second with each.
const MAX_PAUSE_SECONDS: usize = 60;

/// The reading of one cluster's backup.
#[derive(Default)]
pub struct Listing {
    /// The revision of the spec, which covers the location of the backup.
    revision: String,
    running: JoinSet<Result<String>>,
    attempts: usize,
    last: Option<(Instant, Result<Vec<Timeline>, String>)>,
}

impl Listing {
    /// Adds the timelines to a pass whose members have been asked, if a decision depends on them.
    pub async fn observe(&mut self, objects: &Objects, goal: &Goal, pass: &mut Pass) {
        let mut answers = pass.seen.pods.iter().filter_map(|pod| pod.answer.as_ref().ok());
        let is_needed = goal.has_backup && answers.all(|answer| answer.role == Role::NotServing);
        if !is_needed || self.revision != goal.revision {
            *self = Listing { revision: goal.revision.clone(), ..Listing::default() };
        }
        // An outdated pod may read another location.
        let waiting: Vec<_> = (pass.seen.pods.iter().zip(&pass.members))
            .filter(|(pod, _)| pod.template.revision == goal.revision && !pod.is_deleting)
            .filter(|(pod, _)| pod.answer.as_ref().is_ok_and(|answer| answer.is_empty))
            .collect();
        let pause = Duration::from_secs(self.attempts.min(MAX_PAUSE_SECONDS) as u64);
        let is_due = self.last.as_ref().is_none_or(|(time, _)| pause <= time.elapsed());
        if is_needed && is_due && self.running.is_empty() && !waiting.is_empty() {
            // The pods take turns, so that one node without access to the store blocks nothing.
            let (seen, member) = waiting[self.attempts % waiting.len()];
            let command = render::listing_command(&pass.cluster);
            let (copy, policy) = render::listing_pod(&pass.cluster, &seen.template, &member.node);
            let (objects, pod) = (objects.clone(), member.name.clone());
            let container = text(&member.container["name"]).to_owned();
            self.running.spawn(async move {
                let command = Vec::from_iter(command.iter().map(String::as_str));
                match exec(&objects, &pod, &container, &command, COMMAND_LIMIT).await {
                    Err(Error::ExecForbidden) => {
                        command_pod::run(objects, copy, policy, COMMAND_LIMIT).await
                    }
                    result => result,
                }
            });
            self.attempts += 1;
        }
        if let Ok(Some(Ok(output))) = timeout(PASS_LIMIT, self.running.join_next()).await {
            self.last = Some((Instant::now(), interpret(output)));
        }
        pass.seen.timelines = self.last.as_ref().map(|(_, timelines)| timelines.clone());
    }
}

fn interpret(output: Result<String>) -> Result<Vec<Timeline>, String> {
    let listing = match output {
        Ok(output) => json_in(&output),
        // The volume of a folder is mounted, because the pod runs.
        Err(Error::Command { error_code: Some(code), .. }) if code == NO_LOCATION => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(error.to_string()),
    };
    let timelines =
        listing["timelines"].as_array().and_then(|it| it.iter().map(timeline).collect());
    timelines.ok_or_else(|| "The output of `oxkeeper backup list` is invalid or too long.".into())
}

fn timeline(listed: &Value) -> Option<Timeline> {
    let number = |key: &str| u32::try_from(listed[key].as_u64()?).ok();
    let end = items(&listed["ranges"]).last().and_then(|range| {
        let zxid = i64::from_str_radix(text(&range["to_zxid"]).strip_prefix("0x")?, 16).ok()?;
        Some((zxid, text(&range["to"]).to_owned()))
    });
    Some(Timeline {
        number: number("timeline")?,
        ensemble_id: listed["ensemble_id"].as_str().map(str::to_owned),
        forked_from: number("forked_from"),
        end,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_list_or_a_missing_location_counts_as_no_backup() {
        let failed = |output: &str| {
            let (command, pod) = Default::default();
            let (error_code, output) = (crate::exec::error_code(output), output.to_owned());
            interpret(Err(Error::Command { command, pod, code: 1, output, error_code }))
        };
        assert_eq!(failed("{\n\"error_code\": \"no-location\"\n}\nerror: any words"), Ok(vec![]));
        assert!(failed(r#"{"error_code": "another"}"#).is_err());
        assert_eq!(interpret(Ok(r#"{"timelines": []}"#.into())), Ok(vec![]));
        assert_eq!(interpret(Ok("warning: a\n{\n\"timelines\": []\n}\nb".into())), Ok(vec![]));
        let answered =
            |status| failed(&format!("cannot list b: the answer was HTTP status {status}."));
        assert!(answered("404. The bucket does not exist").is_err());
        assert!(answered("403 (AccessDenied)").is_err());
        assert!(interpret(Err(Error::ExecForbidden)).is_err());
        for output in ["", "{}", r#"{"timelines": [{"timeline": 1"#, r#"{"timelines": [{}]}"#] {
            assert!(interpret(Ok(output.into())).is_err(), "{output}");
        }
    }
}
