//! One server of a running ensemble: down, up again, from another terminal.
//!
//! The other terminal puts an empty file into the server's directory; whoever runs the ensemble does
//! what it stands for and removes it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use oxkeeper_cli::Failure;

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
    /// Take one server down, until `start`
    Stop(Which),
    /// Bring a server back
    Start(Which),
    /// Take one server down and bring it back
    Restart(Which),
}

#[derive(Args, Debug)]
pub struct Which {
    /// Its number, from 1
    #[arg(value_name = "N")]
    id: usize,
    /// Where the ensemble runs
    #[arg(long, default_value = "./oxkeeper-data")]
    dir: PathBuf,
}

impl Command {
    /// Asks whoever runs the ensemble, and waits until it is done.
    pub fn run(&self) -> Result<(), Failure> {
        match self {
            Command::Stop(which) => which.ask(Request::Stop),
            Command::Start(which) => which.ask(Request::Start),
            Command::Restart(which) => {
                which.ask(Request::Stop)?;
                which.ask(Request::Start)
            }
        }
    }
}

impl Which {
    fn ask(&self, request: Request) -> Result<(), Failure> {
        let dir = self.dir.display();
        if !self.dir.join("server1").exists() || layout::lock(&self.dir).is_ok() {
            return Err(Failure::new(format!("no ensemble runs in {dir}"))
                .hint(format!("start it: oxkeeper ensemble --dir {dir}")));
        }
        let members = layout::existing(&self.dir)?;
        let Some(member) = members.iter().find(|member| member.id == self.id) else {
            let what = format!("there is no server {}: {dir} has 1 to {}", self.id, members.len());
            return Err(Failure::usage(what));
        };
        let file = member.request(request);
        fs::write(&file, "")
            .map_err(|error| Failure::new(format!("cannot write {}: {error}", file.display())))?;
        let late = Instant::now() + LIMIT;
        while file.exists() {
            if Instant::now() > late {
                // Or it would be done at some later time, when nobody expects it.
                let _ = fs::remove_file(&file);
                let what = format!("server {} has not obeyed after {LIMIT:?}", self.id);
                return Err(Failure::new(what).hint(format!("see {}", member.log().display())));
            }
            std::thread::sleep(TICK);
        }
        match request {
            Request::Stop => println!("Server {} is down.", self.id),
            Request::Start => println!("Server {} {}.", self.id, until_serving(&self.dir, member)?),
        }
        Ok(())
    }
}

/// Waits until a server that was started says what it is.
fn until_serving(dir: &Path, member: &Member) -> Result<String, Failure> {
    let tls = member.tls.then(|| Certificates::keep(dir)).transpose()?;
    let late = Instant::now() + LIMIT;
    loop {
        match super::ask_mode(member, tls.as_ref()) {
            Ok(mode) => return Ok(format!("is back as {mode}")),
            Err(why) if Instant::now() > late => return Ok(format!("was started, but {why}")),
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

/// Does what another terminal asks for, if it does; the file goes when it is done.
pub fn serve(server: &mut Server) -> Result<(), Failure> {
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
        println!("Server {} is down, as asked.", server.member.id);
        // If it cannot be removed, whoever asked says so.
        let _ = fs::remove_file(stop);
    } else if start.exists() {
        if !server.is_running() {
            *server = Server::start(server.member.clone())?;
            println!("Server {} starts again, pid {}.", server.member.id, server.pid());
        }
        let _ = fs::remove_file(start);
    }
    Ok(())
}
