//! Handshakes between a port and a client over memory, with certificates made here.

use std::fs;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use oxkeeper_security::store::{StoreKind, identity};
use oxkeeper_security::tls::{
    ClientTls, Established, Handshake, Reload, Scope, ServerTls, TlsError, TlsSettings,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer,
    CrlDistributionPoint, DnType, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair,
    KeyUsagePurpose, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::crypto::aws_lc_rs::{self, kx_group};
use rustls::crypto::{CryptoProvider, SupportedKxGroup};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::Acceptor;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    ClientConfig, ClientConnection, ConnectionCommon, HandshakeKind, NamedGroup, ProtocolVersion,
    RootCertStore,
};
use tempfile::TempDir;

/// Settings and the files that they name.
struct Site(TempDir);

impl Site {
    /// A server and a client of one authority, which both trust.
    fn new(authority: &Authority) -> Site {
        let site = Site(TempDir::new().unwrap());
        site.write("server.pem", authority.issue("localhost", |_| ()));
        site.write("client.pem", authority.issue("client", |_| ()));
        site.write("trust.pem", authority.pem());
        site
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.0.path().join(name), content).unwrap();
    }

    fn settings(&self, own: &str, more: &[(&str, &str)]) -> TlsSettings {
        let path = |name: &str| self.0.path().join(name).display().to_string();
        let stores =
            [("ssl.keyStore.location", path(own)), ("ssl.trustStore.location", path("trust.pem"))];
        let lookup = |key: &str| {
            let more =
                more.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
            more.or_else(|| {
                stores.iter().find(|(name, _)| *name == key).map(|(_, value)| value.clone())
            })
        };
        TlsSettings::read(Scope::Client, lookup).unwrap()
    }

    fn server(&self, more: &[(&str, &str)]) -> ServerTls {
        ServerTls::load(&self.settings("server.pem", more)).unwrap()
    }

    fn client(&self, more: &[(&str, &str)]) -> ClientTls {
        ClientTls::load(&self.settings("client.pem", more)).unwrap()
    }
}

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new(name: &str) -> Authority {
        let mut params = params(name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Authority(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn pem(&self) -> String {
        self.0.pem()
    }

    /// Key and certificate in PEM. The name is also that of the host.
    fn issue(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> String {
        let (mut params, key) = (params(name), KeyPair::generate().unwrap());
        change(&mut params);
        key.serialize_pem() + &params.signed_by(&key, &self.0).unwrap().pem()
    }

    fn revoke(&self, serial: u64, next_update_year: i32) -> Vec<u8> {
        let revoked = RevokedCertParams {
            serial_number: SerialNumber::from(serial),
            revocation_time: date_time_ymd(2025, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2024, 1, 1),
            next_update: date_time_ymd(next_update_year, 1, 1),
            crl_number: SerialNumber::from(1_u64),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.0).unwrap().der().to_vec()
    }
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_after = date_time_ymd(2100, 1, 1);
    params
}

/// What both ends know after a handshake.
#[derive(Debug)]
struct Done {
    version: ProtocolVersion,
    /// How many certificates the client showed.
    shown: usize,
    resumed: bool,
    group: Option<NamedGroup>,
}

fn handshake(server: &ServerTls, client: &ClientTls) -> Result<Done, String> {
    handshake_with("localhost", server, client)
}

fn handshake_with(host: &str, server: &ServerTls, client: &ClientTls) -> Result<Done, String> {
    connect(host, server, client.config())
}

fn connect(host: &str, server: &ServerTls, client: Arc<ClientConfig>) -> Result<Done, String> {
    let name = ServerName::try_from(host.to_owned()).unwrap();
    let mut client = ClientConnection::new(client, name).unwrap();
    let (mut begins, mut acceptor) = (Vec::new(), Acceptor::default());
    client.write_tls(&mut begins).unwrap();
    acceptor.read_tls(&mut &begins[..]).unwrap();
    let begun = acceptor.accept().unwrap().expect("a client begins with one packet");
    let config = server.config_for(&begun.client_hello()).config;
    let begun = begun.into_connection(config);
    let mut server = begun.map_err(|(error, _)| format!("server: {error}"))?;
    while client.wants_write() || server.wants_write() {
        pass(&mut client, &mut server).map_err(|error| format!("server: {error}"))?;
        pass(&mut server, &mut client).map_err(|error| format!("client: {error}"))?;
    }
    assert!(!client.is_handshaking() && !server.is_handshaking());
    Ok(Done {
        version: server.protocol_version().unwrap(),
        shown: server.peer_certificates().map_or(0, <[_]>::len),
        resumed: server.handshake_kind() == Some(HandshakeKind::Resumed),
        group: server.negotiated_key_exchange_group().map(|group| group.name()),
    })
}

pub fn pass<A, B>(
    from: &mut ConnectionCommon<A>,
    to: &mut ConnectionCommon<B>,
) -> Result<(), rustls::Error> {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).unwrap();
    }
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()?;
    }
    Ok(())
}

