//! `oxkeeper bench --bare`: in place of a server, a thread that answers each request at once and does nothing else.
//!
//! So it shows what sockets and this program leave to any server on the same machine.

use std::cell::RefCell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::{Rc, Weak};
use std::thread;

use oxkeeper_proto::client::{
    ConnectRequest, ConnectResponse, CreateRequest, EventKind, ReadRequest, ReplyHeader,
    RequestHeader, put_frame, put_notification,
};
use oxkeeper_proto::jute::{put_buffer, put_int, put_string};
use oxkeeper_proto::{Decode, DecodeError, Encode, OpCode, Reader, Stat, Zxid};
use tokio::io::AsyncReadExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::{LocalSet, spawn_local};

/// Connections that may wait to be accepted: as many as the kernel allows.
const BACKLOG: u32 = 1 << 16;

/// Who is to be told of the next change.
struct Watcher {
    stream: Weak<OwnedWriteHalf>,
    persistent: bool,
}

type Watchers = Rc<RefCell<Vec<Watcher>>>;

/// Starts the thread, which ends with the process; returns where it listens. Znodes have `size` bytes.
pub fn start(size: usize) -> io::Result<SocketAddr> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let address = socket.local_addr()?;
    let listener = socket.listen(BACKLOG)?.into_std()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    thread::spawn(move || {
        if let Err(error) = LocalSet::new().block_on(&runtime, accept(listener, size)) {
            oxkeeper_cli_common::errln!("error: the dummy server at {address} has failed: {error}");
        }
    });
    Ok(address)
}

async fn accept(listener: std::net::TcpListener, size: usize) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let (watchers, data): (Watchers, Rc<[u8]>) = (Rc::default(), vec![b'x'; size].into());
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let (incoming, stream) = stream.into_split();
        let connection = Connection {
            stream: Rc::new(stream),
            watchers: watchers.clone(),
            data: data.clone(),
            greeted: false,
            over: false,
        };
        spawn_local(connection.run(incoming));
    }
}

struct Connection {
    stream: Rc<OwnedWriteHalf>,
    watchers: Watchers,
    data: Rc<[u8]>,
    greeted: bool,
    over: bool,
}

impl Connection {
    /// Until the client is gone.
    async fn run(mut self, mut incoming: OwnedReadHalf) -> io::Result<()> {
        let (mut input, mut output) = (Vec::new(), Vec::new());
        loop {
            // A read that does not fill the room is known to have got all: no second one has to find that out.
            input.reserve(1024);
            if incoming.read_buf(&mut input).await? == 0 {
                return Ok(());
            }
            let full = input.len() == input.capacity();
            let mut frames = Reader::new(&input);
            let mut used = 0;
            while let Ok(Some(frame)) = frames.buffer() {
                self.answer(frame, &mut output).map_err(io::Error::other)?;
                used = frames.position();
            }
            input.drain(..used);
            if full && input.capacity() < 64 << 10 {
                input.reserve(2 * input.capacity());
            }
            let mut written = 0;
            while written < output.len() {
                match self.stream.try_write(&output[written..]) {
                    Ok(n) => written += n,
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        self.stream.writable().await?;
                    }
                    Err(error) => return Err(error),
                }
            }
            output.clear();
            if self.over {
                return Ok(());
            }
        }
    }

    fn answer(&mut self, frame: &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
        let mut r = Reader::new(frame);
        if !self.greeted {
            self.greeted = true;
            let timeout_ms = ConnectRequest::decode(&mut r)?.timeout_ms;
            let granted = ConnectResponse {
                timeout_ms,
                session: 1,
                read_only: Some(false),
                ..ConnectResponse::refused(None)
            };
            put_frame(out, |out| granted.encode(out));
            return Ok(());
        }
        let RequestHeader { xid, op } = RequestHeader::decode(&mut r)?;
        let start = out.len();
        put_int(out, 0);
        ReplyHeader { xid, zxid: 1, err: 0 }.encode(out);
        match OpCode::from_code(op) {
            Some(OpCode::GetData) => {
                if ReadRequest::decode(&mut r)?.watch {
                    self.watch(false);
                }
                put_buffer(out, Some(&self.data));
                Stat::default().encode(out);
            }
            // Idle watches have no number.
            Some(OpCode::AddWatch) if xid > 0 => self.watch(true),
            Some(OpCode::SetData) => {
                let mut watchers = self.watchers.borrow_mut();
                let mut event = Vec::new();
                if !watchers.is_empty() {
                    put_notification(&mut event, Zxid(1), EventKind::NodeDataChanged, &r.string()?);
                }
                watchers.retain(|Watcher { stream, persistent }| {
                    // It has read all before: there is room. And if it is gone, nobody misses it.
                    let told = stream.upgrade().is_some_and(|it| it.try_write(&event).is_ok());
                    told && *persistent
                });
                Stat::default().encode(out);
            }
            Some(OpCode::Create) => put_string(out, &CreateRequest::decode(&mut r)?.path),
            Some(OpCode::CloseSession) => self.over = true,
            // Of no names.
            Some(OpCode::GetChildren) => put_int(out, 0),
            _ => {}
        }
        let len = (out.len() - start - 4) as i32;
        out[start..start + 4].copy_from_slice(&len.to_be_bytes());
        Ok(())
    }

    fn watch(&self, persistent: bool) {
        self.watchers
            .borrow_mut()
            .push(Watcher { stream: Rc::downgrade(&self.stream), persistent });
    }
}
