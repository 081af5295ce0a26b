//! The plan of a migration: all commands in their order, as a value and as Markdown.

use oxkeeper_host::units::plain_count;
use serde::Serialize;

use super::expectation::Expectation;
use super::steps::{Member, Platform};
use super::systemd::Service;

/// How the servers are run, and how they are reached.
#[derive(Clone, Debug)]
pub struct Deployment {
    /// The system that runs the servers.
    pub platform: Platform,
    /// The Oxkeeper image, for Docker and Kubernetes.
    pub image: String,
    /// The unit and the configuration file, for systemd.
    pub service: Service,
    /// The value of `--connect` for `migrate verify`, followed by any other flags, as shell words.
    pub connect: String,
}

/// A whole migration. Its fields are the keys of `oxkeeper migrate plan -o json`. A list of
/// commands holds the lines of a shell script.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Plan {
    /// The assumptions that the operator must check first.
    pub notes: Vec<String>,
    /// The commands to run before the first member.
    pub before: Vec<String>,
    /// One step for each member that does not run Oxkeeper yet.
    pub steps: Vec<Step>,
    /// The commands to run after the last member.
    pub after: Vec<String>,
    /// The command to run before the first step.
    pub verify: String,
}

/// The replacement of one member.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Step {
    /// The name of the member, such as `server 3`.
    pub name: String,
    /// Its host, Compose service or pod.
    pub host: String,
    /// Its role when the plan was made.
    pub role: String,
    /// The commands that make it run Oxkeeper.
    pub replace: Vec<String>,
    /// The commands that make it run Apache ZooKeeper again.
    pub roll_back: Vec<String>,
    /// The command to run after `replace`.
    pub verify_replace: String,
    /// The command to run after `roll_back`.
    pub verify_roll_back: String,
}

/// Returns all steps for `members` as Markdown, with the default unit and configuration file.
pub fn markdown(members: &[Member], on: Platform, image: &str) -> String {
    let addresses: Vec<_> =
        members.iter().filter_map(|member| Some(member.address.as_ref()?.to_string())).collect();
    let deployment = Deployment {
        platform: on,
        image: image.to_owned(),
        service: Service::default(),
        connect: addresses.join(","),
    };
    Plan::new(members, &deployment).markdown()
}

impl Plan {
    /// Plans the replacement of `members`, in their order.
    pub fn new(members: &[Member], deployment: &Deployment) -> Plan {
        let Deployment { platform, image, service, connect } = deployment;
        let verify = platform.verify(connect, image);
        if members.is_empty() {
            return Plan { verify, ..Plan::default() };
        }
        let step = |member: &Member| {
            let (replace, roll_back) = match platform {
                Platform::Systemd => (service.replace(member), service.roll_back(member)),
                _ => (platform.replace(member, image, None), platform.back(member)),
            };
            let Member { name, host, role, .. } = member.clone();
            let [verify_replace, verify_roll_back] = [true, false].map(|is_oxkeeper| {
                format!("{verify} --expect {}", Expectation { member: member.id(), is_oxkeeper })
            });
            Step { name, host, role, replace, roll_back, verify_replace, verify_roll_back }
        };
        Plan {
            notes: notes(members, deployment),
            before: platform.prepare(members, image),
            steps: members.iter().map(step).collect(),
            after: platform.finish(members),
            verify,
        }
    }

    /// Formats the plan as a Markdown document.
    pub fn markdown(&self) -> String {
        let verified = |lines: &[String], verify: &str| {
            format!("\n```sh\n{}\n{verify}\n```\n", lines.join("\n"))
        };
        let mut text = format!(
            "# Migrating from Apache ZooKeeper to Oxkeeper\n\nThis plan replaces {}, one at a \
             time. Each keeps its data directory, its configuration and its id.\n\n## Before you \
             start\n\n",
            plain_count(self.steps.len(), "server"),
        );
        text += "- Take a backup. See \"Copying the data files\" in the manual.\n";
        text += "- Run `oxkeeper migrate check` on the configuration file of each member.\n";
        for note in &self.notes {
            text += &format!("- {note}\n");
        }
        text += &verified(&self.before, &self.verify);
        for (number, step) in (1..).zip(&self.steps) {
            text += &format!("\n## {number}. {}: {}, {}\n", step.name, step.host, step.role);
            text += &verified(&step.replace, &step.verify_replace);
            text += "\nContinue only if the last line is `all is well`, or if you accept each \
                     warning. To roll this server back, now or later:\n";
            text += &verified(&step.roll_back, &step.verify_roll_back);
        }
        if !self.after.is_empty() {
            text +=
                &format!("\n## After the last server\n\n```sh\n{}\n```\n", self.after.join("\n"));
        }
        text
    }
}

fn notes(members: &[Member], deployment: &Deployment) -> Vec<String> {
    let mut notes = Vec::new();
    if let [Member { role, .. }] = members
        && role == "standalone"
    {
        notes.push(
            "This is a standalone server, so it is unavailable while it restarts.".to_owned(),
        );
    }
    if deployment.platform == Platform::Kubernetes {
        notes.push(
            "A new pod is ready without a quorum, so `migrate verify` is the gate of each step. A \
             readiness probe that needs a quorum works only with `podManagementPolicy: Parallel` \
             and with `publishNotReadyAddresses: true` in the headless Service."
                .to_owned(),
        );
    }
    if deployment.platform != Platform::Systemd {
        return notes;
    }
    let Service { unit, config } = &deployment.service;
    notes.push(format!(
        "The commands are for the systemd unit `{unit}` and the file `{}`. If yours differ, run \
         `oxkeeper migrate plan` with --unit and --config.",
        config.display()
    ));
    notes.push(
        "Oxkeeper runs as the unit's `User=`, or as `zookeeper` if the unit comes from an init \
         script, or else as root. If that is not ZooKeeper's user, set `User=` in the drop-in file."
            .to_owned(),
    );
    let shares_host =
        |member: &Member| members.iter().filter(|other| other.host == member.host).count() > 1;
    if members.iter().any(shares_host) && !deployment.service.is_per_member() {
        notes.push(
            "Several members share a host, and each needs its own unit and file. Write {id} for \
             the server id, as in `oxkeeper migrate plan --unit 'zookeeper@{id}' --config \
             '/etc/zookeeper/{id}/zoo.cfg'`."
                .to_owned(),
        );
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migrate::steps;

    #[test]
    fn each_member_has_its_step_and_its_rollback() {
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
        assert!(at(" --expect 1=oxkeeper\n") < at(" --expect 1=apache\n"));
        assert_eq!(text.matches("To roll this server back").count(), 2);
        assert!(
            text.contains("kubectl patch statefulset zk --type=json --patch-file=oxkeeper.json"),
            "{text}"
        );
        let patch = &text[at("<<'END'\n") + 8..at("\nEND\n")];
        let patch: serde_json::Value = serde_json::from_str(patch).unwrap();
        assert_eq!(patch[0]["value"], steps::IMAGE);
        let mut changes = patch.as_array().unwrap().iter();
        let readiness = changes.find(|it| it["path"].as_str().unwrap().ends_with("readinessProbe"));
        assert_eq!(readiness.unwrap()["value"]["tcpSocket"]["port"], 2181);
    }
}
