//! `oxkeeper migrate check`: finds what must change before Oxkeeper replaces Apache ZooKeeper.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use oxkeeper_admin::check::{data, disk, rights, settings};
use oxkeeper_admin::ensemble::{Ensemble, Inspector};
use oxkeeper_admin::migrate::plan::Plan;
use oxkeeper_admin::migrate::readiness::{self, connect_string, examine_live, features};
use oxkeeper_admin::migrate::{steps, surroundings, timeouts, tools, way_back};
use oxkeeper_admin::{Finding, recover};
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, block_on, outln};
use oxkeeper_config::{Loaded, Outgoing, ServerConfig};
use oxkeeper_scripts::migration::{self, Examined};
use serde_json::json;

use super::deployment::{DeploymentArgs, connect_flag};
use super::findings::Findings;
use crate::ask::AskArgs;
use crate::check::keys;

const AFTER_HELP: &str = "\
Run this on each host, as the user that runs ZooKeeper, while ZooKeeper is running. It tries \
the server's file operations on temporary files, and changes nothing else.

Given a zoo.cfg, it reads that file, the dynamic configuration and the JAAS file, and runs \
java.env, zookeeper-env.sh and Debian's environment file in Bash. It checks key stores and \
data directories, compares the -D flags of the running JVM with those that Oxkeeper would use, \
and queries the members that the file names. It then prints the commands that replace this \
member, for this file and for the systemd unit of the running JVM. Given a connect string, it \
only queries the servers.

The lines with the topic `changes` list the jobs and scripts around the server that may need a \
change. They do not affect the exit code.

Exit codes: 0 no problems; 1 warnings; 2 problems that you must fix first, or wrong arguments.

Examples:
  oxkeeper migrate check /etc/zookeeper/conf/zoo.cfg
  oxkeeper migrate check /etc/kafka/zookeeper.properties --unit confluent-zookeeper
  oxkeeper migrate check zk1:2181,zk2:2181,zk3:2181 --on kubernetes";

