//! `oxkeeper migrate check`: what is there now, what will work, what to change first.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use oxkeeper_server::config::ServerConfig;
use oxkeeper_server::properties::{self, Property};

use super::steps::{self, Platform};
use super::{flags, running, tell, versions};
use crate::failure::Failure;
use crate::ops::check::{Finding, disk, settings};
use crate::ops::diagnosis::diagnose;
use crate::ops::source::{CONNECTIONS, Ensemble, Source};
use crate::ops::{AskArgs, block_on, show};
use crate::pod::control;
use crate::pod::flags::{Flags, Launcher};
use crate::pod::script_env::{self, ScriptEnv};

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
    let source = ask.source()?;
    let ensemble = block_on(async { source.look(&source.find().await).await })?;
    if members.is_some() && !ensemble.serves() {
        let finding = Finding::warning(
            "members",
            "none of the members that the file names answers from here",
            "run this where they run, or name one with --connect",
        );
        worst = worst.max(tell(&[finding]));
        return Ok((worst as u8).into());
    }
    worst = worst.max(tell(&block_on(examine_live(&source, &ensemble))?));
    let config = file.and_then(|file| std::path::absolute(file).ok());
    show::print(&order_text(&ensemble, args.on, config.as_deref()));
    Ok((worst as u8).into())
}

/// Where clients of the members connect, as far as the file says it.
fn client_addresses(config: &ServerConfig) -> Option<String> {
    let own = config.client.as_ref()?;
    let Some(quorum) = &config.quorum else {
        return Some(format!("127.0.0.1:{}", own.port));
    };
    let address = |spec: &oxkeeper_proto::ensemble::ServerSpec| {
        let host = &spec.addresses.first()?.host;
        let port = spec.client.as_ref().map_or(own.port, |client| client.port);
        Some(match host.contains(':') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        })
    };
    let all: Vec<_> = quorum.members.committed().servers.values().filter_map(address).collect();
    (!all.is_empty()).then(|| all.join(","))
}

/// The file and what stands beside it.
fn examine_file(path: &Path) -> (Option<ServerConfig>, Vec<Finding>) {
    let mut findings = Vec::new();
    let path = &std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let directory = path.parent().unwrap_or(Path::new("/"));
    // The variables of this shell are not those of the service.
    let mut env = ScriptEnv::default();
    let of_files = script_env::read_files(directory, &mut env);
    let scripted = Flags::collect(&env, Launcher::of_service(directory, path));
    for said in of_files.iter().chain(&scripted.findings) {
        let text = said.text.clone();
        findings.push(match said.grave {
            true => Finding::problem("scripts", text, "the server does not start with this"),
            false => Finding::warning("scripts", text, "see whether the server needs it"),
        });
    }
    findings.extend(flags::judge(scripted.applied.iter().map(|flag| flag.text.as_str())));
    findings.extend(flags::sources(&scripted.applied));
    let mut properties = scripted.properties();
    let compared =
        running::compare(Path::new("/proc"), path, &control::read(path), &scripted.applied);
    findings.extend(compared.findings);
    // The rest is judged as the server runs today.
    properties.extend(compared.missing);
    let (config, found) = settings::check(path, &properties, true);
    findings.extend(found);
    let Some(config) = config else { return (None, findings) };
    findings.extend(features(path));
    let data = &config.data.data_dir;
    match data.is_dir() {
        true => {
            findings.extend(settings::keys(&config));
            findings.extend(disk::look(&config));
        }
        false => findings.push(Finding::ok(
            "dataDir",
            format!("{} is not on this machine: only the file was looked at", data.display()),
        )),
    }
    (Some(config), findings)
}

