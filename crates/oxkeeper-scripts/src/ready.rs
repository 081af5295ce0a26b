//! `oxkeeper ready` reports whether servers are serving. `zookeeper-ready` and `zkOk.sh` are the
//! silent probes for Kubernetes.
//!
//! None of them opens a session. Source: `docs/spec/kubernetes.md` 4.3.

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::four_letter;
use oxkeeper_api::report;
use oxkeeper_cli_common::{Failure, OutputArgs, ServersArgs, errln, outln, output};
use oxkeeper_client::{Access, HostPort};
use oxkeeper_host::http::StatusCode;
use oxkeeper_host::units::parse_timeout;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::time::timeout;

use crate::{environment, own_access, query};

const AFTER_HELP: &str = "\
A server is ready if it is standalone or part of a quorum. The exit code is 0 if all given servers \
are ready, and 1 otherwise. The command sends srvr, which every server allows, and opens no session.

Without a port, --connect or a context, it checks the local server on port $ZK_CLIENT_PORT or 2181. \
For a local server, --tls alone uses the key store and trust store from its zoo.cfg.

Examples:
  oxkeeper ready 2181
  oxkeeper ready 2181 --host zk-1 --timeout 500ms
  oxkeeper ready --connect zk-0:2181,zk-1:2181,zk-2:2181 -o json
  oxkeeper ready 2281 --tls
  until oxkeeper ready 2181; do sleep 1; done";

/// Check whether servers are serving requests, for health checks and scripts
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ReadyArgs {
    /// Client port of one server, instead of --connect
    port: Option<u16>,
    /// Host of the server with that port [default: 127.0.0.1]
    #[arg(long, requires = "port")]
    host: Option<String>,
    /// Maximum time to wait for a server's answer
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    servers: ServersArgs,
}

/// Queries every server once and prints the result. Fails unless all of them are serving.
pub fn run(args: &ReadyArgs) -> Result<(), Failure> {
    let (servers, access) =
        environment::probe_targets(args.port, args.host.as_deref(), &args.servers)?;
    let modes = query::each(&servers, |server| ask(&access, server, args.timeout));
    if args.output.is_json() {
        let entries = servers.iter().zip(&modes).map(|(server, mode)| {
            json!({
                "address": server.to_string(),
                "ready": mode.is_ok(),
                "mode": mode.as_ref().ok(),
                "error": mode.as_ref().err().map(|failure| &failure.what),
            })
        });
        let (ready, entries) = (modes.iter().all(Result::is_ok), entries.collect::<Vec<_>>());
        output::print_verbatim(&output::json(&json!({"ready": ready, "servers": entries})));
    } else {
        for (server, mode) in servers.iter().zip(&modes) {
            if let Ok(mode) = mode {
                outln!("{server} is serving ({mode})");
            }
        }
    }
    query::verdict(modes)
}

/// Returns the mode of a server that is serving.
fn ask(access: &Access, server: &HostPort, timeout: Duration) -> Result<String, Failure> {
    let has_answered = Cell::new(false);
    let has_mode = |answer: &str| {
        has_answered.set(true);
        four_letter::mode(answer).is_some()
            || query::is_refusal_of_leader(access, server, answer, timeout)
    };
    let mode = query::ask(access, server, "srvr", timeout, has_mode).and_then(|answer| {
        match four_letter::mode(&answer).unwrap_or("leader") {
            READ_ONLY => Err(Failure::new(format!("{server} is read-only: it has no quorum"))
                .hint("Run `oxkeeper status` to see the whole ensemble.")),
            mode => Ok(mode.to_owned()),
        }
    });
    let last_error = || {
        let answer = four_letter::ask(access, server, report::COMMAND, timeout).ok()?;
        Some(format!("; {}", report::Report::read(&answer)?.evidence?.first_error()?))
    };
    mode.map_err(|failure| {
        let error = has_answered.get().then(last_error).flatten().unwrap_or_default();
        Failure { what: format!("not ready: {}{error}", failure.what), ..failure }
    })
}

/// Limit of a probe: below the 5 s that manifests give it.
const PROBE_LIMIT: Duration = Duration::from_secs(3);

