//! A proxy that loses requests or replies on the way to a real server.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex};

use oxkeeper_proto::client::{RequestHeader, XID_PING};
use oxkeeper_proto::{Decode, Reader};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// What happens to one request. Handshakes and pings always pass.
#[derive(Clone, Copy, Debug)]
pub enum Fate {
    Pass,
    /// The connection is closed before the server gets the request.
    LoseRequest,
    /// The connection is closed in place of the reply.
    LoseReply,
    /// From now on, the connection answers only pings, like a follower that is cut off.
    Stall,
}

type Rule = Arc<Mutex<dyn FnMut() -> Fate + Send>>;

/// Starts a proxy that asks `rule` about each request, and returns its address.
pub async fn start(server: SocketAddr, rule: impl FnMut() -> Fate + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let rule: Rule = Arc::new(Mutex::new(rule));
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, server, rule.clone()));
        }
    });
    address
}

async fn relay(mut client: TcpStream, server: SocketAddr, rule: Rule) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let lost_xid = AtomicI32::new(i32::MIN);
    let requests = async {
        to_server.write_all(&frame(&mut from_client).await?).await?;
        let mut is_stalled = false;
        loop {
            let request = frame(&mut from_client).await?;
            let xid = RequestHeader::decode(&mut Reader::new(&request[4..])).unwrap().xid;
            let fate = if xid < 0 || is_stalled { Fate::Pass } else { rule.lock().unwrap()() };
            match fate {
                Fate::Pass => {}
                Fate::LoseRequest => return Ok(()),
                Fate::LoseReply => lost_xid.store(xid, Ordering::SeqCst),
                Fate::Stall => is_stalled = true,
            }
            if !is_stalled || xid == XID_PING {
                to_server.write_all(&request).await?;
            }
        }
    };
    let replies = async {
        loop {
            let reply = frame(&mut from_server).await?;
            if reply[4..8] == lost_xid.load(Ordering::SeqCst).to_be_bytes() {
                return Ok(());
            }
            to_client.write_all(&reply).await?;
        }
    };
    tokio::select! {
        result = requests => result,
        result = replies => result,
    }
}

/// Reads a frame, and returns it with its length.
async fn frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    let mut frame = length.to_be_bytes().to_vec();
    frame.resize(4 + length as usize, 0);
    stream.read_exact(&mut frame[4..]).await?;
    Ok(frame)
}
