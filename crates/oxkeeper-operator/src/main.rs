//! The Kubernetes operator. It does the I/O for the decisions of `oxkeeper-operator-core`.
//!
//! | module | job |
//! |---|---|
//! | [`run`], [`lease`] | elects one operator, and starts its controllers |
//! | [`cluster`] | observes each ensemble, carries out its plan, and writes its status |
//! | [`znode`] | creates the znodes of applications, with their ACLs and quotas |
//! | [`objects`], [`exec`], [`command_pod`], [`context`] | requests to the API server, commands in pods, and events |
//! | [`connect`] | finds the API server and its proxy |
//! | [`ownership`] | recognizes the objects of a resource, also after a restore |
//! | [`adopt`] | takes over an ensemble from a chart or another operator |
//! | [`tls`] | loads the certificate of an ensemble |
//! | [`metrics`], [`http`] | serves metrics and probes |

mod adopt;
mod cluster;
mod command_pod;
mod connect;
mod context;
mod domain;
mod error;
mod exec;
mod http;
mod lease;
mod metrics;
mod objects;
mod ownership;
mod platform;
mod run;
mod tls;
mod znode;

use std::process::ExitCode;

use clap::Parser;
use oxkeeper_cli_common::{Failure, errln, outln, single_threaded_runtime};

/// The Kubernetes operator for Oxkeeper ensembles
#[derive(Parser)]
#[command(name = "oxkeeper-operator", version)]
enum Command {
    /// Manage the clusters, tasks and znodes of some or all namespaces
    Run(run::RunArgs),
    /// Print the resource and the steps that take over a running StatefulSet
    Adopt(adopt::AdoptArgs),
    /// Print the CustomResourceDefinitions as YAML
    Crds,
}

fn main() -> ExitCode {
    let result = match Command::parse() {
        Command::Run(args) => block_on(run::run(args)),
        Command::Adopt(args) => block_on(adopt::run(args)),
        Command::Crds => print_crds(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            errln!("{failure}");
            ExitCode::from(failure.code)
        }
    }
}

fn print_crds() -> Result<(), Failure> {
    for definition in oxkeeper_operator_core::api::crds() {
        let yaml = serde_saphyr::to_string(&definition)
            .map_err(|error| Failure::new(format!("cannot write YAML: {error}")))?;
        outln!("---\n{}", yaml.trim_end());
    }
    Ok(())
}

/// Runs a command on one thread. The operator mostly waits, and each thread would cost memory.
fn block_on(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = single_threaded_runtime()?;
    let result = runtime.block_on(command);
    runtime.shutdown_background();
    result
}
