//! The members of an ensemble and the connections between them.

section! {
    MEMBERS "Ensemble members"
        "Every server needs the same `server.N`, `group.N` and `weight.N` lines. To change them \
         in a running ensemble, see [Membership changes](membership.md).";

    "server.N" File Word "" "" Used
        "Declares the member whose `myid` file contains N, a number from 1 to 255. The syntax is \
         `HOST:QUORUM_PORT:ELECTION_PORT[:ROLE][;[ADDRESS:]CLIENT_PORT]`, as in \
         `server.1=zk1:2888:3888;2181`. ROLE is `participant`, the default, or `observer`. Write \
         an IPv6 address in brackets. As in Apache ZooKeeper 3.10, a second `;[ADDRESS:]PORT` \
         names the TLS client port. Without any such line, the server runs standalone.";
    "group.N" File Word "" "" Used
        "Puts participants into group N of a hierarchical quorum. The syntax is `ID[:ID...]`, as \
         in `group.1=1:2:3`. Every participant must then be in exactly one group. A quorum needs \
         more than half of the weight in more than half of the groups. Groups with a total weight \
         of 0 do not count.";
    "weight.N" File Number "1" "" Used
        "Sets the voting weight of server N within its group, as in `weight.1=2`. The vote of a \
         server with weight 0 does not count. It needs `group.N` lines.";
    "peerType" File Word "participant" "" Used
        "States whether this server is a `participant`, which votes, or an `observer`, which does \
         not. The role in the server's `server.N` line decides, and the server only warns if this \
         setting disagrees with it.";
    "standaloneEnabled" File Switch "true" "" Used
        "If true, a configuration with a single participant runs as a standalone server. If \
         false, it runs as an ensemble of one, to which a reconfiguration can add members.";
    "reconfigEnabled" File Switch "false" "" Used
        "If true, the members can be changed while the ensemble is running, with `oxkeeper \
         members` or the `reconfig` request. Use the same value on all servers. The server must \
         be able to write to the directory of `zoo.cfg`.";
    "dynamicConfigFile" File Path "" "" Used
        "Names the file that holds the `server.N`, `group.N` and `weight.N` lines in place of \
         `zoo.cfg`. After a reconfiguration, the server writes a new file and updates this \
         setting.";
    "version" File Word "" "" Used
        "Records the version of the member list as a hexadecimal number. Servers write it, so do \
         not set it yourself.";
    "multiAddress.enabled" File Switch "false" "" Used
        "If true, a `server.N` line can list several addresses, as in \
         `server.1=a:2888:3888|b:2888:3888`. Use the same value on all servers. The flag \
         `-Dzookeeper.multiAddress.enabled` also works, and Apache ZooKeeper needs that flag.";
}

