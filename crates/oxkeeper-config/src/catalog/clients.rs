//! Client ports, sessions, limits and optional features.

section! {
    PORTS "Client ports and sessions"
        "A server needs at least one client port, either here or in its `server.N` line.";

    "clientPort" File Port "" "" Used
        "Sets the port for plaintext client connections, usually 2181. The server's own \
         `server.N` line can name the port instead. Without either, the server has no plaintext \
         client port.";
    "clientPortAddress" File Host "0.0.0.0" "" Used
        "Sets the host name or address on which `clientPort` listens. By default the port listens \
         on all addresses.";
    "secureClientPort" File Port "" "" Used
        "Sets the port for TLS client connections, usually 2281. It needs \
         `ssl.keyStore.location`. Unlike Apache ZooKeeper, Oxkeeper does not need \
         `serverCnxnFactory` for TLS.";
    "secureClientPortAddress" File Host "0.0.0.0" "" Used
        "Sets the host name or address on which `secureClientPort` listens. By default the port \
         listens on all addresses.";
    "java.net.preferIPv4Stack" Process Switch "false" "" Used
        "If true, all ports of the server listen on IPv4 only. A port whose configured host has \
         only IPv6 addresses is opened there with a warning, whereas Apache ZooKeeper fails.";
    "client.portUnification" Property Switch "false" "" Used
        "If true, `clientPort` accepts both TLS and plaintext connections. It needs \
         `ssl.keyStore.location`.";
    "clientPortListenBacklog" File Number "-1" "connections" Used
        "Sets how many connections may wait to be accepted on a client port. With -1, Oxkeeper \
         asks for 16384, whereas Apache ZooKeeper asks for 50. Linux caps the number at \
         `net.core.somaxconn`.";
    "clientTcpKeepAlive" Property Switch "false" "" Used
        "If true, the server turns on TCP keepalive for client connections.";
    "tickTime" File Number "3000" "ms" Used
        "Sets the length of a tick in milliseconds. `initLimit`, `syncLimit` and the default \
         session timeouts are counted in ticks. Most installations use 2000.";
    "minSessionTimeout" File Number "-1" "ms" Used
        "Sets the shortest session timeout, in milliseconds, that the server grants. A client \
         that asks for less gets this value. With -1, it is 2 times `tickTime`.";
    "maxSessionTimeout" File Number "-1" "ms" Used
        "Sets the longest session timeout, in milliseconds, that the server grants. A client that \
         asks for more gets this value. With -1, it is 20 times `tickTime`.";
    "nio.sessionlessCnxnTimeout" Property Number "10000" "ms" Used
        "Closes a client connection that has no session after it has been idle for this many \
         milliseconds.";
    "localSessionsEnabled" File Switch "false" "" Used
        "If true, new sessions are local: only the server that a client is connected to knows its \
         session, and opening or closing one causes no write. A local session cannot move to \
         another server or own ephemeral znodes.";
    "localSessionsUpgradingEnabled" File Switch "false" "" Used
        "If true, a local session becomes a global one when it creates its first ephemeral znode. \
         If false, that request fails. It matters only with `localSessionsEnabled`.";
}

