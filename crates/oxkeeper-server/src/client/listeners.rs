//! Where clients find this server. The address may change while it serves: whoever is connected stays.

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

/// Attempts to open the new address: the sockets of the old one may have the same port, and close in a moment.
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
    /// Where; none: nowhere.
    address: Option<HostPort>,
    /// Not accepting yet.
    waiting: Vec<TcpListener>,
    accepting: Vec<JoinHandle<()>>,
    closed: bool,
}

impl ClientListeners {
    /// The sockets are open; nobody is accepted yet.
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

    /// Lets clients in.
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

    /// New clients come to this address from now on. Returns at once.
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
        // Two sockets cannot share a port: the old ones go first then.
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

    /// Nobody is accepted from now on.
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