/// Every connection asks the same value for its configuration.
const fn shared<T: Send + Sync>() {}
const _: () = (shared::<ServerTls>(), shared::<ClientTls>()).0;

const VERSIONS: [(&str, ProtocolVersion); 2] =
    [("TLSv1.2", ProtocolVersion::TLSv1_2), ("TLSv1.3", ProtocolVersion::TLSv1_3)];

#[test]
fn a_client_shows_a_certificate_if_the_port_needs_or_wants_one() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    for (protocol, version) in VERSIONS {
        for (auth, with, without) in
            [("need", Some(1), None), ("want", Some(1), Some(0)), ("none", Some(0), Some(0))]
        {
            let server =
                site.server(&[("ssl.clientAuth", auth), ("ssl.enabledProtocols", protocol)]);
            for (client, shown) in
                [(site.client(&[]), with), (site.client(&[("ssl.keyStore.location", "")]), without)]
            {
                let done = handshake(&server, &client);
                assert_eq!(
                    done.as_ref().ok().map(|done| done.shown),
                    shown,
                    "{auth} {protocol}: {done:?}"
                );
                assert!(done.is_err() || done.unwrap().version == version);
            }
        }
    }
}

#[test]
fn certificates_that_are_not_good_are_refused_by_either_side() {
    let authority = Authority::new("ca");
    let stranger = Authority::new("ca");
    let expired = |params: &mut CertificateParams| {
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2021, 1, 1);
    };
    let server_only = |params: &mut CertificateParams| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]
    };
    let client_only = |params: &mut CertificateParams| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]
    };
    for (protocol, _) in VERSIONS {
        let check = |file: &str, content: String, said: &str| {
            let site = Site::new(&authority);
            site.write(file, content);
            let server = site.server(&[("ssl.enabledProtocols", protocol)]);
            let error = handshake(&server, &site.client(&[])).unwrap_err();
            assert!(error.contains(said), "{file} {protocol}: {error}");
        };
        check(
            "client.pem",
            stranger.issue("client", |_| ()),
            "server: invalid peer certificate: BadSignature",
        );
        check(
            "server.pem",
            stranger.issue("localhost", |_| ()),
            "client: invalid peer certificate: BadSignature",
        );
        check(
            "client.pem",
            authority.issue("client", expired),
            "server: invalid peer certificate: Expired",
        );
        check(
            "server.pem",
            authority.issue("localhost", expired),
            "client: invalid peer certificate: Expired",
        );
        check("client.pem", authority.issue("client", server_only), "InvalidPurpose");
        check("server.pem", authority.issue("localhost", client_only), "InvalidPurpose");
    }
}

#[test]
fn the_name_of_a_server_is_checked_unless_the_settings_say_no() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    let server = site.server(&[]);
    let error = handshake_with("other", &server, &site.client(&[])).unwrap_err();
    assert!(error.contains("NotValidForName"), "{error}");
    handshake_with("other", &server, &site.client(&[("ssl.hostnameVerification", "false")]))
        .unwrap();
    site.write("server.pem", authority.issue("zk1", |params| params.subject_alt_names.clear()));
    handshake_with("zk1", &site.server(&[]), &site.client(&[])).unwrap();
}

