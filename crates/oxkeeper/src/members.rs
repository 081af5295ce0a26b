//! `oxkeeper members`: shows and changes the members with [`oxkeeper_admin::membership`].

mod controls;

use std::time::Duration;

use clap::{Args, Subcommand};
use oxkeeper_admin::health::Availability;
use oxkeeper_admin::membership::{self, Handover, Membership, Scaled, View};
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{
    Activity, Failure, OutputArgs, ServersArgs, Table, out, outln, output, terminal,
};
use oxkeeper_host::units::parse_timeout;
use oxkeeper_proto::ServerId;

const AFTER_HELP: &str = "\
Without a command, this shows each member's role, state, zxid and addresses. It needs a quorum; \
without one, use `oxkeeper status`. A member that is down does not change the exit code, which \
stays 0. To monitor the members, use `oxkeeper status`.

A membership change needs reconfigEnabled=true on all servers, and write permission on /zookeeper/config. By \
default only the super user has it: pass --auth digest:super:PASSWORD, or set OXKEEPER_AUTH.

Start a new server before you add it. Its zoo.cfg needs the server.N lines of the members and its \
own. It follows the leader without a vote until it is added, and so does a removed server until \
you stop it.

Columns:
  ROLE     The configured role: a participant votes, and an observer does not
  STATE    What the member does now, which `oxkeeper status` shows as ROLE
  CLIENTS  The address for clients
  PEERS    The host, quorum port and election port

A client port in the line is opened as a plaintext port, which is refused in an ensemble that has \
none. For a TLS-only server, leave it out and connect with TLS. If its secureClientPort differs from the others', end the line with ;;PORT.

Exit codes:
  0  Success
  1  The change failed, or no quorum could be confirmed
  2  The arguments are wrong

Examples:
  oxkeeper members --connect zk1:2181
  oxkeeper members add 'server.4=zk4:2888:3888;2181'
  oxkeeper members add 'server.5=zk5:2888:3888:observer;2181'
  oxkeeper members add server.4=zk4:2888:3888 --ca ca.pem --cert admin.pem
  oxkeeper members remove 4 5
  oxkeeper members scale 5
  oxkeeper members transfer-leader 2
  oxkeeper members rebalance";

/// Show, add and remove the members of an ensemble, or transfer leadership
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
#[command(mut_arg("output", |arg| arg.global(true)), mut_arg("json", |arg| arg.global(true)))]
pub struct MembersArgs {
    /// How long to wait for a new server to synchronize, and for a change to take effect
    #[arg(long, global = true, default_value = "60s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    servers: ServersArgs,
}

#[derive(Subcommand, Debug)]
enum Command {
    #[command(flatten)]
    Membership(MembershipCommand),
    #[command(flatten)]
    Control(controls::Command),
}

#[derive(Subcommand, Debug)]
enum MembershipCommand {
    /// Show the members (the default)
    Show,
    /// Add running servers, or change the role or the addresses of members
    #[command(visible_alias = "change")]
    Add {
        /// A line as in zoo.cfg: server.ID=HOST:PEER_PORT:ELECTION_PORT[:observer][;[HOST:]CLIENT_PORT]
        #[allow(rustdoc::broken_intra_doc_links, reason = "the comment is help text")]
        #[arg(required = true, value_name = "SERVER", next_line_help = true)]
        servers: Vec<String>,
        /// Skip the check that a quorum is serving after the change
        #[arg(long)]
        force: bool,
    },
    /// Remove members
    Remove {
        /// The ids of the members to remove
        #[arg(required = true, value_name = "ID")]
        ids: Vec<ServerId>,
        /// Skip the check that a quorum is serving after the change
        #[arg(long)]
        force: bool,
    },
    /// Add or remove members with numbered host names, such as the pods of a StatefulSet
    ///
    /// To grow, start the new servers first (kubectl scale sts zk --replicas=5), then run this
    /// command. To shrink, run this command first, then stop the servers with the highest ids.
    Scale {
        /// The number of participants that the ensemble should have
        #[arg(value_parser = clap::value_parser!(u32).range(1..=255))]
        count: u32,
        /// Skip the check that a quorum is serving after the change
        #[arg(long)]
        force: bool,
    },
    /// Transfer leadership to another member, normally without an election
    ///
    /// Use this before maintenance on the leader's host. Both servers must run Oxkeeper. It needs
    /// the same permission as a membership change, but not reconfigEnabled.
    TransferLeader {
        /// The id of the new leader. By default the current leader chooses a follower
        id: Option<ServerId>,
    },
}

