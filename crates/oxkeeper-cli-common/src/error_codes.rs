//! The explanations of client errors and of a server's exit codes.
//!
//! Settings of the server are written in backticks, so that a test can look them up.
//!
//! Sources: `docs/spec/client-protocol.md` 6, `docs/spec/operations.md` 9.1.

/// The explanation of one code.
#[derive(Debug)]
pub struct Entry {
    /// The error number or exit code.
    pub code: i32,
    /// Its name in Apache ZooKeeper, or the name of the signal.
    pub name: &'static str,
    /// What happened, in one line.
    pub meaning: &'static str,
    /// The usual causes. Empty if the code is not a failure.
    pub causes: &'static str,
    /// What to do about it. Empty if the code is not a failure.
    pub remedy: &'static str,
}

const fn entry(
    code: i32,
    name: &'static str,
    meaning: &'static str,
    causes: &'static str,
    remedy: &'static str,
) -> Entry {
    Entry { code, name, meaning, causes, remedy }
}

/// The errors that a client can get, from a server or from its own library.
pub const ERRORS: &[Entry] = &[
    entry(0, "Ok", "The request succeeded.", "", ""),
    entry(
        -1,
        "SystemError",
        "A system call failed in the client.",
        "The C client returns this code, for example when it runs out of memory. Servers never \
         send it.",
        "Check the client's log and errno.",
    ),
    entry(
        -2,
        "RuntimeInconsistency",
        "This operation of a multi was skipped, because an earlier one failed.",
        "Another operation of the same multi failed, so none of its operations was applied.",
        "Find the first result of the multi with a code other than 0, and look up that code.",
    ),
    entry(
        -3,
        "DataInconsistency",
        "The client library found inconsistent data.",
        "A fault in the client library. Servers never send this code.",
        "Check the client's log, and upgrade the client library.",
    ),
    entry(
        -4,
        "ConnectionLoss",
        "The connection was lost before the reply arrived.",
        "A server stopped or restarted, a leader election took place, the network failed, a \
         request or reply was larger than `jute.maxbuffer`, or the client's address has more \
         connections than `maxClientCnxns` allows.",
        "The client reconnects by itself, and keeps its session if it does so within the session \
         timeout. A write may or may not have been applied, so read the znode before you repeat \
         it. If the error keeps occurring, search the server's log for the client's address.",
    ),
    entry(
        -5,
        "MarshallingError",
        "A request or reply could not be decoded.",
        "The request has a null path or an operation that a multi does not allow, or the client \
         library is faulty or newer than the server.",
        "Check the arguments of the request, and compare the versions of the client and the \
         server.",
    ),
    entry(
        -6,
        "Unimplemented",
        "The server does not support this operation.",
        "The client is newer than the server, it created a TTL znode without \
         `extendedTypesEnabled=true`, or it sent a reconfig to a standalone server.",
        "Upgrade the servers, or enable the feature on all members.",
    ),
    entry(
        -7,
        "OperationTimeout",
        "The client timed out waiting for the reply.",
        "The ensemble has no leader, the disk of the transaction log is slow, or the network \
         drops packets.",
        "Check the ensemble with `oxkeeper status`. A write may or may not have been applied, so \
         read the znode before you repeat it.",
    ),
    entry(
        -8,
        "BadArguments",
        "The request has an invalid argument.",
        "The path does not begin with a slash, ends with one, or has an empty, \".\" or \"..\" \
         component. Other causes are an invalid TTL, an attempt to delete / or /zookeeper, and an \
         invalid list of servers in a reconfig. Oxkeeper also refuses a write or a watch with this \
         error if its memory or its disk is nearly full.",
        "Correct the request. If it is valid, run `oxkeeper status`.",
    ),
    entry(
        -9,
        "InvalidState",
        "The client is closed, or its session has expired.",
        "A handle of the C client was used after its session expired or its authentication \
         failed.",
        "Close the handle and open a new one.",
    ),
    entry(
        -12,
        "UnknownSession",
        "The server does not know the session.",
        "Apache ZooKeeper uses this code internally. Oxkeeper never sends it.",
        "Open a new session.",
    ),
    entry(
        -13,
        "NewConfigNoQuorum",
        "The reconfig was refused, because the new ensemble would have no quorum.",
        "Too few voting members of the new configuration are connected to the leader. New servers \
         may not be running yet, or may still be synchronizing.",
        "Start the new servers, wait until they have synchronized, and repeat the change. See \
         \"Adding a server\" in the manual.",
    ),
    entry(
        -14,
        "ReconfigInProgress",
        "Another reconfig is in progress.",
        "Two clients changed the members at the same time, or one repeated its request.",
        "Wait, check the result with `oxkeeper members`, and repeat the change if it is still \
         needed.",
    ),
    entry(
        -15,
        "SslConnectionError",
        "The C client could not establish a TLS connection.",
        "The port does not use TLS, or a certificate is expired, is not trusted, or does not \
         match the host name.",
        "Run `oxkeeper status` with the client's servers and certificates (--connect, --ca, \
         --cert). It prints why the handshake fails. See \"Debugging TLS\" in the manual.",
    ),
    entry(
        -100,
        "APIError",
        "This code is not an error. It marks the start of the API error codes.",
        "",
        "",
    ),
    entry(
        -101,
        "NoNode",
        "The znode does not exist, or the parent of a new znode does not.",
        "The path is mistyped, the connect string has a chroot, the znode was deleted, or it was \
         ephemeral and its session has ended.",
        "List the parent with `oxkeeper shell ls PATH`. On a server, `oxkeeper log dump --path \
         PATH LOGDIR` shows which session deleted the znode.",
    ),
    entry(
        -102,
        "NoAuth",
        "The znode's ACL does not allow the operation.",
        "The session has not authenticated, or has done so as another user. For create and \
         delete, the parent's ACL applies.",
        "Show the ACL with `oxkeeper shell getAcl PATH`. Then authenticate with addauth, a client \
         certificate or SASL.",
    ),
    entry(
        -103,
        "BadVersion",
        "The znode does not have the version that the request expects.",
        "Another client changed the znode after this one read it. This is the normal result of a \
         conditional write that loses a race.",
        "Read the znode again, and repeat the write with the new version if it is still needed.",
    ),
    entry(
        -108,
        "NoChildrenForEphemerals",
        "An ephemeral znode cannot have children.",
        "The parent of the new znode is ephemeral.",
        "Make the parent a persistent or container znode.",
    ),
    entry(
        -110,
        "NodeExists",
        "A znode with this path already exists.",
        "Another client created it, or an earlier attempt succeeded and its reply was lost. After \
         a client restarts, its ephemeral znodes remain until its old session expires.",
        "Run `oxkeeper shell stat PATH`. If the znode belongs to an old session (ephemeralOwner), \
         wait for the session timeout.",
    ),
    entry(
        -111,
        "NotEmpty",
        "The znode cannot be deleted, because it has children.",
        "The children were not deleted first, or another client has just created one.",
        "Delete the children first, or delete the subtree with `oxkeeper shell deleteall PATH`.",
    ),
    entry(
        -112,
        "SessionExpired",
        "The session has expired. Its ephemeral znodes and watches are gone.",
        "The ensemble received nothing from the client for longer than the session timeout, \
         because of a garbage collection pause, a frozen machine or a network failure.",
        "Open a new session, and create the ephemeral znodes and watches again. If it happens \
         often, look for pauses in the client, or request a longer session timeout. The server \
         limits it to `maxSessionTimeout`.",
    ),
    entry(
        -113,
        "InvalidCallback",
        "The application passed an invalid callback to the client library.",
        "A bug in the application. Servers never send this code.",
        "Correct the call.",
    ),
    entry(
        -114,
        "InvalidACL",
        "The ACL is invalid.",
        "The ACL is empty or too large, it has an unknown scheme or a malformed id, or it uses \
         the scheme auth in a session that has not authenticated.",
        "Correct the ACL, or authenticate before you use the scheme auth.",
    ),
    entry(
        -115,
        "AuthFailed",
        "Authentication failed.",
        "The SASL password is wrong, the server does not know the scheme, or the certificate or \
         Kerberos ticket is invalid.",
        "The server's log gives the reason. Correct the credentials and open a new session. See \
         \"Security\" in the manual.",
    ),
    entry(
        -116,
        "Closing",
        "The C client is closing.",
        "The request was made or was still pending while the handle was being closed.",
        "Nothing, if the handle was closed on purpose.",
    ),
    entry(-117, "Nothing", "The C client has no reply to process. This is not a failure.", "", ""),
    entry(
        -118,
        "SessionMoved",
        "The session has moved to another server, so the request was not applied.",
        "The client reconnected while a request was still in flight on its old connection. \
         Servers normally close that connection instead of sending this code.",
        "Repeat the request on the new connection.",
    ),
    entry(
        -119,
        "NotReadOnly",
        "A read-only server received a write or a sync.",
        "The server has no quorum and runs with `readonlymode.enabled=true`, and the client \
         allows read-only connections.",
        "Find out with `oxkeeper status` why the server has no quorum.",
    ),
    entry(
        -120,
        "EphemeralOnLocalSession",
        "A local session cannot create ephemeral znodes.",
        "The server runs with `localSessionsEnabled=true`, but does not upgrade local sessions to \
         global ones.",
        "Set `localSessionsUpgradingEnabled=true` on all members.",
    ),
    entry(
        -121,
        "NoWatcher",
        "The watch to remove or check does not exist.",
        "The watch has already fired, or it was set on another path or has another type.",
        "Nothing, if the watch has fired. Otherwise check the path and the watch type.",
    ),
    entry(
        -122,
        "RequestTimeout",
        "The Java client's request timeout passed before the reply arrived.",
        "The server is slow or unreachable, or the client's property zookeeper.request.timeout is \
         too low.",
        "Check the ensemble with `oxkeeper status`. A write may or may not have been applied, so \
         read the znode before you repeat it.",
    ),
    entry(
        -123,
        "ReconfigDisabled",
        "Dynamic reconfiguration is disabled.",
        "The servers run with `reconfigEnabled=false`, which is the default.",
        "Set `reconfigEnabled=true` in the zoo.cfg of all members, and restart them one at a \
         time.",
    ),
    entry(
        -124,
        "SessionClosedRequireSaslAuth",
        "The server closed the session, because it requires authentication.",
        "The server runs with `enforce.auth.enabled=true` or `sessionRequireClientSASLAuth=true`, \
         and the client has not authenticated.",
        "Configure the client to authenticate with SASL, or with a scheme in \
         `enforce.auth.schemes`. See \"SASL for clients\" in the manual.",
    ),
    entry(
        -125,
        "QuotaExceeded",
        "The write would exceed a hard quota.",
        "A subtree has reached its limit of znodes or bytes, and the server runs with \
         `enforceQuota=true`.",
        "Show the limit and the usage with `oxkeeper shell listquota PATH`. Delete znodes, or \
         raise the quota.",
    ),
    entry(
        -127,
        "ThrottledOp",
        "The server is overloaded, and rejected the request without applying it.",
        "The request waited longer than `throttled_op_wait_time`, or the leader's queue of \
         waiting writes is full.",
        "Repeat the request after a pause. If it happens often, look for the source of the load \
         with `oxkeeper top`.",
    ),
];

