//! Checks that each setting which the catalog lists as working changes the [`ServerConfig`].

use std::cell::RefCell;
use std::collections::BTreeSet;

use oxkeeper_security::certificate::ClientId;
use oxkeeper_security::tls::{Scope, TlsSettings};

use super::*;
use crate::catalog::{KEYS, Key, Kind, State};

/// Everything that a configuration means, without the copies of its text that are kept for display.
pub(super) fn fingerprint(config: ServerConfig) -> String {
    format!(
        "{:?} {:?}",
        crate::Outgoing::of(&config),
        ServerConfig { text: String::new(), properties: BTreeMap::new(), ..config }
    )
}

/// A member with every optional feature turned on, since many settings count only with one.
const EVERYTHING: &str = "\
    secureClientPort=2281\nsslQuorum=true\nadmin.serverPort=8081\nadmin.portUnification=true\n\
    metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
    metricsProvider.httpsPort=7001\naudit.enable=true\nenforce.auth.enabled=true\n\
    enforce.auth.schemes=digest\njava.security.auth.login.config=@/jaas\nfips-mode=false\n\
    java.security.krb5.realm=A\njava.security.krb5.kdc=kdc\nquorum.auth.enableSasl=true\n\
    quorum.auth.learnerRequireSasl=true\noxkeeper.backup.url=/backup\n\
    authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider\n";

/// TLS with all its stores, on which further settings depend.
const STORES: &str = "\
    secureClientPort=2281\nsslQuorum=true\nssl.keyStore.location=/k.jks\n\
    ssl.trustStore.location=/t.jks\nssl.quorum.keyStore.location=/k.jks\n\
    ssl.quorum.trustStore.location=/t.jks\nssl.x509.clientCertIdType=SAN\n\
    ssl.x509.clientCertIdSanMatchType=2\n";

/// The stores of Apache ZooKeeper 3.10 for one direction.
const SEPARATE_STORES: &str = "\
    ssl.server.trustStore.location=/st.jks\nssl.client.keyStore.location=/ck.jks\n\
    ssl.quorum.server.trustStore.location=/st.jks\nssl.quorum.client.keyStore.location=/ck.jks\n";

/// Settings whose only effect is that a wrong value stops the start.
const ONLY_VALIDATED: [&str; 3] = ["electionAlg", "peerType", "audit.impl.class"];