#[test]
fn what_signed_itself_is_trusted_where_it_is_in_the_trust_store() {
    let own = |name: &str, ca: IsCa| {
        let (mut params, key) = (params(name), KeyPair::generate().unwrap());
        params.is_ca = ca;
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    };
    let kinds = [IsCa::NoCa, IsCa::ExplicitNoCa, IsCa::Ca(BasicConstraints::Unconstrained)];
    for ((protocol, _), kind) in
        VERSIONS.into_iter().flat_map(|version| kinds.map(|kind| (version, kind)))
    {
        let site = Site(TempDir::new().unwrap());
        let ((server, server_key), (client, client_key)) =
            (own("localhost", kind), own("client", kind));
        site.write("server.pem", server_key + &server);
        site.write("client.pem", client_key + &client);
        site.write("trust.pem", server + &client);
        let port = site.server(&[("ssl.enabledProtocols", protocol)]);
        handshake(&port, &site.client(&[])).unwrap();
        let (stranger, key) = own("client", IsCa::NoCa);
        site.write("client.pem", key + &stranger);
        handshake(&port, &site.client(&[])).unwrap_err();
    }
}

#[test]
fn certificates_of_version_1_are_accepted() {
    let vectors = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/stores");
    let location = |name: &str| vectors.join(name).display().to_string();
    let (own, trust) = (location("version-1.pem"), location("trust.jks"));
    let site = Site(TempDir::new().unwrap());
    for (protocol, _) in VERSIONS {
        let settings = [
            ("ssl.keyStore.location", &own[..]),
            ("ssl.trustStore.location", &trust),
            ("ssl.trustStore.password", "changeit"),
            ("ssl.enabledProtocols", protocol),
        ];
        let done =
            handshake_with("v1-by-ca", &site.server(&settings), &site.client(&settings)).unwrap();
        assert_eq!(done.shown, 1);
    }
}

#[test]
fn nobody_gets_in_with_the_certificate_of_another() {
    let site = Site::new(&Authority::new("ca"));
    let vectors = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/stores");
    let read =
        |name: &str| identity(&fs::read(vectors.join(name)).unwrap(), StoreKind::Pem, "").unwrap();
    let own = identity(Authority::new("ca").issue("thief", |_| ()).as_bytes(), StoreKind::Pem, "")
        .unwrap();
    let trust = vectors.join("trust.jks").display().to_string();
    for (protocol, _) in VERSIONS {
        let server = site.server(&[
            ("ssl.enabledProtocols", protocol),
            ("ssl.trustStore.location", &trust),
            ("ssl.trustStore.password", "changeit"),
        ]);
        for stolen in [read("version-1.pem"), read("pkcs8.pem")] {
            for (key, allowed) in [(&stolen.key, true), (&own.key, false)] {
                let shown =
                    CertifiedKey::new(stolen.chain.clone(), any_supported_type(key).unwrap());
                let mut config = (*site.client(&[]).config()).clone();
                config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(shown));
                let done = connect("localhost", &server, Arc::new(config));
                match done {
                    Ok(_) => assert!(allowed, "{protocol}"),
                    Err(error) => {
                        assert!(!allowed && error.contains("Signature"), "{protocol}: {error}")
                    }
                }
            }
        }
    }
}

#[test]
fn p384_is_for_clients_that_exchange_keys_in_no_other_way() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    let mut anchors = RootCertStore::empty();
    anchors.add(CertificateDer::from_pem_slice(authority.pem().as_bytes()).unwrap()).unwrap();
    let only: [&dyn SupportedKxGroup; 1] = [kx_group::SECP384R1];
    let all = [kx_group::X25519, kx_group::SECP384R1];
    for (protocol, _) in VERSIONS {
        let server = site.server(&[("ssl.enabledProtocols", protocol)]);
        for (groups, chosen) in [(&all[..], NamedGroup::X25519), (&only, NamedGroup::secp384r1)] {
            let provider =
                CryptoProvider { kx_groups: groups.to_vec(), ..aws_lc_rs::default_provider() };
            let client = ClientConfig::builder_with_provider(provider.into())
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_root_certificates(anchors.clone());
            let resolver = site.client(&[]).config().client_auth_cert_resolver.clone();
            let client = client.with_client_cert_resolver(resolver);
            let done = connect("localhost", &server, Arc::new(client)).unwrap();
            assert_eq!(done.group, Some(chosen), "{protocol}");
        }
    }
}

