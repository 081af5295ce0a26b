//! Several test servers that replicate their data.

use oxkeeper_server::Mode;

use crate::settings::ZooCfg;
use crate::{Error, ReservedPort, TestServer, wait_for};

/// The highest id that fits into a session id.
const MAX_SERVERS: usize = 255;

/// An ensemble in this process, on free loopback ports and with temporary data.
///
/// The methods address servers by an index from 0. The server at index `i` has the id `i + 1`.
/// Dropping the ensemble stops all servers and removes their data.
///
/// ```
/// # use oxkeeper_testkit::{Error, TestEnsemble};
/// let mut ensemble = TestEnsemble::start(3)?;
/// println!("clients connect to {}", ensemble.connect_string());
///
/// let first_leader = ensemble.leader()?;
/// ensemble.stop(first_leader)?;
/// assert_ne!(ensemble.leader()?, first_leader);
/// ensemble.restart(first_leader)?;
/// # Ok::<(), Error>(())
/// ```
#[derive(Debug)]
pub struct TestEnsemble {
    servers: Vec<TestServer>,
    /// The quorum port and the election port of each server.
    _peer_ports: Vec<ReservedPort>,
}

impl TestEnsemble {
    /// Starts an ensemble of `size` voting servers, and returns when all of them serve clients.
    pub fn start(size: usize) -> Result<TestEnsemble, Error> {
        TestEnsemble::start_with(size, &[])
    }

    /// Starts an ensemble whose servers all have further [settings](crate#settings) of `zoo.cfg`.
    ///
    /// # Errors
    ///
    /// Fails as [`TestServer::start_with`] does, or if `size` is not between 1 and 255.
    pub fn start_with(size: usize, settings: &[(&str, &str)]) -> Result<TestEnsemble, Error> {
        if !(1..=MAX_SERVERS).contains(&size) {
            return Err(Error::EnsembleSize(size));
        }
        let mut zoo_cfg = ZooCfg::new(settings)?;
        // Without this, an ensemble of one would run as a standalone server.
        zoo_cfg.set("standaloneEnabled", false);
        let mut peer_ports = Vec::new();
        for id in 1..=size {
            let (quorum, election) = (ReservedPort::new()?, ReservedPort::new()?);
            zoo_cfg
                .set(&format!("server.{id}"), format!("{}:{}", quorum.address(), election.port()));
            peer_ports.extend([quorum, election]);
        }
        let servers = (1..=size).map(|id| TestServer::create(zoo_cfg.clone(), Some(id)));
        let servers = servers.collect::<Result<_, _>>()?;
        let mut ensemble = TestEnsemble { servers, _peer_ports: peer_ports };
        ensemble.servers.iter_mut().try_for_each(TestServer::relaunch)?;
        ensemble.leader()?;
        Ok(ensemble)
    }

    /// Returns the string that clients connect with. It names all servers, including stopped ones.
    pub fn connect_string(&self) -> String {
        self.servers.iter().map(TestServer::connect_string).collect::<Vec<_>>().join(",")
    }

    /// Returns the servers, for example to connect a client to one of them.
    pub fn servers(&self) -> &[TestServer] {
        &self.servers
    }

    /// Waits until there is a leader and all running servers serve, and returns the leader's index.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotRunning`] at once if no majority of the servers is running.
    pub fn leader(&self) -> Result<usize, Error> {
        wait_for("the election of a leader", || {
            if !self.has_majority() {
                return Err(Error::NotRunning);
            }
            let modes: Vec<_> = self.servers.iter().map(TestServer::mode).collect();
            let serving = modes.iter().flatten().count();
            let leader = modes.iter().position(|mode| *mode == Some(Mode::Leader));
            Ok(leader.filter(|_| serving == self.running().count()))
        })
    }

    /// Stops one server as [`TestServer::stop`] does. A leader transfers its leadership first.
    ///
    /// # Panics
    ///
    /// Panics if there is no server at `index`.
    pub fn stop(&mut self, index: usize) -> Result<(), Error> {
        self.servers[index].stop()
    }

    /// Stops one server if it runs, and starts it again on the same ports with the same data. If a
    /// majority is running then, the call waits until all running servers serve.
    ///
    /// # Panics
    ///
    /// Panics if there is no server at `index`.
    pub fn restart(&mut self, index: usize) -> Result<(), Error> {
        self.servers[index].relaunch()?;
        if self.has_majority() {
            self.leader()?;
        }
        Ok(())
    }

    /// Ends a session as [`TestServer::expire_session`] does. A client that wants to see the effect
    /// at once must call `sync` first, because its server may lag behind.
    pub fn expire_session(&self, session: i64) -> Result<(), Error> {
        self.leader()?;
        // A local session is known only to the server that made it.
        for server in self.running() {
            match server.expire_session(session) {
                Err(Error::NoSuchSession(_)) => {}
                result => return result,
            }
        }
        Err(Error::NoSuchSession(session))
    }

    fn running(&self) -> impl Iterator<Item = &TestServer> {
        self.servers.iter().filter(|server| server.is_running())
    }

    fn has_majority(&self) -> bool {
        2 * self.running().count() > self.servers.len()
    }
}

impl Drop for TestEnsemble {
    fn drop(&mut self) {
        // The leader stops last, so that it has no follower to transfer its leadership to.
        self.servers.sort_by_cached_key(|server| server.mode() == Some(Mode::Leader));
    }
}
