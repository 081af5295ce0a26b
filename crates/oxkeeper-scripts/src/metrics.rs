//! `oxkeeper metrics`, `zookeeper-metrics`, `zkMetrics.sh`: the answer to `mntr`.

use std::io::Write;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::four_letter::{self, Refusal};
use oxkeeper_cli::{Failure, ServersArgs, outln};
use oxkeeper_client::{Access, HostPort};

use crate::environment;

const AFTER_HELP: &str = "\
One line per metric, name and value with a tab between them; the server must allow mntr in its
4lw.commands.whitelist. If nothing names a server it is that of this machine, at the port of ZK_CLIENT_PORT or 2181.

Examples:
  oxkeeper metrics 2181
  oxkeeper metrics --connect zk-0:2181
  oxkeeper metrics 2281 --tls           with the keys that the server's zoo.cfg names
  oxkeeper metrics | grep -w zk_outstanding_requests";

const LIMIT: Duration = Duration::from_secs(3);

/// Print the metrics of servers (answer to mntr)
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct MetricsArgs {
    /// Client port of a server on this machine, in place of --connect
    port: Option<u16>,
    #[command(flatten)]
    servers: ServersArgs,
}

/// `oxkeeper metrics [PORT]`
pub fn run(args: &MetricsArgs) -> Result<(), Failure> {
    let (servers, access) = environment::probe_targets(args.port, None, &args.servers)?;
    let many = servers.len() > 1;
    for server in &servers {
        if many {
            outln!("# {server}");
        }
        let answer = ask(&access, server)?;
        if Refusal::of(&answer) == Some(Refusal::NotWhitelisted) {
            return Err(Failure::new(format!("{server} does not answer mntr"))
                .hint("add it to 4lw.commands.whitelist in its zoo.cfg, and start it anew"));
        }
        print(&answer);
    }
    Ok(())
}

/// `zookeeper-metrics PORT`, `zkMetrics.sh`
pub(crate) fn script(name: &str, words: &[String]) -> Result<(), Failure> {
    let port = match words {
        [word] => environment::port(word),
        [] if name == "zkMetrics.sh" => environment::client_port(),
        _ => Err("needs the client port, as in zookeeper-metrics 2181".to_owned()),
    };
    let port = port.map_err(|error| Failure::new(format!("{name}: {error}")))?;
    // Whatever it is: so does the script of this name.
    print(&ask(&Access::default(), &environment::local(port))?);
    Ok(())
}

fn ask(access: &Access, server: &HostPort) -> Result<String, Failure> {
    let answer = four_letter::ask(access, server, "mntr", LIMIT)
        .map_err(|error| Failure::new(format!("{server} cannot be asked: {error}")))?;
    if answer.is_empty() {
        return Err(Failure::new(format!("{server} closed the connection without an answer")));
    }
    Ok(answer)
}

fn print(answer: &str) {
    // A reader that has gone away is not our concern.
    let _ = std::io::stdout().lock().write_all(answer.as_bytes());
}
