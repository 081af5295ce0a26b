//! The flags of `migrate check` and `migrate plan` that say how the servers are run.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use oxkeeper_admin::ensemble::Ensemble;
use oxkeeper_admin::migrate::plan::Deployment;
use oxkeeper_admin::migrate::steps;
use oxkeeper_admin::migrate::systemd::Service;
use oxkeeper_admin::text::quote;

#[derive(Args, Debug)]
#[command(about = None, long_about = None)]
pub struct DeploymentArgs {
    /// The system that runs the servers
    #[arg(long, value_enum, default_value = "systemd", value_name = "PLATFORM")]
    on: Platform,
    /// The systemd unit that runs Apache ZooKeeper [default: zookeeper]
    #[arg(long, value_name = "NAME")]
    unit: Option<String>,
    /// The Oxkeeper image, for Docker and Kubernetes
    #[arg(long, default_value = steps::IMAGE)]
    image: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Platform {
    /// A systemd unit on each host
    Systemd,
    /// Docker Compose
    Docker,
    /// A Kubernetes StatefulSet
    Kubernetes,
}

impl DeploymentArgs {
    /// Combines the flags with the configuration file and the unit that were found, if any.
    /// `connect` is for [`Deployment::connect`].
    pub fn resolve(
        &self,
        config: Option<PathBuf>,
        found_unit: Option<String>,
        connect: String,
    ) -> Deployment {
        let usual = Service::default();
        let service = Service {
            unit: self.unit.clone().or(found_unit).unwrap_or(usual.unit),
            config: config.unwrap_or(usual.config),
        };
        let platform = match self.on {
            Platform::Systemd => steps::Platform::Systemd,
            Platform::Docker => steps::Platform::Docker,
            Platform::Kubernetes => steps::Platform::Kubernetes,
        };
        Deployment { platform, image: self.image.clone(), service, connect }
    }
}

/// The value of `--connect` that names all members, as one shell word.
pub fn connect_flag(ensemble: &Ensemble) -> String {
    let addresses = ensemble.servers.iter().filter_map(|server| server.address.as_ref());
    quote(&addresses.map(ToString::to_string).collect::<Vec<_>>().join(","))
}
