//! Reserves loopback ports, so that parallel tests never get the same one.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// A free loopback port that the system gives to no other program while this value lives.
///
/// The reservation is a socket that is bound with `SO_REUSEADDR` and does not listen. Linux then
/// chooses the port neither for a `bind` to port 0 nor for an outgoing connection. A server that
/// names the port and sets `SO_REUSEADDR` can still listen on it, any number of times, and between
/// those times connections are refused.
///
/// Other systems do not let two sockets share an address. There the port is only known to have
/// been free a moment ago.
#[derive(Debug)]
pub struct ReservedPort {
    address: SocketAddr,
    _socket: Option<Socket>,
}

impl ReservedPort {
    /// Reserves a free TCP port on 127.0.0.1. Keep the value for as long as you need the port.
    ///
    /// # Errors
    ///
    /// Fails if no socket can be opened or bound, for example at the limit of open files.
    pub fn new() -> io::Result<ReservedPort> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
        let address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
        Ok(ReservedPort { address, _socket: cfg!(target_os = "linux").then_some(socket) })
    }

    /// Returns the port number.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Returns the socket address: 127.0.0.1 and the port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}
