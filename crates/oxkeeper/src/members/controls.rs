//! `oxkeeper members rebalance` and `enforce-quota`, which send a control to each member.

use std::sync::Arc;
use std::time::Duration;

use clap::Subcommand;
use oxkeeper_admin::controls::{Controls, Rebalanced};
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_api::control::Control;
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, block_on, out, output, terminal};
use oxkeeper_host::units::plain_count;
use serde_json::json;

use super::MembersArgs;
use crate::controls::{connect, require_all};

/// The timeout of one request to one server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Spread the clients evenly over the voters, as after a rolling restart
    ///
    /// Members with too many clients disconnect some, in rounds, for at most --timeout. The clients
    /// keep their sessions, and those with ephemeral znodes are chosen last. This needs the super
    /// user. The exit code is 1 if the clients stay uneven.
    Rebalance {
        /// Only count the clients
        #[arg(long)]
        dry_run: bool,
    },
    /// Turn the enforcement of quotas on or off on all members, until they restart
    ///
    /// This needs the super user. To keep the change, also set enforceQuota in zoo.cfg.
    EnforceQuota {
        /// Whether quotas are enforced
        #[arg(value_parser = ["on", "off"])]
        state: String,
    },
}

pub fn run(args: &MembersArgs, command: &Command) -> Result<(), Failure> {
    let servers = args.servers.clone().or_auth(super_auth);
    let inspector = Arc::new(Inspector {
        connect: servers.connect()?,
        access: servers.access()?,
        admins: Vec::new(),
        limit: REQUEST_TIMEOUT,
    });
    block_on(async {
        let controls = connect(inspector).await?;
        match command {
            Command::Rebalance { dry_run } => rebalance(controls, args, *dry_run).await,
            Command::EnforceQuota { state } => enforce(&controls, args.output, state == "on").await,
        }
    })?
}

async fn rebalance(controls: Controls, args: &MembersArgs, is_dry: bool) -> Result<(), Failure> {
    let activity = Activity::start("Spreading the clients");
    let result = controls.rebalance(if is_dry { Duration::ZERO } else { args.timeout }).await?;
    drop(activity);
    out!("{}", if args.output.is_json() { output::json(&result) } else { describe(&result) });
    if result.surplus == 0 || is_dry {
        return Ok(());
    }
    Err(Failure::new("the clients are still uneven").hint(
        "Check that their connect strings name all members, and run the command again. Local \
         sessions and ClickHouse are never moved.",
    ))
}

fn describe(Rebalanced { before, after, disconnects, surplus }: &Rebalanced) -> String {
    let rows = (after.iter())
        .map(|(id, now)| vec![id.to_string(), output::or_dash(before.get(id)), now.to_string()]);
    let table = output::table(&["SERVER", ">CLIENTS BEFORE", ">CLIENTS NOW"], rows);
    let state = match *surplus {
        0 => "the clients are spread evenly".to_owned(),
        count => format!("{} would have to move", plain_count(count, "client")),
    };
    format!("{table}\nAfter {}, {state}.\n", plain_count(*disconnects, "disconnect"))
}

async fn enforce(controls: &Controls, format: OutputArgs, is_on: bool) -> Result<(), Failure> {
    let all = controls.send(&Control::EnforceQuota(is_on)).await.require_any("set enforceQuota")?;
    let servers: Vec<_> = all.answers.iter().map(|answer| answer.server).collect();
    output::print(&match format.is_json() {
        true => output::json(&json!({"enforce_quota": is_on, "servers": servers})),
        false => terminal::fit(&format!(
            "Set enforceQuota={is_on} on {}. Put the same line into zoo.cfg, because a server \
             forgets this change when it restarts.\n",
            plain_count(servers.len(), "server")
        )),
    });
    require_all(&all)
}
