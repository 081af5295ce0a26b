//! Settings that the server recognizes and does not act on.

section! {
    UNSUPPORTED "Settings that are not supported"
        "The server starts with these settings, logs a warning, and does not do what they ask \
         for.";

    "oraclePath" File Path "" "" Missing
        "Apache ZooKeeper uses it to name a file that lets one of two servers lead alone. \
         Oxkeeper always needs a quorum, so use three servers to tolerate a failure.";
    "enableEagerACLCheck" Property Switch "false" "" Missing
        "Apache ZooKeeper uses it to check the ACL of a write before forwarding the write to the \
         leader. In Oxkeeper only the leader checks it.";
    "connection_throttle_*" Property Number "" "" Missing
        "Apache ZooKeeper has further connection throttle settings, such as \
         `connection_throttle_freeze_time`, that drop connections at random. Oxkeeper has only \
         the token bucket of `connection_throttle_tokens`.";
    "request_throttle_drop_stale" Property Switch "true" "" Missing
        "Apache ZooKeeper uses it to drop stale requests while it throttles. Oxkeeper does not \
         drop them; `throttled_op_wait_time` can fail requests that have waited too long.";
    "request_stale_latency_check" Property Switch "false" "" Missing
        "Apache ZooKeeper uses it to count a request as stale once it is older than its session \
         timeout. Oxkeeper does not make this check.";
    "request_stale_connection_check" Property Switch "true" "" Missing
        "Apache ZooKeeper uses it to count a request as stale once its connection has closed. \
         Oxkeeper does not make this check.";
    "leader.maxTimeToWaitForEpoch" Property Number "-1" "ms" Missing
        "Apache ZooKeeper uses it to shorten a new leader's wait for a quorum to accept its \
         epoch. In Oxkeeper, `initLimit` limits that wait.";
    "leader.maxConcurrentSnapSyncs" Property Number "10" "followers" Missing
        "Apache ZooKeeper uses it to limit how many followers receive a snapshot at the same \
         time. Oxkeeper has no such limit.";
    "leader.maxConcurrentDiffSyncs" Property Number "100" "followers" Missing
        "Apache ZooKeeper uses it to limit how many followers receive missed transactions at the \
         same time. Oxkeeper has no such limit.";
    "leaderConnectDelayDuringRetryMs" Property Number "100" "ms" Missing
        "Apache ZooKeeper uses it to set the pause between attempts to connect to the leader. In \
         Oxkeeper that pause cannot be configured.";
    "fastleader.*" Property Number "" "ms" Missing
        "Apache ZooKeeper uses `fastleader.minNotificationInterval` and \
         `fastleader.maxNotificationInterval` to set the pauses between election messages. In \
         Oxkeeper these pauses cannot be configured.";
    "kerberos.canonicalizeHostNames" Property Switch "false" "" Missing
        "Apache ZooKeeper uses it to look up the canonical host names of members for their \
         Kerberos principals. Oxkeeper uses the hosts as they are written, so put the host names \
         of the principals into the `server.N` lines.";
    "requireKerberosConfig" Property Switch "false" "" Missing
        "Apache ZooKeeper uses it to fail when there is no Kerberos configuration. Oxkeeper does \
         not make this check.";
    "metricsProvider.*" File Word "" "" Missing
        "Oxkeeper ignores the settings of the metrics provider that `oxkeeper config keys` does \
         not list.";
}