/// Find what must change before Oxkeeper replaces an Apache ZooKeeper server
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CheckArgs {
    /// The configuration file of a member, or a connect string such as zk1:2181,zk2:2181
    #[arg(value_name = "zoo.cfg|SERVERS")]
    what: Option<String>,
    #[command(flatten)]
    deployment: DeploymentArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// Runs the command.
pub fn run(args: &CheckArgs) -> Result<ExitCode, Failure> {
    let file = configuration_file(args.what.as_deref())?;
    let mut findings = Findings::new(args.output);
    let mut config = None;
    let mut outgoing = Outgoing::default();
    if let Some(file) = &file {
        let activity = Activity::start(format!("Checking {}", file.display()));
        let (loaded, found) = examine_file(file);
        drop(activity);
        findings.add(found);
        if let Some(loaded) = loaded {
            config = Some(loaded.config);
            outgoing = loaded.outgoing;
        }
    }
    let inspector = match (&file, &args.what) {
        (Some(_), _) if !args.ask.names_servers()? => config
            .as_ref()
            .map(|config| inspector_for(config, &outgoing, &args.ask))
            .transpose()?
            .flatten(),
        (None, Some(servers)) => Some(args.ask.at(servers).inspector()?),
        _ => Some(args.ask.inspector()?),
    };
    let mut document = json!({"steps": [], "notes": []});
    let sync_limit_ms = config.as_ref().and_then(timeouts::sync_limit_ms);
    let configured_risk =
        || sync_limit_ms.map(|ms| timeouts::at_risk(Some(ms), std::iter::empty(), false));
    let around = |ensemble: Option<&Ensemble>| {
        let of_file = file.iter().flat_map(|file| way_back::findings(file, ensemble));
        Vec::from_iter(of_file.chain(surroundings::changes()))
    };
    if let Some(inspector) = inspector {
        let activity = Activity::start("Querying the members");
        let ensemble = block_on(async { inspector.look(&inspector.find().await).await })?;
        let mut found = match config.is_some() && !ensemble.serves() {
            true => vec![unreached(&ensemble)],
            false => block_on(examine_live(&inspector, &ensemble))?,
        };
        let risk = block_on(timeouts::examine(&inspector, &ensemble, sync_limit_ms))?;
        found.extend(risk.or_else(configured_risk));
        drop(activity);
        findings.add(found);
        findings.add(around(Some(&ensemble)));
        if ensemble.serves() {
            let unit = file.as_deref().and_then(migration::running_unit);
            let deployment = args.deployment.resolve(file.clone(), unit, connect_flag(&ensemble));
            let mut members = steps::order(&ensemble);
            // The role and the version of a member that cannot be queried are unknown.
            members.retain(|member| member.address.is_some());
            let is_complete = readiness::unknown_members(&ensemble).is_none();
            let plan = Plan::new(&members, &deployment);
            if !args.output.is_json() {
                print_next_steps(&plan, config.as_ref().and_then(own_name), is_complete);
            }
            document = json!({"steps": plan.steps, "notes": plan.notes});
        }
    } else {
        findings.add(configured_risk());
        findings.add(around(None));
    }
    Ok(findings.conclude("No problems found.", "migrate", document))
}

/// Returns the absolute path if the argument is a file, and `None` if it is a connect string.
fn configuration_file(argument: Option<&str>) -> Result<Option<PathBuf>, Failure> {
    let Some(text) = argument else { return Ok(None) };
    if Path::new(text).is_file() {
        return Ok(Some(std::path::absolute(text).unwrap_or_else(|_| text.into())));
    }
    if text.contains(".cfg") || text.ends_with(".properties") || text.starts_with(['/', '.']) {
        return Err(Failure::usage(format!("{text}: there is no such file"))
            .hint("Name the zoo.cfg of a member, or a connect string such as zk1:2181."));
    }
    Ok(None)
}

/// Prepares the queries to the members that `config` names. `None` if it has no client port.
fn inspector_for(
    config: &ServerConfig,
    outgoing: &Outgoing,
    ask: &AskArgs,
) -> Result<Option<Arc<Inspector>>, Failure> {
    let has_tls_flags = ask.inspector()?.access.is_tls();
    let needs_own_keys = config.client.is_none() && !has_tls_flags;
    let Some(members) = connect_string(config, has_tls_flags || needs_own_keys) else {
        return Ok(None);
    };
    let mut inspector = ask.at(&members).inspector()?;
    if needs_own_keys {
        // A key store that cannot be used is among the findings already.
        let Ok(access) = recover::own_keys(outgoing) else { return Ok(None) };
        Arc::get_mut(&mut inspector).expect("it is not shared yet").access = access;
    }
    Ok(Some(inspector))
}

fn unreached(ensemble: &Ensemble) -> Finding {
    Finding::warning(
        "members",
        format!(
            "only the files were checked, because no member is serving or can be reached from \
             here ({})",
            readiness::why_none_serves(ensemble)
        ),
        "run this on a member while ZooKeeper is running, or name the members with --connect",
    )
}

/// Checks the configuration file, the files next to it, and the data directories.
fn examine_file(path: &Path) -> (Option<Loaded>, Vec<Finding>) {
    let Examined { mut findings, properties, root_logger } = migration::examine_flags(path);
    let (loaded, found) = settings::check(path, &properties, true);
    findings.extend(found);
    let Some(loaded) = loaded else { return (None, findings) };
    let config = &loaded.config;
    findings.extend(features(path));
    findings.extend(tools::findings(config));
    findings.extend(surroundings::abandoned_logs(path, config, root_logger));
    let data = &config.data.data_dir;
    match data.is_dir() {
        true => findings.extend(rights::judge(path, &properties, config, || {
            let keys = keys(config, &loaded.outgoing).into_iter();
            keys.chain(disk::look(config)).chain(data::check(config)).collect()
        })),
        false => findings.push(Finding::ok(
            "dataDir",
            format!(
                "{} does not exist on this machine, so disks and key stores were not checked",
                data.display()
            ),
        )),
    }
    (Some(loaded), findings)
}

/// The name of the member that `config` belongs to. Without `myid`, its id is only assumed.
fn own_name(config: &ServerConfig) -> Option<String> {
    let quorum = config.quorum.as_ref().filter(|_| config.data.data_dir.join("myid").is_file())?;
    Some(format!("server {}", quorum.me))
}

/// Prints the order of the members, and the commands for the member `own` or else for the first.
fn print_next_steps(plan: &Plan, own: Option<String>, is_complete: bool) {
    if is_complete && plan.steps.is_empty() {
        outln!("\nAll members are Oxkeeper already.");
    } else if is_complete {
        outln!("\nReplace the members in this order, one at a time:");
        for (number, step) in (1..).zip(&plan.steps) {
            outln!("  {number}. {} ({}, {})", step.name, step.host, step.role);
        }
    }
    let step = match own {
        Some(own) => plan.steps.iter().find(|step| step.name == own),
        None => plan.steps.first(),
    };
    if let Some(step) = step {
        outln!("\nTo replace {} when its turn comes:", step.name);
        for line in plan.before.iter().chain(&step.replace).chain([&step.verify_replace]) {
            outln!("  {line}");
        }
        outln!();
        plan.notes.iter().for_each(|note| outln!("{note}"));
        outln!("`oxkeeper migrate plan` prints the steps for all members, each with its rollback.");
    }
    outln!();
}