#[test]
fn suites_of_one_protocol_leave_only_that() {
    let site = Site::new(&Authority::new("ca"));
    let old = [("ssl.ciphersuites", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256")];
    let both = [(site.server(&old), site.client(&[])), (site.server(&[]), site.client(&old))];
    for (server, client) in both {
        assert_eq!(handshake(&server, &client).unwrap().version, ProtocolVersion::TLSv1_2);
    }
}

#[test]
fn sessions_are_resumed() {
    let site = Site::new(&Authority::new("ca"));
    for (protocol, _) in VERSIONS {
        let (server, client) =
            (site.server(&[("ssl.enabledProtocols", protocol)]), site.client(&[]));
        let resumed = |server, client| {
            let done = handshake(server, client).unwrap();
            assert_eq!(done.shown, 1, "who the client is stays known");
            done.resumed
        };
        assert!(server.config().ticketer.enabled());
        assert!(!resumed(&server, &client));
        assert!(resumed(&server, &client));
    }
}

#[test]
fn a_reload_takes_a_new_authority_and_ends_sessions_of_the_old_one() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let site = Site::new(&old);
    let (server, old_client) = (site.server(&[]), site.client(&[]));
    handshake(&server, &old_client).unwrap();
    assert_eq!(server.reload().unwrap(), Reload::Unchanged);

    site.write("trust.pem", new.pem());
    site.write("client.pem", new.issue("client", |_| ()));
    site.write("server.pem", new.issue("localhost", |_| ()));
    let new_client = site.client(&[]);
    handshake(&server, &new_client).unwrap_err();
    assert_eq!(server.reload().unwrap(), Reload::Changed);
    assert_eq!(handshake(&server, &new_client).unwrap().shown, 1);
    handshake(&server, &old_client).unwrap_err();
}

#[test]
fn a_broken_file_leaves_the_old_configuration_in_use() {
    let site = Site::new(&Authority::new("ca"));
    let (server, client) = (site.server(&[]), site.client(&[]));
    let before = fs::read(site.0.path().join("server.pem")).unwrap();
    for broken in [&before[..before.len() / 2], b""] {
        site.write("server.pem", broken);
        let error = server.reload().unwrap_err().to_string();
        assert!(error.contains("server.pem (ssl.keyStore.location): "), "{error}");
        handshake(&server, &client).unwrap();
    }
    fs::remove_file(site.0.path().join("server.pem")).unwrap();
    assert!(matches!(server.reload(), Err(TlsError::File { .. })));
    site.write("server.pem", &before);
    assert_eq!(server.reload().unwrap(), Reload::Unchanged);
}

#[cfg(unix)]
#[test]
fn a_link_that_moves_above_the_files_is_noticed() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let site = Site::new(&old);
    let (folder, link) = (site.0.path(), site.0.path().join("..data"));
    for (name, authority) in [("1", &old), ("2", &new)] {
        fs::create_dir(folder.join(name)).unwrap();
        fs::write(folder.join(name).join("trust.pem"), authority.pem()).unwrap();
    }
    std::os::unix::fs::symlink("1", &link).unwrap();
    let trust = link.join("trust.pem").display().to_string();
    let server = site.server(&[("ssl.trustStore.location", &trust)]);
    handshake(&server, &site.client(&[])).unwrap();
    std::os::unix::fs::symlink("2", folder.join("next")).unwrap();
    fs::rename(folder.join("next"), &link).unwrap();
    assert_eq!(server.reload().unwrap(), Reload::Changed);
    handshake(&server, &site.client(&[])).unwrap_err();
}

#[test]
fn the_first_end_of_a_certificate_in_use_is_known() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    assert_eq!(site.server(&[]).expires_s(), Some(4_102_444_800));
    site.write(
        "server.pem",
        authority.issue("localhost", |params| params.not_after = date_time_ymd(2090, 1, 1)),
    );
    assert_eq!(site.server(&[]).expires_s(), Some(3_786_912_000));
}

#[test]
fn revoked_certificates_are_refused_and_those_of_which_no_list_tells() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    site.write(
        "client.pem",
        authority.issue("client", |params| params.serial_number = Some(SerialNumber::from(7_u64))),
    );
    let client = site.client(&[]);
    let list = site.0.path().join("ca.crl").display().to_string();
    let with_list = [("ssl.crl", "true"), ("oxkeeper.ssl.crl.files", &list[..])];
    let error = handshake(&site.server(&[("ssl.crl", "true")]), &client).unwrap_err();
    assert!(error.contains("UnknownRevocationStatus"), "{error}");
    for (serial, next_update_year, said) in
        [(7, 2100, "Revoked"), (8, 2100, ""), (8, 2025, "ExpiredRevocationList")]
    {
        site.write("ca.crl", authority.revoke(serial, next_update_year));
        match handshake(&site.server(&with_list), &client) {
            Ok(_) => assert_eq!(said, "", "{serial}"),
            Err(error) => assert!(!said.is_empty() && error.contains(said), "{serial}: {error}"),
        }
    }
}

