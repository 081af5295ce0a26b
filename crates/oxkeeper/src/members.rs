//! `oxkeeper members`: shows and changes the members with [`oxkeeper_admin::membership`].

use std::time::Duration;

use clap::{Args, Subcommand};
use oxkeeper_admin::membership::{self, Membership, Scaled, Transfer, View};
use oxkeeper_cli::{Failure, ServersArgs, time};
use oxkeeper_proto::ServerId;
use oxkeeper_scripts::environment;

const AFTER_HELP: &str = "\
Without a command it shows the members: their part, what they do now, how far they are, where they are.

A change needs reconfigEnabled=true on the servers, and the right to write /zookeeper/config: that of the super
user, unless its ACL says otherwise (--auth digest:super:PASSWORD, or the variable OXKEEPER_AUTH).
A new server is started first, with its own server line and those of the members in its zoo.cfg. It follows
without a vote until it is added. One that is removed goes on in the same way until it is stopped.

Examples:
  oxkeeper members --connect zk-0:2181
  oxkeeper members add 'server.4=zk-3:2888:3888;2181'
  oxkeeper members add 'server.5=zk-4:2888:3888:observer;2181'
  oxkeeper members remove 4 5
  oxkeeper members scale 5                   in a pod, after: kubectl scale sts zk --replicas=5
  oxkeeper members transfer-leader 2         before the leader's machine is taken down";

/// Show and change who belongs to the ensemble, and who leads it
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct MembersArgs {
    /// How long to wait for what was asked for
    #[arg(long, global = true, default_value = "60s", value_name = "TIME", value_parser = time::parse)]
    timeout: Duration,
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    servers: ServersArgs,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Show the members (also without a command)
    Show,
    /// Add servers that run already, or change the part or the addresses of members
    #[command(visible_alias = "change")]
    Add {
        /// As in zoo.cfg: server.ID=HOST:QUORUM_PORT:ELECTION_PORT[:observer];[HOST:]CLIENT_PORT
        #[allow(rustdoc::broken_intra_doc_links, reason = "the comment is help text")]
        #[arg(required = true, value_name = "SERVER")]
        servers: Vec<String>,
        /// Also if too few of the members would be there
        #[arg(long)]
        force: bool,
    },
    /// Remove members
    Remove {
        /// Their ids
        #[arg(required = true, value_name = "ID")]
        ids: Vec<ServerId>,
        /// Also if too few of the others are there
        #[arg(long)]
        force: bool,
    },
    /// Add or remove members until there are so many, where their names end in numbers, as those of pods
    Scale {
        /// Participants that there are to be
        #[arg(value_parser = clap::value_parser!(u32).range(1..=255))]
        count: u32,
        /// Also if too few of the members would be there
        #[arg(long)]
        force: bool,
    },
    /// Let another member lead, without an election
    TransferLeader {
        /// Its id; without one the leader chooses
        id: Option<ServerId>,
    },
}

/// Runs the command.
pub fn run(args: MembersArgs) -> Result<(), Failure> {
    let in_pod =
        || environment::super_password().map(|password| format!("digest:super:{password}"));
    let servers = args.servers.or_auth(in_pod);
    let ensemble = Membership::connect(servers.connect()?, servers.access()?, args.timeout)?;
    match args.command.unwrap_or(Command::Show) {
        Command::Show => print!("{}", ensemble.look()?),
        Command::Add { servers, force } => {
            print!("{}", membership::add(&ensemble, &servers, force)?)
        }
        Command::Remove { ids, force } => {
            print_removed(&membership::remove(&ensemble, &ids, force)?)
        }
        Command::Scale { count, force } => match membership::scale(&ensemble, count, force)? {
            Scaled::Up(view) | Scaled::Unchanged(view) => print!("{view}"),
            Scaled::Down(view) => print_removed(&view),
        },
        Command::TransferLeader { id } => match membership::transfer_leader(&ensemble, id)? {
            Transfer::AlreadyLeads(id) => println!("server {id} leads already"),
            Transfer::Done(id, time) => {
                println!("server {id} leads, {} ms later", time.as_millis())
            }
        },
    }
    Ok(())
}

fn print_removed(view: &View) {
    println!("{view}What was removed follows without a vote until you stop it.");
}
