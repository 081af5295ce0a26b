//! `oxkeeper sessions --close`: ends one session, or those of one host or identity.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::ExitCode;

use oxkeeper_api::control::{Found, Sessions};
use oxkeeper_api::rate::Target;
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, block_on, output};
use oxkeeper_config::rate_limits::parse_target;
use oxkeeper_host::units::{duration, plain_count};
use serde::Serialize;

use super::SessionsArgs;
use crate::{controls, listing};

#[derive(Serialize)]
struct Row {
    id: String,
    from: Option<SocketAddr>,
    timeout_ms: i32,
    ephemerals: usize,
    state: &'static str,
}

pub fn run(args: &SessionsArgs) -> Result<ExitCode, Failure> {
    let (wanted, inspector) = (selection(args)?, args.ask.or_auth(super_auth).inspector()?);
    let (rows, mut notes) = block_on(async {
        let activity = Activity::start("Querying the servers");
        let controls = controls::connect(inspector).await?;
        let (found, notes) = controls.find_sessions(wanted.clone(), args.force).await?;
        let mut open = BTreeSet::new();
        if !args.dry_run {
            activity.set_message("Waiting until the clients notice the disconnect, or time out");
            open.extend(controls.close_sessions(&found, args.force).await);
        }
        let rows = found.iter().map(|found| match args.dry_run {
            true if found.is_connected => row(found, "connected"),
            true => row(found, "disconnected"),
            false if open.contains(&found.session) => row(found, "closing"),
            false => row(found, "closed"),
        });
        Ok::<_, Failure>((rows.collect::<Vec<_>>(), notes))
    })??;
    if rows.is_empty() {
        notes.push("Run `oxkeeper sessions`, with --ended for those that have ended.".to_owned());
        return Err(Failure::new("no such session was found").hint(notes.join("\n")));
    }
    // A missing server may have further sessions of the host or the identity.
    let is_complete = notes.is_empty() || matches!(wanted, Sessions::One(_));
    let open = rows.iter().filter(|row| row.state == "closing").count();
    if open > 0 {
        notes.push(format!(
            "{} did not end in time. The servers that answered refuse them until they expire. \
             Repeat the command to wait longer, or add --force.",
            plain_count(open, "session")
        ));
    }
    let verb = if args.dry_run { "Would close" } else { "Closed" };
    let result = match args.output.is_json() {
        true => output::json(&rows),
        false => {
            format!("{}\n{verb} {}.\n", table(&rows), plain_count(rows.len() - open, "session"))
        }
    };
    Ok(listing::print(&result, &listing::notes(&notes), args.output, is_complete && open == 0))
}

fn selection(args: &SessionsArgs) -> Result<Sessions, Failure> {
    match (args.close.flatten(), args.filter.session, &args.filter.from, &args.identity) {
        (Some(id), None, None, None) | (None, Some(id), None, None) => Ok(Sessions::One(id)),
        (None, None, None, Some(name)) => Ok(match parse_target(name).map_err(Failure::usage)? {
            Target::Address(ip) => Sessions::From(ip, None),
            Target::Identity(name) => Sessions::Identity(name),
        }),
        (None, None, Some(from), None) => (from.parse().map(|ip| Sessions::From(ip, None)))
            .or_else(|_| {
                from.parse().map(|it: SocketAddr| Sessions::From(it.ip(), Some(it.port())))
            })
            .map_err(|_| Failure::usage(format!("{from} is neither an IP address nor IP:PORT"))),
        _ => {
            Err(Failure::usage("--close needs exactly one of a session id, --from and --identity"))
        }
    }
}

fn row(found: &Found, state: &'static str) -> Row {
    let Found { session, address, timeout_ms, ephemerals, .. } = *found;
    Row { id: format!("{session:#x}"), from: address, timeout_ms, ephemerals, state }
}

fn table(rows: &[Row]) -> String {
    let cells = |row: &Row| {
        let (from, timeout) = (output::or_dash(row.from), duration(row.timeout_ms));
        vec![row.id.clone(), from, timeout, row.ephemerals.to_string(), row.state.to_owned()]
    };
    output::table(&["SESSION", "FROM", ">TIMEOUT", ">EPHEMERALS", "STATE"], rows.iter().map(cells))
}