/// A connection that only records why it was ended.
struct Open(CertificateDer<'static>, OnceLock<String>);

impl Established for Open {
    fn chain(&self) -> Vec<CertificateDer<'static>> {
        vec![self.0.clone()]
    }

    fn end(&self, reason: &str) {
        self.1.get_or_init(|| reason.to_owned());
    }
}

#[test]
fn a_revocation_ends_a_connection_also_after_its_expiry_or_during_its_handshake() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    site.write("list", authority.revoke(1, 2100));
    let list = site.0.path().join("list").display().to_string();
    let tls = site.client(&[("ssl.crl", "true"), ("oxkeeper.ssl.crl.files", &list)]);
    let begin = || tls.next_handshake();
    let finish = |handshake: Handshake<_>, serial: u64, last_year| {
        let pem = authority.issue("peer", |params| {
            params.serial_number = Some(serial.into());
            params.not_after = date_time_ymd(last_year, 1, 1);
        });
        let own = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        let open = Arc::new(Open(own, OnceLock::new()));
        handshake.revocations.unwrap().apply_to(Arc::<Open>::downgrade(&open));
        open
    };
    let (revoked, expired) = (finish(begin(), 7, 2100), finish(begin(), 7, 2025));
    let (others, late) = ([finish(begin(), 8, 2100), finish(begin(), 8, 2025)], begin());
    site.write("list", authority.revoke(7, 2100));
    assert_eq!(tls.reload().unwrap(), Reload::Changed);
    for open in [revoked, expired, finish(late, 7, 2100)] {
        assert!(open.1.get().unwrap().contains("\"CN=peer\""));
    }
    site.write("list", authority.revoke(7, 2025));
    assert_eq!(tls.reload().unwrap(), Reload::Changed);
    assert!(others.iter().all(|open| open.1.get().is_none()), "an outdated list ends nothing");
}

#[test]
fn a_revocation_list_covers_a_client_with_the_subject_of_its_issuer() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    let client = authority.issue("ca", |params| params.serial_number = Some(7_u64.into()));
    site.write("client.pem", client);
    let list = site.0.path().join("ca.crl").display().to_string();
    let with_revoked = |serial| {
        site.write("ca.crl", authority.revoke(serial, 2100));
        let server = site.server(&[("ssl.crl", "true"), ("oxkeeper.ssl.crl.files", &list)]);
        handshake(&server, &site.client(&[]))
    };
    with_revoked(8).unwrap();
    assert!(with_revoked(7).unwrap_err().contains("Revoked"));
}

#[test]
fn lists_are_asked_for_at_the_places_that_certificates_name() {
    const URL: &str = "http://ca.example/list";
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    let place = |params: &mut CertificateParams| {
        params.serial_number = Some(SerialNumber::from(7_u64));
        params.crl_distribution_points = vec![CrlDistributionPoint { uris: vec![URL.into()] }];
    };
    site.write("client.pem", authority.issue("client", place));
    let (server, client) = (site.server(&[("ssl.crl", "true")]), site.client(&[]));
    assert!(server.crl_urls().is_empty());

    // Whoever is not trusted does not get to name a place.
    site.write("client.pem", Authority::new("ca").issue("client", place));
    handshake(&server, &site.client(&[])).unwrap_err();
    assert!(server.crl_urls().is_empty());

    handshake(&server, &client).unwrap_err();
    assert_eq!(server.crl_urls(), [URL]);
    assert!(matches!(server.take_crl(URL, b"<html>".to_vec()), Err(TlsError::Crl { .. })));
    let ends_s = server.take_crl(URL, authority.revoke(8, 2100)).unwrap();
    assert_eq!(ends_s, Some(date_time_ymd(2100, 1, 1).unix_timestamp()));
    handshake(&server, &client).unwrap();
    server.take_crl(URL, authority.revoke(7, 2100)).unwrap();
    let error = handshake(&server, &client).unwrap_err();
    assert!(error.contains("Revoked"), "{error}");
}

