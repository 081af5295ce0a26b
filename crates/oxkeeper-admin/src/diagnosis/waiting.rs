//! Puts into words what a server that does not serve reports that it is waiting for.

use oxkeeper_api::report::WaitsFor;
use oxkeeper_host::units::duration;
use oxkeeper_proto::ServerId;

use super::transfer;
use crate::ensemble::Server;
use crate::problem::{Kind, Problem};
use crate::text::server_list;

/// Describes a running `server` that does not serve. Without a report, it gives no reason.
pub(super) fn problem(server: &Server, servers: &[Server]) -> Problem {
    let (report, leader) = (server.reported(), servers.iter().find(|it| it.leads()));
    let clause = |start: &str, ids: &[ServerId]| match ids {
        [] => String::new(),
        _ => format!(". {start} {}", server_list(ids)),
    };
    let others_serve = servers.iter().any(Server::serves);
    let mut kind = if others_serve { Kind::MemberNotServing } else { Kind::NoQuorum };
    let waits_for = report.waits_for.clone().or(report.awaits_backup.map(WaitsFor::Backup));
    let why = match (waits_for.unwrap_or(WaitsFor::Other), &report.transfer) {
        (WaitsFor::Disk { ms }, _) => {
            kind = Kind::AwaitsDisk;
            format!("it has been waiting for its disk for {}", duration(ms))
        }
        (WaitsFor::Room, _) => {
            let text = "has no room for the leader's snapshot next to its damaged files";
            return Problem::of(server, Kind::DamagedFiles, text).advise("Enlarge its volume");
        }
        (_, Some(it)) => {
            format!("it is synchronizing with the leader. {}", transfer::progress(it, leader))
        }
        (WaitsFor::Backup(wait), _) => {
            return Problem::of(server, Kind::AwaitsRestore, wait.reason()).advise(wait.advice());
        }
        (WaitsFor::Data { servers }, _) => format!(
            "it is empty, and is waiting for {}, which may have the data",
            server_list(&servers)
        ),
        (WaitsFor::Pods, _) => {
            "it is an empty pod, and may not start a new ensemble. Its log says why".to_owned()
        }
        (WaitsFor::Votes { missing, emptied }, _) => format!(
            "it is waiting for a quorum of votes{}{}",
            clause("It has no vote from", &missing),
            clause("It does not count the vote of the emptied", &emptied)
        ),
        (WaitsFor::Election { awaited }, _) => format!(
            "it has no vote, and is waiting for a leader with a quorum of other voters{}",
            clause("For up to initLimit, it also waits for an answer from", &awaited)
        ),
        (WaitsFor::Leader { server }, _) => {
            format!("it is waiting for its leader, server {server}")
        }
        (WaitsFor::Followers { missing }, _) => format!(
            "it was elected, and is waiting for a quorum of followers{}",
            clause("It has not been joined by", &missing)
        ),
        (WaitsFor::Other, _) if server.rejects_report && leader.is_none() => {
            "it is running, and gives no reason. A leader with leaderServes=no answers in the same \
             way"
            .to_owned()
        }
        (WaitsFor::Other, _) => "it is running, and only its log gives the reason".to_owned(),
    };
    let state = server.mode().map_or("does not serve", |_| "serves read-only clients old data");
    Problem::of(server, kind, format!("{state}: {why}"))
}
