//! `oxkeeper version`: the version of the program, and the releases that it is compatible with.

use clap::Args;
use oxkeeper_cli_common::{OutputArgs, output};
use serde_json::json;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const CLIENTS: &str = "ZooKeeper 3.4 to 3.10 (client protocol 0)";
const ENSEMBLE: &str = "Apache ZooKeeper 3.7.1 to 3.10 (quorum protocol 0x10000, election 2)";
const DATA_DIRECTORY: &str = "Apache ZooKeeper 3.4 to 3.10 (log and snapshot version 2)";

/// Show the version, and the compatible ZooKeeper releases
#[derive(Args, Debug)]
pub struct VersionArgs {
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper version`.
pub fn run(args: &VersionArgs) {
    output::print(&match args.output.is_json() {
        true => output::json(&json!({
            "version": VERSION,
            "clients": CLIENTS,
            "ensemble": ENSEMBLE,
            "data_directory": DATA_DIRECTORY,
            "kerberos": cfg!(feature = "gssapi"),
        })),
        false => format!(
            "oxkeeper {VERSION}\n\
             clients          {CLIENTS}\n\
             ensemble         {ENSEMBLE}\n\
             data directory   {DATA_DIRECTORY}\n"
        ),
    });
}
