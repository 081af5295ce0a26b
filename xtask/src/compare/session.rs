//! A small client for the loads that `oxkeeper bench` does not have.
//!
//! The requests are encoded here, so that xtask builds without the product's crates. They are
//! encoded once, so that the client needs little processor time although it is not optimized.

use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::probe;
use crate::tools::{Failure, Outcome};

const REPLY_LIMIT: Duration = Duration::from_secs(60);
const SESSION_TIMEOUT_MS: i32 = 30_000;
const MAX_REPLY_LEN: usize = 16 << 20;
const ANY_VERSION: [u8; 4] = int(-1);
const NO_WATCH: [u8; 1] = [0];

/// An encoded request without its xid. See `docs/spec/client-protocol.md`.
#[derive(Clone)]
pub struct Request {
    opcode: i32,
    body: Vec<u8>,
}

impl Request {
    fn on_path(opcode: i32, path: &str, rest: &[&[u8]]) -> Request {
        Request { opcode, body: [buffer(path.as_bytes()), rest.concat()].concat() }
    }

    fn create_with(path: &str, size: usize, flags: i32) -> Request {
        let open_acl = [&int(1)[..], &int(31), &buffer(b"world"), &buffer(b"anyone")].concat();
        Request::on_path(1, path, &[&data(size), &open_acl, &int(flags)])
    }

    /// Creates a znode with `size` bytes.
    pub fn create(path: &str, size: usize) -> Request {
        Request::create_with(path, size, 0)
    }

    pub fn create_sequential(prefix: &str) -> Request {
        Request::create_with(prefix, 1, 2)
    }

    pub fn delete(path: &str) -> Request {
        Request::on_path(2, path, &[&ANY_VERSION])
    }

    pub fn exists(path: &str) -> Request {
        Request::on_path(3, path, &[&NO_WATCH])
    }

    pub fn get_data(path: &str) -> Request {
        Request::on_path(4, path, &[&NO_WATCH])
    }

    /// Writes `size` bytes.
    pub fn set_data(path: &str, size: usize) -> Request {
        Request::on_path(5, path, &[&data(size), &ANY_VERSION])
    }

    pub fn get_acl(path: &str) -> Request {
        Request::on_path(6, path, &[])
    }

    pub fn get_children(path: &str) -> Request {
        Request::on_path(8, path, &[&NO_WATCH])
    }

    pub fn multi(parts: &[Request]) -> Request {
        Request::of_parts(14, parts)
    }

    pub fn multi_read(parts: &[Request]) -> Request {
        Request::of_parts(22, parts)
    }

    fn of_parts(opcode: i32, parts: &[Request]) -> Request {
        let mut body = Vec::new();
        // The header of a part has its opcode, whether it ends the list, and an unused error.
        for part in parts {
            body.extend_from_slice(&[&int(part.opcode)[..], &[0], &int(-1), &part.body].concat());
        }
        body.extend_from_slice(&[&int(-1)[..], &[1], &int(-1)].concat());
        Request { opcode, body }
    }
}

const fn int(value: i32) -> [u8; 4] {
    value.to_be_bytes()
}

fn buffer(bytes: &[u8]) -> Vec<u8> {
    [&int(bytes.len() as i32), bytes].concat()
}

/// The data of a znode. It has no zeros, which a device could skip.
fn data(size: usize) -> Vec<u8> {
    buffer(&vec![b'x'; size])
}

/// A session on one server. It sends no pings, so it must not be idle for long.
pub struct Session {
    stream: BufReader<TcpStream>,
    last_xid: i32,
    unsent: Vec<u8>,
    reply: Vec<u8>,
}

impl Session {
    pub fn open(port: u16) -> Outcome<Session> {
        Session::open_with(port, REPLY_LIMIT)
    }

    /// Opens a session that waits at most `limit` for each reply.
    pub fn open_with(port: u16, limit: Duration) -> Outcome<Session> {
        let stream = BufReader::with_capacity(256 << 10, probe::connect(port, limit)?);
        // The protocol version and the last zxid, the timeout, the session, its password, read-only.
        let hello = [&[0; 12][..], &int(SESSION_TIMEOUT_MS), &[0; 8], &buffer(&[0; 16]), &[0]];
        let unsent = buffer(&hello.concat());
        let mut session = Session { stream, last_xid: 0, unsent, reply: Vec::new() };
        session.send()?;
        session.read_frame()?;
        let is_accepted = session.int_at(4)? > 0;
        if is_accepted { Ok(session) } else { Err(Failure::from("the session was refused")) }
    }

    /// Sends a request and waits for its reply. An error reply is a failure.
    pub fn call(&mut self, request: &Request) -> Outcome {
        self.queue(request);
        self.send()?;
        self.receive()
    }

    /// Repeats `pattern` with `depth` requests in flight, and returns the replies per second of the
    /// time `measured`, which follows `warm_up`. It ends after a whole pattern.
    pub fn pipeline(
        &mut self,
        pattern: &[Request],
        depth: usize,
        warm_up: Duration,
        measured: Duration,
    ) -> Outcome<f64> {
        let start = Instant::now() + warm_up;
        let end = start + measured;
        let (mut sent, mut received, mut counted) = (0, 0, 0_u32);
        loop {
            let is_over = end < Instant::now();
            while sent - received < depth && !(is_over && sent % pattern.len() == 0) {
                self.queue(&pattern[sent % pattern.len()]);
                sent += 1;
            }
            if sent == received {
                return Ok(f64::from(counted) / measured.as_secs_f64());
            }
            self.send()?;
            loop {
                self.receive()?;
                received += 1;
                counted += u32::from((start..end).contains(&Instant::now()));
                if self.stream.buffer().is_empty() {
                    break;
                }
            }
        }
    }

    fn queue(&mut self, request: &Request) {
        self.last_xid += 1;
        self.unsent.extend_from_slice(&int(8 + request.body.len() as i32));
        self.unsent.extend_from_slice(&int(self.last_xid));
        self.unsent.extend_from_slice(&int(request.opcode));
        self.unsent.extend_from_slice(&request.body);
    }

    fn send(&mut self) -> Outcome {
        self.stream.get_mut().write_all(&self.unsent)?;
        self.unsent.clear();
        Ok(())
    }

    fn receive(&mut self) -> Outcome {
        self.read_frame()?;
        // The header of a reply has the xid, the zxid and the error.
        match self.int_at(12)? {
            0 => Ok(()),
            error => {
                Err(Failure(format!("request {} has failed with error {error}", self.int_at(0)?)))
            }
        }
    }

    /// Reads a frame into the start of `reply`. That buffer only grows, to avoid clearing it.
    fn read_frame(&mut self) -> Outcome {
        let mut len = [0; 4];
        self.stream.read_exact(&mut len)?;
        let len = u32::from_be_bytes(len) as usize;
        if MAX_REPLY_LEN < len {
            return Err(Failure(format!("a reply has {len} bytes")));
        }
        if self.reply.len() < len {
            self.reply = vec![0; len];
        }
        Ok(self.stream.read_exact(&mut self.reply[..len])?)
    }

    fn int_at(&self, offset: usize) -> Outcome<i32> {
        let bytes = self.reply.get(offset..).and_then(<[u8]>::first_chunk);
        Ok(i32::from_be_bytes(*bytes.ok_or("a reply is too short")?))
    }
}
