//! `oxkeeper migrate check`: what is there now, what will work, what to change first.

use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use oxkeeper_admin::Finding;
use oxkeeper_admin::check::{disk, settings};
use oxkeeper_admin::ensemble::Ensemble;
use oxkeeper_admin::migrate::readiness::{client_addresses, examine_live, features};
use oxkeeper_admin::migrate::steps;
use oxkeeper_cli::{AskArgs, Failure, block_on, output};
use oxkeeper_config::ServerConfig;
use oxkeeper_scripts::migration;

use super::{Platform, tell};
use crate::check::keys;

const AFTER_HELP: &str = "\
With a zoo.cfg it reads what the start scripts would read: the file, its dynamic part, java.env,
zookeeper-env.sh and Debian's environment beside it, the JAAS file and the data directory. If a JVM
is running with that file, it compares the JVM's -D flags with those that it found. Then it asks the
members that the file names. With servers only these are asked. Nothing is changed anywhere.

Run it on each host, as the user that runs ZooKeeper.

Exit codes: 0 all is well; 1 warnings; 2 something must be changed first.

Examples:
  oxkeeper migrate check /etc/zookeeper/conf/zoo.cfg
  oxkeeper migrate check zk1:2181,zk2:2181,zk3:2181 --on kubernetes";

/// Tell what an ensemble of Apache's uses, what will work, and what to change first
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CheckArgs {
    /// zoo.cfg of a member, or servers: host:port,host:port
    #[arg(value_name = "zoo.cfg|SERVERS")]
    what: Option<String>,
    #[command(flatten)]
    ask: AskArgs,
    /// What runs the servers, for the commands
    #[arg(long, value_enum, default_value = "systemd")]
    on: Platform,
}

/// Runs it.
pub fn run(args: &CheckArgs) -> Result<ExitCode, Failure> {
    let file = args.what.as_deref().map(Path::new).filter(|path| path.is_file());
    let mut ask = args.ask.clone();
    let mut findings = Vec::new();
    let mut members = None;
    match (file, &args.what) {
        (Some(file), _) => {
            let (config, found) = examine_file(file);
            findings.extend(found);
            members = config.as_ref().and_then(client_addresses);
            if !args.ask.names_servers()? {
                match &members {
                    Some(members) => ask = ask.at(members),
                    None => {
                        let worst = tell(&findings);
                        return Ok((worst as u8).into());
                    }
                }
            }
        }
        (None, Some(what)) if what.contains(".cfg") || what.starts_with(['/', '.']) => {
            return Err(Failure::usage(format!("{what}: there is no such file")));
        }
        (None, Some(servers)) => ask = ask.at(servers),
        (None, None) => {}
    }
    let mut worst = tell(&findings);
    let inspector = ask.inspector()?;
    let ensemble = block_on(async { inspector.look(&inspector.find().await).await })?;
    if members.is_some() && !ensemble.serves() {
        let finding = Finding::warning(
            "members",
            "none of the members that the file names answers from here",
            "run this where they run, or name one with --connect",
        );
        worst = worst.max(tell(&[finding]));
        return Ok((worst as u8).into());
    }
    worst = worst.max(tell(&block_on(examine_live(&inspector, &ensemble))?));
    let config = file.and_then(|file| std::path::absolute(file).ok());
    output::print(&order_text(&ensemble, args.on.into(), config.as_deref()));
    Ok((worst as u8).into())
}

/// The file and what stands beside it.
fn examine_file(path: &Path) -> (Option<ServerConfig>, Vec<Finding>) {
    let path = &std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let (mut findings, properties) = migration::examine_flags(path);
    let (config, found) = settings::check(path, &properties, true);
    findings.extend(found);
    let Some(config) = config else { return (None, findings) };
    findings.extend(features(path));
    let data = &config.data.data_dir;
    match data.is_dir() {
        true => {
            findings.extend(keys(&config));
            findings.extend(disk::look(&config));
        }
        false => findings.push(Finding::ok(
            "dataDir",
            format!("{} is not on this machine: only the file was looked at", data.display()),
        )),
    }
    (Some(config), findings)
}

fn order_text(ensemble: &Ensemble, on: steps::Platform, config: Option<&Path>) -> String {
    let members = steps::order(ensemble);
    if members.is_empty() {
        return "\nAll members are Oxkeeper already.\n".to_owned();
    }
    let mut text = "\nReplace them in this order, one at a time:\n".to_owned();
    for (at, member) in members.iter().enumerate() {
        text += &format!("  {}. {} ({}, {})\n", at + 1, member.name, member.host, member.role);
    }
    if let Some(first) = members.first() {
        text += "\nThe first one:\n";
        for line in on.prepare(&members, steps::IMAGE).into_iter().chain(on.replace(
            first,
            steps::IMAGE,
            config,
        )) {
            text += &format!("  {line}\n");
        }
    }
    text + "\n`oxkeeper migrate plan` writes down all steps, and the way back from each.\n"
}
