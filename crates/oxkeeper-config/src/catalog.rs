//! Every setting, declared once: where it stands, what it is, what counts without it, what it does.
//!
//! From here come the defaults of the parser, the warnings about what is ignored or unknown, `oxkeeper config` and
//! `docs/settings.md`. Source: `docs/spec/operations.md` 1.4, 1.5.

mod decimal;

use decimal::Decimal;
use oxkeeper_replica::limits::LimitSettings;

/// Where a setting may stand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// In the configuration file alone; a value that cannot be read stops the start.
    File,
    /// In the file, or as `-Dzookeeper.<key>`; the file wins. A value that cannot be read is the default.
    Property,
    /// In the file, or as `-D<key>`. (The reference reads it from there alone.)
    Process,
}

/// What a value is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Kind {
    Path,
    Host,
    Port,
    Number,
    /// `true` or `false`.
    Switch,
    Word,
    List,
    /// Never shown.
    Secret,
    /// A class of Java that has its like here.
    Class,
}

/// What this server makes of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It does what it says.
    Used,
    /// There is nothing here that it could change; the help says why.
    Idle,
    /// Not supported: what it asks for is not done.
    Missing,
    /// For clients, whose flags a server is often given as well.
    OfClients,
    /// In guides, but read by no release of the reference.
    OfGuides,
}

/// A setting, or a family of them whose names begin in the same way.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// As written in the file; `*` at the end stands for any rest.
    pub name: &'static str,
    /// Where it may stand.
    pub place: Place,
    /// What its value is.
    pub kind: Kind,
    /// What counts without it; empty: nothing, or what the help says.
    pub default: &'static str,
    /// Unit of a number.
    pub unit: &'static str,
    /// What this server makes of it.
    pub state: State,
    /// What it does.
    pub help: &'static str,
}

impl Key {
    /// Does it stand for this key?
    fn covers(&self, key: &str) -> bool {
        match self.name.strip_suffix('*') {
            Some(prefix) => key.starts_with(prefix),
            None => key == self.name,
        }
    }

    /// Its name as a process property.
    pub fn property(&self) -> Option<String> {
        match self.place {
            Place::File => None,
            Place::Property => Some(format!("zookeeper.{}", self.name)),
            Place::Process => Some(self.name.to_owned()),
        }
    }
}

/// The setting with this name; one of its own comes before a family.
pub fn find(key: &str) -> Option<&'static Key> {
    let exact = KEYS.iter().find(|one| one.name == key);
    exact.or_else(|| KEYS.iter().find(|one| one.covers(key)))
}

/// The setting that was most likely meant.
pub fn closest(key: &str) -> Option<&'static str> {
    let names = KEYS.iter().map(|one| one.name).filter(|name| !name.ends_with('*'));
    let distance =
        |name: &str| strsim::damerau_levenshtein(&name.to_lowercase(), &key.to_lowercase());
    let best = names.map(|name| (distance(name), name)).min()?;
    (best.0 <= 1 + key.len() / 8).then_some(best.1)
}

/// The default column of [`KEYS`]. It holds text, or in braces a field of
/// [`LimitSettings::DEFAULT`], so that the default of a client limit is defined only there.
macro_rules! default_text {
    ($text:literal) => {
        $text
    };
    ({switch $field:ident}) => {
        if LimitSettings::DEFAULT.$field { "true" } else { "false" }
    };
    ({$($field:ident).+}) => {{
        // The fields have several integer types, of which `i64` is one.
        #[allow(clippy::unnecessary_cast)]
        const TEXT: &Decimal = &Decimal::new(LimitSettings::DEFAULT$(.$field)+ as i64);
        TEXT.as_str()
    }};
}

macro_rules! keys {
    ($($name:literal $place:ident $kind:ident $default:tt $unit:literal $state:ident $help:literal;)*) => {
        /// All settings, in the order of the documentation.
        pub const KEYS: &[Key] = &[$(Key {
            name: $name, place: Place::$place, kind: Kind::$kind, default: default_text!($default), unit: $unit,
            state: State::$state, help: $help,
        },)*];
    };
}

