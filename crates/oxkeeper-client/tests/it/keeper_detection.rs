//! The requests that the client sends to detect ClickHouse Keeper's extensions, as a mock server
//! sees them. Source: `docs/spec/keeper-extensions.md` 1.

use oxkeeper_client::keeper::{ChildFilter, Feature, Features, Operation, Read};
use oxkeeper_client::{Client, Error, ErrorCode, OpCode, Settings, Stat, State};
use oxkeeper_proto::client::{ConnectResponse, ReplyHeader, RequestHeader, XID_PING, put_frame};
use oxkeeper_proto::{Decode, Encode, Reader};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::LIMIT;

const UNIMPLEMENTED: Error = Error::Refused(ErrorCode::Unimplemented);

/// A server whose every step the test dictates.
struct Mock {
    listener: TcpListener,
    stream: TcpStream,
    /// The xid of the last request.
    xid: i32,
}

impl Mock {
    /// Returns the server, and a client with the chroot `/app` that is connected to it.
    async fn start() -> (Mock, Client) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connect = format!("{}/app", listener.local_addr().unwrap());
        let client = Client::open(Settings::new(&connect).unwrap(), |_| ());
        let stream = accept(&listener).await;
        client.connected().await.unwrap();
        (Mock { listener, stream, xid: 0 }, client)
    }

    /// Closes the connection, and accepts the client's next one.
    async fn reconnect(&mut self) {
        self.stream.shutdown().await.unwrap();
        self.stream = accept(&self.listener).await;
    }

    /// Asserts that the next request other than a ping is `op` on `path`.
    async fn expect(&mut self, op: OpCode, path: &str) {
        loop {
            let frame = read_frame(&mut self.stream).await;
            let mut reader = Reader::new(&frame);
            let header = RequestHeader::decode(&mut reader).unwrap();
            if header.xid != XID_PING {
                self.xid = header.xid;
                assert_eq!((header.op, &*reader.string().unwrap()), (op.code(), path));
                return;
            }
        }
    }

    async fn answer(&mut self, code: ErrorCode, body: &[u8]) {
        let header = ReplyHeader { xid: self.xid, zxid: 1, err: code.code() };
        write_frame(&mut self.stream, &[&header.to_bytes(), body].concat()).await;
    }

    /// Expects the request for the flags, and answers it.
    async fn offer(&mut self, flags: Result<Features, ErrorCode>) {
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
    async fn expect_nothing(&mut self, client: &Client) {
        let reply = client.sync("/last");
        self.expect(OpCode::Sync, "/app/last").await;
        self.answer(ErrorCode::Ok, &[]).await;
        reply.await.unwrap();
    }
}

async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = timeout(LIMIT, listener.accept()).await.unwrap().unwrap();
    read_frame(&mut stream).await;
    let response =
        ConnectResponse { timeout_ms: 60_000, session: 1, password: [0; 16], read_only: None };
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

#[tokio::test]
async fn the_flags_are_read_once_on_each_connection_that_uses_an_extension() {
    let (mut server, client) = Mock::start().await;
    server.expect_nothing(&client).await;

    let first = client.try_remove("/a", -1);
    server.offer(Ok(Features::ALL)).await;
    server.expect(OpCode::TryRemove, "/app/a").await;
    server.answer(ErrorCode::Ok, &[]).await;
    assert_eq!((first.await, client.features().await), (Ok(()), Ok(Features::ALL)));
    server.expect_nothing(&client).await;

    // The next server has a leader that cannot serve the writes.
    server.reconnect().await;
    server.expect_nothing(&client).await;
    let write = client.try_remove("/a", -1);
    let multi = client.keeper_multi(&[Operation::TryRemove { path: "/a", version: -1 }]);
    let list = client.list_recursive("/", 1);
    server.offer(Ok(Features::READS)).await;
    server.expect(OpCode::ListRecursive, "/app").await;
    server.answer(ErrorCode::Ok, &vec!["/app/app".to_owned()].to_bytes()).await;
    assert_eq!((write.await, multi.await), (Err(UNIMPLEMENTED), Err(UNIMPLEMENTED)));
    assert_eq!(list.await.unwrap(), ["/app"]);

    // The last one is Apache ZooKeeper.
    server.reconnect().await;
    let list = client.list_filtered("/", ChildFilter::All, false);
    server.offer(Err(ErrorCode::NoNode)).await;
    assert_eq!((list.await, client.features().await), (Err(UNIMPLEMENTED), Ok(Features::NONE)));
    server.expect_nothing(&client).await;
}

#[tokio::test]
async fn a_multi_read_needs_the_features_of_its_watches_and_lists() {
    let (mut server, client) = Mock::start().await;
    let watch = client.keeper_multi_read(&[Read::Exists { path: "/a", watch: true }]);
    let list = client.keeper_multi_read(&[Read::ListRecursive { path: "/a", limit: 1 }]);
    server.offer(Ok(Features::NONE.with(Feature::FilteredList).with(Feature::MultiRead))).await;
    assert_eq!((watch.await, list.await), (Err(UNIMPLEMENTED), Err(UNIMPLEMENTED)));
    server.expect_nothing(&client).await;
}

#[tokio::test]
async fn a_failed_read_of_the_flags_is_reported_and_not_remembered() {
    let (mut server, client) = Mock::start().await;
    let throttled = client.features();
    server.offer(Err(ErrorCode::ThrottledOp)).await;
    assert_eq!(throttled.await, Err(Error::Refused(ErrorCode::ThrottledOp)));

    let (write, later) = (client.try_remove("/a", -1), client.sync("/"));
    server.expect(OpCode::GetData, "/keeper/feature_flags").await;
    server.reconnect().await;
    for reply in [write, later] {
        assert!(matches!(reply.await, Err(Error::ConnectionLoss(_))));
    }
    server.expect_nothing(&client).await;
}

#[tokio::test]
async fn closing_does_not_wait_forever_for_the_flags() {
    let (mut server, client) = Mock::start().await;
    let features = client.features();
    let lose_connection = async {
        server.expect(OpCode::GetData, "/keeper/feature_flags").await;
        server.stream.shutdown().await.unwrap();
    };
    timeout(LIMIT, async { tokio::join!(biased; client.close(), lose_connection) }).await.unwrap();
    assert_eq!(client.state(), State::Closed);
    assert_eq!(features.await, Err(Error::Refused(ErrorCode::SessionExpired)));
}
