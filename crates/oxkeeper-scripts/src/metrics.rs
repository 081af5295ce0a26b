//! `oxkeeper metrics`, `zookeeper-metrics` and `zkMetrics.sh`: print the answer to `mntr`.

use std::time::Duration;

use clap::Args;
use oxkeeper_admin::answers::HIDDEN_PATHS;
use oxkeeper_admin::four_letter;
use oxkeeper_cli_common::{Failure, OutputArgs, ServersArgs, block_on, errln, outln, output};
use oxkeeper_client::{Access, HostPort, diagnostics};
use oxkeeper_common::escape;
use oxkeeper_host::units::parse_timeout;
use serde_json::{Map, Number, Value, json};
use tokio::time::timeout;

use crate::{environment, query};

const AFTER_HELP: &str = "\
Each line has the name of a metric, a tab, and its value. The server must have mntr in its \
4lw.commands.whitelist, which it does not by default. The exit code is 1 if any server gave no \
metrics. If not everybody may list the root, only the super user gets the metrics of top-level \
znodes.

Without a port, --connect or a context, the command queries the local server on port \
$ZK_CLIENT_PORT or 2181. For a local server, --tls alone uses the key store and trust store from \
its zoo.cfg.

Examples:
  oxkeeper metrics 2181
  oxkeeper metrics --connect zk-0:2181,zk-1:2181 -o json
  oxkeeper metrics 2281 --tls
  oxkeeper metrics | grep -w zk_outstanding_requests";

/// Maximum time for which `zookeeper-metrics` waits for the answer.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(3);

/// Print the metrics of servers (the four-letter command mntr)
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct MetricsArgs {
    /// Client port of the local server, instead of --connect
    port: Option<u16>,
    /// Maximum time to wait for a server's answer
    #[arg(long, default_value = "3s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    servers: ServersArgs,
}

/// Prints the metrics of every server that gives them. Fails if one does not.
pub fn run(args: &MetricsArgs) -> Result<(), Failure> {
    let (servers, access) = environment::probe_targets(args.port, None, &args.servers)?;
    let answers = query::each(&servers, |server| {
        let has_metrics = |answer: &str| answer.lines().any(|line| line.starts_with("zk_"));
        let is_valid = |answer: &str| {
            has_metrics(answer)
                || query::is_refusal_of_leader(&access, server, answer, args.timeout)
        };
        let answer = query::ask(&access, server, "mntr", args.timeout, is_valid)?;
        if has_metrics(&answer) {
            let is_partial = parse(&answer).contains_key(&format!("zk_{HIDDEN_PATHS}"));
            let all = is_partial.then(|| as_super_user(&access, server, args.timeout));
            return Ok(all.flatten().unwrap_or(answer));
        }
        let what = format!("{server} does not answer mntr, because it leads with leaderServes=no");
        if servers.len() == 1 {
            return Err(Failure::new(what).hint("Read its metrics from its AdminServer."));
        }
        errln!("warning: {what}");
        Ok(String::new())
    });
    if args.output.is_json() {
        let entries = servers.iter().zip(&answers).map(|(server, answer)| {
            json!({
                "address": server.to_string(),
                "metrics": answer.as_deref().ok().map(parse),
                "error": answer.as_ref().err().map(|failure| &failure.what),
            })
        });
        output::print_verbatim(&output::json(&json!({"servers": entries.collect::<Vec<_>>()})));
    } else {
        for (server, answer) in servers.iter().zip(&answers) {
            let Ok(answer) = answer else { continue };
            if servers.len() > 1 {
                outln!("# {server}");
            }
            output::print(answer);
        }
    }
    query::verdict(answers)
}

/// Returns all metrics in the form of `mntr`, or `None` unless `access` is the super user's.
fn as_super_user(access: &Access, server: &HostPort, limit: Duration) -> Option<String> {
    let query = async { timeout(limit, diagnostics::query(access, server, "monitor")).await };
    let json = block_on(query).ok()?.ok()?.ok()?;
    let line = |(name, value): (String, Value)| {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        format!("zk_{}\t{value}\n", escape::field(&name))
    };
    Some(serde_json::from_slice::<Map<_, _>>(&json).ok()?.into_iter().map(line).collect())
}

/// Returns the metrics in an answer to `mntr`. A value that JSON has no number for stays text.
fn parse(answer: &str) -> Map<String, Value> {
    let value = |text: &str| text.parse::<Number>().map_or_else(|_| text.into(), Value::Number);
    let lines = answer.lines().filter_map(|line| line.split_once('\t'));
    lines.map(|(name, text)| (name.to_owned(), value(text))).collect()
}

/// `zookeeper-metrics PORT`, `zkMetrics.sh`
pub(crate) fn script(name: &str, words: &[String]) -> Result<(), Failure> {
    let port = match words {
        [word] => environment::port(word),
        [] if name == "zkMetrics.sh" => environment::client_port(),
        _ => Err("give the client port as the only argument, such as 2181".to_owned()),
    };
    let port = port.map_err(|error| Failure::new(format!("{name}: {error}")))?;
    let server = environment::local(port);
    let answer = four_letter::ask(&Access::default(), &server, "mntr", SCRIPT_TIMEOUT)
        .map_err(|error| Failure::new(format!("{server} cannot be queried: {error}")))?;
    if answer.is_empty() {
        return Err(Failure::new(format!("{server} closed the connection without an answer"))
            .hint(format!("If the port expects TLS, run `oxkeeper metrics {port} --tls`.")));
    }
    // Like the original script, this prints a refusal too, and succeeds.
    output::print(&answer);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_become_numbers_where_json_has_one() {
        let answer = "zk_version\t3.9.5-x\nzk_count\t7\nzk_avg\t0.5\nzk_p99\tNaN\n";
        let expected =
            json!({"zk_version": "3.9.5-x", "zk_count": 7, "zk_avg": 0.5, "zk_p99": "NaN"});
        assert_eq!(Value::Object(parse(answer)), expected);
    }
}
