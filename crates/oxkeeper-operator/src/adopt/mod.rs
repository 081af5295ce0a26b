//! Adoption of an ensemble that a Helm chart or another operator has created.
//!
//! `oxkeeper-operator adopt` reads an [`installation`], [`translate`]s it into a resource, and
//! prints that with a [`runbook`]. When the user applies it, the operator calls [`take_over()`].

mod installation;
mod pruning;
mod runbook;
mod take_over;
#[cfg(test)]
mod tests;
mod translate;

use std::path::{Path, PathBuf};

use clap::Args;
use oxkeeper_cli_common::{Failure, OutputArgs, outln, output};
use oxkeeper_common::bounded;
use serde_json::{Map, Value};

use self::installation::Installation;
use self::runbook::Runbook;
pub use self::take_over::take_over;
use crate::connect::connect;
use crate::objects::Objects;

/// The arguments of `oxkeeper-operator adopt`.
#[derive(Args, Default)]
pub struct AdoptArgs {
    /// The name of the StatefulSet
    name: String,
    /// Its namespace [default: that of the current kubectl context]
    #[arg(short, long)]
    namespace: Option<String>,
    /// The Oxkeeper image, with a tag or digest. Required if the pods run Apache ZooKeeper
    #[arg(long)]
    image: Option<String>,
    /// A YAML file with fields of the spec, which override the translated ones
    #[arg(long, value_name = "FILE")]
    values: Option<PathBuf>,
    /// Leave out a setting that cannot be translated. Can be repeated
    #[arg(long, value_name = "SETTING")]
    without: Vec<String>,
    /// Accept that Apache ZooKeeper before 3.8 can lose transactions when its members restart
    #[arg(long)]
    allow_old_version: bool,
    /// Confirm that you have a current backup, which --allow-old-version requires
    #[arg(long)]
    backup_taken: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Prints the resource that adopts a StatefulSet, with the steps there and back. Changes nothing.
pub async fn run(args: AdoptArgs) -> Result<(), Failure> {
    let values = args.values.as_deref().map(read_values).transpose()?.unwrap_or_default();
    let client = connect(true).map_err(|error| {
        Failure::new(format!("cannot connect to Kubernetes: {error}")).hint("Set KUBECONFIG.")
    })?;
    let namespace = args.namespace.as_deref().unwrap_or(client.default_namespace());
    let objects = Objects::new(&client, namespace);

    let mut found = Installation::read(&objects, &args.name).await?;
    found.read_details(&objects).await?;
    let adoption = translate::translate(&found, &args, &values.into()).map_err(|reasons| {
        let reasons = reasons.join("\n- ");
        Failure::new(format!("cannot adopt the StatefulSet {}:\n- {reasons}", args.name))
    })?;
    let (replaced, added) = found.split_supporting(&objects, &adoption.cluster).await?;
    let runbook = Runbook::new(&found, adoption, &replaced, &added);
    let text = if args.output.is_json() { output::json(&runbook) } else { runbook.to_yaml()? };
    outln!("{}", text.trim_end());
    Ok(())
}

fn read_values(path: &Path) -> Result<Map<String, Value>, Failure> {
    // Further lines of a parser's error quote the file, which may contain passwords.
    let failure = |error: String| {
        let cause = error.lines().next().unwrap_or_default();
        Failure::usage(format!("cannot read {}: {cause}", path.display()))
    };
    let text = bounded::read_to_string(path).map_err(|error| failure(error.to_string()))?;
    serde_saphyr::from_str(&text).map_err(|error| failure(error.to_string()))
}
