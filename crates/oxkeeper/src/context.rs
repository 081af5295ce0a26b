//! `oxkeeper context`: edits the file of named ensembles ([`oxkeeper_cli_common::context`]).

use clap::{Args, Subcommand};
use oxkeeper_cli_common::context::ContextFile;
use oxkeeper_cli_common::{Failure, OutputArgs, ServersArgs, Table, errln, out, output, servers};
use serde_json::json;

const AFTER_HELP: &str = "\
A context is a connect string with its TLS settings and credentials. Select one with --context \
NAME or with the variable OXKEEPER_CONTEXT. `oxkeeper context use` makes one the current context, \
which applies to every command that names no servers.

Contexts are stored in ~/.config/oxkeeper/contexts.toml, which only you can read.

Examples:
  oxkeeper context add prod --connect zk-0:2281,zk-1:2281 --ca ca.crt --auth-file ~/.zk-auth
  oxkeeper context use prod
  oxkeeper shell --context staging ls /";

/// Save connect strings and credentials under a name
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ContextArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// List the contexts, and mark the current one with a star
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Save the given connection flags as a context, replacing any with the same name
    Add {
        /// Name of the context. It must not contain a colon, a comma or a slash
        name: String,
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        servers: Box<ServersArgs>,
    },
    /// Set the current context, which commands use if they name no servers
    Use {
        /// Name of the context. Without it, the command clears the current context
        name: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a context
    Remove {
        /// Name of the context
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show a context, without its password
    Show {
        /// Name of the context [default: the current context]
        name: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// Runs `oxkeeper context`.
pub fn run(args: ContextArgs) -> Result<(), Failure> {
    let mut saved = ContextFile::read()?;
    let (format, mut result) = match args.command {
        Command::List { output } => {
            list(&saved, output);
            return Ok(());
        }
        Command::Show { name, output } => return show(&saved, name, output),
        Command::Add { name, output, servers } => {
            if name.is_empty() || name.contains([':', ',', '/']) {
                return Err(Failure::usage(format!("'{name}' is not a valid context name")).hint(
                    "Choose a name without a colon, a comma or a slash, so that it cannot be \
                     mistaken for a connect string.",
                ));
            }
            let (_, context) = servers.chosen()?;
            servers::parse(&context.connect)?;
            context.access()?;
            saved.context.insert(name.clone(), context.absolute());
            (output, json!({ "added": name }))
        }
        Command::Use { name, output } => {
            name.as_ref().map(|name| saved.named(name)).transpose()?;
            saved.current = name;
            (output, json!({}))
        }
        Command::Remove { name, output } => {
            saved.named(&name)?;
            saved.context.remove(&name);
            saved.current.take_if(|current| *current == name);
            (output, json!({ "removed": name }))
        }
    };
    saved.write()?;
    if format.is_json() {
        result["current"] = json!(saved.current);
        out!("{}", output::json(&result));
    }
    Ok(())
}

fn list(saved: &ContextFile, format: OutputArgs) {
    let is_current = |name: &String| saved.current.as_ref() == Some(name);
    if format.is_json() {
        let contexts = saved.context.iter().map(|(name, context)| {
            json!({ "name": name, "connect": context.connect, "current": is_current(name) })
        });
        return out!("{}", output::json(&contexts.collect::<Vec<_>>()));
    }
    if saved.context.is_empty() {
        errln!("There are no contexts. Save one with: oxkeeper context add NAME --connect SERVERS");
    }
    let rows = saved.context.iter().map(|(name, context)| {
        let star = if is_current(name) { '*' } else { ' ' };
        vec![format!("{star} {name}"), context.connect.clone()]
    });
    out!("{}", Table::new(&["", ""], rows).wrapped().text());
}

fn show(saved: &ContextFile, name: Option<String>, format: OutputArgs) -> Result<(), Failure> {
    let name = name.or(saved.current.clone()).ok_or_else(|| {
        Failure::usage("there is no current context")
            .hint("Name the context to show. `oxkeeper context list` lists them.")
    })?;
    let mut context = saved.named(&name)?.clone();
    if let Some(auth) = &mut context.auth {
        auth.truncate(auth.find(':').unwrap_or(0));
        auth.push_str(":…");
    }
    output::print(&match format.is_json() {
        true => output::json(&context),
        false => toml::to_string(&context).unwrap_or_default(),
    });
    Ok(())
}