/// The mode of a server that lost its quorum and still lets read.
const READ_ONLY: &str = "read-only";

const PROBE_USAGE: &str = "\
usage: zookeeper-ready [--quorum] [--tls | --admin] PORT
  Exits with code 0 if the local server answers ruok on the client port PORT, and with 1 otherwise.
  The server's 4lw.commands.whitelist must include ruok, except with --quorum or --admin.
  --quorum  Also require that the server is serving: standalone, or part of a quorum.
  --tls     Connect with TLS, using the key store and trust store from the server's zoo.cfg.
  --admin   PORT is the AdminServer's port. Request /livez, or /readyz with --quorum.";

/// What a probe asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Probe {
    port: u16,
    quorum: bool,
    admin: bool,
    tls: bool,
}

/// `zookeeper-ready [--quorum] [--admin] PORT` and `zkOk.sh`: prints nothing but wrong usage.
pub(crate) fn probe(name: &str, words: &[String]) -> ExitCode {
    let default = if name == "zkOk.sh" { Some(environment::client_port()) } else { None };
    let probe = match Probe::parse(words, default) {
        Ok(probe) => probe,
        Err(text) => {
            errln!("{name}: {text}");
            return ExitCode::FAILURE;
        }
    };
    if probe.passes() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

impl Probe {
    fn parse(words: &[String], default: Option<Result<u16, String>>) -> Result<Probe, String> {
        let (mut port, mut quorum, mut admin, mut tls) = (None, false, false, false);
        for word in words {
            match word.as_str() {
                "--quorum" => quorum = true,
                "--admin" => admin = true,
                "--tls" => tls = true,
                word if port.is_none() && !word.starts_with('-') => {
                    port = Some(environment::port(word)?)
                }
                word => return Err(format!("unexpected argument '{word}'\n{PROBE_USAGE}")),
            }
        }
        match (port, default) {
            (Some(port), _) => Ok(Probe { port, quorum, admin, tls }),
            (None, Some(port)) => Ok(Probe { port: port?, quorum, admin, tls }),
            (None, None) => Err(format!("PORT is missing\n{PROBE_USAGE}")),
        }
    }

    fn passes(self) -> bool {
        let server = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port));
        let passes = match (self.admin, self.quorum) {
            (true, true) => is_http_ok(server, "/readyz", PROBE_LIMIT),
            (true, false) => is_http_ok(server, "/livez", PROBE_LIMIT),
            (false, _) => self.ask(),
        };
        passes.unwrap_or(false)
    }

    fn ask(self) -> io::Result<bool> {
        let access = match self.tls {
            true => own_access::read().map_err(|failure| io::Error::other(failure.what))?,
            false => Access::default(),
        };
        let server = HostPort { host: Ipv4Addr::LOCALHOST.to_string(), port: self.port };
        Ok(match self.quorum {
            true => {
                let answer = four_letter::ask(&access, &server, "srvr", PROBE_LIMIT)?;
                four_letter::mode(&answer).is_some_and(|mode| mode != READ_ONLY)
                    || query::is_refusal_of_leader(&access, &server, &answer, PROBE_LIMIT / 2)
            }
            false => four_letter::ask(&access, &server, "ruok", PROBE_LIMIT)?.trim() == "imok",
        })
    }
}

