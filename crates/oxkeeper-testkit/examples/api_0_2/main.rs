//! Programs that were written against the Rust API of release 0.2.0, and must keep compiling.
//!
//! If a change breaks them, it breaks other people's programs too. Repair the API, and leave these
//! files as they are. CONTRIBUTING.md has the rule.
#![allow(deprecated, unused_variables, reason = "these warnings do not break a program")]

/// Destructures each struct and matches each enum without `..` or a wildcard arm. That stops
/// compiling when a field or a variant is added, removed or renamed.
macro_rules! exhaustive {
    (in $root:path; $($kind:ident $($name:ident)::+ = $shape:tt)*) => {
        $(const _: () = {
            use $root as root;
            use root::$($name)::+ as Type;
            exhaustive!($kind $shape);
        };)*
    };
    (struct $fields:tt) => {
        let _ = |Type $fields: &Type| ();
    };
    (enum { $($variant:ident $(($($tuple:tt)*))? $({ $($named:tt)* })?),* }) => {
        let _ = |value: &Type| match value {
            $(Type::$variant $(($($tuple)*))? $({ $($named)* })? => (),)*
        };
    };
}

mod offered_types;
mod reachable_types;

use std::error::Error;

use oxkeeper_client::{ANY_VERSION, Acl, Client, CreateMode, Settings};
use oxkeeper_server::config::{Invocation, ServerConfig};
use oxkeeper_server::{Mode, Server, control_group, metrics, port_owner, termination};
use oxkeeper_testkit::{ReservedPort, TestEnsemble, TestServer};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    use_a_client(&TestServer::start_with(&[("tickTime", "100")])?.connect_string()).await?;
    let mut ensemble = TestEnsemble::start(3)?;
    ensemble.restart(ensemble.leader()?)?;
    embed_a_server().inspect_err(|error| termination::report(&error.to_string()))
}

async fn use_a_client(servers: &str) -> Result<(), Box<dyn Error>> {
    let client = Client::connect(Settings::new(servers)?).await?;
    let mut events = client.events();
    client.create("/a", Some(b"one"), &Acl::open_unsafe(), CreateMode::Ephemeral).await?;
    let (data, stat) = client.get_data("/a", true).await?;
    client.set_data("/a", data.as_deref(), ANY_VERSION).await?;
    println!("after version {}: {:?}", stat.version, events.recv().await);
    client.close().await;
    Ok(())
}

fn embed_a_server() -> Result<(), Box<dyn Error>> {
    let (data, port) = (tempfile::tempdir()?, ReservedPort::new()?);
    let invocation =
        Invocation::parse([&*port.port().to_string(), &data.path().to_string_lossy()])?;
    let (mut config, _warnings) = ServerConfig::load(&invocation)?;
    config.client = oxkeeper_names::parse_host_port(&port.address().to_string());
    config.clients.max_buffer = 1 << 16;
    let server = Server::start(config)?;
    let mode: Option<Mode> = server.mode();
    println!("{mode:?} in {:?}, {:?}", port_owner::find(port.port()), control_group::own_memory());
    let backup = oxkeeper_server::backup_metrics(&Default::default());
    metrics::samples(&backup, true, |name, value| println!("{name} {value}"));
    Ok(server.stop()?)
}
