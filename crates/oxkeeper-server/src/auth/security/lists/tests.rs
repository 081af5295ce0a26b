use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Mutex;
use std::time::Instant;

use oxkeeper_security::tls::{ClientTls, Scope, ServerTls, TlsSettings};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer,
    CrlDistributionPoint, IsCa, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams,
    SerialNumber, date_time_ymd,
};
use rustls::pki_types::ServerName;

use super::*;

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Authority {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, "ca");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Authority(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn issue(&self, serial: u64, url: &str) -> String {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.serial_number = Some(SerialNumber::from(serial));
        params.crl_distribution_points = vec![CrlDistributionPoint { uris: vec![url.to_owned()] }];
        key.serialize_pem() + &params.signed_by(&key, &self.0).unwrap().pem()
    }

    fn revoke(&self, serial: u64) -> Vec<u8> {
        let revoked = RevokedCertParams {
            serial_number: SerialNumber::from(serial),
            revocation_time: date_time_ymd(2025, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2024, 1, 1),
            next_update: date_time_ymd(2100, 1, 1),
            crl_number: SerialNumber::from(1_u64),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.0).unwrap().der().to_vec()
    }
}

/// Answers every request with what `list` holds then; silent while it holds nothing.
fn serve(list: Arc<Mutex<Option<Vec<u8>>>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://localhost:{}/lists/ca.crl", listener.local_addr().unwrap().port());
    std::thread::spawn(move || {
        let mut silent = Vec::new();
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let Some(list) = list.lock().unwrap().clone() else {
                silent.push(stream);
                continue;
            };
            let mut asked = [0; 1024];
            let n = stream.read(&mut asked).unwrap();
            if asked[..n].starts_with(b"GET /moved/") {
                write!(stream, "HTTP/1.1 302 Found\r\nLocation: ../lists/ca.crl\r\n\r\n").unwrap();
                continue;
            }
            assert!(asked[..n].starts_with(b"GET /lists/ca.crl HTTP/1.1\r\n"));
            write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", list.len()).unwrap();
            stream.write_all(&list).unwrap();
        }
    });
    url
}

fn shake(server: &ServerTls, client: &ClientTls) -> Result<(), rustls::Error> {
    let name = ServerName::try_from("localhost").unwrap();
    let mut client = rustls::ClientConnection::new(client.config(), name).unwrap();
    let mut server = rustls::ServerConnection::new(server.config()).unwrap();
    while client.is_handshaking() || server.is_handshaking() {
        let mut bytes = Vec::new();
        client.write_tls(&mut bytes).unwrap();
        server.read_tls(&mut bytes.as_slice()).unwrap();
        server.process_new_packets()?;
        bytes.clear();
        server.write_tls(&mut bytes).unwrap();
        client.read_tls(&mut bytes.as_slice()).unwrap();
        client.process_new_packets()?;
    }
    Ok(())
}

#[test]
fn a_revoked_certificate_is_refused_and_a_first_handshake_waits_for_its_list() {
    let authority = Authority::new();
    let list = Arc::new(Mutex::new(Some(authority.revoke(3))));
    let url = serve(list);
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: String| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let anchor = write("ca.pem", authority.0.pem());
    let settings = |own: String, crl: &str| {
        let anchor = anchor.clone();
        let crl = crl.to_owned();
        TlsSettings::read(Scope::Client, move |key| match key {
            "ssl.keyStore.location" => Some(own.clone()),
            "ssl.trustStore.location" => Some(anchor.clone()),
            "ssl.crl" => Some(crl.clone()),
            _ => None,
        })
        .unwrap()
    };
    let server = settings(write("server.pem", authority.issue(1, &url)), "true");
    let server = Arc::new(ServerTls::load(&server).unwrap());
    let client = |serial, url: &str| {
        let own = write(&format!("{serial}.pem"), authority.issue(serial, url));
        ClientTls::load(&settings(own, "false")).unwrap()
    };
    let (good, revoked) = (client(2, &url), client(3, &url));
    let error = shake(&server, &good).unwrap_err().to_string();
    assert!(error.contains("UnknownRevocationStatus"), "{error}");

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let seen = Followed::new("a test");
    runtime.spawn(keep_all(server.clone(), seen.clone()));
    let begun = Instant::now();
    while let Err(error) = shake(&server, &good) {
        assert!(begun.elapsed() < Duration::from_secs(10), "{error}");
        std::thread::sleep(Duration::from_millis(10));
    }
    let error = shake(&server, &revoked).unwrap_err().to_string();
    assert!(error.contains("Revoked"), "{error}");

    // Apache ZooKeeper's ClientSSLRevocationTest gives each certificate its own list in a file.
    for (serial, listed) in [(4, 9), (5, 5)] {
        let list = dir.path().join(format!("list {serial}.crl"));
        std::fs::write(&list, authority.revoke(listed)).unwrap();
        let client = client(serial, &format!("file://{}", list.display()).replace(' ', "%20"));
        let server = server.clone();
        let first = runtime.block_on(runtime.spawn(async move { shake(&server, &client) }));
        let revoked = rustls::CertificateError::Revoked.into();
        assert_eq!(first.unwrap(), if serial == listed { Err(revoked) } else { Ok(()) });
    }
    assert_eq!(seen.silent_places.load(Ordering::Relaxed), 0);
    runtime.shutdown_background();
}

#[tokio::test]
async fn what_is_no_list_is_told_and_not_waited_for() {
    let page = serve(Arc::new(Mutex::new(Some(b"<html>".to_vec()))));
    assert_eq!(fetch(&page).await.unwrap(), b"<html>");
    let error = fetch("https://localhost/ca.crl").await.unwrap_err().to_string();
    assert!(error.contains("only http://"), "{error}");
    let error = fetch("file:///").await.unwrap_err().to_string();
    assert!(error.contains("not a regular file"), "{error}");
    assert!(matches!(fetch("file://elsewhere/ca.crl").await, Err(FetchError::Scheme)));
    let moved = page.replace("/lists/", "/moved/");
    assert_eq!(fetch(&moved).await.unwrap(), b"<html>");
    let silent = serve(Arc::default());
    assert!(timeout(Duration::from_millis(200), fetch(&silent)).await.is_err());
}

#[test]
fn a_list_is_renewed_before_it_ends() {
    assert_eq!(pause_s(None, 1000), LONGEST_PAUSE_S);
    assert_eq!(pause_s(Some(1100), 1000), 50);
    assert_eq!(pause_s(Some(900), 1000), SHORTEST_PAUSE_S);
    assert_eq!(pause_s(Some(i64::MAX), 1000), LONGEST_PAUSE_S);
}