#[test]
fn a_fetched_list_counts_only_for_certificates_that_name_its_url() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    let server = site.server(&[("ssl.crl", "true")]);
    server.take_crl("http://ca.example/a", authority.revoke(1, 2100)).unwrap();
    server.take_crl("http://ca.example/b", authority.revoke(7, 2100)).unwrap();
    server.take_crl("http://ca.example/forged", Authority::new("ca").revoke(1, 2100)).unwrap();
    for (list, said) in [("b", "Revoked"), ("c", "Unknown"), ("forged", "Unknown")] {
        let client = authority.issue("client", |params| {
            params.serial_number = Some(SerialNumber::from(7_u64));
            let uris = vec![format!("http://ca.example/{list}")];
            params.crl_distribution_points = vec![CrlDistributionPoint { uris }];
        });
        site.write("client.pem", client);
        let error = handshake(&server, &site.client(&[])).unwrap_err();
        assert!(error.contains(said), "{list}: {error}");
    }
}

#[test]
fn a_revoked_intermediate_authority_vouches_for_nobody() {
    let root = Authority::new("root");
    let mut middle = params("middle");
    middle.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    middle.serial_number = Some(SerialNumber::from(7_u64));
    let middle = CertifiedIssuer::signed_by(middle, KeyPair::generate().unwrap(), &root.0);
    let middle = Authority(middle.unwrap());
    let site = Site::new(&root);
    site.write("client.pem", middle.issue("client", |_| ()) + &middle.pem());
    site.write("middle.crl", middle.revoke(1, 2100));
    let lists = format!("{0}/root.crl,{0}/middle.crl", site.0.path().display());
    for revoked in [1, 7] {
        site.write("root.crl", root.revoke(revoked, 2100));
        let server = site.server(&[("ssl.crl", "true"), ("oxkeeper.ssl.crl.files", &lists)]);
        match handshake(&server, &site.client(&[])) {
            Ok(_) => assert_eq!(revoked, 1),
            Err(error) => assert!(revoked == 7 && error.contains("Revoked"), "{error}"),
        }
    }
}

#[test]
fn a_password_file_is_read_as_editors_save_it() {
    let site = Site::new(&Authority::new("ca"));
    let store = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/stores/keytool.jks");
    let (store, file) = (store.display().to_string(), site.0.path().join("password"));
    let file = file.display().to_string();
    let more = [("ssl.keyStore.location", &store[..]), ("ssl.keyStore.passwordPath", &file)];
    let load = |content: &[u8]| {
        site.write("password", content);
        ServerTls::load(&site.settings("server.pem", &more)).map(drop).map_err(|e| e.to_string())
    };
    let utf16: Vec<_> = "\u{feff}changeit\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [&b"changeit\n"[..], b"changeit\r\n\r\n", b"\xef\xbb\xbfchangeit", &utf16] {
        assert_eq!(load(content), Ok(()), "{content:?}");
    }
    assert!(load(b"wrong\r\n").unwrap_err().contains("the password is wrong"));
}

#[test]
fn a_key_store_may_be_a_folder_as_kubernetes_mounts_a_secret() {
    let authority = Authority::new("ca");
    let site = Site::new(&authority);
    let secret = site.0.path().join("secret");
    let put = |version: &str, name: &str| {
        let folder = secret.join(version);
        fs::create_dir_all(&folder).unwrap();
        let issued = authority.issue(name, |_| {});
        let at = issued.find("-----BEGIN CERTIFICATE").unwrap();
        fs::write(folder.join("tls.key"), &issued[..at]).unwrap();
        fs::write(folder.join("tls.crt"), &issued[at..]).unwrap();
        let link = secret.join("..new");
        std::os::unix::fs::symlink(version, &link).unwrap();
        fs::rename(link, secret.join("..data")).unwrap();
    };
    put("..1", "localhost");
    let location = secret.display().to_string();
    let store = [("ssl.keyStore.location", location.as_str()), ("ssl.keyStore.type", "PEM")];
    let server = site.server(&store);
    handshake(&server, &site.client(&[])).unwrap();
    put("..2", "elsewhere");
    assert_eq!(server.reload().unwrap(), Reload::Changed);
    handshake(&server, &site.client(&[])).unwrap_err();
    handshake_with("elsewhere", &server, &site.client(&[])).unwrap();
}
