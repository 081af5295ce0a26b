//! Four-letter commands, the AdminServer, metrics and logging.

section! {
    ADMIN "Four-letter commands and the AdminServer"
        "See [AdminServer and four-letter commands](admin-server.md).";

    "4lw.commands.whitelist" Property List "srvr" "" Used
        "Lists the four-letter commands that the server answers, or `*` for all. `srvr` and \
         Oxkeeper's own `oxst` are always answered, and so is `isro` with `readonlymode.enabled`.";
    "admin.enableServer" Property Switch "" "" Used
        "If true, the server runs the HTTP AdminServer. Only the exact text `false` turns it off. \
         By default it runs only if `admin.serverPort` is set, whereas Apache ZooKeeper runs it \
         by default.";
    "admin.serverPort" Property Port "8080" "" Used
        "Sets the port of the AdminServer, which also serves the health checks `/livez` and \
         `/readyz`. Setting it turns the AdminServer on, unless `admin.enableServer` is false. \
         With 0, the AdminServer is off.";
    "admin.serverAddress" Property Host "0.0.0.0" "" Used
        "Sets the host name or address on which the AdminServer listens. By default it listens on \
         all addresses.";
    "admin.commandURL" Property Word "/commands" "" Used
        "Sets the URL path under which the AdminServer offers its commands.";
    "admin.idleTimeout" Property Number "30000" "ms" Used
        "Closes a connection to the AdminServer that sends no request for this many milliseconds. \
         With 0, there is no limit.";
    "admin.forceHttps" Property Switch "false" "" Used
        "If true, the AdminServer accepts only HTTPS. It uses the key store and trust store of \
         `ssl.quorum.*`.";
    "admin.portUnification" Property Switch "false" "" Used
        "If true, the AdminServer accepts both HTTP and HTTPS on its port, unless \
         `admin.forceHttps` is true. It uses the key store and trust store of `ssl.quorum.*`.";
    "admin.needClientAuth" Property Switch "false" "" Used
        "If true, HTTPS clients of the AdminServer must present a certificate that \
         `ssl.quorum.trustStore.location` trusts. If false, a certificate is optional.";
    "admin.snapshot.enabled" Property Switch "" "" Used
        "Controls the AdminServer command `snapshot`, which downloads all data. By default the \
         caller must be the super user. If true, all permissions on `/` are enough, as in Apache \
         ZooKeeper, and an open ACL or `skipACL` gives them to everybody. If false, the command \
         is off.";
    "admin.restore.enabled" Property Switch "" "" Used
        "Controls the AdminServer command `restore`, which replaces all data. By default the \
         caller must be the super user. If true, all permissions on `/` are enough, as in Apache \
         ZooKeeper, and an open ACL or `skipACL` gives them to everybody. If false, the command \
         is off.";
    "admin.record.enabled" Property Switch "" "" Used
        "Controls the AdminServer command `record`, which records client requests. By default the \
         caller must be the super user. If true, all permissions on `/` are enough, and an open \
         ACL or `skipACL` gives them to everybody. If false, the command is \
         off. Apache ZooKeeper does not have this command.";
    "admin.rateLimiterIntervalInMS" Property Number "300000" "ms" Used
        "Sets the minimum number of milliseconds between two `restore` commands of the \
         AdminServer. As in Apache ZooKeeper, the minimum between two `snapshot` commands is a \
         thousandth of this value. An earlier request gets the HTTP status 429.";
}

section! {
    METRICS "Metrics and logging"
        "See [Monitoring](monitoring.md).";

    "metricsProvider.className" File Class "" "" Used
        "With `org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider`, the server \
         opens a port for Prometheus. Apache ZooKeeper's `DefaultMetricsProvider` and \
         `NullMetricsProvider` open none, which is the default. Oxkeeper refuses to start with \
         any other class.";
    "metricsProvider.httpPort" File Port "7000" "" Used
        "Sets the HTTP port on which the Prometheus provider serves `/metrics`. With 0, the port \
         is closed. It is also closed by default if `metricsProvider.httpsPort` is set.";
    "metricsProvider.httpHost" File Host "0.0.0.0" "" Used
        "Sets the host name or address on which the Prometheus provider's HTTP and HTTPS ports \
         listen. By default they listen on all addresses.";
    "metricsProvider.exportJvmInfo" File Switch "true" "" Used
        "If true, the Prometheus provider also exports metrics about the server's process, under \
         the `process_*` and `jvm_*` names that existing dashboards use.";
    "oxkeeper.activity" Process Switch "true" "" Used
        "If true, the server counts the requests for each top-level znode, for `oxkeeper top` and \
         the metrics per namespace. Apache ZooKeeper does not have this setting.";
    "oxkeeper.logLevel" Process Word "" "" Used
        "Sets the log level to `off`, `error`, `warn`, `info`, `debug` or `trace`. It overrides \
         `RUST_LOG` and the logging flags and files of Apache ZooKeeper, which does not have this \
         setting. `oxkeeper reload` applies a change. Test servers and embedded servers ignore it.";
    "console.threshold" Property Word "INFO" "" Used
        "Sets the lowest level that is logged, such as `DEBUG`, `INFO`, `WARN` or `ERROR`. The \
         variable `RUST_LOG` overrides it.";
    "root.logger" Property Word "" "" Used
        "Sets the log level in the form of Apache ZooKeeper's log4j configuration, such as \
         `WARN,CONSOLE`. The server always logs to standard output, whatever appender is named. \
         The variable `RUST_LOG` overrides it.";
}