keys! {
    // Data.
    "dataDir" File Path "" "" Used "Where snapshots, epoch files and `myid` are; needed. Data sit in `version-2` below";
    "dataLogDir" File Path "dataDir" "" Used "Where the transaction log is. A disk of its own makes writes steadier";
    "datadir.autocreate" Property Switch "true" "" Used "Create missing data directories";
    "db.autocreate" Property Switch "true" "" Used "Start with an empty database if there is none. False: only if the file `initialize` is beside `myid`";
    "snapCount" Property Number "100000" "transactions" Used "A snapshot after a random number between half of this and all of it";
    "snapSizeLimitInKb" Property Number "4194304" "KiB" Used "The same by size of the log; 0 or less: off";
    "txnLogSizeLimitInKb" Property Number "-1" "KiB" Used "A new log file at this size; 0 or less: off";
    "preAllocSize" Property Number "65536" "KiB" Used "The log grows by blocks of this size";
    "forceSync" Property Word "yes" "" Used "`no`: writes are acknowledged before they are on the disk. A loss of power then loses them";
    "fsync.warningthresholdms" Property Number "1000" "ms" Used "A flush of the log that takes longer is told in the log";
    "commitLogCount" Property Number "500" "transactions" Used "Kept in memory to bring followers up to date; at least 500";
    "snapshotSizeFactor" Property Number "0.33" "of a snapshot" Used "A follower gets old transactions from the log if they are smaller than this; else a snapshot. Below 0: always that";
    "snapshot.compression.method" Property Word "" "" Used "`gz` or `snappy`; empty: none";
    "snapshot.trust.empty" Property Switch "false" "" Used "Start from a log without any snapshot, as after an upgrade from 3.4";
    "serializeLastProcessedZxid.enabled" Property Switch "true" "" Used "Snapshots tell the last transaction that they have. `snapshot` and `restore` of the AdminServer need it";
    "digest.enabled" Property Switch "true" "" Used "Members compare a digest of all data with each transaction";
    "autopurge.snapRetainCount" File Number "3" "snapshots" Used "What autopurge keeps, with the logs behind them; at least 3";
    "autopurge.purgeInterval" File Number "0" "hours" Used "How often old snapshots and logs are removed; 0: never. Or with a unit: `30m`, also `ms`, `s`, `h`, `d`";
    "closeSessionTxn.enabled" Property Switch "true" "" Used "The closeSession transaction lists the session's ephemeral znodes, which makes a replay over a fuzzy snapshot exact. Oxkeeper reads both forms; Apache ZooKeeper needs the same value on all members";
    // Clients.
    "clientPort" File Port "" "" Used "Where clients connect; 2181 is the usual one. The `server.N` line may have it instead";
    "clientPortAddress" File Host "0.0.0.0" "" Used "The address of that port";
    "secureClientPort" File Port "" "" Used "Where clients connect that speak TLS; needs `ssl.keyStore.location`";
    "secureClientPortAddress" File Host "0.0.0.0" "" Used "The address of that port";
    "client.portUnification" Property Switch "false" "" Used "`clientPort` takes TLS as well";
    "clientPortListenBacklog" File Number "-1" "connections" Used "That may wait to be accepted; -1: 16384, if the system allows it";
    "tickTime" File Number "3000" "ms" Used "The unit of all limits below. 2000 is customary";
    "minSessionTimeout" File Number "-1" "ms" Used "Shortest session timeout that clients get; -1: 2 ticks";
    "maxSessionTimeout" File Number "-1" "ms" Used "Longest; -1: 20 ticks";
    "maxClientCnxns" File Number "60" "connections" Used "From one address; 0: no limit";
    "maxCnxns" Property Number "0" "connections" Used "In all; 0: no limit";
    "clientTcpKeepAlive" Property Switch "false" "" Used "TCP keepalive for clients";
    "nio.sessionlessCnxnTimeout" Property Number "10000" "ms" Used "Time for a connection to begin a session";
    "jute.maxbuffer" Process Number {max_buffer} "bytes" Used "Longest request, and so the largest data of a znode. The same on all servers, and on clients that read such data";
    "jute.maxbuffer.extrasize" Property Number "" "bytes" Used "A transaction may be this much longer than `jute.maxbuffer`; a write that needs more fails with BadArguments. The default is the value of `jute.maxbuffer`, and the minimum is 1024. Use the same value on all servers";
    "globalOutstandingLimit" Property Number {global_outstanding} "requests" Used "That may wait in a server before it reads no more from clients";
    "largeRequestMaxBytes" Property Number {large_max_bytes} "bytes" Used "That large requests in flight may have together";
    "largeRequestThreshold" Property Number {large_threshold} "bytes" Used "From which a request is large; -1: none";
    "multiRead.maxOps" Property Number {multi_read.max_ops} "reads" Used "A multiRead with more reads fails with BadArguments. 0 or less means no limit";
    "multiRead.maxResponseBytes" Property Number {multi_read.max_response_bytes} "bytes" Used "A multiRead that would return more data and child names fails with BadArguments. 0 or less means no limit";
    "request_throttle_max_requests" Property Number {throttle_max_requests} "requests" Used "In flight before clients are held back; 0: no limit";
    "throttled_op_wait_time" Property Number {throttled_op_wait_ms} "ms" Used "A request held back for longer is refused; 0: never";
    "connection_throttle_tokens" Property Number {connection_tokens} "tokens" Used "New sessions that may come at once; 0: no limit";
    "connection_throttle_fill_time" Property Number {connection_fill_ms} "ms" Used "After which tokens come back";
    "connection_throttle_fill_count" Property Number {connection_fill_count} "tokens" Used "That come back each time";
    "connection_throttle_weight_enabled" Property Switch {switch connection_weights} "" Used "Sessions cost several tokens, as the next two say";
    "connection_throttle_global_session_weight" Property Number {connection_weight_new} "tokens" Used "For a new session";
    "connection_throttle_renew_session_weight" Property Number {connection_weight_renewed} "tokens" Used "For one that goes on";
    "connection_throttle_*" Property Number "" "" Missing "The other limits of new connections";
    "request_throttle_stall_time" Property Number "100" "ms" Idle "A client that is held back goes on as soon as there is room";
    "request_throttle_drop_stale" Property Switch "true" "" Missing "Drop requests of clients that have gone";
    "request_stale_latency_check" Property Switch "false" "" Missing "Drop requests that have waited too long";
    "request_stale_connection_check" Property Switch "true" "" Missing "Drop requests of connections that are closed";
    "enableEagerACLCheck" Property Switch "false" "" Missing "Check a write's rights before it goes to the leader; the leader does in any case";
    // What requests may do.
    "readonlymode.enabled" Process Switch "false" "" Used "A server without a quorum serves clients that only read";
    "localSessionsEnabled" File Switch "false" "" Used "Sessions that only one server knows, and no disk";
    "localSessionsUpgradingEnabled" File Switch "false" "" Used "Such a session becomes an ordinary one with its first ephemeral znode";
    "extendedTypesEnabled" Property Switch "false" "" Used "Znodes with a time to live";
    "emulate353TTLNodes" Property Switch "false" "" Used "Their time is stored as 3.5.3 did";
    "enforceQuota" Property Switch "false" "" Used "Hard quotas refuse writes";
    "skipACL" Property Word "no" "" Used "`yes`: ACLs protect nothing";
    "znode.container.checkIntervalMs" Process Number "60000" "ms" Used "How often empty containers and znodes whose time is over are looked for";
    "znode.container.maxPerMinute" Process Number "10000" "znodes" Used "That are removed in a minute";
    "znode.container.maxNeverUsedIntervalMs" Process Number "0" "ms" Used "After which a container goes that never had a child; 0: never. 300000 with oxkeeper.compat=3.10";
    // The ensemble.
    "initLimit" File Number "" "ticks" Used "For a follower to connect and to be brought up to date; needed in an ensemble. 10 is usual";
    "syncLimit" File Number "" "ticks" Used "Of silence between leader and followers; needed in an ensemble. 5 is usual";
    "connectToLearnerMasterLimit" File Number "0" "ticks" Used "For the connection alone; 0: initLimit";
    "electionAlg" File Number "3" "" Used "There is only 3";
    "peerType" File Word "participant" "" Used "`observer` has no vote; the `server.N` line says it as well";
    "dynamicConfigFile" File Path "" "" Used "Where the members are; the server rewrites it";
    "version" File Word "" "" Used "Of the members; written by servers";
    "standaloneEnabled" File Switch "true" "" Used "One `server.N` line alone makes a single server; false: an ensemble of one, that can grow";
    "reconfigEnabled" File Switch "false" "" Used "The members can change while the ensemble runs";
    "leaderServes" Property Word "yes" "" Used "`no`: the leader takes no clients";
    "quorumListenOnAllIPs" File Switch "false" "" Used "Listen for other servers on all addresses";
    "multiAddress.enabled" File Switch "false" "" Used "Servers may have several addresses, with `|` between them";
    "multiAddress.reachabilityCheckEnabled" File Switch "true" "" Idle "All addresses are tried at once, and the first that answers is taken";
    "multiAddress.reachabilityCheckTimeoutMs" File Number "1000" "ms" Idle "All addresses are tried at once, and the first that answers is taken";
    "syncEnabled" File Switch "true" "" Used "Observers keep the data on disk";
    "observer.syncEnabled" Property Switch "" "" Used "The same; wins over `syncEnabled`";
    "observerMasterPort" File Port "0" "" Used "Where followers serve observers, to spare the leader; 0: off. The same on all servers";
    "observerMaster.sizeLimit" Property Number "33554432" "bytes" Used "That may wait for one observer there";
    "observer.reconnectDelayMs" Property Number "0" "ms" Used "Longest pause before an observer connects again";
    "observer.election.DelayMs" Property Number "200" "ms" Used "Longest pause before an observer looks for a leader";
    "forceSnapshotSync" Property Switch "false" "" Used "Bring followers up to date with a snapshot always";
    "cnxTimeout" Property Number "5000" "ms" Used "For a connection between servers in an election";
    "quorumCnxnTimeoutMs" Property Number "-1" "ms" Used "For its first words; -1: syncLimit";
    "electionPortBindRetry" Property Number "3" "attempts" Used "To open the election port; 0: for ever";
    "tcpKeepAlive" Property Switch "false" "" Used "TCP keepalive between servers in an election";
    "oraclePath" File Path "" "" Missing "A file that decides which of two servers leads";
    "leader.maxTimeToWaitForEpoch" Property Number "-1" "ms" Missing "Part of initLimit for the first step";
    "leader.maxConcurrentSnapSyncs" Property Number "10" "followers" Missing "That get a snapshot at once; here all do";
    "leader.maxConcurrentDiffSyncs" Property Number "100" "followers" Missing "That get old transactions at once; here all do";
    "leaderConnectDelayDuringRetryMs" Property Number "100" "ms" Missing "Pause between attempts to reach the leader";
    "fastleader.*" Property Number "" "ms" Missing "Pauses between votes";
    // Who may come in.
    "DigestAuthenticationProvider.enabled" Property Switch "true" "" Used "Clients may prove who they are by `user:password`";
    "DigestAuthenticationProvider.superDigest" Property Secret "" "" Used "The user whom no ACL binds, as `super:<digest>`; `oxkeeper digest super:PASSWORD` makes it";
    "DigestAuthenticationProvider.digestAlg" Property Word "SHA1" "" Used "The hash of passwords in ACLs, the same on all servers";
    "IPAuthenticationProvider.usexforwardedfor" Property Switch "false" "" Used "At the AdminServer a client is whom the proxy before it names";
    "X509AuthenticationProvider.superUser" Property Word "" "" Used "The certificate whose owner no ACL binds";
    "ssl.x509.*" Property Word "" "" Used "With `ssl.x509.clientCertIdType=SAN`, a client is identified by a subject alternative name of its certificate. `ssl.x509.clientCertIdSanMatchType`, `…SanMatchRegex`, `…SanExtractRegex` and `…SanExtractMatcherGroupIndex` choose the name";
    "SASLAuthenticationProvider.*" Property Secret "" "" Used "The password of the user `super`";
    "authProvider*" Property Class "" "" Used "Ways to come in: SASL, certificates, the ensemble's name";
    "superUser*" Property Word "" "" Used "Users of SASL whom no ACL binds";
    "letAnySaslUserDoX" Property Word "" "" Used "An ACL for this user is for every user of SASL";
    "allowSaslFailedClients" Property Switch "false" "" Used "Clients stay, without a name, if their login fails";
    "sasl.serverconfig" Property Word "Server" "" Used "The section of the JAAS file for clients' logins";
    "sessionRequireClientSASLAuth" Property Switch "false" "" Used "Only clients that have logged in by SASL are served";
    "enforce.auth.enabled" Property Switch "false" "" Used "Only clients are served that have proved who they are in one of the ways below";
    "enforce.auth.schemes" Property List "" "" Used "Those ways, such as `digest,sasl`";
    "ensembleAuthName" Property List "" "" Used "Names of this ensemble: a client that names another is turned away";
    "java.security.auth.login.config" Process Path "" "" Used "The JAAS file, with logins of clients and servers";
    "java.security.krb5.conf" Process Path "/etc/krb5.conf" "" Used "Settings of Kerberos";
    "java.security.krb5.realm" Process Word "" "" Used "The default realm for the rule `DEFAULT` of `security.auth_to_local`, instead of the one in krb5.conf. As in Java, it counts only together with `java.security.krb5.kdc`";
    "java.security.krb5.kdc" Process Host "" "" Used "Makes `java.security.krb5.realm` count. The Kerberos library takes the address of the KDC from krb5.conf, not from here";
    "kerberos.removeHostFromPrincipal" Property Switch "false" "" Used "Leave `/host` out of the id that ACLs use for a principal";
    "kerberos.removeRealmFromPrincipal" Property Switch "false" "" Used "Leave `@REALM` out of the id that ACLs use for a principal";
    "kerberos.canonicalizeHostNames" Property Switch "false" "" Missing "Host names are taken as the `server.N` lines have them. Write there the names that the principals have";
    "kerberos.minReLoginTimeMs" Property Number "60000" "ms" Idle "Tickets come from the keytab when they are needed";
    "security.auth_to_local" Property Word "DEFAULT" "" Used "Rules that make users of principals";
    "requireKerberosConfig" Property Switch "false" "" Missing "Stop the start without a configuration of Kerberos";
    "kinit" Property Path "" "" Idle "Tickets come from the keytab";
    "quorum.auth.enableSasl" File Switch "false" "" Used "Servers log in at each other";
    "quorum.auth.learnerRequireSasl" File Switch "false" "" Used "This server does";
    "quorum.auth.serverRequireSasl" File Switch "false" "" Used "Others must";
    "quorum.auth.learner.saslLoginContext" File Word "QuorumLearner" "" Used "The section of the JAAS file for this server's login";
    "quorum.auth.server.saslLoginContext" File Word "QuorumServer" "" Used "The section for those of others";
    "quorum.auth.kerberos.servicePrincipal" File Word "zkquorum/localhost" "" Used "Whom this server expects there; `_HOST` is the other's name";
    "audit.enable" Property Switch "false" "" Used "Tell who has changed what, in the log";
    "audit.impl.class" Property Class "" "" Used "How; the server writes it itself";
    "oxkeeper.audit.file" Process Path "" "" Used "In this file instead";
    "oxkeeper.audit.format" Process Word "" "" Used "`pattern` or `json`; as the log without it";
    // TLS.
    "sslQuorum" File Switch "false" "" Used "Servers speak TLS with each other";
    "portUnification" File Switch "false" "" Used "And take others that do not yet";
    "sslQuorumReloadCertFiles" File Switch "false" "" Idle "Changed keys and certificates are always taken over";
    "client.certReload" Property Switch "false" "" Idle "Changed keys and certificates are always taken over";
    "fips-mode" Property Switch "true" "" Used "Forbids DIGEST-MD5 when this server logs in at other members, and from oxkeeper.compat=3.9.6 on also for logins at this server. The default is false with oxkeeper.compat=3.8";
    "ssl.*" Property Word "" "" Used "Keys and certificates for clients (`ssl.keyStore.location` …), and for servers (`ssl.quorum.keyStore.location` …): docs/security.md";
    "oxkeeper.ssl.*" Process Word "" "" Used "Files with revoked certificates: docs/security.md";
    // Looking at it.
    "4lw.commands.whitelist" Property List "srvr" "" Used "Four-letter commands that are answered, or `*` for all. `srvr` and `oxst` are always answered";
    "admin.enableServer" Property Switch "" "" Used "The AdminServer. True opens its port, false closes it; without either it is open if `admin.serverPort` is written";
    "admin.serverPort" Property Port "8080" "" Used "Its port, with `/livez` and `/readyz`";
    "admin.serverAddress" Property Host "0.0.0.0" "" Used "The address of that port";
    "admin.commandURL" Property Word "/commands" "" Used "Where its commands are";
    "admin.idleTimeout" Property Number "30000" "ms" Used "A connection to the AdminServer is closed if it sends no request for this long; 0: never";
    "admin.portUnification" Property Switch "false" "" Used "It speaks TLS as well, with the keys of `ssl.quorum.*`";
    "admin.forceHttps" Property Switch "false" "" Used "It speaks TLS alone";
    "admin.needClientAuth" Property Switch "false" "" Used "Only with a certificate";
    "admin.httpVersion" Property Number "11" "" Idle "HTTP 1.0 and 1.1 are spoken";
    "admin.snapshot.enabled" Property Switch "" "" Used "The command `snapshot`. Without it, for those who have a right of their own on `/`; true: for all whom the ACL of `/` lets";
    "admin.restore.enabled" Property Switch "" "" Used "The command `restore`, likewise";
    "admin.record.enabled" Property Switch "" "" Used "The command `record`, likewise";
    "admin.rateLimiterIntervalInMS" Property Number "300000" "ms" Used "Between two restores; a thousandth of it between two snapshots";
    "metricsProvider.className" File Class "" "" Used "`org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider` opens a port for Prometheus";
    "metricsProvider.httpPort" File Port "7000" "" Used "That port";
    "metricsProvider.httpHost" File Host "0.0.0.0" "" Used "Its address";
    "metricsProvider.httpsPort" File Port "0" "" Used "The same over TLS; 0: off";
    "metricsProvider.ssl.*" File Word "" "" Used "Its keys and certificates";
    "metricsProvider.exportJvmInfo" File Switch "true" "" Used "Tell of the process as well";
    "metricsProvider.numWorkerThreads" File Number "1" "threads" Idle "Metrics are gathered when somebody asks";
    "metricsProvider.maxQueueSize" File Number "1000000" "" Idle "Metrics are gathered when somebody asks";
    "metricsProvider.workerShutdownTimeoutMs" File Number "1000" "ms" Idle "Metrics are gathered when somebody asks";
    "metricsProvider.*" File Word "" "" Missing "Other settings of the metrics provider";
    "oxkeeper.compat" Process Word "3.9.5" "" Used "The release of Apache ZooKeeper whose defaults and version this server takes: 3.8, 3.9.5, 3.9.6, 3.9.7 or 3.10. Security fixes apply with each";
    "oxkeeper.activity" Process Switch "true" "" Used "Count the use of each top-level path, for `oxkeeper top` and the metrics per namespace";
    "pathStats.*" Property Word "" "" Idle "`oxkeeper top` shows which paths are used";
    // Rescue, for one start.
    "oxkeeper.skipLoneChecks" Process Switch "false" "" Used "Rescue: skip records of the log that are a check alone, which no server can replay";
    "oxkeeper.acceptLostTail" Process Switch "false" "" Used "Rescue: start although acknowledged transactions are gone from the end of the log";
    "oxkeeper.acceptEmptyVoters" Process Switch "false" "" Used "Rescue: members that have lost their data help to elect a leader";
    // Without effect here.
    "jvm.pause.*" File Word "" "" Idle "There is no Java machine that pauses for garbage";
    "jmx.*" Property Word "" "" Idle "There is no Java machine to look into: see the AdminServer";
    "serverCnxnFactory" Property Class "" "" Idle "One way to serve connections, with and without TLS";
    "quorum.cnxn.threads.size" File Number "20" "threads" Idle "Connections have no threads of their own";
    "nio.numSelectorThreads" Property Number "" "threads" Idle "Connections have no threads of their own";
    "nio.numWorkerThreads" Property Number "" "threads" Idle "Connections have no threads of their own";
    "nio.directBufferBytes" Property Number "65536" "bytes" Idle "Buffers are as large as what is in them";
    "nio.shutdownTimeout" Property Number "5000" "ms" Idle "Connections have no threads of their own";
    "netty.*" Property Word "" "" Idle "There is no Netty";
    "intBufferStartingSizeBytes" Property Number "1024" "bytes" Idle "Buffers are as large as what is in them";
    "flushDelay" Property Number "0" "ms" Idle "All that has gathered during one flush of the log goes into the next";
    "maxWriteQueuePollTime" Property Number "0" "ms" Idle "All that has gathered during one flush of the log goes into the next";
    "maxBatchSize" Property Number "1000" "transactions" Idle "All that has gathered during one flush of the log goes into the next";
    "maxResponseCacheSize" Property Number "400" "answers" Idle "Answers are made as fast as they could be found";
    "maxGetChildrenResponseCacheSize" Property Number "400" "answers" Idle "Answers are made as fast as they could be found";
    "commitProcessor.*" Property Number "" "" Idle "Reads need no threads of their own";
    "request_throttler.shutdownTimeout" Property Number "10000" "ms" Idle "Nothing waits there at the end";
    "leader.closeSocketAsync" Property Switch "false" "" Idle "Nobody waits for a socket to close";
    "learner.closeSocketAsync" Property Switch "false" "" Idle "Nobody waits for a socket to close";
    "learner.asyncSending" Property Switch "false" "" Idle "Nobody waits for a socket";
    "leader.ackLoggingFrequency" Property Number "1000" "" Idle "`ack_latency` is measured on one proposal after the other";
    "leader.nodelay" Process Switch "true" "" Idle "Always so";
    "follower.nodelay" Process Switch "true" "" Idle "Always so";
    "watchManagerName" Property Class "" "" Idle "One table of watches, with 50 bytes for each";
    "watcherCleanThreshold" Property Number "1000" "watches" Idle "Watches go with their connection";
    "watcherCleanIntervalInSeconds" Property Number "600" "s" Idle "Watches go with their connection";
    "watcherCleanThreadsNum" Property Number "2" "threads" Idle "Watches go with their connection";
    "maxInProcessingDeadWatchers" Property Number "-1" "watches" Idle "Watches go with their connection";
    "bitHashCacheSize" Property Number "10" "" Idle "Watches go with their connection";
    "messageTracker.*" Property Word "" "" Idle "RUST_LOG=oxkeeper_zab=debug tells what servers say to each other";
    "forward_learner_requests_to_commit_processor_disabled" Property Switch "false" "" Idle "There is no commit processor";
    "follower.skipLearnerRequestToNextProcessor" Property Switch "false" "" Idle "There is no commit processor";
    // Of others.
    "client.secure" Property Switch "" "" OfClients "For clients: speak TLS";
    "clientCnxnSocket" Property Class "" "" OfClients "For clients";
    "disableAutoWatchReset" Property Switch "" "" OfClients "For clients";
    "request.timeout" Property Number "" "ms" OfClients "For clients";
    "sasl.client*" Property Word "" "" OfClients "For clients";
    "server.principal" Property Word "" "" OfClients "For clients: whom they expect";
    "server.realm" Property Word "" "" OfClients "For clients: whom they expect";
    "requireClientAuthScheme" Property Word "" "" OfGuides "Looks like protection and is none: write enforce.auth.enabled and enforce.auth.schemes";
    "jaasLoginRenew" Property Number "" "ms" OfGuides "Logins are renewed without it";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_is_declared_once() {
        let mut names: Vec<_> = KEYS.iter().map(|key| key.name).collect();
        names.sort_unstable();
        let all = names.len();
        names.dedup();
        assert_eq!(names.len(), all);
    }

    #[test]
    fn a_setting_of_its_own_comes_before_its_family() {
        assert_eq!(find("metricsProvider.httpPort").unwrap().default, "7000");
        assert_eq!(find("metricsProvider.nonsense").unwrap().state, State::Missing);
        assert!(find("nonsense").is_none());
    }

    #[test]
    fn a_slip_of_the_pen_is_understood() {
        assert_eq!(closest("snapcount"), Some("snapCount"));
        assert_eq!(closest("autopurge.purgeInteval"), Some("autopurge.purgeInterval"));
        assert_eq!(closest("colour"), None);
    }
}
