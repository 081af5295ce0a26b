//! Asks a server for its mode, a write or a snapshot.
//!
//! Calling the `oxkeeper` binary instead would add the start of a process to the measured times.

use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use super::session::{Request, Session};
use crate::tools::{Failure, Outcome};

const REPLY_LIMIT: Duration = Duration::from_millis(500);
/// How long a snapshot may take.
pub const SNAPSHOT_LIMIT: Duration = Duration::from_mins(20);

/// The `Mode:` that a server's `srvr` shows, if it serves.
pub fn mode(port: u16) -> Option<String> {
    let reply = ask(port, "srvr", REPLY_LIMIT).ok()?;
    reply.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::to_owned)
}

/// Tries each port in turn until a create is acknowledged; returns when that was.
pub fn first_write(ports: &[u16], limit: Duration) -> Outcome<Instant> {
    let start = Instant::now();
    while start.elapsed() < limit {
        if ports.iter().any(|port| write_once(*port).is_some()) {
            return Ok(Instant::now());
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Err(Failure(format!("no write was acknowledged within {limit:?}")))
}

/// Asks an AdminServer for a snapshot, and waits until it is complete.
pub fn snapshot(port: u16) -> Outcome {
    let request = "GET /commands/snapshot?streaming=false HTTP/1.0\r\nAuthorization: ip\r\n\r\n";
    let reply = ask(port, request, SNAPSHOT_LIMIT)?;
    match reply.split(' ').nth(1) {
        Some("200") => Ok(()),
        _ => Err(Failure(format!("no snapshot was taken: {reply}"))),
    }
}

/// Connects to a port on loopback. Each read waits for at most `timeout`.
pub fn connect(port: u16, timeout: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Sends `request`, and reads the reply until the server closes the connection.
fn ask(port: u16, request: &str, timeout: Duration) -> io::Result<String> {
    let mut stream = connect(port, timeout)?;
    stream.write_all(request.as_bytes())?;
    io::read_to_string(stream)
}

/// Opens a session and creates `/first-<sequence>`; `None` if anything is refused or late.
fn write_once(port: u16) -> Option<()> {
    Session::open_with(port, REPLY_LIMIT).ok()?.call(&Request::create_sequential("/first-")).ok()
}
