use std::io::{Read, Write};

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConnection, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

/// An authority and what it has signed: the name `localhost`, for both sides.
struct Credentials {
    authority: CertificateDer<'static>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Credentials {
    fn new() -> Credentials {
        let authority_key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let authority = params.self_signed(&authority_key).unwrap().der().clone();
        let issuer = rcgen::Issuer::new(params, authority_key);
        let key = rcgen::KeyPair::generate().unwrap();
        let params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let own = params.signed_by(&key, &issuer).unwrap().der().clone();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        Credentials { authority, chain: vec![own], key }
    }

    fn anchors(&self) -> Arc<RootCertStore> {
        let mut anchors = RootCertStore::empty();
        anchors.add(self.authority.clone()).unwrap();
        Arc::new(anchors)
    }

    fn server(&self) -> Arc<ServerConfig> {
        let verifier = WebPkiClientVerifier::builder_with_provider(self.anchors(), provider());
        let verifier = verifier.allow_unauthenticated().build().unwrap();
        let config = ServerConfig::builder_with_provider(provider());
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_client_cert_verifier(verifier);
        Arc::new(config.with_single_cert(self.chain.clone(), self.key.clone_key()).unwrap())
    }

    fn client(&self) -> Arc<ClientConfig> {
        let config = ClientConfig::builder_with_provider(provider());
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(self.anchors());
        Arc::new(config.with_client_auth_cert(self.chain.clone(), self.key.clone_key()).unwrap())
    }
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn acceptor(credentials: &Credentials, limit: Duration) -> TlsAcceptor {
    let config = credentials.server();
    TlsAcceptor {
        config: Arc::new(move |_| Handshake { config: config.clone(), revocations: None }),
        threads: Handle::current(),
        limit,
    }
}

fn caller(credentials: &Credentials) -> Connector {
    let config = credentials.client();
    Connector::Tls(TlsConnector {
        config: Arc::new(move || Handshake { config: config.clone(), revocations: None }),
        threads: Handle::current(),
    })
}

/// Two ends of one connection.
async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let far = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (listener.accept().await.unwrap().0, far)
}

const LIMIT: Duration = Duration::from_secs(10);

async fn over_tls() -> (Stream, Stream) {
    let credentials = Credentials::new();
    let (near, far) = pair().await;
    let (caller, acceptor) = (caller(&credentials), Acceptor::Tls(acceptor(&credentials, LIMIT)));
    let (near, far) = tokio::join!(acceptor.enter(near), caller.greet(far, "localhost", LIMIT));
    (near.unwrap(), far.unwrap())
}

#[tokio::test]
async fn what_is_written_over_tls_arrives_in_order_however_slowly_it_is_read() {
    let (near, far) = over_tls().await;
    assert_eq!(near.certificates().len(), 1, "the caller has shown who it is");
    let sent: Vec<u8> = (0..8 << 20).map(|n: u32| (n * 7 / 3) as u8).collect();
    let (_, writer) = near.into_split();
    let bytes = sent.clone();
    // As an outbox does it: what the socket takes at once, and the rest from the same byte on.
    let write = tokio::spawn(async move {
        let (mut written, mut waits) = (0, 0);
        while written < bytes.len() {
            match writer.try_write(&bytes[written..]) {
                Ok(len) => written += len,
                Err(error) => {
                    assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
                    waits += 1;
                    writer.writable().await.unwrap();
                }
            }
        }
        waits
    });
    let (mut reader, _writer) = far.into_split();
    let mut received = Vec::new();
    while received.len() < sent.len() {
        received.reserve(3000);
        assert!(reader.read_buf(&mut received).await.unwrap() > 0);
    }
    assert!(received == sent);
    assert!(write.await.unwrap() > 0, "the socket was full at times");
    assert_eq!(reader.read_buf(&mut received).await.unwrap(), 0, "the writer is gone");
}

#[tokio::test]
async fn either_door_lets_in_who_speaks_tls_and_who_does_not() {
    let credentials = Credentials::new();
    let either = Acceptor::Either(acceptor(&credentials, LIMIT), Duration::from_millis(200));
    let (near, far) = pair().await;
    let caller = caller(&credentials);
    let (near, far) = tokio::join!(either.enter(near), caller.greet(far, "localhost", LIMIT));
    assert!(!near.unwrap().certificates().is_empty() && far.is_ok());
    let (near, mut far) = pair().await;
    far.write_all(b"ruok").await.unwrap();
    let mut word = [0; 4];
    either.enter(near).await.unwrap().read_exact(&mut word).await.unwrap();
    assert_eq!(&word, b"ruok", "the first byte was only looked at");
    let (near, _silent) = pair().await;
    assert!(either.enter(near).await.unwrap().certificates().is_empty());
}

#[tokio::test]
async fn a_handshake_that_fails_says_why() {
    let credentials = Credentials::new();
    let refusal = async |says: &'static [u8]| {
        let (near, mut far) = pair().await;
        far.write_all(says).await.unwrap();
        let acceptor = Acceptor::Tls(acceptor(&credentials, Duration::from_millis(300)));
        acceptor.enter(near).await.unwrap_err().to_string()
    };
    assert_eq!(
        refusal(b"\0\0\0\x2d\0\0\0\0\0\0").await,
        "TLS handshake failed: the other side does not use TLS. Check that TLS is enabled on both \
         sides"
    );
    assert_eq!(refusal(b"").await, "TLS handshake failed: timed out after 300ms");
    let (near, far) = pair().await;
    let (acceptor, stranger) =
        (Acceptor::Tls(acceptor(&credentials, LIMIT)), caller(&Credentials::new()));
    let (near, far) = tokio::join!(acceptor.enter(near), stranger.greet(far, "localhost", LIMIT));
    let (near, far) = (near.unwrap_err().to_string(), far.unwrap_err().to_string());
    assert!(far.contains("the certificate of the other side was rejected: "), "{far}");
    assert!(near.contains("the other side rejected the connection"), "{near}");
}

#[tokio::test]
async fn a_client_that_leaves_without_goodbye_has_left() {
    let credentials = Credentials::new();
    let (near, far) = pair().await;
    let acceptor = Acceptor::Tls(acceptor(&credentials, LIMIT));
    let config = credentials.client();
    let client = std::thread::spawn(move || {
        let mut socket = far.into_std().unwrap();
        socket.set_nonblocking(false).unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let mut connection = ClientConnection::new(config, name).unwrap();
        let mut tls = rustls::Stream::new(&mut connection, &mut socket);
        tls.write_all(b"ping").unwrap();
        let mut answer = [0; 4];
        tls.read_exact(&mut answer).unwrap();
        assert_eq!(&answer, b"pong");
    });
    let mut near = acceptor.enter(near).await.unwrap();
    let mut ping = [0; 4];
    near.read_exact(&mut ping).await.unwrap();
    near.write_all(b"pong").await.unwrap();
    client.join().unwrap();
    assert_eq!(near.read(&mut ping).await.unwrap(), 0);
}
