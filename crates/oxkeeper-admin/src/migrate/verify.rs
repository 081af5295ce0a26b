//! Checks after a step of a migration that all members serve, are up to date and hold the same
//! data.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_client::{Client, ConnectString, Settings};
use oxkeeper_common::bounded;
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::compare::{self, Compared, Depth, Hasher, Side};
use oxkeeper_live_tree::link::Remote;
use oxkeeper_proto::Zxid;
use serde::{Deserialize, Serialize};

use super::readiness::{member_findings, unknown_members, unread_membership, why_none_serves};
use crate::answers::SessionId;
use crate::diagnosis::diagnose;
use crate::ensemble::{DIGESTS, Ensemble, Inspector, Server, Unreachable, lag};
use crate::join_all;
use crate::problem::Problem;
use crate::tracker::Tracker;
use crate::{Error, Finding};

/// How often an unread list of members is requested again. Behind a load balancer, the request may
/// have reached a member that is still starting, and the next one a member that serves.
const MEMBERSHIP_RETRIES: usize = 10;

/// Options of [`verify`].
#[derive(Clone, Debug)]
pub struct Options {
    /// How long to wait for all members to serve.
    pub wait: Duration,
    /// Reads all znodes even if the digests of the members could be compared.
    pub walk: bool,
    /// The file that keeps the sessions of one run, so that the next can tell which have ended.
    pub sessions: Option<PathBuf>,
}

/// Waits until all members serve, and compares their data. `progress` gets a description of the
/// current work whenever it changes.
///
/// # Errors
///
/// Fails only if the file of sessions cannot be read or written.
pub async fn verify(
    inspector: &Arc<Inspector>,
    options: &Options,
    progress: &(dyn Fn(&str) + Sync),
) -> Result<Vec<Finding>, Error> {
    let ensemble = settled(inspector, options.wait, progress).await;
    let unknown = unknown_members(&ensemble);
    let is_complete = unknown.is_none();
    let mut found = vec![unknown.unwrap_or_else(|| members(&ensemble))];
    found.extend(unread_membership(&ensemble));
    found.extend(member_findings(&ensemble, "fix this before you replace another member"));
    if !ensemble.serves() || !is_complete {
        return Ok(found);
    }
    found.extend(behind(&ensemble));
    // The sessions are listed before the comparison opens its own.
    if let Some(file) = &options.sessions {
        progress("Listing the sessions");
        found.push(sessions(inspector, &ensemble, file).await?);
    }
    progress("Comparing the data of the members");
    let by_digest = if options.walk { None } else { same_digest(inspector, &ensemble).await };
    found.extend(match by_digest {
        Some(finding) => vec![finding],
        None => walk(inspector, &ensemble).await,
    });
    Ok(found)
}

