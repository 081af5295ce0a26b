//! `oxkeeper migrate plan`: prints all steps of a migration, with their commands.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgMatches, Args, FromArgMatches};
use oxkeeper_admin::migrate::plan::Plan;
use oxkeeper_admin::migrate::{readiness, steps};
use oxkeeper_admin::text::quote;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, ServersArgs, block_on, outln, output};

use super::deployment::{DeploymentArgs, connect_flag};
use crate::ask::AskArgs;

const AFTER_HELP: &str = "\
Prints a Markdown document and changes nothing. Observers come first and the leader last, so that \
there is only one election. If the leader changes during the migration, run this again: it lists \
only the members that still run Apache ZooKeeper. Keep the first plan for its rollback commands.

If members share a host, list all of them in --connect, and write {id} for the server id in \
--unit and --config.

Exit codes: 0 success; 1 the members could not be queried; 2 wrong arguments.

Examples:
  oxkeeper migrate plan --connect zk1:2181 > plan.md
  oxkeeper migrate plan --connect zk1:2181 --unit zk --config /opt/zookeeper/conf/zoo.cfg
  oxkeeper migrate plan --connect zk-0.zk-hs:2181 --on kubernetes";

/// Print the commands that replace each member, and those that roll it back
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct PlanArgs {
    /// The path of the configuration file on the members' hosts, for systemd
    /// [default: /etc/zookeeper/conf/zoo.cfg]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    deployment: DeploymentArgs,
    #[command(flatten)]
    output: OutputArgs,
    // This must come before `ask`, whose parser takes the values out of the matches.
    #[command(flatten)]
    repeated: RepeatedFlags,
    #[command(flatten)]
    ask: AskArgs,
}

/// A second view of the connection flags of [`AskArgs`], to repeat them in the plan's
/// `migrate verify` commands. It declares no flags of its own.
#[derive(Debug)]
struct RepeatedFlags(ServersArgs);

impl FromArgMatches for RepeatedFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        ServersArgs::from_arg_matches(matches).map(RepeatedFlags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.update_from_arg_matches(matches)
    }
}

impl Args for RepeatedFlags {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

impl RepeatedFlags {
    /// The flags that name files, each with a leading space. A password is never repeated.
    fn files(&self) -> Result<String, Failure> {
        let (_, mut context) = self.0.chosen()?;
        let names = ["ca", "cert", "key", "store-password-file", "jaas", "auth-file"];
        let files = context.access.files().into_iter().chain([&mut context.auth_file]);
        let flag = |(name, file): (&str, &mut Option<PathBuf>)| {
            let file = std::path::absolute(file.as_ref()?).ok()?;
            Some(format!(" --{name} {}", quote(&file.to_string_lossy())))
        };
        Ok(names.into_iter().zip(files).filter_map(flag).collect())
    }
}

/// Runs the command.
pub fn run(args: &PlanArgs) -> Result<ExitCode, Failure> {
    let config = configuration_file(args.config.clone())?;
    let inspector = args.ask.inspector()?;
    let activity = Activity::start("Querying the members");
    let ensemble = block_on(async { inspector.look(&inspector.find().await).await })?;
    drop(activity);
    if !ensemble.serves() {
        let why = readiness::why_none_serves(&ensemble);
        return Err(Failure::new(format!("no server at these addresses is serving ({why})"))
            .hint("Check --connect and the TLS flags. `oxkeeper status` shows more."));
    }
    // Without the role of every member, the plan could put the leader first.
    if let Some(unknown) = readiness::unknown_members(&ensemble) {
        return Err(Failure::new(unknown.what)
            .hint("List the client addresses of all members in --connect."));
    }
    let tls = if inspector.access.is_tls() { " --tls" } else { "" };
    let files = args.repeated.files()?;
    let connect = format!("{}{tls}{files}", connect_flag(&ensemble));
    let deployment = args.deployment.resolve(config, None, connect);
    let mut plan = Plan::new(&steps::order(&ensemble), &deployment);
    if !files.is_empty() {
        let note = "The files that `migrate verify` names must exist on the host or in the pod \
                    where it runs.";
        plan.notes.push(note.to_owned());
    }
    plan.notes.extend(readiness::plan_caveats(&ensemble));
    if args.output.is_json() {
        output::print(&output::json(&plan));
    } else if plan.steps.is_empty() {
        outln!("All members are Oxkeeper already.");
    } else {
        output::print(&plan.markdown());
    }
    Ok(ExitCode::SUCCESS)
}

/// Makes the value of `--config` absolute. A directory would end up in the unit as a file name.
fn configuration_file(path: Option<PathBuf>) -> Result<Option<PathBuf>, Failure> {
    match path {
        Some(path) if path.is_dir() => {
            Err(Failure::usage(format!("--config {} is a directory", path.display()))
                .hint("Name the configuration file in it, such as zoo.cfg."))
        }
        path => Ok(path.map(|path| std::path::absolute(&path).unwrap_or(path))),
    }
}
