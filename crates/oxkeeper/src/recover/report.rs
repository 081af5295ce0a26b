//! The findings and the outcome of `oxkeeper recover`, as text and as JSON.

use oxkeeper_admin::ensemble::Server;
use oxkeeper_admin::recover::{History, Members, Outcome, answers, is_in_quorum};
use oxkeeper_admin::text::server_list;
use oxkeeper_api::report::HexZxid;
use oxkeeper_cli_common::{Table, output, time};
use oxkeeper_proto::ServerId;
use serde::Serialize;

use super::backup::Comparison;

/// Everything that a run has found and done.
#[derive(Debug, Serialize)]
pub struct Recovery {
    /// The member on which the command runs, before the recovery.
    member: Member,
    /// When its last transaction was made.
    last_zxid_time: Option<String>,
    /// The other members, before the recovery.
    others: Vec<Member>,
    pub warnings: Vec<String>,
    /// How the backup compares with this member, if there is one and a recovery is needed.
    pub backup: Option<Comparison>,
    /// The copy that this run has kept.
    pub copy: Option<String>,
    /// The other members that are not known to serve with this one in the end.
    #[serde(skip)]
    missing: Vec<ServerId>,
    /// Whether this member's server is not running.
    #[serde(skip)]
    is_stopped: bool,
}

#[derive(Debug, Serialize)]
struct Member {
    id: Option<ServerId>,
    address: Option<String>,
    /// A mode of `srvr`, `damaged`, `not serving`, `stopped`, `no answer` or `address unknown`.
    state: String,
    ensemble_id: Option<String>,
    last_zxid: Option<HexZxid>,
    znodes: Option<u64>,
}

impl Member {
    fn of(server: &Server, ensemble_id: Option<&str>) -> Member {
        let is_damaged = server.report.as_ref().is_some_and(|it| it.damaged_file.is_some());
        let znodes = server.report.as_ref().map(|report| report.znodes).or(server.summary.znodes);
        let state = match server.mode() {
            Some(mode) => mode.name(),
            None if is_damaged => "damaged",
            None if answers(server) => "not serving",
            None if server.address.is_some() => "no answer",
            None => "address unknown",
        };
        Member {
            id: server.id,
            address: server.address.as_ref().map(ToString::to_string),
            state: state.to_owned(),
            ensemble_id: ensemble_id.map(str::to_owned),
            last_zxid: server.last_zxid().map(HexZxid),
            znodes: znodes.filter(|_| !is_damaged),
        }
    }

    fn cells(&self) -> Vec<String> {
        let is_empty = self.last_zxid.is_none() && self.znodes.is_some();
        let zxid = output::or_dash(self.last_zxid.map(|zxid| zxid.0));
        vec![
            output::or_dash(self.id),
            output::or_dash(self.address.as_ref()),
            self.state.clone(),
            output::or_dash(self.ensemble_id.as_ref()),
            if is_empty { "empty".to_owned() } else { zxid },
            output::or_dash(self.znodes.filter(|_| !is_empty)),
        ]
    }
}

impl Recovery {
    pub fn new(members: &Members) -> Recovery {
        let own_id = members.own_report().and_then(|report| report.ensemble_id.as_deref());
        let mut member = Member::of(&members.own, own_id);
        let is_stopped = !members.is_running && !answers(&members.own);
        if is_stopped {
            member.state = "stopped".to_owned();
        }
        let other = |server| Member::of(server, members.ensemble_of(server));
        let is_missing = |server: &&Server| !answers(server);
        Recovery {
            member,
            last_zxid_time: None,
            others: members.others.iter().map(other).collect(),
            warnings: Vec::new(),
            backup: None,
            copy: None,
            is_stopped,
            missing: members
                .others
                .iter()
                .filter(is_missing)
                .filter_map(|other| other.id)
                .collect(),
        }
    }

    /// Adds what is on this member's disk, which may be more than its server has applied.
    pub fn describe(&mut self, history: &History) {
        self.member.ensemble_id.clone_from(&history.ensemble_id);
        self.member.last_zxid = Some(HexZxid(history.last_zxid));
        self.member.znodes = history.znodes.or(self.member.znodes);
        self.last_zxid_time = history.last_time_ms.map(time::iso);
    }