/// What is more than a plain ensemble, and works.
fn features(path: &Path) -> Option<Finding> {
    let entries = properties::parse_file(&fs::read(path).ok()?).ok()?;
    let has = |test: &dyn Fn(&Property) -> bool| entries.iter().any(test);
    let is = |key: &'static str, value: &'static str| {
        move |entry: &Property| entry.key == key && entry.value.eq_ignore_ascii_case(value)
    };
    let begins = |begin: &'static str| move |entry: &Property| entry.key.starts_with(begin);
    let server = |part: &'static str| {
        move |entry: &Property| entry.key.starts_with("server.") && entry.value.contains(part)
    };
    let table: [(&str, bool); 12] = [
        ("observers", has(&server(":observer"))),
        ("several addresses a server", has(&server("|"))),
        ("groups and weights", has(&begins("group."))),
        ("dynamic reconfiguration", has(&is("reconfigEnabled", "true"))),
        ("TLS for clients", has(&begins("secureClientPort"))),
        ("TLS between servers", has(&is("sslQuorum", "true"))),
        ("SASL between servers", has(&is("quorum.auth.enableSasl", "true"))),
        ("logins of clients (authProvider)", has(&begins("authProvider"))),
        ("local sessions", has(&is("localSessionsEnabled", "true"))),
        ("read-only mode", has(&is("readonlymode.enabled", "true"))),
        ("the audit log", has(&is("audit.enable", "true"))),
        ("the Prometheus endpoint", has(&begins("metricsProvider.httpPort"))),
    ];
    let used: Vec<_> =
        table.into_iter().filter(|(_, is_used)| *is_used).map(|(name, _)| name).collect();
    (!used.is_empty()).then(|| Finding::ok("uses", format!("{}: all of it works", used.join(", "))))
}

/// What the members say.
async fn examine_live(source: &Arc<Source>, ensemble: &Ensemble) -> Vec<Finding> {
    if !ensemble.serves() {
        let what = "nobody serves at these addresses";
        return vec![Finding::problem(
            "members",
            what,
            "migrate an ensemble that is well: begin with its logs",
        )];
    }
    let mut found = Vec::new();
    let mut by_version: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for server in &ensemble.servers {
        if let Some(version) = &server.summary.version {
            by_version.entry(version.clone()).or_default().push(server.name());
        }
    }
    found.extend(
        by_version.iter().map(|(version, names)| versions::judge(version, &names.join(", "))),
    );
    for (whose, what) in diagnose(ensemble) {
        let remedy = "mend this first: while one member is replaced, all others have to be well";
        found.push(Finding::problem("members", format!("{whose}: {what}"), remedy));
    }
    let znodes = ensemble.servers.iter().filter_map(|server| server.summary.znodes).max();
    let bytes =
        ensemble.servers.iter().filter_map(|server| server.metrics.count("approximate_data_size"));
    if let Some(znodes) = znodes {
        let bytes = bytes.max().map(|bytes| format!(", {} of data", show::bytes(bytes)));
        found.push(Finding::ok("data", format!("{znodes} znodes{}", bytes.unwrap_or_default())));
    }
    found.push(clients(source, ensemble).await);
    if ensemble.config.is_none() && ensemble.servers.len() == 1 {
        found.push(Finding::warning(
            "members",
            "a single server: its clients wait while it is replaced",
            "they keep their sessions if it takes less than their timeout, which it does as a rule",
        ));
    }
    found
}

/// Who uses it, as far as servers tell.
async fn clients(source: &Arc<Source>, ensemble: &Ensemble) -> Finding {
    let told = source.ask_all(&ensemble.servers, &CONNECTIONS).await;
    let connections: Vec<_> = told.into_iter().flatten().flatten().collect();
    let hosts: BTreeSet<_> = connections
        .iter()
        .filter(|connection| connection.session.is_some())
        .filter_map(|connection| Some(connection.from.rsplit_once(':')?.0.to_owned()))
        .collect();
    let count: u64 = ensemble.servers.iter().filter_map(|server| server.summary.clients).sum();
    let from = match hosts.len() {
        0 => String::new(),
        _ => format!(" from {}", show::counted(hosts.len(), "host")),
    };
    let what = format!(
        "{}{from}; clients do not tell their version: all from 3.4 on work unchanged",
        show::counted(count as usize, "connection")
    );
    Finding::ok("clients", what)
}

fn order_text(ensemble: &Ensemble, on: Platform, config: Option<&Path>) -> String {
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
