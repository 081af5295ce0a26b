//! A TCP proxy on loopback that delays both directions. Not every kernel has `netem`.
//!
//! The proxy accepts a connection before it knows whether the target listens. It then waits for the
//! target, because a connection that is accepted and closed means more to a member than one that is
//! refused. A caller that kills the target should end the proxy too, so that peers are refused.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::json;

/// How long an accepted connection waits for the target to listen.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
const CONNECT_INTERVAL: Duration = Duration::from_millis(1);
/// Maximum number of bytes of one read.
const CHUNK_LEN: usize = 256 << 10;
/// Maximum number of delayed reads in one direction. Above it the sender has to wait.
const MAX_CHUNKS: usize = 256;

#[derive(Args)]
pub struct LinkArgs {
    /// The time that the link adds to a request and its reply together, in microseconds
    #[arg(long)]
    round_trip_us: u64,
    /// The port to listen on, and the port to forward to
    #[arg(required = true, value_name = "PORT:TARGET", value_parser = parse_route)]
    routes: Vec<(u16, u16)>,
}

fn parse_route(text: &str) -> Result<(u16, u16), &'static str> {
    let ports = text.split_once(':');
    let ports = ports.and_then(|(port, target)| port.parse().ok().zip(target.parse().ok()));
    ports.ok_or("expected two ports with a colon between them")
}

/// Forwards connections until the standard input is closed.
pub fn run(args: &LinkArgs) -> io::Result<()> {
    let delay = Duration::from_micros(args.round_trip_us) / 2;
    for &(port, target) in &args.routes {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .map_err(|error| io::Error::other(format!("cannot listen on port {port}: {error}")))?;
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                thread::spawn(move || serve(&client, target, delay));
            }
        });
    }
    crate::reply(&json!({}))?;
    io::copy(&mut io::stdin(), &mut io::sink()).map(drop)
}

fn serve(client: &TcpStream, target: u16, delay: Duration) -> io::Result<()> {
    let server = connect(target)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::scope(|scope| {
        scope.spawn(|| forward(client, &server, delay));
        forward(&server, client, delay);
    });
    Ok(())
}

fn connect(port: u16) -> io::Result<TcpStream> {
    let deadline = Instant::now() + CONNECT_LIMIT;
    loop {
        match TcpStream::connect((Ipv4Addr::LOCALHOST, port)) {
            Err(_) if Instant::now() < deadline => thread::sleep(CONNECT_INTERVAL),
            outcome => return outcome,
        }
    }
}

/// Copies one direction, and then its end, each after `delay`.
fn forward(mut from: &TcpStream, mut to: &TcpStream, delay: Duration) {
    let (sender, delayed) = mpsc::sync_channel::<(Instant, Vec<u8>)>(MAX_CHUNKS);
    thread::scope(|scope| {
        scope.spawn(move || {
            let mut buffer = vec![0; CHUNK_LEN];
            loop {
                // An empty chunk stands for the end of the stream.
                let len = from.read(&mut buffer).unwrap_or(0);
                let chunk = (Instant::now() + delay, buffer[..len].to_vec());
                if sender.send(chunk).is_err() || len == 0 {
                    break;
                }
            }
        });
        // A shutdown fails only if the connection has ended already.
        for (due, bytes) in delayed {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&bytes).is_err() {
                let _ = from.shutdown(Shutdown::Read);
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
}
