//! Temporary servers for the tests of applications that use ZooKeeper.
//!
//! [`TestServer`] is a standalone server and [`TestEnsemble`] is a replicated one. Both run inside
//! the test's own process, listen on free loopback ports and keep their data in a temporary
//! directory. Dropping them stops the servers and removes the data. Any ZooKeeper client can
//! connect.
//!
//! ```
//! use oxkeeper_client::{Acl, Client, CreateMode, Settings, State};
//! use oxkeeper_testkit::TestServer;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = TestServer::start()?;
//! let client = Client::connect(Settings::new(&server.connect_string())?).await?;
//! client.create("/lock", None, &Acl::open_unsafe(), CreateMode::Ephemeral).await?;
//!
//! server.expire_session(client.session().ok_or("no session")?.id)?;
//! client.states().wait_for(|state| *state == State::Expired).await?;
//!
//! let other = Client::connect(Settings::new(&server.connect_string())?).await?;
//! assert_eq!(other.exists("/lock", false).await?, None);
//! # Ok(())
//! # }
//! ```
//!
//! All methods block, usually for some milliseconds. The servers have threads of their own, so the
//! methods work in synchronous tests and under any async runtime, even one with a single thread.
//! Tests can run in parallel, in one process or in several.
//!
//! The servers log through `tracing`. Install a subscriber to see their logs.
//!
//! # Settings
//!
//! `start_with` takes settings of `zoo.cfg`. The defaults differ from those of a production server:
//!
//! | setting | value | reason |
//! |---|---|---|
//! | `tickTime` | 200 | Sessions can be as short as 400 ms. |
//! | `maxSessionTimeout` | 60000 | Usual session timeouts are granted despite the short tick. |
//! | `initLimit`, `syncLimit` | 100, 50 | A busy test machine does not cause elections. |
//! | `maxClientCnxns` | 0 | All clients come from one address. |
//! | `4lw.commands.whitelist` | `*` | Tests can use every four-letter command. |
//! | `forceSync` | `no` | The data need not survive a loss of power. |
//! | `preAllocSize` | 1024 | The log takes 1 MiB instead of 64 MiB. |
//!
//! Further ports, such as `secureClientPort`, listen on the loopback address too. [`ReservedPort`]
//! provides a number for them.

mod ensemble;
mod error;
mod port;
mod server;
mod session;
mod settings;

pub use ensemble::TestEnsemble;
pub use error::Error;
pub use oxkeeper_server::Mode;
pub use port::ReservedPort;
pub use server::TestServer;

use std::time::{Duration, Instant};

/// How long a method waits for an election or for an answer. Only a broken setup takes this long.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Calls `attempt` until it returns a value or an error, for [`TIMEOUT`] at most.
fn wait_for<T>(
    what: &'static str,
    mut attempt: impl FnMut() -> Result<Option<T>, Error>,
) -> Result<T, Error> {
    let deadline = Instant::now() + TIMEOUT;
    let mut pause = Duration::from_micros(200);
    while Instant::now() < deadline {
        if let Some(value) = attempt()? {
            return Ok(value);
        }
        std::thread::sleep(pause);
        pause = (2 * pause).min(Duration::from_millis(10));
    }
    Err(Error::Timeout(what))
}

/// Runs the Rust example of the user guide as a test.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/testing-your-application.md")]
struct UserGuide;