section! {
    LIMITS "Limits and throttling"
        "These limits apply to each server separately.";

    "maxClientCnxns" File Number "60" "connections" Used
        "Limits the number of concurrent connections from one IP address. The server closes \
         further connections. With 0, there is no limit.";
    "maxCnxns" Property Number "0" "connections" Used
        "Limits the total number of concurrent client connections. The server closes further \
         connections. With 0, there is no limit.";
    "jute.maxbuffer" Process Number {max_buffer} "bytes" Used
        "Limits the size of a request in bytes, and with it the data of a znode. Members may have \
         different values, but a write must also fit into the leader's limit for a transaction. \
         Use at least this value on clients that read large znodes.";
    "jute.maxbuffer.extrasize" Property Number "" "bytes" Used
        "Sets how many bytes longer than `jute.maxbuffer` a transaction may be. A write that \
         needs more fails with BadArguments. The default is the value of `jute.maxbuffer`, and \
         the minimum is 1024. Use the same value on all servers.";
    "globalOutstandingLimit" Property Number {global_outstanding} "requests" Used
        "Limits the number of requests in progress on this server. Above the limit, the server \
         stops reading from connections that already have a request pending. Unlike Apache \
         ZooKeeper, Oxkeeper does not divide the limit among the followers.";
    "largeRequestThreshold" Property Number {large_threshold} "bytes" Used
        "Counts a write as large if it is longer than this many bytes. `largeRequestMaxBytes` \
         limits such writes. With -1, no request counts as large.";
    "largeRequestMaxBytes" Property Number {large_max_bytes} "bytes" Used
        "Limits the total size, in bytes, of the requests in progress that are longer than \
         `largeRequestThreshold`. The server closes a connection whose request would exceed the \
         limit.";
    "multiRead.maxOps" Property Number {multi_read.max_ops} "reads" Used
        "Limits the number of reads in one multiRead request. A request with more fails with \
         BadArguments. With 0 or less, there is no limit. The default does not apply to \
         connections that use ClickHouse Keeper's extensions. Apache ZooKeeper has this limit from \
         3.9.7 on.";
    "multiRead.maxResponseBytes" Property Number {multi_read.max_response_bytes} "bytes" Used
        "Limits the bytes of data and child names that one multiRead request returns. A request \
         that would return more fails with BadArguments. With 0 or less, there is no limit. It \
         also limits ClickHouse Keeper's recursive list and list with data. For ClickHouse, the \
         default is 1 GiB. Apache ZooKeeper has this limit from 3.9.7 on.";
    "oxkeeper.keeperExtensions" Process Switch "true" "" Used
        "Offers ClickHouse Keeper's additional operations and 64-bit xids to clients that ask for \
         them. Other clients are not affected. Use the same value on all members.";
    "oxkeeper.keeperRemoveRecursive" Process Switch "false" "" Used
        "Advertises the recursive removal to ClickHouse, which otherwise deletes in batches. A \
         removal must fit into one transaction, so with this setting, dropping a large S3Queue \
         table leaves its znodes behind.";
    "oxkeeper.networkThreads" Process Number "" "threads" Used
        "Sets the number of threads that serve clients and the other members. The default is one \
         less than the number of processors, from 1 to 4. More threads help only if reads or TLS \
         keep all of them busy. Apache ZooKeeper does not have this setting.";
    "oxkeeper.availabilityZone" Process Word "" "" Used
        "Names the availability zone of this server. ClickHouse reads it from \
         `/keeper/availability_zone`, and can prefer the servers in its own zone.";
    "request_throttle_max_requests" Property Number {throttle_max_requests} "requests" Used
        "Throttles clients while this many requests are in progress on the server: a connection \
         that already has a request pending must wait. With 0, there is no throttling.";
    "throttled_op_wait_time" Property Number {throttled_op_wait_ms} "ms" Used
        "Fails a request with ThrottledOp if `request_throttle_max_requests` has held it back for \
         longer than this many milliseconds. With 0, requests wait without a limit.";
    "connection_throttle_tokens" Property Number {connection_tokens} "tokens" Used
        "Sets the size of the token bucket that limits the rate of new and resumed sessions. Each \
         takes a token, and the server closes a connection that finds none. With 0, there is no \
         limit.";
    "connection_throttle_fill_time" Property Number {connection_fill_ms} "ms" Used
        "Sets the number of milliseconds between two refills of the bucket of \
         `connection_throttle_tokens`.";
    "connection_throttle_fill_count" Property Number {connection_fill_count} "tokens" Used
        "Sets how many tokens each refill adds to the bucket of `connection_throttle_tokens`.";
    "connection_throttle_weight_enabled" Property Switch {switch connection_weights} "" Used
        "If true, a session takes `connection_throttle_global_session_weight` or \
         `connection_throttle_renew_session_weight` tokens from the connection throttle instead \
         of one.";
    "connection_throttle_global_session_weight"
        Property Number {connection_weight_new} "tokens" Used
        "Sets how many tokens a new session takes if `connection_throttle_weight_enabled` is \
         true.";
    "connection_throttle_renew_session_weight"
        Property Number {connection_weight_renewed} "tokens" Used
        "Sets how many tokens a client takes to resume its session if \
         `connection_throttle_weight_enabled` is true.";
}

section! {
    FEATURES "Znode types, quotas and read-only mode"
        "Use the same values on all servers.";

    "extendedTypesEnabled" Property Switch "false" "" Used
        "If true, clients can create znodes with a time to live (TTL). Server ids must then be at \
         most 254.";
    "emulate353TTLNodes" Property Switch "false" "" Used
        "If true, TTL znodes are stored in the format of Apache ZooKeeper 3.5.3. Use it, together \
         with `extendedTypesEnabled`, only for data that this release has written.";
    "znode.container.checkIntervalMs" Process Number "60000" "ms" Used
        "Sets the number of milliseconds between two searches for empty container znodes and \
         expired TTL znodes, which the leader then deletes.";
    "znode.container.maxPerMinute" Process Number "10000" "znodes" Used
        "Limits how many empty container znodes and expired TTL znodes are deleted in one minute.";
    "znode.container.maxNeverUsedIntervalMs" Process Number "0" "ms" Used
        "Deletes a container znode that has never had a child once it is this many milliseconds \
         old. With 0, such a container stays. With `oxkeeper.compat=3.10`, the default is 300000.";
    "enforceQuota" Property Switch "false" "" Used
        "If true, a write that would exceed a hard quota fails with QuotaExceeded, and one that \
         exceeds a soft quota is logged. If false, quotas have no effect. `oxkeeper reload` applies \
         a change.";
    "oxkeeper.rateLimits" Process Word "" "" Used
        "Delays the clients of an address or identity above a number of requests or bytes per \
         second, as in `10.0.0.7=100;digest:app=500,1MiB`. `oxkeeper reload` applies a change. \
         Apache ZooKeeper does not have this setting.";
    "oxkeeper.guard" Process Word "enforce" "" Used
        "With `enforce`, the server refuses growth shortly before its memory or its disk is full. \
         With `warn`, it only reports what it would refuse, and with `off` it does neither. \
         `oxkeeper reload` applies a change. Apache ZooKeeper does not have this setting.";
    "oxkeeper.memoryLimit" Process Word "" "" Used
        "The most memory that the server should use, such as `2GiB`. The guard and the buffers \
         treat it like the limit of a container. Set it on a shared host, in place of `-Xmx`. \
         Apache ZooKeeper does not have this setting.";
    "readonlymode.enabled" Process Switch "false" "" Used
        "If true, a member without a quorum keeps serving reads to clients that allow read-only \
         mode. The data may be stale.";
    "oxkeeper.compat" Process Word "3.9.5" "" Used
        "Names the Apache ZooKeeper release whose defaults and version number the server takes: \
         `3.8`, `3.9.5`, `3.9.6`, `3.9.7` or `3.10`. Security fixes apply with every value. \
         Apache ZooKeeper does not have this setting.";
}
