//! `oxkeeper sessions --ended`: the sessions that ended recently, and why.

use std::process::ExitCode;

use oxkeeper_admin::sessions::{Ended, EndedSession};
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, Table, block_on, output, terminal, time};
use oxkeeper_host::units::{duration, plain_count};

use super::{SessionsArgs, identities, print};
use crate::listing;

pub fn run(args: &SessionsArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.or_auth(super_auth).inspector()?;
    let activity = Activity::start("Querying the servers");
    let Ended { mut sessions, is_known, problems } = block_on(async {
        Ended::ask(&inspector, &listing::members(&inspector).await.servers).await
    })?;
    drop(activity);
    if !is_known {
        return Err(listing::unanswered("its ended sessions", &problems));
    }
    let filter = &args.filter;
    let wanted = filter.session.map(|id| format!("{id:#x}"));
    sessions.retain(|session| {
        filter.has_address(session.from.as_deref())
            && wanted.as_ref().is_none_or(|wanted| *wanted == session.id)
    });
    let result = match args.output.is_json() {
        true => output::json(&sessions),
        false => text(&sessions, filter.is_long()),
    };
    Ok(print(&result, &problems, &[], args.output))
}

fn text(sessions: &[EndedSession], is_long: bool) -> String {
    if sessions.is_empty() {
        return "No ended session was found.\n".to_owned();
    }
    let row = |session: &EndedSession| {
        vec![
            time::iso(session.ended_ms),
            session.id.clone(),
            session.reason.clone(),
            output::or_dash(session.from.as_ref()),
            output::or_dash(session.server.as_ref()),
            output::or_dash(session.timeout_ms.map(duration)),
            output::or_dash(session.ephemerals),
        ]
    };
    let below = |session: &EndedSession| {
        terminal::fit(&listing::detail(&session.message)) + &identities(&session.identities)
    };
    let below = sessions.iter().map(|it| if is_long { below(it) } else { String::new() }).collect();
    let header = ["ENDED", "SESSION", "REASON", "FROM", "SERVER", ">TIMEOUT", ">EPHEMERALS"];
    let table = Table::new(&header, sessions.iter().map(row)).hosts("SERVER");
    let table = table.optional(["TIMEOUT", "SERVER", "EPHEMERALS"]).details(below).text();
    let expired = sessions.iter().filter(|session| session.reason == "expired").count();
    format!("{table}\n{}, of which {expired} expired.\n", plain_count(sessions.len(), "session"))
}
