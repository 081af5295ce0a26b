use std::fs;
use std::os::unix::fs::PermissionsExt;

use oxkeeper_security::certificate::Certificate;
use oxkeeper_security::store::{self, StoreKind};
use oxkeeper_security::tls::{ClientTls, Scope, ServerTls, TlsSettings};
use rustls::pki_types::ServerName;

use super::*;

fn args(dir: &Path, what: What) -> CertsArgs {
    with_command(dir, Command::Create(what))
}

fn with_command(dir: &Path, command: Command) -> CertsArgs {
    CertsArgs {
        command,
        dir: dir.to_owned(),
        days: None,
        force: false,
        output: OutputArgs::default(),
    }
}

fn server(names: &[&str]) -> What {
    What::Server { names: names.iter().map(|name| (*name).to_owned()).collect() }
}

fn client(name: &str) -> What {
    What::Client { name: name.to_owned() }
}

/// The settings of whoever has the certificate in `own`.
fn settings(dir: &Path, own: &str) -> TlsSettings {
    let path = |file: &str| Some(dir.join(file).display().to_string());
    TlsSettings::read(Scope::Client, |key| match key {
        "ssl.keyStore.location" => path(own),
        "ssl.trustStore.location" => path(ANCHOR),
        "ssl.crl" => Some(dir.join(revocation::LIST).exists().to_string()),
        "oxkeeper.ssl.crl.files" => path(revocation::LIST),
        _ => None,
    })
    .unwrap()
}

/// Whether who has one certificate can call who has another, by a name.
fn shakes(dir: &Path, caller: &str, called: &str, name: &str) -> Result<(), rustls::Error> {
    let config = ClientTls::load(&settings(dir, caller)).unwrap().config();
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let mut caller = rustls::ClientConnection::new(config, name).unwrap();
    let config = ServerTls::load(&settings(dir, called)).unwrap().config();
    let mut called = rustls::ServerConnection::new(config).unwrap();
    while caller.is_handshaking() || called.is_handshaking() {
        let mut bytes = Vec::new();
        caller.write_tls(&mut bytes).unwrap();
        called.read_tls(&mut bytes.as_slice()).unwrap();
        called.process_new_packets()?;
        bytes.clear();
        called.write_tls(&mut bytes).unwrap();
        caller.read_tls(&mut bytes.as_slice()).unwrap();
        caller.process_new_packets()?;
    }
    Ok(())
}

#[test]
fn who_has_a_certificate_is_let_in_and_a_server_is_known_by_its_names_alone() {
    let dir = tempfile::tempdir().unwrap();
    run(&args(dir.path(), What::Ca)).unwrap();
    run(&args(dir.path(), server(&["zk-1.example.com", "*.zk-hs", "10.0.0.7", "::1"]))).unwrap();
    run(&args(dir.path(), client("ann"))).unwrap();
    let own = "zk-1.example.com.pem";
    for name in ["zk-1.example.com", "zk-2.zk-hs", "10.0.0.7", "::1"] {
        shakes(dir.path(), "ann.pem", own, name).unwrap();
        shakes(dir.path(), own, own, name).unwrap();
    }
    assert!(shakes(dir.path(), "ann.pem", own, "zk-2.example.com").is_err());
    assert!(shakes(dir.path(), own, "ann.pem", "ann").is_err(), "a client is no server");
    let text = fs::read(dir.path().join("ann.pem")).unwrap();
    let identity = store::identity(&text, StoreKind::Pem, "").unwrap();
    assert_eq!(Certificate::read(&identity.chain[0]).unwrap().subject(), "CN=ann");
}

#[test]
fn only_their_owner_can_read_keys() {
    let dir = tempfile::tempdir().unwrap();
    run(&args(dir.path(), What::Ca)).unwrap();
    run(&args(dir.path(), client("ann"))).unwrap();
    for (file, mode) in [("ca.key", 0o600), ("ann.pem", 0o600), (ANCHOR, 0o644)] {
        let found = fs::metadata(dir.path().join(file)).unwrap().permissions().mode() & 0o777;
        assert_eq!(found & !mode, 0, "{file}: {found:o}");
    }
}

#[test]
fn nothing_is_replaced_without_being_told() {
    let dir = tempfile::tempdir().unwrap();
    let read = |file: &str| fs::read(dir.path().join(file)).unwrap();
    run(&args(dir.path(), What::Ca)).unwrap();
    run(&args(dir.path(), client("ann"))).unwrap();
    let before = (read(ANCHOR), read("ca.key"), read("ann.pem"));
    for what in [What::Ca, client("ann")] {
        let text = run(&args(dir.path(), what)).unwrap_err().to_string();
        assert!(text.contains("already exists") && text.contains("--force"), "{text}");
    }
    assert_eq!((read(ANCHOR), read("ca.key"), read("ann.pem")), before);
    run(&CertsArgs { force: true, ..args(dir.path(), client("ann")) }).unwrap();
    assert_ne!(read("ann.pem"), before.2);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 5, "nothing else is left behind");
}

