//! Settings of TLS as people write them.

use std::path::Path;

use oxkeeper_security::store::{StoreError, StoreKind};
use oxkeeper_security::tls::{ClientAuth, ClientNames, Password, Scope, TlsError, TlsSettings};
use rustls::ProtocolVersion;

fn read(scope: Scope, settings: &[(&str, &str)]) -> Result<TlsSettings, TlsError> {
    TlsSettings::read(scope, |key| {
        settings.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned())
    })
}

fn protocols(settings: &TlsSettings) -> Vec<ProtocolVersion> {
    settings.protocols.iter().map(|protocol| protocol.version).collect()
}

#[test]
fn without_settings_a_port_is_strict_about_clients() {
    let client = read(Scope::Client, &[]).unwrap();
    assert_eq!(client.client_auth, ClientAuth::Need);
    assert!(client.check_server_name && client.client_names == ClientNames::Any);
    assert!(!client.check_revocation && client.key_store.is_none() && client.warnings.is_empty());
    assert_eq!(protocols(&client), [ProtocolVersion::TLSv1_3, ProtocolVersion::TLSv1_2]);
    assert_eq!((client.cipher_suites.len(), client.detection_timeout_ms), (9, 5000));
}

#[test]
fn names_of_peers_are_checked_unless_that_is_turned_off() {
    let quorum = |settings: &[(&str, &str)]| {
        let read = read(Scope::Quorum, settings).unwrap();
        (read.check_server_name, read.client_names == ClientNames::Checked, read.warnings.len())
    };
    assert_eq!(quorum(&[]), (true, true, 0));
    assert_eq!(quorum(&[("ssl.quorum.clientHostnameVerification", "true")]), (true, true, 0));
    assert_eq!(quorum(&[("ssl.quorum.hostnameVerification", "true")]), (true, true, 0));
    assert_eq!(quorum(&[("fips-mode", "false")]), (true, true, 0));
    assert_eq!(
        quorum(&[("fips-mode", "false"), ("ssl.quorum.hostnameVerification", "false")]),
        (false, false, 0)
    );
    assert_eq!(
        quorum(&[("fips-mode", "false"), ("ssl.quorum.clientHostnameVerification", "false")]),
        (true, false, 0)
    );
}

#[test]
fn the_trust_store_of_the_jvm_counts_between_servers_if_no_other_is_set() {
    let path = |settings: &[(&str, &str)]| {
        read(Scope::Quorum, settings).unwrap().trust_store.map(|store| store.path)
    };
    let jvm = ("javax.net.ssl.trustStore", "/cacerts");
    assert_eq!(path(&[jvm]), Some("/cacerts".into()));
    assert_eq!(path(&[jvm, ("ssl.quorum.trustStore.location", "/a.pem")]), Some("/a.pem".into()));
}

#[test]
fn revocation_lists_that_are_not_checked_cause_a_warning() {
    let files = ("oxkeeper.ssl.crl.files", "/ca.crl");
    assert!(read(Scope::Client, &[files]).unwrap().warnings[0].contains("Set ssl.crl=true"));
    assert!(read(Scope::Client, &[files, ("ssl.crl", "true")]).unwrap().warnings.is_empty());
}

#[test]
fn in_fips_mode_no_name_of_a_client_will_do() {
    let wanted = ("ssl.clientHostnameVerification", "true");
    let client = read(Scope::Client, &[wanted]).unwrap();
    assert_eq!((client.client_names, client.warnings.len()), (ClientNames::Refused, 1));
    let client = read(Scope::Client, &[wanted, ("fips-mode", "false")]).unwrap();
    assert_eq!((client.client_names, client.warnings.len()), (ClientNames::Checked, 0));
    let client = read(Scope::Client, &[wanted, ("ssl.hostnameVerification", "false")]).unwrap();
    assert_eq!(client.client_names, ClientNames::Any);
}

#[test]
fn each_scope_has_its_own_keys() {
    let settings = [
        ("ssl.keyStore.location", "/etc/client.jks"),
        ("ssl.quorum.keyStore.location", "/etc/peer"),
        ("ssl.quorum.keyStore.type", "pem"),
        ("ssl.quorum.keyStore.password", "hunter2"),
        ("ssl.quorum.trustStore.location", "/etc/ca.p12"),
        ("ssl.quorum.trustStore.password", "ignored"),
        ("ssl.quorum.trustStore.passwordPath", "/run/password"),
    ];
    let client = read(Scope::Client, &settings).unwrap().key_store.unwrap();
    assert_eq!(
        (client.path.as_path(), client.kind),
        (Path::new("/etc/client.jks"), StoreKind::Jks)
    );
    let quorum = read(Scope::Quorum, &settings).unwrap();
    let key_store = quorum.key_store.as_ref().unwrap();
    assert_eq!(key_store.kind, StoreKind::Pem);
    assert!(matches!(&key_store.password, Password::Text(secret) if secret.reveal() == "hunter2"));
    assert!(
        matches!(&quorum.trust_store.as_ref().unwrap().password, Password::File(path) if path.ends_with("password"))
    );
    assert!(!format!("{quorum:?}").contains("hunter2"));
}

