//! A mock server for tests that need an exact order of requests and replies.

use oxkeeper_client::keeper::Features;
use oxkeeper_client::{Client, ErrorCode, OpCode, Settings, Stat};
use oxkeeper_proto::client::{ConnectResponse, ReplyHeader, RequestHeader, XID_PING, put_frame};
use oxkeeper_proto::{Decode, Encode, Reader};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::LIMIT;

/// A server whose every step the test dictates.
pub struct Mock {
    listener: TcpListener,
    stream: TcpStream,
    /// The xid of the last request.
    xid: i32,
    /// Whether the next connection is read-only.
    pub is_read_only: bool,
}

impl Mock {
    /// Returns the server, and a client with the chroot `/app` that is connected to it.
    pub async fn start() -> (Mock, Client) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connect = format!("{}/app", listener.local_addr().unwrap());
        let client = Client::open(Settings::new(&connect).unwrap(), |_| ());
        let stream = accept(&listener, false).await;
        client.connected().await.unwrap();
        (Mock { listener, stream, xid: 0, is_read_only: false }, client)
    }

    pub async fn close(&mut self) {
        self.stream.shutdown().await.unwrap();
    }

    /// Closes the connection, and accepts the client's next one.
    pub async fn reconnect(&mut self) {
        self.close().await;
        self.accept_next().await;
    }

    /// Accepts the client's next connection, and keeps the current one open until then.
    pub async fn accept_next(&mut self) {
        self.stream = accept(&self.listener, self.is_read_only).await;
    }

    /// Asserts that the next request other than a ping is `op` on `path`.
    pub async fn expect(&mut self, op: OpCode, path: &str) {
        assert_eq!(self.next_path(op).await, path);
    }

    /// Asserts that the next request other than a ping is `op`, and returns its path.
    pub async fn next_path(&mut self, op: OpCode) -> String {
        loop {
            let frame = read_frame(&mut self.stream).await;
            let mut reader = Reader::new(&frame);
            let header = RequestHeader::decode(&mut reader).unwrap();
            if header.xid != XID_PING {
                self.xid = header.xid;
                assert_eq!(header.op, op.code());
                return reader.string().unwrap().into_owned();
            }
        }
    }

    pub async fn answer(&mut self, code: ErrorCode, body: &[u8]) {
        let header = ReplyHeader { xid: self.xid, zxid: 1, err: code.code() };
        write_frame(&mut self.stream, &[&header.to_bytes(), body].concat()).await;
    }

    /// Expects the request for the flags, and answers it.
    pub async fn offer(&mut self, flags: Result<Features, ErrorCode>) {
        self.expect(OpCode::GetData, "/keeper/feature_flags").await;
        match flags {
            Ok(features) => {
                let body = [Some(&features.data()[..]).to_bytes(), Stat::default().to_bytes()];
                self.answer(ErrorCode::Ok, &body.concat()).await;
            }
            Err(code) => self.answer(code, &[]).await,
        }
    }

    /// Asserts that the client has sent nothing since the last expected request.
    pub async fn expect_nothing(&mut self, client: &Client) {
        let reply = client.sync("/last");
        self.expect(OpCode::Sync, "/app/last").await;
        self.answer(ErrorCode::Ok, &[]).await;
        reply.await.unwrap();
    }
}

async fn accept(listener: &TcpListener, is_read_only: bool) -> TcpStream {
    let (mut stream, _) = timeout(LIMIT, listener.accept()).await.unwrap().unwrap();
    read_frame(&mut stream).await;
    let response = ConnectResponse {
        timeout_ms: 60_000,
        session: 1,
        password: [0; 16],
        read_only: is_read_only.then_some(true),
    };
    write_frame(&mut stream, &response.to_bytes()).await;
    stream
}

async fn read_frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut frame = vec![0; timeout(LIMIT, stream.read_u32()).await.unwrap().unwrap() as usize];
    stream.read_exact(&mut frame).await.unwrap();
    frame
}

async fn write_frame(stream: &mut TcpStream, body: &[u8]) {
    let mut frame = Vec::new();
    put_frame(&mut frame, |out| out.extend_from_slice(body));
    stream.write_all(&frame).await.unwrap();
}
