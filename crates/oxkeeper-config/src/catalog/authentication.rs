//! Authentication, authorization and the audit log.

section! {
    ACCESS "Client authentication and ACLs"
        "[Security](security.md) shows how these settings work together.";

    "authProvider*" Property Class "" "" Used
        "Enables an authentication provider, with one key for each, such as `authProvider.1`. The \
         value is `org.apache.zookeeper.server.auth.` followed by `SASLAuthenticationProvider`, \
         `X509AuthenticationProvider` or `EnsembleAuthenticationProvider`. The `digest` and `ip` \
         schemes need no such line. Oxkeeper cannot run custom Java providers, and refuses to \
         start with one.";
    "enforce.auth.enabled" Property Switch "false" "" Used
        "If true, the server serves only clients that have authenticated with one of the schemes \
         in `enforce.auth.schemes`.";
    "enforce.auth.schemes" Property List "" "" Used
        "Lists the authentication schemes that satisfy `enforce.auth.enabled`, such as \
         `sasl,x509`. A client needs one of them. The schemes `digest` and `ip` have no list of \
         users, so they admit any client.";
    "skipACL" Property Word "no" "" Used
        "With `yes`, the server skips all ACL checks, so every client can read and change every \
         znode. Any other value, including `true`, leaves the checks on. Unlike in Apache \
         ZooKeeper, it does not by itself open the AdminServer commands that need authorization.";
    "DigestAuthenticationProvider.enabled" Property Switch "true" "" Used
        "If true, clients can authenticate with the `digest` scheme, as in `addauth digest \
         USER:PASSWORD`.";
    "DigestAuthenticationProvider.superDigest" Property Secret "" "" Used
        "Defines the super user, who bypasses all ACLs. The value has the form `super:HASH`, \
         which `oxkeeper digest super:PASSWORD` prints after the arrow.";
    "DigestAuthenticationProvider.digestAlg" Property Word "SHA1" "" Used
        "Selects the hash algorithm for the passwords in `digest` ACLs: `SHA1`, `SHA-224`, \
         `SHA-256`, `SHA-384`, `SHA-512`, `SHA3-224`, `SHA3-256`, `SHA3-384` or `SHA3-512`. Use \
         the same value on all servers. After a change, existing `digest` ACLs and the super \
         user's digest no longer match.";
    "X509AuthenticationProvider.superUser" Property Word "" "" Used
        "Makes the client whose certificate has this identity, such as `CN=admin`, a super user \
         who bypasses all ACLs.";
    "IPAuthenticationProvider.usexforwardedfor" Property Switch "false" "" Used
        "If true, the AdminServer takes a caller's address for the `ip` scheme from the last \
         entry of the `X-Forwarded-For` header. Turn it on only if every request comes through a \
         trusted proxy.";
    "ensembleAuthName" Property List "" "" Used
        "Lists the names of this ensemble. The server disconnects a client that sends another \
         name with `addauth ensemble NAME`. It needs `EnsembleAuthenticationProvider` in an \
         `authProvider` setting.";
}

