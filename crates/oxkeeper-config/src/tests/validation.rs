//! Checks the findings that the file alone shows, each against a similar file that is correct.

use super::*;

const PROMETHEUS: &str =
    "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
const TLS: &str =
    "secureClientPort=2281\nssl.keyStore.location=/k.pem\nssl.trustStore.location=/t.pem";
const SUPER: &str = "DigestAuthenticationProvider.superDigest";
const DIGEST: &str = "super:lK75jTNcA+U9vtVEw5vB51mj/w4=";

/// Returns the warnings of member 1 with these additional lines.
fn findings(lines: &str) -> Vec<Warning> {
    let (_, mut warnings) = Lab::new(&format!("{THREE}{lines}\n"), Some("1")).load(&[]).unwrap();
    warnings.retain(|warning| warning.level != Level::Info && !warning.text.contains("chmod"));
    warnings
}

fn only_finding(lines: &str, expected: &str) -> Warning {
    let mut found = findings(lines);
    assert!(found.len() == 1 && found[0].text.contains(expected), "{lines}: {found:#?}");
    found.remove(0)
}

#[test]
fn settings_that_work_on_no_host_are_unusable() {
    let suites = "ssl.enabledProtocols=TLSv1.2\nssl.ciphersuites=TLS_AES_256_GCM_SHA384";
    for (lines, expected) in [
        ("secureClientPort=2281", "Set ssl.keyStore.location"),
        ("client.portUnification=true", "Set ssl.keyStore.location"),
        ("sslQuorum=true", "Set ssl.quorum.keyStore.location"),
        ("admin.serverPort=8080\nadmin.forceHttps=true", "Set ssl.quorum.keyStore.location"),
        (&format!("{PROMETHEUS}\nmetricsProvider.httpsPort=1"), "metricsProvider.ssl.keyStore"),
        (&format!("{TLS}\n{suites}"), "cipher suites"),
        ("admin.serverPort=2181", "clientPort and admin.serverPort are both 2181"),
        ("admin.serverPort=2888", "the quorum port of server.1"),
        ("observerMasterPort=3888", "the election port of server.1"),
        (&format!("{PROMETHEUS}\nadmin.serverPort=7000"), "metricsProvider.httpPort are both"),
        ("clientPortAddress=zk1:2181", "without a port"),
        ("group.1=1:2:3\nweight.1=0\nweight.2=0\nweight.3=0", "no quorum"),
        ("audit.enable=true\noxkeeper.audit.file=", "names no file"),
    ] {
        assert_eq!(only_finding(lines, expected).kind, WarningKind::Unusable, "{lines}");
    }
}

#[test]
fn a_port_that_requires_certificates_needs_a_trust_store() {
    let metrics = format!("{PROMETHEUS}\nmetricsProvider.httpsPort=1");
    let admin = "admin.serverPort=8080\nadmin.forceHttps=true\nadmin.needClientAuth=true";
    for (port, prefix, optional) in [
        ("secureClientPort=2281", "ssl", "ssl.clientAuth=want"),
        ("sslQuorum=true", "ssl.quorum", "ssl.quorum.clientAuth=want"),
        (admin, "ssl.quorum", "admin.needClientAuth=false"),
        (&metrics, "metricsProvider.ssl", "metricsProvider.ssl.need.client.auth=false"),
    ] {
        let lines = format!("{port}\n{prefix}.keyStore.location=/k.pem");
        let finding = only_finding(&lines, &format!("Set {prefix}.trustStore.location"));
        assert_eq!(finding.kind, WarningKind::Unusable, "{lines}");
        let found = findings(&format!("{lines}\n{optional}"));
        assert!(found.iter().all(|it| it.kind != WarningKind::Unusable), "{found:#?}");
    }
}

#[test]
fn settings_that_miss_their_purpose_are_warnings() {
    let sha256 = "DigestAuthenticationProvider.digestAlg=SHA-256";
    for (lines, expected) in [
        ("4lw.commands.whitelist=mntr,rouk", "Did you mean ruok?"),
        ("4lw.commands.whitelist=mntr ruok", "commas"),
        (&format!("{SUPER}=super:hunter2"), "Compute the value"),
        (&format!("{SUPER}=super:hunter2->{DIGEST}"), "after the arrow"),
        (&format!("{SUPER}={DIGEST}\n{sha256}"), "digestAlg"),
        (&format!("{SUPER}={DIGEST}\nDigestAuthenticationProvider.enabled=false"), "no effect"),
        ("metricsProvider.httpPort=7000", "metricsProvider.className"),
        ("admin.serverAddress=127.0.0.1", "admin.enableServer=true"),
        ("oxkeeper.audit.file=/audit.log", "audit.enable=true"),
        ("ssl.keyStore.location=/k.pem", "secureClientPort"),
        ("ssl.quorum.keyStore.location=/k.pem", "sslQuorum=true"),
        ("X509AuthenticationProvider.superUser=CN=root", "no effect"),
        ("superUser=bob", "JAAS"),
        ("skipACL=true", "counts as no"),
        ("forceSync=false", "counts as yes"),
        ("leaderServes=NO", "counts as yes"),
        ("server4=zk4:2888:3888", "did you mean server.4?"),
        ("Server_4=zk4:2888:3888", "did you mean server.4?"),
        ("myid=1", "the file myid"),
        ("server.4=a:1:2;2181\nserver.5=a:3:4;2181", "on the same host"),
    ] {
        let Warning { kind, text, .. } = only_finding(lines, expected);
        assert!(kind == WarningKind::Other && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn correct_settings_have_no_finding() {
    for lines in [
        TLS,
        &format!("{SUPER}={DIGEST}"),
        &format!("{PROMETHEUS}\nmetricsProvider.httpPort=0\nmetricsProvider.httpHost=::1"),
        "clientPortAddress=127.0.0.1\nadmin.serverAddress=127.0.0.2\nadmin.serverPort=2181",
        "clientPortAddress=[fe80::1%eth0]",
        "admin.enableServer=false\nadmin.serverPort=2181\nadmin.serverAddress=zk1",
        "sslQuorum=false\nssl.quorum.keyStore.location=/k.pem",
        "4lw.commands.whitelist=srvr, mntr,,*",
        "skipACL=false\nforceSync=true\nleaderServes=no",
    ] {
        assert_eq!(findings(lines), [], "{lines}");
    }
}

#[test]
fn the_failover_times_accept_a_unit() {
    let text = format!("{THREE}oxkeeper.leaderTimeout=5s\noxkeeper.electionHoldTime=1.5s\n");
    let (config, warnings) = Lab::new(&text, Some("1")).load(&[]).unwrap();
    let failover = config.quorum.unwrap().failover;
    assert_eq!((failover.leader_timeout_ms, failover.hold_ms, warnings), (5000, 1500, vec![]));
    only_finding("oxkeeper.leaderTimeout=5", "add the unit");
    only_finding("oxkeeper.leaderTimeout=soon", "Using 1000");
}

#[test]
fn an_unknown_log_level_is_reported_and_does_not_stop_the_start() {
    let finding = only_finding("oxkeeper.logLevel=FATAL", "Use one of off, error");
    assert_eq!(finding.kind, WarningKind::UnknownLogLevel);
}