#[test]
fn protocols_and_ciphers_have_javas_names() {
    use ProtocolVersion::{TLSv1_2, TLSv1_3};
    type Settings<'a> = &'a [(&'a str, &'a str)];
    let cases: [(Scope, Settings<'_>, &[ProtocolVersion], usize); 7] = [
        (Scope::Client, &[("ssl.protocol", "TLSv1.3")], &[TLSv1_3], 0),
        (Scope::Client, &[("ssl.protocol", "TLSv1.2")], &[TLSv1_2], 0),
        (Scope::Client, &[("ssl.protocol", "TLS")], &[TLSv1_3, TLSv1_2], 0),
        (Scope::Quorum, &[("ssl.quorum.protocol", "TLSv1.3")], &[TLSv1_3, TLSv1_2], 0),
        (Scope::Quorum, &[("ssl.quorum.protocol", "TLSv1.2")], &[TLSv1_2], 0),
        (Scope::Client, &[("ssl.enabledProtocols", "TLSv1.2, TLSv1.3")], &[TLSv1_2, TLSv1_3], 0),
        (
            Scope::Client,
            &[("ssl.enabledProtocols", "TLSv1.1,TLSv1.2"), ("ssl.protocol", "TLSv1.3")],
            &[TLSv1_2],
            1,
        ),
    ];
    for (scope, settings, expected, warnings) in cases {
        let read = read(scope, settings).unwrap();
        assert_eq!(
            (protocols(&read).as_slice(), read.warnings.len()),
            (expected, warnings),
            "{settings:?}"
        );
    }
    let wanted = "TLS_RSA_WITH_AES_128_CBC_SHA,TLS_AES_256_GCM_SHA384, TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
    let chosen = read(Scope::Client, &[("ssl.ciphersuites", wanted)]).unwrap();
    assert_eq!(chosen.cipher_suites.len(), 2);
    assert!(
        chosen.warnings[0]
            .starts_with("ssl.ciphersuites: TLS_RSA_WITH_AES_128_CBC_SHA is not supported")
    );
}

#[test]
fn what_cannot_be_meant_is_refused_with_a_way_out() {
    let cases: [(&[(&str, &str)], &str); 7] = [
        (
            &[("ssl.clientAuth", "maybe")],
            "ssl.clientAuth=maybe: the value must be need, want or none",
        ),
        (
            &[("ssl.enabledProtocols", "SSLv3")],
            "ssl.enabledProtocols=SSLv3: none of these values is supported",
        ),
        (
            &[("ssl.ciphersuites", "")],
            "values are TLS_AES_256_GCM_SHA384, TLS_AES_128_GCM_SHA256, TLS_CHACHA20",
        ),
        (&[("ssl.ocsp", "true")], "set oxkeeper.ssl.ocsp=ignore"),
        (
            &[("ssl.keyStore.location", "/etc/store")],
            "/etc/store (ssl.keyStore.location): the type of the store cannot be determined",
        ),
        (&[("ssl.keyStore.location", "a.bcfks")], "keytool -importkeystore -srcstoretype BCFKS"),
        (
            &[("ssl.trustStore.location", "a"), ("ssl.trustStore.type", "x")],
            "X is not a supported store type",
        ),
    ];
    for (settings, said) in cases {
        let error = read(Scope::Client, settings).unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
    }
    let ignored =
        read(Scope::Client, &[("ssl.ocsp", "true"), ("oxkeeper.ssl.ocsp", "ignore")]).unwrap();
    assert_eq!(ignored.warnings.len(), 1);
    let error = read(Scope::Client, &[("ssl.keyStore.location", "a.b")]).unwrap_err();
    assert!(matches!(error, TlsError::Store { error: StoreError::UnknownName, .. }));
}

#[test]
fn no_port_opens_without_the_check_that_a_java_class_would_have_made() {
    let own = ("authProvider.own", "com.example.Own");
    let ours = ("authProvider.own", "org.apache.zookeeper.server.auth.X509AuthenticationProvider");
    for settings in [
        &[("ssl.authProvider", "own")][..],
        &[("ssl.authProvider", "own"), own],
        &[("ssl.context.supplier.class", "com.example.Supplier")],
    ] {
        let error = read(Scope::Client, settings).unwrap_err().to_string();
        assert!(error.contains(settings[0].0) && error.contains("Java class"), "{error}");
    }
    for settings in [&[("ssl.authProvider", "x509")][..], &[("ssl.authProvider", "own"), ours]] {
        assert!(read(Scope::Client, settings).unwrap().warnings.is_empty());
    }
}

#[test]
fn values_that_java_would_overlook_are_warned_of() {
    let settings = [
        ("ssl.crl", "yes"),
        ("ssl.sslProvider", "OPENSSL"),
        ("ssl.handshakeDetectionTimeoutMillis", "0"),
    ];
    let read = read(Scope::Client, &settings).unwrap();
    assert_eq!(read.warnings.len(), 3, "{:?}", read.warnings);
    assert!(!read.check_revocation);
    assert_eq!(read.detection_timeout_ms, 5000);
}