section! {
    METRICS_TLS "TLS for metrics"
        "These settings need the Prometheus provider in `metricsProvider.className`.";

    "metricsProvider.httpsPort" File Port "0" "" Used
        "Sets the HTTPS port on which the Prometheus provider serves `/metrics`. It needs \
         `metricsProvider.ssl.keyStore.location`. With 0, the port is closed.";
    "metricsProvider.ssl.keyStore.location" File Path "" "" Used
        "Names the key store with the private key and certificate chain that the server presents \
         on `metricsProvider.httpsPort`. It is a PEM, JKS or PKCS#12 file. With the type `PEM`, \
         it can also be a directory with `tls.key` and `tls.crt`. The server reloads it when it \
         changes.";
    "metricsProvider.ssl.keyStore.type" File Word "" "" Used
        "Sets the format of `metricsProvider.ssl.keyStore.location` to `PEM`, `JKS` or `PKCS12`. \
         By default the extension `.pem`, `.jks` or `.p12` decides. Unlike Apache ZooKeeper, \
         Oxkeeper cannot read `BCFKS`.";
    "metricsProvider.ssl.keyStore.password" File Secret "" "" Used
        "Gives the password of `metricsProvider.ssl.keyStore.location` and of the private key in \
         it. An unencrypted PEM file needs none.";
    "metricsProvider.ssl.keyStore.passwordPath" File Path "" "" Used
        "Names a file that contains the password of `metricsProvider.ssl.keyStore.location`. It \
         overrides `metricsProvider.ssl.keyStore.password`. A final newline is not part of the \
         password.";
    "metricsProvider.ssl.trustStore.location" File Path "" "" Used
        "Names the trust store, a PEM, JKS or PKCS#12 file with the CA certificates against which \
         the certificates of metrics clients are verified. Without it, the port accepts no \
         certificate, and `metricsProvider.ssl.need.client.auth=true` stops the start. The server reloads it when it changes.";
    "metricsProvider.ssl.trustStore.type" File Word "" "" Used
        "Sets the format of `metricsProvider.ssl.trustStore.location` to `PEM`, `JKS` or \
         `PKCS12`. By default the extension `.pem`, `.jks` or `.p12` decides. Unlike Apache \
         ZooKeeper, Oxkeeper cannot read `BCFKS`.";
    "metricsProvider.ssl.trustStore.password" File Secret "" "" Used
        "Gives the password of `metricsProvider.ssl.trustStore.location`. A PEM file needs none.";
    "metricsProvider.ssl.trustStore.passwordPath" File Path "" "" Used
        "Names a file that contains the password of `metricsProvider.ssl.trustStore.location`. It \
         overrides `metricsProvider.ssl.trustStore.password`. A final newline is not part of the \
         password.";
    "metricsProvider.ssl.need.client.auth" File Switch "true" "" Used
        "If true, clients of `metricsProvider.httpsPort` must present a trusted certificate.";
    "metricsProvider.ssl.want.client.auth" File Switch "true" "" Used
        "If true, clients of `metricsProvider.httpsPort` are asked for a certificate, but may \
         connect without one. It matters only if `metricsProvider.ssl.need.client.auth` is false.";
    "metricsProvider.ssl.enabledProtocols" File List "" "" Used
        "Lists the TLS versions that are allowed on the metrics port, out of `TLSv1.3` and \
         `TLSv1.2`. Older versions are not supported. By default `metricsProvider.ssl.protocol` \
         decides.";
    "metricsProvider.ssl.protocol" File Word "" "" Used
        "Allows only one TLS version on the metrics port, `TLSv1.3` or `TLSv1.2`, unless \
         `metricsProvider.ssl.enabledProtocols` is set. By default both are allowed.";
    "metricsProvider.ssl.ciphersuites" File List "" "" Used
        "Lists the cipher suites that are allowed on the metrics port, by their Java names, such \
         as `TLS_AES_256_GCM_SHA384`. By default all supported suites are allowed: those of TLS \
         1.3, and ECDHE with AES-GCM or ChaCha20 in TLS 1.2. Unlike Apache ZooKeeper, Oxkeeper \
         has no CBC suites.";
    "metricsProvider.ssl.crl" File Switch "false" "" Used
        "If true, `metricsProvider.httpsPort` refuses clients whose certificate is revoked or is \
         not covered by a current certificate revocation list (CRL) from one of its distribution \
         points.";
}
