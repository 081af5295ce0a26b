//! The status of an ensemble: one row for each member, and the problems that were found.

use oxkeeper_api::report::SetAside;
use serde::Serialize;

use crate::answers::Mode;
use crate::backup::{self, Backup};
use crate::diagnosis::{diagnose, ensembles, fsync_p99, guard};
use crate::ensemble::{Ensemble, Server, State, lag, unknown_addresses, voters_in};
use crate::health::{Availability, Health, any_serves};
use crate::problem::{Kind, Problem};
use crate::situation::Situation;
use crate::text::server_list;

/// The status of an ensemble. Its fields are keys of `oxkeeper status -o json`.
#[derive(Debug, Serialize)]
pub struct Status {
    /// Whether a server was found that is standalone or reports a quorum.
    pub serves: bool,
    /// How many more failures the ensemble survives, as a sentence; `None` if that is unknown.
    pub margin: Option<String>,
    /// The id that the members share; none if they have no id or belong to several ensembles.
    pub ensemble_id: Option<String>,
    /// One row for each server.
    pub servers: Vec<Row>,
    /// The servers that follow the leader without being members. They are not in `servers`.
    pub non_members: Vec<Row>,
    /// Everything that an operator should act on now.
    pub problems: Vec<Problem>,
    /// The findings that are over or not urgent. They are apart, because scripts wait for
    /// `problems` to be empty.
    pub warnings: Vec<Problem>,
    /// Notes that are not problems, such as how to get the values that are missing.
    pub hints: Vec<String>,
    /// Whether a standalone server was found.
    #[serde(skip)]
    pub is_standalone: bool,
}

/// A [`Status`] together with its conclusion. This is the output of `oxkeeper status -o json`.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Overview {
    /// Whether the ensemble is serving.
    #[serde(flatten)]
    pub health: Health,
    /// The state of the whole ensemble that needs an operator, if there is one.
    pub situation: Option<Kind>,
    /// The servers and their problems.
    #[serde(flatten)]
    pub status: Status,
    /// The continuous backup; `None` if no member reports one.
    pub backup: Option<Backup>,
}

impl Overview {
    /// Summarizes and diagnoses an inspected ensemble.
    pub fn of(ensemble: &Ensemble) -> Overview {
        let health = Health::of(ensemble.config.as_ref(), &ensemble.servers);
        let situation =
            Situation::of(ensemble.config.as_ref(), &ensemble.servers).map(|it| it.kind);
        Overview { health, situation, status: Status::of(ensemble), backup: Backup::of(ensemble) }
    }
}

/// The status of one server. A field is `None` if the server does not report it.
#[derive(Debug, Serialize)]
pub struct Row {
    /// Its `myid`.
    pub id: Option<i64>,
    /// Its client address.
    pub address: Option<String>,
    /// `leader`, `follower`, `observer`, `standalone`, `read-only`, `not serving`, `no answer`.
    pub role: String,
    /// The same for the table, where it may also be `non-voting`, `bad certificate` or `TLS error`.
    #[serde(skip)]
    pub role_for_table: String,
    /// The epoch of its last transaction.
    pub epoch: Option<u32>,
    /// Its last transaction, in hexadecimal.
    pub zxid: Option<String>,
    /// The number of transactions by which it is behind the leader.
    pub lag: Option<u64>,
    /// The number of client connections.
    pub clients: Option<u64>,
    /// The number of watches.
    pub watches: Option<u64>,
    /// The number of znodes.
    pub znodes: Option<u64>,
    /// The 99th percentile of the fsync time.
    pub fsync_p99_ms: Option<f64>,
    /// The longest fsync time.
    pub fsync_max_ms: Option<f64>,
    /// Its resident memory, or the used part of its Java heap.
    pub memory_bytes: Option<u64>,
    /// Its release.
    pub version: Option<String>,
    /// The ensemble that it belongs to.
    pub ensemble_id: Option<String>,
    /// Whether a recovery from this member's data is in progress.
    pub recovering: bool,
    /// Histories that this member has replaced and kept.
    pub set_aside: Vec<SetAside>,
}

impl Status {
    /// Returns the problems, followed by the warnings.
    pub fn findings(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().chain(&self.warnings)
    }

    /// Summarizes and diagnoses an inspected ensemble.
    pub fn of(ensemble: &Ensemble) -> Status {
        let of_backup = Backup::of(ensemble).map(|backup| backup.problems()).unwrap_or_default();
        let (problems, warnings) =
            diagnose(ensemble).into_iter().chain(of_backup).partition(Problem::is_urgent);
        let servers = &ensemble.servers;
        let config = ensemble.config.as_ref();
        let config =
            config.filter(|config| voters_in(config, servers, &[State::Unknown]).is_empty());
        let ids: Vec<_> = ensembles(ensemble).into_keys().collect();
        Status {
            serves: any_serves(servers),
            ensemble_id: ids.first().filter(|_| ids.len() == 1).map(|id| (*id).to_owned()),
            margin: config.map(|config| Health::of(Some(config), servers).summary),
            servers: (servers.iter().filter(|server| !server.is_non_member))
                .map(|server| Row::of(server, ensemble.leader()))
                .collect(),
            non_members: non_member_rows(ensemble),
            problems,
            warnings,
            hints: hints(ensemble),
            is_standalone: ensemble
                .servers
                .iter()
                .any(|server| server.mode() == Some(Mode::Standalone)),
        }
    }
}