/// The exit codes of a server.
pub const EXITS: &[Entry] = &[
    entry(0, "EXECUTION_FINISHED", "The server exited normally.", "", ""),
    entry(
        1,
        "UNEXPECTED_ERROR",
        "The server failed for a reason that has no code of its own.",
        "The client port or the metrics port is in use, the id in myid is not in the list of \
         members, a transaction log or snapshot is damaged, or the transaction log could not be \
         written, for example because the disk is full.",
        "Read the last lines of the server's log, and run `oxkeeper check zoo.cfg`. `oxkeeper \
         purge` frees space on a full disk. To check the data files, run `oxkeeper log \
         verify LOGDIR` and `oxkeeper snapshot verify DATADIR`.",
    ),
    entry(
        2,
        "INVALID_INVOCATION",
        "The configuration or the command line is invalid.",
        "A required setting such as `dataDir` is missing, a value is invalid, the file myid is \
         missing, or a key store or JAAS file cannot be used.",
        "Read the last lines of the server's log, or run `oxkeeper check zoo.cfg`.",
    ),
    entry(
        3,
        "UNABLE_TO_ACCESS_DATADIR",
        "The data directory cannot be used.",
        "The directory belongs to another user, is read-only, is on a volume that is not mounted, \
         or is in use by another server.",
        "Run `oxkeeper check zoo.cfg` as the user that runs the server.",
    ),
    entry(
        4,
        "ERROR_STARTING_ADMIN_SERVER",
        "The AdminServer's port cannot be opened.",
        "Another process listens on that port, which is 8080 by default.",
        "Choose another port with `admin.serverPort`, or set `admin.enableServer=false`.",
    ),
    entry(
        10,
        "TXNLOG_ERROR_TAKING_SNAPSHOT",
        "A snapshot could not be written.",
        "The disk is full or has failed.",
        "Free some space: `oxkeeper purge LOGDIR DATADIR -n 3` removes old snapshots and logs, \
         and `oxkeeper snapshot big DATADIR --log-dir LOGDIR` shows the largest znodes and \
         subtrees. Then start the server again.",
    ),
    entry(
        12,
        "UNMATCHED_TXN_COMMIT",
        "A follower received a commit that does not match its next proposal.",
        "Only Apache ZooKeeper exits with this code. Oxkeeper does not use it.",
        "Start the server again. It synchronizes with the leader.",
    ),
    entry(
        13,
        "QUORUM_PACKET_ERROR",
        "The server could not truncate its log as the leader requested.",
        "Transaction logs or snapshots of this member are missing or damaged.",
        "Check with `oxkeeper status` that the other members are serving. Then rename this \
         member's version-2 directories and start it, so that it copies the data from the leader. \
         See \"Replacing a member's data\" in the manual.",
    ),
    entry(
        14,
        "UNABLE_TO_BIND_QUORUM_PORT",
        "The election port cannot be opened.",
        "The port is in use, or the server's own host name does not resolve to an address of this \
         machine.",
        "Check this server's server.N line in zoo.cfg. In Kubernetes, the DNS name of a new pod \
         may resolve only after a delay.",
    ),
    entry(
        129,
        "SIGHUP",
        "The server was stopped by SIGHUP.",
        "The terminal that it was started from was closed.",
        "Run the server with systemd, or in the background with `zkServer.sh start`.",
    ),
    entry(130, "SIGINT", "The server was stopped by SIGINT (Ctrl-C).", "", ""),
    entry(
        137,
        "SIGKILL",
        "The server was killed by SIGKILL.",
        "The machine or container ran out of memory, or the server did not stop in time after \
         SIGTERM.",
        "Look for OOMKilled in the pod's status, or for \"Out of memory\" in the kernel log. A \
         server keeps all znodes in memory. See \"Sizing\" in the manual.",
    ),
    entry(143, "SIGTERM", "The server was stopped by SIGTERM. This is a normal shutdown.", "", ""),
];
