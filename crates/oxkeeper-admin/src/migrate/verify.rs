//! Checks after a step of a migration that all members serve, are up to date and hold the same
//! data.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_client::{Client, ConnectString, Settings};
use oxkeeper_proto::Zxid;
use serde::{Deserialize, Serialize};

use super::trees::{self, Compared, Depth, Printer, Side};
use crate::answers::SessionId;
use crate::diagnosis::{diagnose, lag};
use crate::ensemble::{DIGESTS, DUMP, Ensemble, Inspector, Server};
use crate::tasks::join_all;
use crate::{Error, Finding, text};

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

/// Waits until all members serve, and compares their data.
///
/// # Errors
///
/// Fails only if the file of sessions cannot be read or written.
pub async fn verify(inspector: &Arc<Inspector>, options: &Options) -> Result<Vec<Finding>, Error> {
    let ensemble = settled(inspector, options.wait).await;
    let mut found = vec![members(&ensemble)];
    for (whose, what) in diagnose(&ensemble) {
        let remedy = "do not go on with the next member before this is mended";
        found.push(Finding::problem("members", format!("{whose}: {what}"), remedy));
    }
    if !ensemble.serves() {
        return Ok(found);
    }
    found.push(behind(&ensemble));
    // Before there are any of ours.
    if let Some(file) = &options.sessions {
        found.push(sessions(inspector, &ensemble, file).await?);
    }
    found.push(match same_digest(inspector, &ensemble).await.filter(|_| !options.walk) {
        Some(finding) => finding,
        None => walk(inspector, &ensemble).await,
    });
    Ok(found)
}

/// Looks until nothing is wrong, or the time is over.
async fn settled(inspector: &Arc<Inspector>, wait: Duration) -> Ensemble {
    let start = Instant::now();
    loop {
        let ensemble = inspector.look(&inspector.find().await).await;
        if (ensemble.serves() && diagnose(&ensemble).is_empty()) || wait <= start.elapsed() {
            return ensemble;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn members(ensemble: &Ensemble) -> Finding {
    let serving: Vec<_> = ensemble.servers.iter().filter(|server| server.serves()).collect();
    let (count, ours) =
        (serving.len(), serving.iter().copied().filter(|server| server.is_ours()).count());
    let all = ensemble.servers.len();
    let leader = ensemble.leader().map_or("nobody".to_owned(), Server::name);
    let what = format!("{count} of {all} serve, {ours} of them Oxkeeper; {leader} leads");
    match count == all {
        true => Finding::ok("members", what),
        false => Finding::problem("members", what, "wait for the others, or look into their logs"),
    }
}

fn behind(ensemble: &Ensemble) -> Finding {
    let leader = ensemble.leader();
    let zxid = leader.and_then(|leader| leader.summary.zxid).unwrap_or(Zxid::ZERO);
    let most = ensemble.servers.iter().filter_map(|server| lag(server, leader)).max().unwrap_or(0);
    let what = match most {
        0 => format!("all members are at {zxid} or later"),
        most => format!("the leader was at {zxid}, the last member {most} transactions behind it"),
    };
    Finding::ok("zxid", what)
}

/// Are the digests of all members equal at the newest point that all tell of? None: they tell of none in common.
async fn same_digest(inspector: &Arc<Inspector>, ensemble: &Ensemble) -> Option<Finding> {
    // Digests are of some moment; of what came later each server has to say that nothing differed.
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
                "the digests of all members are equal at {last}, and no transaction differed since"
            );
            Finding::ok("data", what)
        }
        Some((_, server)) => Finding::problem(
            "data",
            format!(
                "{} and {} have other digests at {last}",
                ensemble.servers[0].name(),
                server.name()
            ),
            "run this with --walk to see which znodes differ, and do not go on",
        ),
    })
}

/// Reads everything from each member.
async fn walk(inspector: &Arc<Inspector>, ensemble: &Ensemble) -> Finding {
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
            let sides: Vec<_> = clients.iter().cloned().map(Side::Live).collect();
            trees::compare(&sides, &Printer::new(Depth::Exact)).await
        }
        Err(error) => Err(error.clone()),
    };
    for client in clients.iter().flatten() {
        client.close().await;
    }
    let names: Vec<_> = servers.iter().map(|server| server.name()).collect();
    match compared {
        Ok(compared) => judge(&compared, &names),
        Err(error) => Finding::problem(
            "data",
            format!("could not be compared: {error}"),
            "run this again; a session must be possible with each member (--auth, --tls, …)",
        ),
    }
}

fn judge(compared: &Compared, names: &[String]) -> Finding {
    /// Paths that are named.
    const SHOWN: usize = 10;
    let mut what = format!("{} read from each member", text::counted(compared.znodes, "znode"));
    if compared.hidden > 0 {
        what +=
            &format!(", {} of them without their data, which --auth would show", compared.hidden);
    }
    if !compared.busy.is_empty() {
        what += &format!("; {} changed too fast to be compared", compared.busy.len());
    }
    if compared.differences.is_empty() {
        return Finding::ok("data", what + ": all are equal");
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
            true => "has other data or another stat".to_owned(),
            false => format!("is missing at {}", missing.join(", ")),
        };
        what += &format!("\n{:19}{} {how}", "", difference.path.escape_debug());
    }
    Finding::problem(
        "data",
        what,
        "do not go on; put the last server back, and keep its data directory",
    )
}

/// What is kept between two runs.
#[derive(Debug, Default, Serialize, Deserialize)]
struct SavedSessions {
    /// Ids, and whether a client was connected then.
    sessions: BTreeSet<SessionId>,
}

async fn sessions(
    inspector: &Arc<Inspector>,
    ensemble: &Ensemble,
    file: &Path,
) -> Result<Finding, Error> {
    const OF: &str = "sessions";
    let failed =
        |error: &dyn std::fmt::Display| Error::invalid(format!("{}: {error}", file.display()));
    let before: Option<SavedSessions> = match fs::read(file) {
        Ok(bytes) => Some(serde_json::from_slice(&bytes).map_err(|error| failed(&error))?),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => return Err(failed(&error)),
    };
    let dumps = inspector.ask_all(&ensemble.servers, &DUMP).await;
    let is_told = dumps.iter().any(Result::is_ok);
    let now: BTreeSet<SessionId> =
        dumps.into_iter().flatten().flat_map(|dump| dump.sessions.into_keys()).collect();
    if !is_told {
        return Ok(Finding::warning(
            OF,
            "no member tells of its sessions",
            "allow dump in 4lw.commands.whitelist, or name an AdminServer with --admin",
        ));
    }
    let text =
        serde_json::to_vec(&SavedSessions { sessions: now.clone() }).expect("these are numbers");
    fs::write(file, text).map_err(|error| failed(&error))?;
    let Some(before) = before else {
        let what = format!("{} noted in {}", text::counted(now.len(), "session"), file.display());
        return Ok(Finding::ok(OF, what));
    };
    let gone: Vec<_> = before.sessions.difference(&now).collect();
    let kept = before.sessions.len() - gone.len();
    let what =
        format!("{kept} of {} of before go on", text::counted(before.sessions.len(), "session"));
    if gone.is_empty() {
        return Ok(Finding::ok(OF, what));
    }
    let shown: Vec<_> = gone.iter().take(5).map(|id| format!("{id:#x}")).collect();
    Ok(Finding::warning(
        OF,
        format!("{what}; ended: {}{}", shown.join(", "), if gone.len() > 5 { ", …" } else { "" }),
        "clients that were closed meanwhile are among them; if not, see whether these had a very short timeout",
    ))
}
