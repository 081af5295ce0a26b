//! The training run of profile-guided optimization. Code that it does not reach is optimized for
//! size, so it covers every load of the comparison, TLS, a backup and a restart.

use super::load::LOADS;
use super::servers::{Ensemble, Kind, Server};
use super::tls::Certificates;
use crate::tools::Outcome;

/// Number of znodes that the servers load when they restart.
const ZNODES: usize = 300_000;

/// Runs `$OXKEEPER_BIN` as the servers and as the load generator.
pub fn run() -> Outcome {
    let mut plain = Ensemble::new(Kind::Oxkeeper, 3)?.start()?;
    for load in LOADS {
        println!("Training: {}", load.words);
        load.bench(&plain).with("--duration", "2s").run()?;
    }
    let fill = plain.bench(&plain.connect(), "write").with("--znodes", ZNODES);
    fill.flag("--keep").without_load()?;
    stop(&mut plain)?;
    stop(&mut plain.start()?)?;

    let backup = tempfile::tempdir()?;
    let mut secured = Ensemble::new(Kind::Oxkeeper, 3)?.over_tls(Some(&Certificates::make()?))?;
    for server in &mut secured.servers {
        server.set("oxkeeper.backup.url", &backup.path().to_string_lossy());
    }
    let mut secured = secured.start()?;
    for load in LOADS.iter().filter(|load| load.guarded) {
        println!("Training with TLS and a backup: {}", load.words);
        load.bench(&secured).with("--duration", "3s").run()?;
    }
    stop(&mut secured)
}

/// A process writes its profile when it exits, so the servers must not be killed.
fn stop(ensemble: &mut Ensemble) -> Outcome {
    ensemble.servers.iter_mut().try_for_each(Server::stop)
}
