//! `oxkeeper context`: edits the file of named ensembles ([`oxkeeper_cli::context`]).

use clap::{Args, Subcommand};
use oxkeeper_cli::context::ContextFile;
use oxkeeper_cli::{Failure, ServersArgs, servers};

const AFTER_HELP: &str = "\
A context is used by --context NAME, by the variable OXKEEPER_CONTEXT, or, after `use`, by every command that names no
servers. They are kept in ~/.config/oxkeeper/contexts.toml, which only you can read.

Examples:
  oxkeeper context add prod --connect zk-0:2281,zk-1:2281 --ca ca.crt --auth-file ~/.zk-auth
  oxkeeper context use prod
  oxkeeper shell --context staging ls /";

/// Keep ensembles by name: servers, TLS, identity
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ContextArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Show all contexts; the one in use has a star
    List,
    /// Keep under this name what flags and variables say now
    Add {
        /// A word without : , /
        name: String,
        #[command(flatten)]
        servers: Box<ServersArgs>,
    },
    /// Ask these servers when a command names none; without a name, none
    Use {
        /// Its name
        name: Option<String>,
    },
    /// Forget a context
    Remove {
        /// Its name
        name: String,
    },
    /// Show a context, without its password
    Show {
        /// Its name [default: the one in use]
        name: Option<String>,
    },
}

/// Runs `oxkeeper context`.
pub fn run(args: ContextArgs) -> Result<(), Failure> {
    let mut saved = ContextFile::read()?;
    match args.command {
        Command::List => {
            let width = saved.context.keys().map(|name| name.chars().count()).max().unwrap_or(0);
            for (name, context) in &saved.context {
                let star = if saved.current.as_ref() == Some(name) { '*' } else { ' ' };
                println!("{star} {name:width$}  {}", context.connect);
            }
            return Ok(());
        }
        Command::Show { name } => {
            let name = name.or(saved.current.clone());
            let name = name.ok_or_else(|| Failure::usage("no context is in use: name one"))?;
            let mut context = saved.named(&name)?.clone();
            if let Some(auth) = &mut context.auth {
                auth.truncate(auth.find(':').unwrap_or(0));
                auth.push_str(":…");
            }
            print!("{}", toml::to_string(&context).unwrap_or_default());
            return Ok(());
        }
        Command::Add { name, servers } => {
            if name.is_empty() || name.contains([':', ',', '/']) {
                return Err(Failure::usage(format!(
                    "'{name}' could be a server: use a plain word"
                )));
            }
            let (_, context) = servers.chosen()?;
            servers::parse(&context.connect)?;
            context.access()?;
            saved.context.insert(name, context.absolute());
        }
        Command::Use { name } => {
            name.as_ref().map(|name| saved.named(name)).transpose()?;
            saved.current = name;
        }
        Command::Remove { name } => {
            saved.named(&name)?;
            saved.context.remove(&name);
            saved.current.take_if(|current| *current == name);
        }
    }
    saved.write()
}