/// Whether `GET path` gives status 200. `limit` bounds the connection and the answer together.
fn is_http_ok(server: SocketAddr, path: &str, limit: Duration) -> io::Result<bool> {
    let get = async {
        let stream = TcpStream::connect(server).await?;
        let response = oxkeeper_host::http::get(stream, &server.to_string(), path, None).await;
        Ok(response.map_err(io::Error::other)?.status() == StatusCode::OK)
    };
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { timeout(limit, get).await? })
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;

    fn verdict(answer: &'static str) -> Result<String, String> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut word = [0; 4];
            stream.read_exact(&mut word).unwrap();
            assert_eq!(&word, b"srvr");
            stream.write_all(answer.as_bytes()).unwrap();
        });
        let verdict = asked(address);
        server.join().unwrap();
        verdict
    }

    /// The address is another one each time.
    fn asked(address: SocketAddr) -> Result<String, String> {
        let server = HostPort { host: address.ip().to_string(), port: address.port() };
        let verdict = ask(&Access::default(), &server, Duration::from_secs(2));
        verdict.map_err(|failure| failure.what.replace(&server.to_string(), "zk:1"))
    }

    #[test]
    fn a_server_is_ready_if_and_only_if_it_names_its_mode() {
        assert_eq!(verdict("Zookeeper version: 1\nMode: follower\n"), Ok("follower".to_owned()));
        assert_eq!(
            verdict("This ZooKeeper instance is not currently serving requests\n"),
            Err("not ready: zk:1 is running but not serving: it has no quorum, or is still starting".to_owned())
        );
        assert_eq!(
            verdict(""),
            Err("not ready: zk:1 closed the connection without an answer".to_owned())
        );
    }

    #[test]
    fn a_read_only_server_is_not_ready() {
        assert_eq!(
            verdict("Zookeeper version: 1\nMode: read-only\n"),
            Err("not ready: zk:1 is read-only: it has no quorum".to_owned())
        );
    }

    fn probe(words: &[&str]) -> Result<Probe, String> {
        let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
        Probe::parse(&words, None)
    }

    /// Is the probe content with a server that gives this answer to this question?
    fn passes(words: &[&str], question: &'static str, answer: &'static str) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut asked = vec![0; question.len()];
            stream.read_exact(&mut asked).unwrap();
            assert_eq!(String::from_utf8(asked).unwrap(), question);
            stream.write_all(answer.as_bytes()).unwrap();
        });
        let port = port.to_string();
        let words: Vec<_> = words.iter().copied().chain([port.as_str()]).collect();
        let passes = probe(&words).unwrap().passes();
        server.join().unwrap();
        passes
    }

    #[test]
    fn a_probe_passes_on_the_right_answer_alone() {
        assert!(passes(&[], "ruok", "imok"));
        assert!(!passes(&[], "ruok", "ruok is not executed because it is not in the whitelist.\n"));
        assert!(!passes(&[], "ruok", ""));
        let quorum = ["--quorum"];
        assert!(passes(&quorum, "srvr", "Mode: follower\n"));
        assert!(passes(&quorum, "srvr", "Mode: standalone\n"));
        assert!(!passes(&quorum, "srvr", "Mode: read-only\n"));
        assert!(!passes(&quorum, "srvr", "This ZooKeeper instance is not currently serving\n"));
    }

    #[test]
    fn a_probe_of_the_admin_port_wants_status_200() {
        let live = "GET /livez HTTP/1.1\r\n";
        assert!(passes(&["--admin"], live, "HTTP/1.0 200 OK\r\n\r\nok"));
        assert!(passes(&["--admin"], live, "HTTP/1.1 200 OK\r\n\r\n"));
        assert!(!passes(&["--admin"], live, "HTTP/1.0 404 Not Found\r\n\r\n"));
        assert!(!passes(&["--admin"], live, "200"));
        let ready = "GET /readyz HTTP/1.1\r\n";
        let quorum = ["--admin", "--quorum"];
        assert!(!passes(&quorum, ready, "HTTP/1.0 503 Service Unavailable\r\n\r\n"));
        assert!(passes(&quorum, ready, "HTTP/1.0 200 OK\r\n\r\n"));
    }

    #[test]
    fn wrong_words_of_a_probe_are_told() {
        assert!(probe(&[]).unwrap_err().starts_with("PORT is missing"));
        assert!(probe(&["x"]).unwrap_err().contains("'x' is not a port"));
        assert!(
            probe(&["--quorums", "1"]).unwrap_err().starts_with("unexpected argument '--quorums'")
        );
        assert!(probe(&["1", "2"]).unwrap_err().starts_with("unexpected argument '2'"));
        assert_eq!(
            Probe::parse(&[], Some(Ok(7))),
            Ok(Probe { port: 7, quorum: false, admin: false, tls: false })
        );
    }

    #[test]
    fn an_absent_server_is_named() {
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert_eq!(asked(free), Err("not ready: zk:1 refused the connection".to_owned()));
    }
}
