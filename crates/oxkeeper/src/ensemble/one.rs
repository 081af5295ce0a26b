//! `oxkeeper ensemble stop|start|restart`: controls one server of a running ensemble.
//!
//! The command creates an empty request file in the server's directory. The process that runs the
//! ensemble carries out the request, and then removes the file.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, output};
use serde_json::json;

use super::certificates::Certificates;
use super::child::Server;
use super::layout::{self, Member, Request};

/// How long a request may take.
const LIMIT: Duration = Duration::from_secs(30);
/// How often is looked whether it is done.
const TICK: Duration = Duration::from_millis(20);

/// What can be done with one server of an ensemble that runs.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Stop one server of a running ensemble
    Stop(Which),
    /// Start a stopped server again
    Start(Which),
    /// Stop one server and start it again
    Restart(Which),
}

#[derive(Args, Debug)]
pub struct Which {
    /// Id of the server, from 1
    #[arg(value_name = "N")]
    id: usize,
    /// Directory of the running ensemble
    #[arg(long, default_value = "./oxkeeper-data")]
    dir: PathBuf,
    #[command(flatten)]
    output: OutputArgs,
}

impl Command {
    /// Sends the request to the process that runs the ensemble, and waits for the result.
    pub fn run(&self) -> Result<(), Failure> {
        let (Command::Stop(which) | Command::Start(which) | Command::Restart(which)) = self;
        if !matches!(self, Command::Start(_)) {
            which.ask(Request::Stop)?;
        }
        let (state, mode, text) = match self {
            Command::Stop(_) => ("stopped", None, "is down".to_owned()),
            _ => match until_serving(&which.dir, &which.ask(Request::Start)?)? {
                Ok(mode) => ("serving", Some(mode.clone()), format!("is back as {mode}")),
                Err(why) => ("started", None, format!("was started, but {why}")),
            },
        };
        output::print(&match which.output.is_json() {
            true => output::json(&json!({ "id": which.id, "state": state, "mode": mode })),
            false => format!("Server {} {text}.\n", which.id),
        });
        Ok(())
    }
}

impl Which {
    /// Waits until the request has been carried out, and returns the member that it was for.
    fn ask(&self, request: Request) -> Result<Member, Failure> {
        let dir = self.dir.display();
        if !self.dir.join("server1").exists() || layout::lock(&self.dir).is_ok() {
            return Err(Failure::new(format!("no ensemble is running in {dir}")).hint(format!(
                "Name its directory with --dir, or start it with: oxkeeper ensemble --dir {dir}"
            )));
        }
        let members = layout::existing(&self.dir)?;
        let Some(member) = members.iter().find(|member| member.id == self.id) else {
            return Err(Failure::usage(format!("there is no server {} in {dir}", self.id))
                .hint(format!("Choose an id from 1 to {}.", members.len())));
        };
        let file = member.request(request);
        fs::write(&file, "")
            .map_err(|error| Failure::new(format!("cannot write {}: {error}", file.display())))?;
        let verb = if request == Request::Stop { "stop" } else { "start" };
        let _activity = Activity::start(format!("Waiting for server {} to {verb}", self.id));
        let late = Instant::now() + LIMIT;
        while file.exists() {
            if Instant::now() > late {
                // Withdraw the request, so that it is not carried out unexpectedly later.
                let _ = fs::remove_file(&file);
                let what = format!("server {} did not {verb} within {LIMIT:?}", self.id);
                return Err(
                    Failure::new(what).hint(format!("See its log, {}.", member.log().display()))
                );
            }
            std::thread::sleep(TICK);
        }
        Ok(member.clone())
    }
}

/// Waits until a started server is serving. The inner result is its mode, or the reason why it is
/// still not serving after [`LIMIT`]. That is no failure, because the other servers may be stopped.
fn until_serving(dir: &Path, member: &Member) -> Result<Result<String, String>, Failure> {
    let tls = member.tls.then(|| Certificates::keep(dir)).transpose()?;
    let _activity = Activity::start(format!("Waiting for server {} to start serving", member.id));
    let late = Instant::now() + LIMIT;
    loop {
        match super::ask_mode(member, tls.as_ref()) {
            Ok(mode) => return Ok(Ok(mode)),
            Err(why) if Instant::now() > late => return Ok(Err(why)),
            Err(_) => std::thread::sleep(TICK),
        }
    }
}

/// Requests that nobody has answered in an earlier run mean nothing now.
pub fn forget_requests(members: &[Member]) {
    for member in members {
        for request in [Request::Stop, Request::Start] {
            // Mostly there is none.
            let _ = fs::remove_file(member.request(request));
        }
    }
}

/// Carries out a pending request for `server`, and removes the request file when it is done.
pub fn serve(server: &mut Server, format: OutputArgs) -> Result<(), Failure> {
    let (stop, start) =
        (server.member.request(Request::Stop), server.member.request(Request::Start));
    if stop.exists() {
        if server.is_running() {
            if !server.asked_to_stop {
                server.asked_to_stop = true;
                server.terminate();
            }
            return Ok(());
        }
        server.asked_to_stop = true;
        super::announce(format, &format!("Server {} is down, as requested.", server.member.id));
        // If it cannot be removed, whoever asked says so.
        let _ = fs::remove_file(stop);
    } else if start.exists() {
        if !server.is_running() {
            *server = Server::start(server.member.clone(), server.property.clone())?;
            let (id, pid) = (server.member.id, server.pid());
            super::announce(format, &format!("Started server {id} again, with pid {pid}."));
        }
        let _ = fs::remove_file(start);
    }
    Ok(())
}