/// Returns a row for each non-member. Unless it was named, only its id is known.
fn non_member_rows(ensemble: &Ensemble) -> Vec<Row> {
    let row = |id| {
        let unnamed = Server { id: Some(id), is_non_member: true, ..Server::default() };
        let server = ensemble.servers.iter().find(|it| it.id == Some(id)).unwrap_or(&unnamed);
        let row = Row::of(server, ensemble.leader());
        server.is_non_member.then(|| Row { role_for_table: "non-voting".to_owned(), ..row })
    };
    ensemble.non_members().into_iter().filter_map(row).collect()
}

fn hints(ensemble: &Ensemble) -> Vec<String> {
    let mut hints = Vec::new();
    hints.extend(regaining_the_quorum(ensemble));
    hints.extend(expiry_delay(ensemble));
    hints.extend(guard::hints(&ensemble.servers));
    hints.extend(backup::several_uploaders(ensemble));
    hints.extend(backup::hint(ensemble));
    hints.extend(unknown_addresses(&ensemble.servers));
    let non_members = Vec::from_iter(ensemble.non_members());
    if !non_members.is_empty() {
        hints.push(format!(
            "The member list does not include {}. Add a new server with `oxkeeper members add`, \
             and stop a removed one.",
            server_list(&non_members)
        ));
    }
    let is_member = |server: &Server| server.serves() && server.mode() != Some(Mode::Standalone);
    if ensemble.config.is_none() && ensemble.servers.iter().any(is_member) {
        hints.push(
            "To see all members, add conf to 4lw.commands.whitelist, or pass credentials (--auth, \
             --jaas) that may read /zookeeper/config."
                .to_owned(),
        );
    }
    if ensemble.servers.iter().any(|server| server.serves() && server.metrics.is_empty()) {
        hints.push(
            "To see WATCHES and FSYNC, add mntr to 4lw.commands.whitelist, enable the \
             AdminServer (use --admin if its port is not 8080), or, for Oxkeeper, pass the super \
             user's --auth."
                .to_owned(),
        );
    }
    hints
}

/// Explains why the locks of dead clients are not freed yet.
fn expiry_delay(ensemble: &Ensemble) -> Option<String> {
    let delay_ms = ensemble.servers.iter().filter_map(|it| it.reported().expiry_delay_ms).max()?;
    Some(format!(
        "Session expiry is delayed for another {} s, because the previous leader went silent and \
         may still have clients. The locks of dead clients stay that much longer. No action is needed.",
        delay_ms.div_ceil(1000)
    ))
}

/// Gives the next step for an ensemble without a quorum whose cause is not known.
fn regaining_the_quorum(Ensemble { config, servers }: &Ensemble) -> Option<String> {
    let is_lost = Health::of(config.as_ref(), servers).availability == Availability::NotServing;
    let recovery = match servers.iter().any(|server| server.reported().has_history()) {
        true => {
            "Only if the disks of a majority are gone, run `oxkeeper recover` on a remaining \
             member first. "
        }
        false => "",
    };
    (is_lost && servers.len() > 1 && Situation::of(config.as_ref(), servers).is_none()).then(|| {
        format!(
            "Start the members that are down, and run `oxkeeper check` on the hosts of the others. \
             {recovery}See \"No quorum\" in the manual."
        )
    })
}

impl Row {
    fn of(server: &Server, leader: Option<&Server>) -> Row {
        let (summary, metrics) = (&server.summary, &server.metrics);
        let role = server.role();
        let report = server.report.clone().unwrap_or_default();
        // A member without a quorum answers `srvr` with no figures, but reports what it has.
        let zxid = summary.zxid.or(report.zxid.map(|zxid| zxid.0));
        Row {
            id: server.id,
            address: server.address.as_ref().map(ToString::to_string),
            role: role.to_owned(),
            role_for_table: server.role_for_table().to_owned(),
            epoch: zxid.map(|zxid| zxid.epoch()),
            zxid: zxid.map(|zxid| zxid.to_string()),
            lag: lag(server, leader)
                .filter(|_| matches!(server.mode(), Some(Mode::Follower | Mode::Observer))),
            clients: summary.clients,
            watches: metrics.count("watch_count"),
            znodes: summary.znodes.or(server.report.as_ref().map(|report| report.znodes)),
            fsync_p99_ms: fsync_p99(server),
            fsync_max_ms: metrics
                .seen("fsynctime")
                .filter(|seen| *seen > 0)
                .and_then(|_| metrics.number("max_fsynctime")),
            memory_bytes: server.memory,
            version: summary.version.clone(),
            ensemble_id: report.ensemble_id,
            recovering: report.recovering,
            set_aside: report.set_aside,
        }
    }
}
