//! Ends another client's session.
//!
//! ZooKeeper derives the password of a session from its id. This module uses that to take the
//! session over and close it. Its owner then loses the connection, connects again and learns that
//! the session has expired, exactly as after a timeout.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

use oxkeeper_proto::client::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, put_frame,
};
use oxkeeper_proto::ids::session_password;
use oxkeeper_proto::{Decode, Encode, OpCode};

use crate::{Error, TIMEOUT, wait_for};

/// Both expected replies are far shorter than this many bytes.
const MAX_REPLY: u32 = 1024;

/// Ends `session` through the server at `address`.
pub(crate) fn expire(address: SocketAddr, session: i64) -> Result<(), Error> {
    // Id 0 would ask for a new session.
    if session == 0 {
        return Err(Error::NoSuchSession(session));
    }
    let mut has_existed = false;
    // An attempt fails during an election, or if the owner takes the session back in between.
    wait_for("the end of the session", || {
        let Ok((stream, response)) = take_over_and_close(address, session) else { return Ok(None) };
        if response.timeout_ms <= 0 {
            return has_existed.then_some(Some(())).ok_or(Error::NoSuchSession(session));
        }
        has_existed = true;
        let reply = read_frame(&stream).ok();
        let header = reply.and_then(|frame| ReplyHeader::from_bytes(&frame).ok());
        Ok(header.filter(|header| header.err == 0).map(drop))
    })
}

/// Sends both requests at once, which leaves the owner almost no time to connect in between.
/// Returns the answer to the first one.
fn take_over_and_close(
    address: SocketAddr,
    session: i64,
) -> io::Result<(TcpStream, ConnectResponse)> {
    let password = session_password(session);
    let connect = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: 30_000,
        session,
        password: Some(&password),
        read_only: Some(false),
    };
    let close = RequestHeader { xid: 1, op: OpCode::CloseSession.code() };
    let mut requests = Vec::new();
    put_frame(&mut requests, |out| connect.encode(out));
    put_frame(&mut requests, |out| close.encode(out));
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(&requests)?;
    let response = ConnectResponse::from_bytes(&read_frame(&stream)?).map_err(io::Error::other)?;
    Ok((stream, response))
}

fn read_frame(mut stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut len = [0; 4];
    stream.read_exact(&mut len)?;
    let len = u32::from_be_bytes(len);
    if len > MAX_REPLY {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut frame = vec![0; len as usize];
    stream.read_exact(&mut frame)?;
    Ok(frame)
}