#[test]
fn what_is_missing_or_wrong_is_told_with_the_next_step() {
    let dir = tempfile::tempdir().unwrap();
    let error = |what| run(&args(dir.path(), what)).unwrap_err().to_string();
    let text = error(client("ann"));
    assert!(text.contains("Create a CA first: oxkeeper certs ca --dir "), "{text}");
    run(&args(dir.path(), What::Ca)).unwrap();
    assert!(error(client("ca")).contains("reserved for the CA"));
    fs::write(dir.path().join(ANCHOR), "nonsense").unwrap();
    assert!(error(client("ann")).contains("are not a usable CA"));
    assert!(host("zk-1:2181").unwrap_err().contains("without a port"));
    assert!(host("zk 1").is_err() && host("").is_err() && host("a..b").is_err());
    assert_eq!(host("[::1]").unwrap(), "::1");
    assert_eq!(authority::file_name("../../etc/x").unwrap(), "_.._etc_x.pem");
}

#[test]
fn a_ca_with_the_name_of_earlier_releases_still_issues_certificates() {
    let (dir, key) = (tempfile::tempdir().unwrap(), rcgen::KeyPair::generate().unwrap());
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "Oxkeeper test authority");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    fs::write(dir.path().join(ANCHOR), params.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(dir.path().join("ca.key"), key.serialize_pem()).unwrap();
    run(&args(dir.path(), server(&["zk"]))).unwrap();
    shakes(dir.path(), "zk.pem", "zk.pem", "zk").unwrap();
}

#[test]
fn a_client_certificate_fits_no_host() {
    let dir = tempfile::tempdir().unwrap();
    run(&args(dir.path(), What::Ca)).unwrap();
    let authority = Authority::open(dir.path()).unwrap();
    for (name, host) in [("zk1", "zk1"), ("10.0.0.7", "10.0.0.7"), ("*", "zk1")] {
        let (text, _) = authority.sign(&Holder::Client(name), 1).unwrap();
        let identity = store::identity(text.as_bytes(), StoreKind::Pem, "").unwrap();
        assert!(!Certificate::read(&identity.chain[0]).unwrap().matches_host(host), "{name}");
    }
}

fn revoke(dir: &Path, certificate: &str) -> Result<(), Failure> {
    run(&with_command(
        dir,
        Command::Revoke { certificates: vec![certificate.to_owned()], except: None },
    ))
}

#[test]
fn a_revocation_keeps_earlier_ones_and_the_lists_of_other_cas() {
    let (own, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (dir, read) = (own.path(), |dir: &Path| fs::read_to_string(dir.join("crl.pem")).unwrap());
    for what in [What::Ca, server(&["zk"]), client("ann"), client("bob"), client("eve")] {
        run(&args(dir, what)).unwrap();
    }
    run(&args(other.path(), What::Ca)).unwrap();
    fs::write(dir.join("crl.pem"), read(other.path()) + &read(dir)).unwrap();
    revoke(dir, "ann").unwrap();
    revoke(dir, dir.join("bob.pem").to_str().unwrap()).unwrap();
    revoke(dir, "bob").unwrap();
    for name in ["ann.pem", "bob.pem"] {
        let error = shakes(dir, name, "zk.pem", "zk").unwrap_err();
        assert_eq!(error, rustls::CertificateError::Revoked.into());
    }
    shakes(dir, "eve.pem", "zk.pem", "zk").unwrap();
    assert!(read(dir).ends_with(&read(other.path())));
}

#[test]
fn a_refused_revocation_changes_nothing() {
    let (own, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for dir in [&own, &other] {
        run(&args(dir.path(), What::Ca)).unwrap();
        run(&args(dir.path(), client("ann"))).unwrap();
    }
    let list = own.path().join("crl.pem");
    let refused = |certificate: PathBuf, expected: &str| {
        let before = fs::read(&list).unwrap();
        let text = revoke(own.path(), certificate.to_str().unwrap()).unwrap_err().to_string();
        assert!(text.contains(expected) && fs::read(&list).unwrap() == before, "{text}");
    };
    refused(other.path().join("ann.pem"), "was not issued by the CA");
    refused(own.path().join(ANCHOR), "certificate of a CA");
    refused("nobody".into(), "no certificate of its CA for 'nobody'");
    fs::write(&list, "damaged").unwrap();
    refused("ann".into(), "cannot read the revocation list");
}