    /// Notes which other members are not part of a quorum after the wait.
    pub fn note_missing(&mut self, after: &Members) {
        let is_missing = |server: &&Server| match after.own_is_in_quorum() {
            true => !is_in_quorum(server),
            false => !answers(server),
        };
        self.missing =
            after.others.iter().filter(is_missing).filter_map(|other| other.id).collect();
    }

    /// The text that the operator sees before the question.
    pub fn findings(&self) -> String {
        let Member { id, state, ensemble_id, last_zxid, znodes, .. } = &self.member;
        let time = self.last_zxid_time.as_ref().map(|time| format!(", written at {time}"));
        let header = ["ID", "ADDRESS", "STATE", "ENSEMBLE", ">LAST ZXID", ">ZNODES"];
        let mut text = format!(
            "This member is server {} ({state}).\n  ensemble id  {}\n  last zxid    {}{}\n  \
             znodes       {}\n\nThe other members:\n{}\n",
            output::or_dash(*id),
            ensemble_id.as_deref().unwrap_or("none"),
            output::or_dash(last_zxid.map(|zxid| zxid.0)),
            time.unwrap_or_default(),
            output::or_dash(*znodes),
            Table::new(&header, self.others.iter().map(Member::cells)).hosts("ADDRESS").text(),
        );
        for warning in &self.warnings {
            text += &format!("! {warning}\n");
        }
        text + &self.backup.as_ref().map(Comparison::advice).unwrap_or_default()
    }

    /// The last lines: the outcome, and the next steps.
    pub fn conclusion(&self, outcome: Outcome) -> String {
        let mut text = match outcome {
            Outcome::NotNeeded => {
                "This member's ensemble has a majority with its data, so no recovery is needed. \
                 Nothing was changed.\n"
            }
            Outcome::Requested => {
                "The recovery is requested. It completes automatically once this member and \
                 enough others for a majority are running.\nThe request expires after 24 hours.\n"
            }
            Outcome::NotTakenUp => {
                "The recovery is requested, but the running server has not picked up the \
                 request.\n"
            }
            Outcome::Dropped => {
                "NOT RECOVERED: the other members had elected a leader, so the server has dropped \
                 the request, and no epochs were skipped.\n"
            }
            Outcome::Recovered => "Recovered: the ensemble serves this member's data.\n",
        }
        .to_owned();
        let steps = self.next_steps(outcome);
        if !steps.is_empty() {
            text += "\nNext steps:\n";
        }
        for (number, step) in (1..).zip(steps) {
            text += &format!("  {number}. {step}\n");
        }
        text
    }

    fn next_steps(&self, outcome: Outcome) -> Vec<String> {
        let mut steps = Vec::new();
        match outcome {
            Outcome::NotNeeded if self.is_stopped => {
                return vec![
                    "Start this server as usual. If you are promoting a standby site, the others \
                     were started too early: see \"A recovery was dropped\" in the manual instead."
                        .to_owned(),
                ];
            }
            Outcome::NotNeeded => return steps,
            Outcome::Dropped => {
                return vec!["See \"A recovery was dropped\" in the manual.".to_owned()];
            }
            _ if self.is_stopped => steps.push(
                "Start this server first, and wait until it runs. If the others elect a leader \
                 without it, the request is dropped."
                    .to_owned(),
            ),
            _ => {}
        }
        if outcome == Outcome::NotTakenUp {
            steps.push(
                "Restart this server, with the same Oxkeeper release as this command.".to_owned(),
            );
        }
        if !self.missing.is_empty() {
            steps.push(format!(
                "Start {}{}. A member that has lost its data needs its zoo.cfg, and only `myid` in \
                 its dataDir.",
                server_list(&self.missing),
                if self.missing.len() > 1 { ", one at a time" } else { "" }
            ));
        }
        steps.push("Check with `oxkeeper status` that all members are serving.".to_owned());
        steps.push(
            "If the empty members had formed their own ensemble, restart the clients that were \
             connected to it."
                .to_owned(),
        );
        if let Some(copy) = &self.copy {
            steps.push(format!("When you have checked the data, delete the safety copy {copy}."));
        }
        steps
    }

    /// The whole result as one JSON object.
    pub fn json(&self, outcome: Outcome) -> String {
        #[derive(Serialize)]
        struct Whole<'a> {
            outcome: Outcome,
            #[serde(flatten)]
            recovery: &'a Recovery,
            next_steps: Vec<String>,
        }
        output::json(&Whole { outcome, recovery: self, next_steps: self.next_steps(outcome) })
    }
}