section! {
    NO_EFFECT "Settings without effect"
        "These settings tune parts of Apache ZooKeeper that Oxkeeper does not have. They can stay \
         in `zoo.cfg`, and the server mentions each at the level INFO. \
         [Performance](performance.md) has the measured speed and memory use.";

    "serverCnxnFactory" Property Class "" "" Idle
        "Apache ZooKeeper uses it to choose between NIO and Netty. Oxkeeper has one network \
         layer, which serves both TLS and plaintext.";
    "sslQuorumReloadCertFiles" File Switch "false" "" Idle
        "Apache ZooKeeper uses it to reload the key store and trust store for other servers. \
         Oxkeeper always reloads them when they change.";
    "client.certReload" Property Switch "false" "" Idle
        "Apache ZooKeeper uses it to reload the key store and trust store for clients. Oxkeeper \
         always reloads them when they change.";
    "jvm.pause.*" File Word "" "" Idle
        "Apache ZooKeeper uses these keys to monitor garbage collection pauses. Oxkeeper does not \
         run on a JVM and has no garbage collector.";
    "jmx.*" Property Word "" "" Idle
        "Apache ZooKeeper uses these keys to configure JMX. Oxkeeper has no JMX; use `mntr`, the \
         AdminServer or Prometheus instead.";
    "log.*" Property Word "" "" Idle
        "Apache ZooKeeper's start scripts pass `log.dir` and `log.file` to its logging library. \
         The Oxkeeper server logs to standard output.";
    "pathStats.*" Property Word "" "" Idle
        "Apache ZooKeeper uses these keys to log the most requested paths. In Oxkeeper, `oxkeeper \
         top` shows them.";
    "messageTracker.*" Property Word "" "" Idle
        "Apache ZooKeeper uses these keys to log the last messages between servers. Oxkeeper \
         keeps no such history of messages.";
    "flushDelay" Property Number "0" "ms" Idle
        "Apache ZooKeeper uses it to delay an fsync so that more writes share it. Oxkeeper puts \
         all writes that arrive during one fsync into the next.";
    "maxWriteQueuePollTime" Property Number "0" "ms" Idle
        "Apache ZooKeeper uses it to wait for more writes before an fsync. Oxkeeper puts all \
         writes that arrive during one fsync into the next.";
    "maxBatchSize" Property Number "1000" "transactions" Idle
        "Apache ZooKeeper uses it to limit the transactions in one fsync. Oxkeeper puts all \
         writes that arrive during one fsync into the next.";
    "maxResponseCacheSize" Property Number "400" "responses" Idle
        "Apache ZooKeeper uses it to size its cache of getData responses. Oxkeeper has no \
         response cache.";
    "maxGetChildrenResponseCacheSize" Property Number "400" "responses" Idle
        "Apache ZooKeeper uses it to size its cache of getChildren responses. Oxkeeper has no \
         response cache.";
    "nio.numSelectorThreads" Property Number "" "threads" Idle
        "Apache ZooKeeper uses it to set the number of NIO selector threads. Oxkeeper has no such \
         thread pool.";
    "nio.numWorkerThreads" Property Number "" "threads" Idle
        "Apache ZooKeeper uses it to set the number of NIO worker threads. Oxkeeper has no such \
         thread pool.";
    "nio.shutdownTimeout" Property Number "5000" "ms" Idle
        "Apache ZooKeeper uses it to limit the wait for its NIO worker threads at shutdown. \
         Oxkeeper has no such thread pool.";
    "nio.directBufferBytes" Property Number "65536" "bytes" Idle
        "Apache ZooKeeper uses it to size its socket write buffers. Oxkeeper sizes buffers as \
         needed.";
    "intBufferStartingSizeBytes" Property Number "1024" "bytes" Idle
        "Apache ZooKeeper uses it to set the initial size of serialization buffers. Oxkeeper \
         sizes buffers as needed.";
    "netty.*" Property Word "" "" Idle
        "Apache ZooKeeper uses these keys to tune Netty. Oxkeeper does not use Netty.";
    "commitProcessor.*" Property Number "" "" Idle
        "Apache ZooKeeper uses these keys to tune the threads and batches of its commit \
         processor. Oxkeeper has no commit processor.";
    "forward_learner_requests_to_commit_processor_disabled" Property Switch "false" "" Idle
        "Apache ZooKeeper uses it to let the requests of observers bypass the commit processor of \
         a follower. Oxkeeper has no commit processor.";
    "follower.skipLearnerRequestToNextProcessor" Property Switch "false" "" Idle
        "Apache ZooKeeper uses it to let the requests of observers bypass the commit processor of \
         a follower. Oxkeeper has no commit processor.";
    "request_throttle_stall_time" Property Number "100" "ms" Idle
        "Apache ZooKeeper uses it to set how long a throttled request sleeps before the next \
         check. Oxkeeper resumes a throttled client as soon as there is capacity.";
    "request_throttler.shutdownTimeout" Property Number "10000" "ms" Idle
        "Apache ZooKeeper uses it to limit the wait for its throttler thread at shutdown. \
         Oxkeeper has no such thread.";
    "quorum.cnxn.threads.size" File Number "20" "threads" Idle
        "Apache ZooKeeper uses it to size the thread pool that opens election connections. \
         Oxkeeper has no such thread pool.";
    "multiAddress.reachabilityCheckEnabled" File Switch "true" "" Idle
        "Apache ZooKeeper uses it to probe the addresses of a member before it connects. Oxkeeper \
         tries all addresses in parallel and uses the first that answers.";
    "multiAddress.reachabilityCheckTimeoutMs" File Number "1000" "ms" Idle
        "Apache ZooKeeper uses it to limit the probe of a member's address. Oxkeeper tries all \
         addresses in parallel and uses the first that answers.";
    "leader.closeSocketAsync" Property Switch "false" "" Idle
        "Apache ZooKeeper uses it to make the leader close sockets in the background. Oxkeeper \
         never blocks on closing a socket.";
    "learner.closeSocketAsync" Property Switch "false" "" Idle
        "Apache ZooKeeper uses it to make followers and observers close sockets in the \
         background. Oxkeeper never blocks on closing a socket.";
    "learner.asyncSending" Property Switch "false" "" Idle
        "Apache ZooKeeper uses it to make followers and observers send packets in the background. \
         Oxkeeper always does so.";
    "leader.nodelay" Process Switch "true" "" Idle
        "Apache ZooKeeper uses it to set `TCP_NODELAY` on the leader's connections to other \
         servers. Oxkeeper always sets that option.";
    "follower.nodelay" Process Switch "true" "" Idle
        "Apache ZooKeeper uses it to set `TCP_NODELAY` on a follower's connection to the leader. \
         Oxkeeper always sets that option.";
    "leader.ackLoggingFrequency" Property Number "1000" "" Idle
        "Apache ZooKeeper uses it to set how often the metric `ack_latency` is sampled. Oxkeeper \
         times one proposal at a time, and then the next.";
    "watchManagerName" Property Class "" "" Idle
        "Apache ZooKeeper uses it to choose an implementation of its watch table. Oxkeeper has \
         only one.";
    "watcherCleanThreshold" Property Number "1000" "watches" Idle
        "Apache ZooKeeper uses it to set how many closed connections trigger a cleanup of their \
         watches. Oxkeeper removes watches when their connection closes.";
    "watcherCleanIntervalInSeconds" Property Number "600" "s" Idle
        "Apache ZooKeeper uses it to set how often the watches of closed connections are cleaned \
         up. Oxkeeper removes watches when their connection closes.";
    "watcherCleanThreadsNum" Property Number "2" "threads" Idle
        "Apache ZooKeeper uses it to set how many threads clean up the watches of closed \
         connections. Oxkeeper removes watches when their connection closes.";
    "maxInProcessingDeadWatchers" Property Number "-1" "watches" Idle
        "Apache ZooKeeper uses it to limit the backlog of closed connections whose watches await \
         cleanup. Oxkeeper removes watches when their connection closes.";
    "bitHashCacheSize" Property Number "10" "" Idle
        "Apache ZooKeeper uses it to size a cache in its optimized watch table. Oxkeeper has no \
         such cache.";
    "admin.httpVersion" Property Number "11" "" Idle
        "Apache ZooKeeper uses it to select the HTTP version of the AdminServer. Oxkeeper always \
         accepts HTTP 1.0 and 1.1.";
    "metricsProvider.numWorkerThreads" File Number "1" "threads" Idle
        "Apache ZooKeeper uses it to size the thread pool that updates Prometheus summaries. \
         Oxkeeper has no such pool, and collects metrics at each scrape.";
    "metricsProvider.maxQueueSize" File Number "1000000" "" Idle
        "Apache ZooKeeper uses it to limit the queue of updates to Prometheus summaries. Oxkeeper \
         has no such queue, and collects metrics at each scrape.";
    "metricsProvider.workerShutdownTimeoutMs" File Number "1000" "ms" Idle
        "Apache ZooKeeper uses it to limit the wait for its metrics threads at shutdown. Oxkeeper \
         has no such threads.";
    "kerberos.minReLoginTimeMs" Property Number "60000" "ms" Idle
        "Apache ZooKeeper uses it to set the minimum time between Kerberos logins. Oxkeeper gets \
         tickets from the keytab when it needs them.";
    "kerberos.shutdownTimeoutMs" Property Number "" "ms" Idle
        "Apache ZooKeeper uses it to limit the wait for its thread that renews tickets at \
         shutdown. Oxkeeper has no such thread.";
    "kinit" Property Path "" "" Idle
        "Apache ZooKeeper uses it to name the `kinit` program that renews tickets. Oxkeeper gets \
         tickets from the keytab when it needs them.";
}

