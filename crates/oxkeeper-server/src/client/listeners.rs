//! The listening sockets of a client port. A reconfig can change their address, which does not
//! affect established connections.

use std::io;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use oxkeeper_proto::ensemble::HostPort;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::client::port::ClientPort;
use crate::net::listen::{self, IpStack, Purpose};
use crate::net::transport::Acceptor;

/// Maximum number of attempts to bind a new address. The old sockets may have the same port, and
/// take a moment to close.
const ATTEMPTS: u32 = 50;
const PAUSE: Duration = Duration::from_millis(20);

/// The sockets on which clients are accepted.
pub struct ClientListeners {
    port: Arc<ClientPort>,
    acceptor: Acceptor,
    runtime: Handle,
    stack: IpStack,
    backlog: i32,
    open: Mutex<Open>,
}

struct Open {
    /// The address on which the server listens, if there is one.
    address: Option<HostPort>,
    /// The sockets that are bound, but do not accept connections yet.
    waiting: Vec<TcpListener>,
    accepting: Vec<JoinHandle<()>>,
    closed: bool,
}

impl ClientListeners {
    /// Takes over the bound sockets `waiting`. No client is accepted until `accept` is called.
    pub fn new(
        runtime: Handle,
        (port, acceptor): (Arc<ClientPort>, Acceptor),
        stack: IpStack,
        backlog: i32,
        address: Option<HostPort>,
        waiting: Vec<TcpListener>,
    ) -> Arc<ClientListeners> {
        let open = Open { address, waiting, accepting: Vec::new(), closed: false };
        Arc::new(ClientListeners {
            port,
            acceptor,
            runtime,
            stack,
            backlog,
            open: Mutex::new(open),
        })
    }

    /// Starts accepting clients.
    pub fn accept(&self) {
        let mut open = self.open.lock();
        let listeners = std::mem::take(&mut open.waiting);
        self.accept_on(&mut open, listeners);
    }

    fn accept_on(&self, open: &mut Open, listeners: Vec<TcpListener>) {
        for listener in listeners {
            if let Ok(address) = listener.local_addr() {
                // Testcontainers and other wait strategies match this line of Apache ZooKeeper.
                tracing::info!("binding to port {address}");
            }
            open.accepting.push(
                self.runtime.spawn(self.port.clone().accept(listener, self.acceptor.clone())),
            );
        }
    }

    /// Moves the listeners to `address` in the background.
    pub fn move_to(self: &Arc<Self>, address: HostPort) {
        let this = self.clone();
        self.runtime.spawn_blocking(move || this.reopen(address));
    }

    fn reopen(&self, address: HostPort) {
        let mut open = self.open.lock();
        let there = open.address.as_ref().map(HostPort::canonical);
        if open.closed || there == Some(address.canonical()) {
            return;
        }
        // Two sockets cannot share a port, so the old ones must be closed first.
        if there.is_some_and(|there| there.port == address.port) {
            open.close();
            open.address = None;
        }
        let listeners = (1..).find_map(|attempt| {
            match listen::bind(&address, self.stack, self.backlog, Purpose::Client) {
                Err(error)
                    if attempt < ATTEMPTS && error.source.kind() == io::ErrorKind::AddrInUse =>
                {
                    sleep(PAUSE);
                    None
                }
                result => Some(result),
            }
        });
        match listeners.expect("the last attempt counts") {
            Ok(listeners) => {
                open.close();
                self.accept_on(&mut open, listeners);
                open.address = Some(address);
            }
            Err(error) => tracing::error!(
                "{error}. The ensemble's configuration gives this as the server's client address, \
                 so clients cannot connect there. Change the address with another reconfig, or fix \
                 the cause and restart this server"
            ),
        }
    }

    /// Closes the listeners for good.
    pub fn close(&self) {
        let mut open = self.open.lock();
        open.closed = true;
        open.close();
    }
}

impl Open {
    fn close(&mut self) {
        self.waiting.clear();
        self.accepting.drain(..).for_each(|task| task.abort());
    }
}
