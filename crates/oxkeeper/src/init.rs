//! `oxkeeper init`: writes the production configuration of an ensemble, or of one more member.
//!
//! It contacts no host. [`plan`] holds the user's choices, [`zoo_cfg`] turns them into settings,
//! [`directory`] writes the files, and [`steps`] says what to do with them.

mod directory;
mod plan;
mod steps;
mod zoo_cfg;

use std::io::Write;
use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;
use oxkeeper_admin::check::settings;
use oxkeeper_admin::{Finding, Level};
use oxkeeper_cli_common::{Failure, OutputArgs, errln, output};
use oxkeeper_host::units::plain_count;
use oxkeeper_proto::ServerId;
use serde_json::json;

use self::plan::{MAX_ID, Member, Options, Plan};
use crate::certs;

const AFTER_HELP: &str = "\
Writes a commented zoo.cfg and a myid for each host, and prints how to install them. The \
configuration has metrics, diagnostics, purging, membership changes and a super user with a random \
password. The command contacts no host, and never overwrites a file.

Keep the directory, and keep it private. It has the super user's password and the key of the CA, \
and --add needs it.

Examples:
  oxkeeper init zk1 zk2 zk3 --tls
  oxkeeper init zk1 zk2 zk3 --tls --backup /mnt/backup/zk
  oxkeeper init --add zk4 --san zk4=10.0.0.4
  oxkeeper init 127.0.0.1 127.0.0.2 127.0.0.3 --local";

/// Write a production configuration for each host of an ensemble
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct InitArgs {
    /// Names or IP addresses of the hosts, usually three or five. Their ids count from 1
    #[arg(value_name = "HOST", value_delimiter = ',', value_parser = plan::parse_host)]
    #[arg(required_unless_present = "add")]
    hosts: Vec<String>,
    /// Directory for the files. It must be new or empty, except with --add
    #[arg(long, default_value = "oxkeeper-init")]
    dir: PathBuf,
    /// Write the files of one more member, with the settings of the first run
    #[arg(long, value_name = "HOST", value_parser = plan::parse_host)]
    #[arg(conflicts_with_all = ["hosts", "settings"])]
    add: Option<String>,
    /// Id of the member of --add [default: the highest id plus 1]
    #[arg(long, value_name = "N", conflicts_with = "hosts")]
    #[arg(value_parser = clap::value_parser!(i64).range(1..=MAX_ID))]
    id: Option<ServerId>,
    /// Add another name or IP address to a host's certificate. Can be repeated
    #[arg(long, value_name = "HOST=NAME", value_parser = parse_alternative_name)]
    san: Vec<(String, String)>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    options: Options,
}

fn parse_alternative_name(text: &str) -> Result<(String, String), String> {
    let (host, name) = text.split_once('=').ok_or("expected HOST=NAME, as in zk1=10.0.0.1")?;
    Ok((plan::parse_host(host)?, certs::host(name)?))
}

/// Runs `oxkeeper init`. Nothing is written unless the configuration passes the server's checks.
pub fn run(args: &InitArgs) -> Result<(), Failure> {
    let dir = std::path::absolute(&args.dir).map_err(directory::cannot("find", &args.dir))?;
    let (plan, new, warnings) = match &args.add {
        Some(host) => {
            let mut plan = directory::read(&dir)?;
            let new = vec![plan.add(host, args.id)?];
            let mut warnings = check(&plan, &new, &args.san)?;
            if plan.options.tls && args.san.is_empty() && host.parse::<IpAddr>().is_err() {
                warnings.push(format!(
                    "the members accept {host} only if their /etc/hosts or reverse DNS gives that \
                     name for its address. Otherwise, remove its new directory and repeat this \
                     command with --san {host}=ADDRESS"
                ));
            }
            (plan, new, warnings)
        }
        None => {
            let credentials = format!("super:{}", random_password()?);
            let super_digest = oxkeeper_server::digest(&credentials);
            let mut plan =
                Plan { dir, options: args.options.clone(), super_digest, members: Vec::new() };
            let new = args.hosts.iter().map(|host| plan.add(host, None));
            let new = new.collect::<Result<Vec<_>, _>>()?;
            let warnings = check(&plan, &new, &args.san)?;
            directory::create(&plan, &credentials)?;
            (plan, new, warnings)
        }
    };
    for member in &new {
        directory::write_member(&plan, member, &args.san)?;
    }
    warnings.iter().for_each(|warning| errln!("warning: {warning}"));
    output::print(&match args.add {
        _ if args.output.is_json() => to_json(&plan, &new, &warnings),
        Some(_) => steps::for_later_member(&plan, &new[0]),
        None => steps::for_ensemble(&plan),
    });
    Ok(())
}

/// Returns 128 random bits as hexadecimal digits, which need no quotes anywhere.
fn random_password() -> Result<String, Failure> {
    let mut bytes = [0; 16];
    let source = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    source.fill(&mut bytes).map_err(|_| Failure::new("the system provides no random numbers"))?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

/// Checks what would be written for the `new` members, and returns the warnings.
fn check(
    plan: &Plan,
    new: &[Member],
    alternative_names: &[(String, String)],
) -> Result<Vec<String>, Failure> {
    for (host, _) in alternative_names {
        if !plan.options.tls || new.iter().all(|member| member.host != *host) {
            return Err(Failure::usage(format!("--san names {host}, which gets no certificate"))
                .hint("Name a host of this command. The ensemble must be created with --tls."));
        }
    }
    let mut warnings = Vec::new();
    for member in new {
        let findings = check_draft(&zoo_cfg::render(plan, member), member.id);
        for Finding { level, what, .. } in
            findings.map_err(directory::cannot("write to", &std::env::temp_dir()))?
        {
            let what = explain_even_size(what, plan.members.len());
            match level {
                Level::Problem => return Err(Failure::usage(what).hint("Nothing was written.")),
                Level::Warning if !warnings.contains(&what) => warnings.push(what),
                _ => {}
            }
        }
    }
    Ok(warnings)
}

/// Rewords the warning about an even number of members, which has Apache ZooKeeper's text.
fn explain_even_size(warning: String, members: usize) -> String {
    if !warning.starts_with("Non-optimal configuration") {
        return warning;
    }
    let fewer = members - 1;
    format!(
        "{members} members tolerate {}, the same as {fewer}. End with an odd number of members",
        plain_count(fewer / 2, "failure")
    )
}

/// Returns the findings of `oxkeeper check-config` for the text of a zoo.cfg.
fn check_draft(text: &str, id: ServerId) -> std::io::Result<Vec<Finding>> {
    let mut draft = tempfile::NamedTempFile::new()?;
    draft.write_all(text.as_bytes())?;
    let mut findings = settings::check_as_member(draft.path(), id);
    for finding in &mut findings {
        finding.what = finding.what.replace(&draft.path().display().to_string(), "zoo.cfg");
    }
    Ok(findings)
}

fn to_json(plan: &Plan, new: &[Member], warnings: &[String]) -> String {
    let members = new.iter().map(|member| {
        json!({
            "id": member.id,
            "host": member.host,
            "directory": plan.path(&member.host),
            "line": plan.member_line(member),
        })
    });
    let environment =
        plan.environment().into_iter().map(|(name, value)| (name.to_owned(), json!(value)));
    output::json(&json!({
        "directory": plan.dir.to_string_lossy(),
        "members": members.collect::<Vec<_>>(),
        "environment": environment.collect::<serde_json::Map<_, _>>(),
        "warnings": warnings,
    }))
}