section! {
    OTHERS "Keys that are not server settings"
        "Properties of the Java client often reach a server through a shared `JVMFLAGS`. Two \
         further keys appear in guides, although no release of Apache ZooKeeper reads them.";

    "client.secure" Property Switch "" "" OfClients
        "If true, a Java client or `zkCli.sh` connects with TLS. To accept TLS on a server, set \
         `secureClientPort`.";
    "clientCnxnSocket" Property Class "" "" OfClients
        "Selects the network layer of a Java client, which must be Netty for TLS.";
    "disableAutoWatchReset" Property Switch "" "" OfClients
        "If true, a Java client does not set its watches again after it reconnects.";
    "hostProvider.dnsSrvRefreshIntervalSeconds" Property Number "" "s" OfClients
        "Sets how often a Java client looks up a connect string with `dns-srv://` again.";
    "shuffleDnsResponse" Property Switch "" "" OfClients
        "If true, a Java client picks a random one of the addresses of a host name.";
    "request.timeout" Property Number "" "ms" OfClients
        "Sets how many milliseconds a Java client waits for the response to a request.";
    "sasl.client*" Property Word "" "" OfClients
        "These keys configure SASL in a Java client. `sasl.client=false` turns it off, \
         `sasl.clientconfig` names the JAAS section, and `sasl.client.username` is the first part \
         of the server's Kerberos principal.";
    "server.principal" Property Word "" "" OfClients
        "Names the Kerberos principal that a Java client expects the server to have.";
    "server.realm" Property Word "" "" OfClients
        "Names the Kerberos realm of the server's principal for a Java client.";
    "requireClientAuthScheme" Property Word "" "" OfGuides
        "This key does not require clients to authenticate. To require that, set \
         `enforce.auth.enabled` and `enforce.auth.schemes`, or `sessionRequireClientSASLAuth`.";
    "jaasLoginRenew" Property Number "" "ms" OfGuides
        "Kerberos tickets are renewed without this key, so you can remove it.";
}
