//! `oxkeeper sessions --limit` and `--limits`: sets and lists the rate limits of clients.

use std::num::NonZeroU64;
use std::process::ExitCode;

use oxkeeper_api::control::Control;
use oxkeeper_api::rate::RateLimit;
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, block_on, output, terminal};
use oxkeeper_config::rate_limits::parse_target;
use oxkeeper_proto::ServerId;
use serde::Serialize;

use super::SessionsArgs;
use crate::controls;

#[derive(Serialize)]
struct Row {
    server: ServerId,
    client: String,
    requests_per_second: Option<NonZeroU64>,
    bytes_per_second: Option<NonZeroU64>,
    delayed_requests: u64,
    is_configured: bool,
}

pub fn run(args: &SessionsArgs) -> Result<ExitCode, Failure> {
    let (control, action) = match (args.limit, args.filter.from.as_ref().or(args.identity.as_ref()))
    {
        (None, _) => (Control::Show, "list the rate limits"),
        (Some(rate), Some(client)) => {
            let target = parse_target(client).map_err(Failure::usage)?;
            (Control::Limit(target, rate), "change the rate limit")
        }
        (Some(_), None) => return Err(Failure::usage("--limit needs --from or --identity")),
    };
    let inspector = args.ask.or_auth(super_auth).inspector()?;
    let all = block_on(async {
        let _activity = Activity::start("Querying the servers");
        let all = controls::connect(inspector).await?.send(&control).await;
        Ok::<_, Failure>(all.require_any(action)?)
    })??;
    let rows =
        all.answers.iter().flat_map(|it| it.limits.iter().map(|limit| row(it.server, limit)));
    let rows: Vec<_> = rows.collect();
    output::print(&if args.output.is_json() { output::json(&rows) } else { text(&rows) });
    controls::require_all(&all).map(|()| ExitCode::SUCCESS)
}

fn row(server: ServerId, limit: &RateLimit) -> Row {
    Row {
        server,
        client: limit.target.to_string(),
        requests_per_second: limit.rate.requests,
        bytes_per_second: limit.rate.bytes,
        delayed_requests: limit.delayed,
        is_configured: limit.is_configured,
    }
}

fn text(rows: &[Row]) -> String {
    if rows.is_empty() {
        return "No rate limit is in effect.\n".to_owned();
    }
    let cells = |row: &Row| {
        vec![
            row.server.to_string(),
            row.client.clone(),
            output::or_dash(row.requests_per_second),
            output::or_dash(row.bytes_per_second.map(|bytes| output::size(bytes.get()))),
            row.delayed_requests.to_string(),
            if row.is_configured { "setting" } else { "command" }.to_owned(),
        ]
    };
    let header = ["SERVER", "CLIENT", ">REQUESTS/S", ">BYTES/S", ">DELAYED", "SOURCE"];
    let mut text = output::table(&header, rows.iter().map(cells));
    if rows.iter().any(|row| !row.is_configured) {
        text += &terminal::fit(
            "\nA server forgets a command's limit when it restarts. To keep the limit, add it to \
             oxkeeper.rateLimits in zoo.cfg.\n",
        );
    }
    text
}