section! {
    SASL "SASL and Kerberos"
        "See [SASL for clients](security.md#sasl-for-clients) and [Kerberos](kerberos.md).";

    "java.security.auth.login.config" Process Path "" "" Used
        "Names the JAAS file, which holds the SASL credentials for clients and for other servers. \
         The value is a path or a `file:` URL. By default `~/.java.login.config` is used if it \
         exists.";
    "sasl.serverconfig" Property Word "Server" "" Used
        "Names the section of the JAAS file with which the server authenticates clients.";
    "sessionRequireClientSASLAuth" Property Switch "false" "" Used
        "If true, the server serves only clients that have authenticated with SASL, and closes \
         the sessions of others. It overrides `enforce.auth.schemes` and \
         `allowSaslFailedClients`.";
    "allowSaslFailedClients" Property Switch "false" "" Used
        "If true, a client whose SASL authentication fails stays connected without a SASL \
         identity. If false, the server closes its connection.";
    "superUser*" Property Word "" "" Used
        "Makes a SASL user or Kerberos principal a super user who bypasses all ACLs. Use the key \
         `superUser` for one, and keys such as `superUser.1` for more.";
    "letAnySaslUserDoX" Property Word "" "" Used
        "Names a SASL id that stands for every SASL user. With the value `anyone`, for example, \
         an ACL for `sasl:anyone` applies to every client that has authenticated with SASL.";
    "SASLAuthenticationProvider.*" Property Secret "" "" Used
        "`SASLAuthenticationProvider.superPassword` replaces the DIGEST-MD5 password of the user \
         `super`, if the JAAS section for clients has that user. No other key has this prefix.";
    "fips-mode" Property Switch "true" "" Used
        "If true, this server may not use DIGEST-MD5 to authenticate to other servers. From \
         `oxkeeper.compat=3.9.6` on, it may not accept DIGEST-MD5 either. Set it to false to use \
         SASL with passwords. With `oxkeeper.compat=3.8`, the default is false. Unlike in Apache \
         ZooKeeper 3.9.5, it does not turn off host name verification between servers.";
    "java.security.krb5.conf" Process Path "/etc/krb5.conf" "" Used
        "Names the Kerberos configuration file. Without it, the server uses the variable \
         `KRB5_CONFIG`, then the `krb5.conf` of `JAVA_HOME` if there is one, and then the \
         default.";
    "java.security.krb5.realm" Process Word "" "" Used
        "Sets the default realm for the rule `DEFAULT` of `security.auth_to_local`, in place of \
         the one in `krb5.conf`. As in Java, it applies only together with \
         `java.security.krb5.kdc`.";
    "java.security.krb5.kdc" Process Host "" "" Used
        "Must be set for `java.security.krb5.realm` to apply. Unlike Java, Oxkeeper takes the \
         address of the KDC from `krb5.conf` and not from this setting.";
    "security.auth_to_local" Property Word "DEFAULT" "" Used
        "Lists the rules that map Kerberos principals to the names in ACLs, each either `DEFAULT` \
         or a Hadoop-style rule such as `RULE:[2:$1]`. `DEFAULT` takes the first component of a \
         principal of the default realm. The host and the realm stay in the name unless \
         `kerberos.removeHostFromPrincipal` and `kerberos.removeRealmFromPrincipal` remove them.";
    "kerberos.removeHostFromPrincipal" Property Switch "false" "" Used
        "If true, the id that ACLs use for a Kerberos principal omits the `/HOST` part. Use the \
         same value on all servers.";
    "kerberos.removeRealmFromPrincipal" Property Switch "false" "" Used
        "If true, the id that ACLs use for a Kerberos principal omits the `@REALM` part. Use the \
         same value on all servers.";
}

section! {
    QUORUM_SASL "SASL between servers"
        "In a running ensemble, turn on the first three settings in this order, with one rolling \
         restart each. See [SASL between servers](security.md#sasl-between-servers).";

    "quorum.auth.enableSasl" File Switch "false" "" Used
        "If true, this server accepts SASL authentication from other servers on its quorum and \
         election ports. It needs the JAAS section `QuorumServer`. Unauthenticated servers are \
         still accepted unless `quorum.auth.serverRequireSasl` is true.";
    "quorum.auth.learnerRequireSasl" File Switch "false" "" Used
        "If true, this server authenticates with SASL whenever it connects to another server. It \
         needs `quorum.auth.enableSasl` on all servers and the JAAS section `QuorumLearner`. With \
         passwords, it also needs `fips-mode=false`.";
    "quorum.auth.serverRequireSasl" File Switch "false" "" Used
        "If true, this server refuses other servers that do not authenticate with SASL. It needs \
         `quorum.auth.enableSasl`. Set `quorum.auth.learnerRequireSasl` on all servers first.";
    "quorum.auth.learner.saslLoginContext" File Word "QuorumLearner" "" Used
        "Names the section of the JAAS file with the credentials that this server uses when it \
         connects to other servers.";
    "quorum.auth.server.saslLoginContext" File Word "QuorumServer" "" Used
        "Names the section of the JAAS file with which this server authenticates the servers that \
         connect to it.";
    "quorum.auth.kerberos.servicePrincipal" File Word "zkquorum/localhost" "" Used
        "Names the Kerberos service principal of the servers that this server connects to. In a \
         value such as `zkquorum/_HOST`, `_HOST` stands for the host in the other server's \
         `server.N` line.";
}

section! {
    AUDIT "Audit log"
        "See [Audit log](security.md#audit-log).";

    "audit.enable" Property Switch "false" "" Used
        "If true, the server writes an audit record for every change that one of its clients \
         makes or attempts.";
    "audit.impl.class" Property Class "" "" Used
        "Names the Java class that writes the audit log in Apache ZooKeeper. Oxkeeper writes the \
         audit log itself. It accepts `org.apache.zookeeper.audit.Slf4jAuditLogger` and \
         `Log4jAuditLogger` from the same package, and refuses to start auditing with any other \
         class.";
    "oxkeeper.audit.file" Process Path "" "" Used
        "Names a file for the audit records. By default they go to the server's log. Apache \
         ZooKeeper does not have this setting.";
    "oxkeeper.audit.format" Process Word "" "" Used
        "Selects the format of audit records: `pattern` for lines of text, or `json`. By default \
         they have the format of the server's log. Apache ZooKeeper does not have this setting.";
}
