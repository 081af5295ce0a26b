//! `oxkeeper init`: writes the production configuration of an ensemble, or of one more member.
//!
//! It contacts no host. [`plan`] holds the user's choices, [`zoo_cfg`] turns them into settings,
//! [`directory`] writes the files, and [`steps`] says what to do with them. For a [`later`]
//! member, [`present`] copies the settings of an existing one instead.

mod directory;
mod jaas;
mod later;
mod plan;
mod present;
mod steps;
mod zoo_cfg;

use std::path::PathBuf;

use clap::Args;
use oxkeeper_admin::check::settings;
use oxkeeper_admin::{Finding, Level};
use oxkeeper_cli_common::{Failure, OutputArgs, errln, output};
use oxkeeper_common::files::Access;
use oxkeeper_host::units::plain_count;
use oxkeeper_proto::ServerId;
use serde_json::{Value, json};

use self::plan::{JAAS_FILE, MAX_ID, Member, Options, Plan};
use crate::certs;

const AFTER_HELP: &str = "\
Writes a commented zoo.cfg and a myid for each host, and prints how to install them. The \
configuration has metrics, diagnostics, purging, membership changes and a super user with a random \
password. The members authenticate each other, with certificates or else with another random \
password. The command contacts no host, and never overwrites a file.

Keep the directory, and keep it private. It has the passwords and the key of the CA, \
and --add and --rebuild need it.

--add and --rebuild copy the settings of an existing member, and list what they could not carry \
over. Pass a current copy of that member's /etc/oxkeeper with --from.

Examples:
  oxkeeper init zk1 zk2 zk3 --tls
  oxkeeper init zk1 zk2 zk3 --tls --backup /mnt/backup/zk
  oxkeeper init --add zk4 --san zk4=10.0.0.4 --from present
  oxkeeper init --rebuild zk2 --from present
  oxkeeper init 127.0.0.1 127.0.0.2 127.0.0.3 --local";

/// Write a production configuration for each host of an ensemble
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct InitArgs {
    /// Names or IP addresses of the hosts, usually three or five. Their ids count from 1
    #[arg(value_name = "HOST", value_delimiter = ',', value_parser = plan::parse_host)]
    #[arg(required_unless_present = "later")]
    hosts: Vec<String>,
    /// Directory for the files. It must be new or empty, except with --add or --rebuild
    #[arg(long, default_value = "oxkeeper-init")]
    dir: PathBuf,
    /// Write the files of one more member
    #[arg(long, value_name = "HOST", value_parser = plan::parse_host)]
    #[arg(conflicts_with_all = ["hosts", "settings"], group = "later")]
    add: Option<String>,
    /// Write new files for a member whose host was lost. Its old directory is renamed
    #[arg(long, value_name = "HOST", value_parser = plan::parse_host)]
    #[arg(conflicts_with_all = ["hosts", "settings", "id"], group = "later")]
    rebuild: Option<String>,
    /// Copy of a running member's configuration directory or zoo.cfg, for --add or --rebuild
    /// [default: the most recently changed zoo.cfg in --dir]
    #[arg(long, value_name = "PATH", conflicts_with = "hosts")]
    from: Option<PathBuf>,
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
    if let Some(host) = args.add.as_ref().or(args.rebuild.as_ref()) {
        return later::run(args, directory::read(&dir)?, host);
    }
    let credentials = format!("super:{}", random_password()?);
    let mut plan = Plan::new(dir, args.options.clone(), oxkeeper_server::digest(&credentials));
    match plan.options.tls {
        true => plan.has_revocation_list = true,
        false => plan.jaas = Some(jaas::render(&random_password()?).into()),
    }
    for host in &args.hosts {
        plan.add(host, None)?;
    }
    check_names(&plan, &plan.members, &args.san)?;
    let warnings = check(&plan)?;
    directory::create(&plan, &credentials)?;
    for member in &plan.members {
        let files = directory::member_files(
            &plan,
            member,
            zoo_cfg::render(&plan, member).into(),
            &args.san,
        )?;
        directory::write_member(&plan, member, &files)?;
    }
    warnings.iter().for_each(|warning| errln!("warning: {warning}"));
    output::print(&match args.output.is_json() {
        true => output::json(&to_json(&plan, &plan.members, &warnings)),
        false => steps::for_ensemble(&plan),
    });
    Ok(())
}

/// Returns a new password. Its hexadecimal digits need no quotes anywhere.
fn random_password() -> Result<String, Failure> {
    Ok(format!("{:032x}", certs::authority::random_number()?))
}

/// Refuses a `--san` that would have no effect.
fn check_names(
    plan: &Plan,
    new: &[Member],
    alternative_names: &[(String, String)],
) -> Result<(), Failure> {
    for (host, _) in alternative_names {
        if !plan.options.tls || new.iter().all(|member| member.host != *host) {
            return Err(Failure::usage(format!("--san names {host}, which gets no certificate"))
                .hint("Name a host of this command. The ensemble must be created with --tls."));
        }
    }
    Ok(())
}

/// Checks what would be written for a new ensemble, and returns the warnings.
fn check(plan: &Plan) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    for member in &plan.members {
        let text = zoo_cfg::render(plan, member);
        for Finding { level, what, .. } in check_draft(plan, text.as_bytes(), member.id)? {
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
    let fewer = members.saturating_sub(1);
    format!(
        "{members} members tolerate {}, the same as {fewer}. End with an odd number of members",
        plain_count(fewer / 2, "failure")
    )
}

/// Returns the findings of `oxkeeper check-config` for the text of a zoo.cfg.
fn check_draft(plan: &Plan, text: &[u8], id: ServerId) -> Result<Vec<Finding>, Failure> {
    let write = || {
        let dir = tempfile::tempdir()?;
        let jaas = plan.jaas.as_deref().map(|jaas| (JAAS_FILE, jaas));
        for (name, content) in [("zoo.cfg", text)].into_iter().chain(jaas) {
            oxkeeper_common::files::replace(&dir.path().join(name), content, Access::OwnerOnly)?;
        }
        Ok(dir)
    };
    let dir = write().map_err(directory::cannot("write to", &std::env::temp_dir()))?;
    let mut findings = settings::check_as_member(&dir.path().join("zoo.cfg"), id);
    for finding in &mut findings {
        let what = finding.what.replace(&format!("{}/", dir.path().display()), "");
        finding.what = explain_even_size(what, plan.voters());
    }
    Ok(findings)
}

fn to_json(plan: &Plan, new: &[Member], warnings: &[String]) -> Value {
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
    json!({
        "directory": plan.dir.to_string_lossy(),
        "members": members.collect::<Vec<_>>(),
        "environment": environment.collect::<serde_json::Map<_, _>>(),
        "warnings": warnings,
    })
}
