//! `oxkeeper sizes`: the number of znodes and the data below each child of a znode.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::sizes::{self, ChildSize, Sizes};
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, Table, block_on, output, terminal};
use oxkeeper_common::escape;
use oxkeeper_host::units::{parse_timeout, plain_count};
use oxkeeper_live_tree::path::{graft, join};
use oxkeeper_live_tree::survey::{self, Limits};

use crate::ask::AskArgs;
use crate::listing;

const AFTER_HELP: &str = "\
An Oxkeeper server computes exact sizes for the super user (--auth, --jaas or --cert). Otherwise, \
and for Apache ZooKeeper, the command walks the tree, and leaves \
out what ACLs forbid. A figure that begins with >= is a lower bound.

DATA is the size of the znodes' data in bytes, without their names and the server's overhead.

Exit codes:
  0  The sizes are complete
  1  They are incomplete, or the znode cannot be read
  2  The arguments are wrong
  3  No serving server was found

Examples:
  oxkeeper sizes /                 The largest top-level znodes
  oxkeeper sizes /app --limit 100  More of the largest children of /app";

/// Show which children of a znode hold the most znodes and data
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct SizesArgs {
    /// The znode to measure, with its descendants
    #[arg(default_value = "/", value_parser = listing::absolute_path)]
    path: String,
    /// List this many of the largest children by data, and as many by znodes
    #[arg(long, default_value = "20", value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Stop walking the tree after this many znodes
    #[arg(long, default_value = "10000000", value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    max_znodes: u64,
    /// Stop walking the tree after this time
    #[arg(long, default_value = "1m", value_name = "TIME", value_parser = parse_timeout)]
    max_time: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// Runs `oxkeeper sizes`.
pub fn run(args: &SizesArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.or_auth(super_auth).inspector()?;
    let (path, limit) = (graft(&inspector.connect.chroot, &args.path), args.limit.into());
    let activity = Activity::start(format!("Measuring {}", escape::field(&path)));
    let sizes = block_on(async {
        let ensemble = listing::serving(&inspector).await?;
        let unavailable = match sizes::ask(&inspector, &ensemble.servers, &path, limit).await {
            Ok(sizes) => return Ok(sizes),
            Err(unavailable) => unavailable,
        };
        // The walk also explains a path that the server has rejected.
        let (znodes, time) = (args.max_znodes, args.max_time);
        let limits = Limits { znodes, children: znodes, time };
        let walk = async |client: &_| survey::sizes(client, &path, limit, &limits).await;
        let mut sizes = listing::with_session(&inspector, &ensemble, &path, walk).await?;
        if !sizes.is_complete {
            sizes.problems.extend(unavailable.problems);
        }
        Ok::<_, Failure>(sizes)
    })??;
    drop(activity);
    let (result, notes) = match args.output.is_json() {
        true => (output::json(&sizes), String::new()),
        false => (text(&sizes), listing::notes(&sizes.problems)),
    };
    Ok(listing::print(&result, &notes, args.output, sizes.is_complete))
}

fn text(sizes: &Sizes) -> String {
    let row = |child: &ChildSize| {
        let bound = if child.is_complete { "" } else { ">=" };
        let (znodes, bytes) = (child.znodes, output::size(child.bytes));
        vec![format!("{bound}{znodes}"), format!("{bound}{bytes}"), join(&sizes.path, &child.name)]
    };
    let table = Table::new(&[">ZNODES", ">DATA", "PATH"], sizes.largest.iter().map(row)).wrapped();
    let table = if sizes.largest.is_empty() { String::new() } else { table.text() + "\n" };
    let mut totals = format!(
        "{} has {}{} with {}",
        escape::field(&sizes.path),
        if sizes.is_complete { "" } else { "at least " },
        plain_count(sizes.znodes as usize, "znode"),
        output::size(sizes.bytes),
    );
    totals += " of data.";
    if (sizes.largest.len() as u64) < sizes.children {
        totals += &format!(" The list has {} of {} children.", sizes.largest.len(), sizes.children);
    }
    totals += &match &sizes.server {
        Some(server) => format!(" The sizes were computed by {server}.\n"),
        None => " The sizes come from a walk of the tree.\n".to_owned(),
    };
    table + &terminal::fit(&totals)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_bounds_are_marked() {
        let child = |name: &str, is_complete| ChildSize {
            name: name.to_owned(),
            znodes: 7,
            bytes: 2048,
            is_complete,
        };
        let (path, largest) = ("/".to_owned(), vec![child("a", true), child("b", false)]);
        let sizes =
            Sizes { path, znodes: 16, bytes: 4096, children: 3, largest, ..Sizes::default() };
        assert_eq!(
            text(&sizes),
            "ZNODES    DATA  PATH\n     7    2.0K  /a\n   >=7  >=2.0K  /b\n\n\
             / has at least 16 znodes with 4.0K of data. The list has 2 of 3 children. The sizes \
             come from a walk of the tree.\n"
        );
    }
}
