//! `oxkeeper migrate plan`: all steps with their commands, as Markdown.

use std::process::ExitCode;

use clap::Args;
use oxkeeper_admin::migrate::{plan, steps};
use oxkeeper_cli::{AskArgs, Failure, block_on, output};

use super::Platform;

const AFTER_HELP: &str = "\
The order is that of the moment: who leads may change until the end. Ask again then.

Examples:
  oxkeeper migrate plan --connect zk1:2181 --on systemd > plan.md
  oxkeeper migrate plan --connect zk-0.zk-hs:2181 --on kubernetes";

/// Write down how to replace each member, and the way back
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct PlanArgs {
    #[command(flatten)]
    ask: AskArgs,
    /// What runs the servers
    #[arg(long, value_enum, default_value = "systemd")]
    on: Platform,
    /// This release as your containers find it
    #[arg(long, default_value = steps::IMAGE)]
    image: String,
}

/// Runs it.
pub fn run(args: &PlanArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.inspector()?;
    let ensemble = block_on(async { inspector.look(&inspector.find().await).await })?;
    if !ensemble.serves() {
        return Err(
            Failure::new("nobody serves at these addresses").hint("`oxkeeper status` tells why")
        );
    }
    let members = steps::order(&ensemble);
    match members.is_empty() {
        true => output::print("All members are Oxkeeper already.\n"),
        false => output::print(&plan::markdown(&members, args.on.into(), &args.image)),
    };
    Ok(ExitCode::SUCCESS)
}