/// A real key for `key`, which may be a family, and values of which one must make a difference.
pub(super) fn samples(key: &Key) -> (&'static str, &'static [&'static str]) {
    let values: &[&str] = match (key.name, key.kind) {
        ("ssl.*", _) => return ("ssl.clientAuth", &["want"]),
        ("metricsProvider.ssl.*", _) => {
            return ("metricsProvider.ssl.need.client.auth", &["false"]);
        }
        ("oxkeeper.ssl.*", _) => return ("oxkeeper.ssl.crl.files", &["/crl"]),
        ("ssl.x509.*", _) => return ("ssl.x509.clientCertIdType", &["SAN"]),
        ("authProvider*", _) => {
            return (
                "authProvider.2",
                &["org.apache.zookeeper.server.auth.SASLAuthenticationProvider"],
            );
        }
        ("superUser*", _) => return ("superUser.1", &["ann"]),
        ("server.N", _) => return ("server.4", &["zk4:2888:3888"]),
        ("group.N", _) => return ("group.1", &["1:2:3"]),
        ("weight.N", _) => return ("weight.1", &["2"]),
        ("security.auth_to_local", _) => &["RULE:[1:$1]"],
        ("oxkeeper.ssl.ocsp" | "oxkeeper.ssl.quorum.ocsp", _) => &["ignore"],
        ("ssl.x509.clientCertIdType", _) => &["SAN"],
        ("ssl.x509.clientCertIdSanMatchType", _) => &["6"],
        ("oxkeeper.logLevel", _) => &["debug"],
        ("oxkeeper.networkThreads", _) => &["7"],
        ("oxkeeper.guard", _) => &["warn"],
        ("oxkeeper.memoryLimit", _) => &["2GiB"],
        ("oxkeeper.compat", _) => &["3.10"],
        ("oxkeeper.rateLimits", _) => &["10.0.0.7=100"],
        ("oxkeeper.backup.url", _) => &["/other"],
        ("oxkeeper.backup.endpoint", _) => &["http://127.0.0.1:9000"],
        ("oxkeeper.backup.ageRecipients", _) => &[super::backup::RECIPIENT],
        (name, Kind::Word) if name.starts_with("oxkeeper.backup.") => &["7m", "7"],
        (_, Kind::Switch) => &["true", "false"],
        (_, Kind::Number | Kind::Port) => &["7777", "0.5"],
        (_, Kind::Path) => &["@/members"],
        _ => &["Other", "yes", "no", "7", "gz", "json", "SHA-256", "ip"],
    };
    (key.name, values)
}

/// Configurations in one of which each setting makes a difference.
pub(super) fn bases() -> Vec<String> {
    let jaas_only = format!("{THREE}java.security.auth.login.config=@/jaas\n");
    vec![
        format!("{THREE}{EVERYTHING}"),
        jaas_only,
        format!("{MINIMAL}ssl.x509.clientCertIdSanMatchType=2\n"),
        format!("{THREE}group.1=1:2:3\n"),
        format!("{THREE}sslQuorum=true\njavax.net.ssl.trustStore=/t\n"),
        format!("{MINIMAL}initLimit=5\nsyncLimit=2\n"),
        format!("{THREE}secureClientPort=2281\nsslQuorum=true\n"),
        format!("{MINIMAL}secureClientPort=2281\nssl.clientHostnameVerification=true\n"),
        format!("{THREE}{STORES}"),
        format!("{THREE}{STORES}{SEPARATE_STORES}"),
        format!("{THREE}{STORES}ssl.ocsp=true\n"),
        format!("{THREE}{STORES}ssl.quorum.ocsp=true\n"),
    ]
}

/// A directory with the files that the samples name.
pub(super) fn lab() -> Lab {
    let lab = Lab::new("", Some("1"));
    let section = |name| {
        format!(
            "{name} {{ a.DigestLoginModule required username={name} password=b user_{name}=b; }};"
        )
    };
    let jaas = ["Server", "QuorumServer", "QuorumLearner", "Other"].map(section).concat();
    fs::write(lab.data().join("jaas"), jaas).unwrap();
    fs::write(lab.data().join("members"), "server.1=a:1:2\nserver.2=b:1:2\n").unwrap();
    lab
}

#[test]
fn every_working_setting_changes_the_configuration() {
    let lab = lab();
    let load = |text: &str| {
        fs::write(lab.file(), text.replace('@', lab.data().to_str().unwrap())).unwrap();
        lab.load(&[]).map(|(config, _)| fingerprint(config))
    };
    let full = format!("{THREE}{EVERYTHING}");
    assert_eq!(load(&full).unwrap(), load(&full).unwrap());
    let bases = bases();
    let mut unused = Vec::new();
    for key in KEYS.iter().filter(|key| key.state == State::Used) {
        let (name, values) = samples(key);
        let changes = |base: &String| {
            let others = base.lines().filter(|line| !line.starts_with(&format!("{name}=")));
            let without: String = others.map(|line| format!("{line}\n")).collect();
            let with = values.iter().map(|value| format!("{without}{name}={value}\n"));
            let texts = [base.clone(), without.clone()].into_iter().chain(with);
            let mut results = texts.filter_map(|text| load(&text).ok());
            results.next().is_some_and(|first| results.any(|other| other != first))
        };
        let is_used = match name {
            // A fingerprint hides passwords. The SASL tests log in with this one.
            "SASLAuthenticationProvider.*" => true,
            // The server's logging reads these, and has its own tests.
            _ if key.is_flag_only() => true,
            // The next test covers these.
            _ if is_tls_key(key) => true,
            _ if ONLY_VALIDATED.contains(&name) => load(&format!("{full}{name}=7\n")).is_err(),
            _ => bases.iter().any(changes),
        };
        if !is_used {
            unused.push(key.name);
        }
    }
    assert!(unused.is_empty(), "use these, give `samples` a value, or mark them Idle: {unused:?}");
}

/// Returns whether `key` is a single setting that the TLS code reads.
fn is_tls_key(key: &Key) -> bool {
    key.name.contains("ssl.") && !key.name.ends_with('*')
}

/// The TLS keys are put together from prefixes and suffixes, so this records which ones are read.
#[test]
fn the_catalog_has_the_tls_keys_that_are_read_and_their_defaults() {
    let read = RefCell::new(BTreeSet::new());
    let settings = |more: &[(&str, &str)]| {
        let lookup = |key: &str| {
            read.borrow_mut().insert(key.to_owned());
            more.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned())
        };
        let [clients, servers] = [Scope::Client, Scope::Quorum].map(|scope| {
            let common = TlsSettings::read(scope, lookup)?;
            let accepting = common.for_accepting(lookup)?;
            accepting.clone().for_connecting(lookup).map(|dialing| (accepting, dialing))
        });
        format!("{clients:?} {servers:?} {:?}", ClientId::read(lookup))
    };
    let rows = KEYS.iter().filter(|key| is_tls_key(key));
    let (of_metrics, rows): (Vec<&Key>, Vec<&Key>) =
        rows.partition(|key| key.name.starts_with("metricsProvider."));

    let mut base =
        vec![("ssl.x509.clientCertIdType", "SAN"), ("ssl.x509.clientCertIdSanMatchType", "2")];
    for key in rows.iter().filter(|key| !key.default.is_empty()) {
        let explicit = [&base[..], &[(key.name, key.default)]].concat();
        assert_eq!(settings(&explicit), settings(&base), "the default of {}", key.name);
    }
    // Some keys are read only together with another.
    base.extend(rows.iter().filter(|key| key.kind == Kind::Path).map(|key| (key.name, "a.pem")));
    settings(&base);
    base.retain(|(key, _)| !key.ends_with("Path"));
    settings(&base);
    settings(&[("javax.net.ssl.trustStore", "a.jks")]);
    settings(&[("ssl.ocsp", "true"), ("ssl.quorum.ocsp", "true")]);
    let read = read.take();
    let read: BTreeSet<_> =
        read.iter().map(String::as_str).filter(|k| k.contains("ssl.")).collect();
    assert_eq!(read, rows.iter().map(|key| key.name).collect());

    let stores = "metricsProvider.ssl.keyStore.location=/k.pem\n\
                  metricsProvider.ssl.trustStore.location=/t.pem\n";
    for key in of_metrics {
        let value = if key.name.to_lowercase().contains("protocol") {
            "TLSv1.2"
        } else if key.name.ends_with(".ciphersuites") {
            "TLS_AES_256_GCM_SHA384"
        } else if key.kind == Kind::Path {
            "/a.pem"
        } else {
            "PEM"
        };
        let text = format!("{MINIMAL}metricsProvider.httpsPort=1\n{stores}{}={value}", key.name);
        let all = texts(&load(&text).1).concat();
        assert!(!all.contains("is not used") && !all.contains("unknown key"), "{all}");
    }
}

#[test]
fn messages_about_the_stores_of_the_metrics_port_name_its_own_keys() {
    const KEY: &str = "metricsProvider.ssl.keyStore.location";
    let text = format!("{MINIMAL}metricsProvider.httpsPort=1\n");
    assert!(texts(&load(&text).1).concat().contains(KEY));
    assert_fails(&format!("{text}{KEY}=/store"), None, 2, &["metricsProvider: /store"]);
    let tls = load(&format!("{text}{KEY}=/k.pem")).0.security.metrics.unwrap();
    assert_eq!(tls.key_store.unwrap().key, KEY);
}