/// Queries the members until nothing is wrong with them, for at most `wait`.
async fn settled(
    inspector: &Arc<Inspector>,
    wait: Duration,
    progress: &(dyn Fn(&str) + Sync),
) -> Ensemble {
    let start = Instant::now();
    loop {
        let mut ensemble = inspector.look(&inspector.find().await).await;
        for _ in 0..MEMBERSHIP_RETRIES {
            if unread_membership(&ensemble).is_some() && start.elapsed() < wait {
                ensemble = inspector.look(&inspector.find().await).await;
            }
        }
        Tracker::once(inspector, &mut ensemble).await;
        let fault = diagnose(&ensemble).into_iter().find(Problem::blocks_restarts);
        if (ensemble.servers.iter().any(Server::is_working) && fault.is_none())
            || wait <= start.elapsed()
        {
            return ensemble;
        }
        if let Some(fault) = fault {
            progress(&format!("Waiting up to {wait:?} for {fault}"));
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn members(ensemble: &Ensemble) -> Finding {
    if !ensemble.serves() && ensemble.leader().is_some() {
        let remedy = "list the client addresses of all members in --connect";
        return Finding::problem("members", why_none_serves(ensemble), remedy);
    }
    let serving: Vec<_> = ensemble.servers.iter().filter(|server| server.is_working()).collect();
    let (count, ours) =
        (serving.len(), serving.iter().copied().filter(|server| server.is_ours()).count());
    let all = ensemble.servers.len();
    let leader = ensemble.leader().filter(|leader| leader.leads());
    let leader = leader.map(|leader| format!("; {} is the leader", leader.name()));
    let what =
        format!("{count} of {all} serve, {ours} of them Oxkeeper{}", leader.unwrap_or_default());
    // Only a refused connection proves that a member is down.
    let is_unknown = |server: &&Server| {
        server.unreachable.as_ref().is_some_and(|reason| !matches!(reason, Unreachable::Refused))
    };
    let unknown = ensemble.servers.iter().filter(is_unknown).count();
    if unknown > 0 {
        let what = format!("{unknown} of {all} could not be queried, so their state is unknown");
        return Finding::problem("members", what, "the findings below say why");
    }
    let remedy = "read the logs of the members that do not serve. If one is still loading or \
                  synchronizing, run this again with a longer --wait";
    match count == all {
        true => Finding::ok("members", what),
        false => Finding::problem("members", what, remedy),
    }
}

/// Reports the largest lag. `None` if no leader has answered.
fn behind(ensemble: &Ensemble) -> Option<Finding> {
    let leader = ensemble.leader();
    let zxid = leader?.summary.zxid?;
    let most = ensemble.servers.iter().filter_map(|server| lag(server, leader)).max().unwrap_or(0);
    let what = match most {
        0 => format!("all serving members have reached {zxid}"),
        most => format!(
            "the leader was at {zxid}, and the slowest member {} behind",
            plain_count(most as usize, "transaction")
        ),
    };
    Some(Finding::ok("zxid", what))
}

/// Compares the digests at the newest zxid that all members report. `None` if there is none.
async fn same_digest(inspector: &Arc<Inspector>, ensemble: &Ensemble) -> Option<Finding> {
    // A digest covers one zxid. For later transactions, each member must report no mismatch.
    let agrees = |server: &Server| server.metrics.count("digest_mismatches_count") == Some(0);
    if !ensemble.servers.iter().all(agrees) {
        return None;
    }
    let told = inspector.ask_all(&ensemble.servers, &DIGESTS).await;
    let told: Vec<BTreeMap<Zxid, i64>> = told.into_iter().collect::<Result<_, _>>().ok()?;
    let (first, others) = told.split_first()?;
    let is_common = |zxid: &&Zxid| others.iter().all(|other| other.contains_key(zxid));
    let last = first.keys().rev().find(is_common)?;
    let differ = |digests: &BTreeMap<Zxid, i64>| digests[last] != first[last];
    let other = others.iter().zip(&ensemble.servers[1..]).find(|(digests, _)| differ(digests));
    Some(match other {
        None => {
            let what = format!(
                "the digests of all members are equal at {last}, and none has reported a mismatch"
            );
            Finding::ok("data", what)
        }
        Some((_, server)) => Finding::problem(
            "data",
            format!(
                "{} and {} have different digests at {last}",
                ensemble.servers[0].name(),
                server.name()
            ),
            "do not continue. Run this again with --walk to see which znodes differ",
        ),
    })
}

/// Reads everything that the ACLs allow from each member.
async fn walk(inspector: &Arc<Inspector>, ensemble: &Ensemble) -> Vec<Finding> {
    let servers: Vec<&Server> = ensemble.servers.iter().filter(|server| server.serves()).collect();
    let open = |server: &Server| {
        let settings = Settings {
            connect: ConnectString {
                servers: server.address.iter().cloned().collect(),
                chroot: String::new(),
            },
            session_timeout: Duration::from_secs(30),
            read_only: false,
            access: inspector.access.clone(),
            resume: None,
        };
        async move { Client::connect(settings).await }
    };
    let clients = join_all(servers.iter().map(|server| open(server))).await;
    let clients: Result<Vec<Client>, _> = clients.into_iter().collect();
    let compared = match &clients {
        Ok(clients) => {
            let side = |client| Side::Live(Remote { client, chroot: String::new() });
            let sides: Vec<_> = clients.iter().cloned().map(side).collect();
            compare::compare(&sides, &Hasher::new(Depth::Exact)).await
        }
        Err(error) => Err(error.clone()),
    };
    for client in clients.iter().flatten() {
        client.close().await;
    }
    let names: Vec<_> = servers.iter().map(|server| server.name()).collect();
    match compared {
        Ok(compared) => {
            let mut finding = judge(&compared, &names);
            if compared.differences.is_empty()
                && ensemble.servers.iter().any(Server::leads_without_clients)
            {
                finding.what += "; the leader was not read, because it has leaderServes=no";
            }
            [finding].into_iter().chain(unreadable(&compared)).collect()
        }
        Err(error) => vec![Finding::warning(
            "data",
            format!("the data could not be compared: {error}"),
            "run this again. It needs a session with each member, so pass --auth, --jaas or the \
             TLS flags if the servers require them",
        )],
    }
}

fn unreadable(compared: &Compared) -> Option<Finding> {
    let what = format!(
        "the data and the children of {} were not compared, because of ACLs. The first is {}",
        plain_count(compared.hidden, "znode"),
        compared.first_hidden.as_ref()?.escape_debug()
    );
    let remedy = "this is no sign of a fault. To compare everything, pass the super user's --auth";
    Some(Finding::warning("data", what, remedy))
}

fn judge(compared: &Compared, names: &[String]) -> Finding {
    /// Paths that are named.
    const SHOWN: usize = 10;
    let mut what = format!(
        "{} read from each serving member",
        plain_count(compared.znodes - compared.hidden, "znode")
    );
    if !compared.busy.is_empty() {
        what += &format!("; {} changed too fast to be compared", compared.busy.len());
    }
    if compared.differences.is_empty() {
        let verdict = if compared.znodes == compared.hidden { "" } else { ": all are equal" };
        return Finding::ok("data", what + verdict);
    }
    what += &format!(": {} differ", compared.differences.len());
    for difference in compared.differences.iter().take(SHOWN) {
        let missing: Vec<_> = names
            .iter()
            .zip(&difference.there)
            .filter(|(_, there)| !**there)
            .map(|(name, _)| name.as_str())
            .collect();
        let how = match missing.is_empty() {
            true => "differs in its data or stat".to_owned(),
            false => format!("is missing on {}", missing.join(", ")),
        };
        what += &format!("\n{:19}{} {how}", "", difference.path.escape_debug());
    }
    Finding::problem(
        "data",
        what,
        "do not continue. Keep a copy of the data directories of all members, and roll back the \
         member that you replaced last",
    )
}

/// What is kept between two runs.
#[derive(Debug, Default, Serialize, Deserialize)]
struct SavedSessions {
    sessions: BTreeSet<SessionId>,
}

async fn sessions(
    inspector: &Arc<Inspector>,
    ensemble: &Ensemble,
    file: &Path,
) -> Result<Finding, Error> {
    const OF: &str = "sessions";
    let failed = |error: &dyn std::fmt::Display| {
        Error::invalid(format!("cannot use {} for --sessions: {error}", file.display())).hint(
            "Name a writable file that does not exist yet, or one that an earlier run has written.",
        )
    };
    let before: Option<SavedSessions> = match bounded::read_up_to(file, bounded::TABLE) {
        Ok(bytes) => Some(serde_json::from_slice(&bytes).map_err(|error| failed(&error))?),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => return Err(failed(&error)),
    };
    let Some(now) = crate::sessions::open_sessions(inspector, &ensemble.servers).await else {
        return Ok(Finding::warning(
            OF,
            "sessions were not checked, because no member lists them",
            "add dump to 4lw.commands.whitelist, name an AdminServer with --admin, or leave out \
             --sessions",
        ));
    };
    let text =
        serde_json::to_vec(&SavedSessions { sessions: now.clone() }).expect("these are numbers");
    fs::write(file, text).map_err(|error| failed(&error))?;
    let Some(before) = before else {
        let what = format!(
            "{} recorded in {} for the next run",
            plain_count(now.len(), "session"),
            file.display()
        );
        return Ok(Finding::ok(OF, what));
    };
    let gone: Vec<_> = before.sessions.difference(&now).collect();
    let kept = before.sessions.len() - gone.len();
    let what = format!(
        "{kept} of {} from the last run still open",
        plain_count(before.sessions.len(), "session")
    );
    if gone.is_empty() {
        return Ok(Finding::ok(OF, what));
    }
    let shown: Vec<_> = gone.iter().take(5).map(|id| format!("{id:#x}")).collect();
    Ok(Finding::warning(
        OF,
        format!("{what}; ended: {}{}", shown.join(", "), if gone.len() > 5 { ", …" } else { "" }),
        "this is harmless if those clients have exited. Otherwise their sessions expired: check \
         their logs and session timeouts",
    ))
}