section! {
    QUORUM "Elections and replication"
        "An ensemble needs `initLimit` and `syncLimit`. The other defaults rarely need to change.";

    "initLimit" File Number "" "ticks" Used
        "Sets how many ticks a follower or observer may take to connect to the leader and \
         synchronize with it. An ensemble requires this setting, and 10 is usual. An Oxkeeper \
         leader extends it while the transfer of the data makes progress. Under an Apache \
         ZooKeeper leader, it must cover the whole transfer.";
    "syncLimit" File Number "" "ticks" Used
        "Sets after how many ticks of silence the leader and a follower or observer disconnect. \
         An ensemble requires this setting, and 5 is usual.";
    "oxkeeper.leaderTimeout" Process Number "1000" "ms" Used
        "Sets the time without a heartbeat before the followers elect a new leader, in milliseconds \
         or with a unit, as in `5s`. The leader's value applies, and the minimum is 100 ms. With 0 \
         on any member, or with an Apache ZooKeeper member, only `syncLimit` applies.";
    "oxkeeper.electionHoldTime" Process Number "2000" "ms" Used
        "Sets how long a member keeps its clients connected after its leader has crashed. No \
         client is kept for more than a third of its session timeout. With 0, the member \
         disconnects its clients at once, as Apache ZooKeeper does. The value may have a unit, as \
         in `2s`.";
    "oxkeeper.testingonly.lastZxidCounter" Process Number "0" "" Used
        "For tests only. A leader begins a new epoch after this many transactions, as it otherwise \
         does at the end of the 32-bit zxid counter. With 0, the whole counter is used.";
    "connectToLearnerMasterLimit" File Number "0" "ticks" Used
        "Sets how many ticks a follower or observer may take to open its connection to the leader \
         or to an observer master. With 0, `initLimit` applies.";
    "leaderServes" Property Word "yes" "" Used
        "With `yes`, the leader also serves clients. With `no`, it refuses client sessions and \
         only coordinates the ensemble. Any other value counts as `yes`.";
    "quorumListenOnAllIPs" File Switch "false" "" Used
        "If true, the quorum and election ports listen on all addresses, instead of only the one \
         in the server's own `server.N` line. Use it when that address is not local, as behind \
         NAT.";
    "commitLogCount" Property Number "500" "transactions" Used
        "Sets how many recent transactions the server keeps in memory, from which a follower that \
         is slightly behind can catch up without a snapshot. The minimum is 500.";
    "snapshotSizeFactor" Property Number "0.33" "" Used
        "Lets a follower catch up from the leader's transaction log if the missing transactions \
         are smaller than this fraction of a snapshot, or take up to 16 MiB of one log file. \
         Otherwise it gets a snapshot. The maximum is 1. With a negative value, the log on disk \
         is never used for this.";
    "forceSnapshotSync" Property Switch "false" "" Used
        "If true, the leader always synchronizes followers and observers with a full snapshot.";
    "electionAlg" File Number "3" "" Used
        "Selects the leader election algorithm. The only valid value is 3, fast leader election.";
    "cnxTimeout" Property Number "5000" "ms" Used
        "Sets how many milliseconds one attempt to connect to another member's election port may \
         take.";
    "quorumCnxnTimeoutMs" Property Number "-1" "ms" Used
        "Sets how many milliseconds the handshake on a new election connection may take. With -1, \
         the limit is `syncLimit` times `tickTime`.";
    "electionPortBindRetry" Property Number "3" "attempts" Used
        "Sets how many times the server tries to bind its election port before it exits. With 0, \
         it tries forever, which helps when its own host name resolves late.";
    "tcpKeepAlive" Property Switch "false" "" Used
        "If true, the server turns on TCP keepalive for election connections.";
}

section! {
    OBSERVERS "Observers"
        "See [Observers](membership.md#observers) for the set-up.";

    "syncEnabled" File Switch "true" "" Used
        "If true, an observer writes a transaction log and snapshots. If false, it keeps its data \
         only in memory and fetches all of it at each start. Participants ignore this setting.";
    "observer.syncEnabled" Property Switch "" "" Used
        "Overrides `syncEnabled`, which says whether an observer writes a transaction log and \
         snapshots. By default `syncEnabled` applies.";
    "observerMasterPort" File Port "0" "" Used
        "Sets the port on which followers serve observers, which takes that load off the leader. \
         An observer with this setting connects to a follower. Use the same port on all servers. \
         With 0, observers connect to the leader.";
    "observerMaster.sizeLimit" Property Number "33554432" "bytes" Used
        "Lets a follower queue at least this many bytes for one observer on `observerMasterPort`. \
         It never lowers the limit that follows from the server's memory. In Apache ZooKeeper, it \
         sizes the follower's cache of recent transactions.";
    "observer.reconnectDelayMs" Property Number "0" "ms" Used
        "Makes an observer wait for a random time of up to this many milliseconds before it \
         reconnects, so that the observers do not all reconnect at once.";
    "observer.election.DelayMs" Property Number "200" "ms" Used
        "Makes an observer that has lost its connection wait for a random time of up to this many \
         milliseconds before it looks for a leader.";
}