/// The result of a subcommand.
enum Outcome {
    Shown(View),
    Changed(View),
    Removed(View),
    Transferred(Handover),
}

/// Runs `oxkeeper members`.
pub fn run(mut args: MembersArgs) -> Result<(), Failure> {
    let format = args.output;
    let outcome = match args.command.take() {
        Some(Command::Control(command)) => return controls::run(&args, &command),
        Some(Command::Membership(command)) => execute(args, command)?,
        None => execute(args, MembershipCommand::Show)?,
    };
    match &outcome {
        Outcome::Transferred(handover) if format.is_json() => out!("{}", output::json(handover)),
        Outcome::Transferred(handover) => outln!("{}", describe(handover)),
        Outcome::Shown(view) | Outcome::Changed(view) | Outcome::Removed(view) => {
            match format.is_json() {
                true => out!("{}", output::json(view)),
                false => out!("{}\n{}", table(view).text(), terminal::fit(&view.notes())),
            }
        }
    }
    match outcome {
        Outcome::Removed(_) if !format.is_json() => {
            outln!("Stop the removed servers. Until then they follow the leader without a vote.");
        }
        Outcome::Shown(view) if view.health().availability != Availability::Serving => {
            return Err(Failure::new("could not confirm that a quorum of the members is serving")
                .hint("Run `oxkeeper status` with all members in --connect."));
        }
        _ => {}
    }
    Ok(())
}

fn execute(args: MembersArgs, command: MembershipCommand) -> Result<Outcome, Failure> {
    let servers = args.servers.or_auth(super_auth);
    let (connect, access) = (servers.connect()?, servers.access()?);
    let activity = Activity::start("Connecting to the ensemble");
    let ensemble = Membership::connect(connect, access, args.timeout)?;
    activity.set_message("Querying the members");
    let ensemble = ensemble.with_progress(move |step| activity.set_message(step));
    Ok(match command {
        MembershipCommand::Show => Outcome::Shown(ensemble.look()?),
        MembershipCommand::Add { servers, force } => {
            Outcome::Changed(membership::add(&ensemble, &servers, force)?)
        }
        MembershipCommand::Remove { ids, force } => {
            Outcome::Removed(membership::remove(&ensemble, &ids, force)?)
        }
        MembershipCommand::Scale { count, force } => {
            match membership::scale(&ensemble, count, force)? {
                Scaled::Up(view) | Scaled::Unchanged(view) => Outcome::Changed(view),
                Scaled::Down(view) => Outcome::Removed(view),
            }
        }
        MembershipCommand::TransferLeader { id } => {
            Outcome::Transferred(membership::hand_over(&ensemble, id)?)
        }
    })
}

fn table(view: &View) -> Table {
    Table::new(&View::HEADER, view.rows()).hosts("CLIENTS").hosts("PEERS")
}

fn describe(handover: &Handover) -> String {
    let Handover { previous_leader, elapsed_ms, .. } = handover;
    match handover.leader {
        Some(id) if id == *previous_leader => format!("server {id} leads already"),
        Some(id) => format!("server {id} leads, after a transfer of {elapsed_ms} ms"),
        None => format!(
            "server {previous_leader} has transferred leadership to a member that could not be \
             asked. Name all members in --connect to see which."
        ),
    }
}
