//! Answers as Apache ZooKeeper 3.9.5 and Oxkeeper gave them.

use super::*;

fn json(text: &str) -> Answer {
    serde_json::from_str::<Value>(text).unwrap().as_object().unwrap().clone()
}

#[test]
fn srvr_tells_what_a_server_is() {
    let summary = Summary::read(
        "Zookeeper version: 3.9.5-293c895a8d966a3ecb92872be4a1daf87d725da2, built on 2026-02-11 20:18 UTC\n\
         Latency min/avg/max: 0/4.3091/32\nReceived: 58\nSent: 58\nConnections: 2\nOutstanding: 0\n\
         Zxid: 0x10000001b\nMode: leader\nNode count: 9\nProposal sizes last/min/max: 62/48/107\n",
    );
    let expected = Summary {
        mode: Some(Mode::Leader),
        zxid: Some(Zxid::new(1, 27)),
        version: Some("3.9.5".to_owned()),
        clients: Some(1),
        outstanding: Some(0),
        sent: Some(58),
        znodes: Some(9),
    };
    assert_eq!(summary, expected);
    let server_stats = json(
        r#"{"version":"3.9.5-293c895a8d966a3ecb92872be4a1daf87d725da2, built on 2026","read_only":false,
            "server_stats":{"server_state":"leader","outstanding_requests":0,"last_processed_zxid":4294967323,
            "packets_sent":58,"num_alive_client_connections":1},"node_count":9,"error":null}"#,
    );
    assert_eq!(Summary::of_json(&server_stats), expected);
    let idle = "This ZooKeeper instance is not currently serving requests\n";
    assert_eq!(Summary::read(idle), Summary::default());
}

#[test]
fn versions_are_short_and_tell_products_apart() {
    assert_eq!(
        version("3.9.5-oxkeeper-0.1.0, built on 2026-11-24 00:00 UTC"),
        "3.9.5-oxkeeper-0.1.0"
    );
    assert_eq!(version("3.8.0-, built on 2022"), "3.8.0");
    assert_eq!(version("3.4.13-2d71af4dbe22557fda74f9a9b4309b15a7487f03, built on"), "3.4.13");
}

#[test]
fn metrics_read_the_same_from_both_providers() {
    let default = "zk_version\t3.9.5\nzk_watch_count\t2\nzk_cnt_fsynctime\t23\nzk_max_fsynctime\t11\n\
                   zk_cnt_x_time\t4\nzk_p99_x_time\t12\nzk_cnt_app_read_per_namespace\t21\n\
                   zk_sum_app_read_per_namespace\t1688\n";
    let prometheus = "zk_version\t3.9.5\nzk_watch_count\t2.0\nzk_fsynctime_count\t23.0\n\
                      zk_x_time_count\t4.0\nzk_x_time{quantile=\"0.99\"}\t12.0\n\
                      zk_read_per_namespace_count{key=\"app\"}\t21.0\n\
                      zk_read_per_namespace_sum{key=\"app\"}\t1688.0\n";
    for text in [default, prometheus] {
        let metrics = Metrics::of_text(text);
        assert_eq!((metrics.count("watch_count"), metrics.seen("fsynctime")), (Some(2), Some(23)));
        assert_eq!((metrics.p99("x_time"), metrics.p99("fsynctime")), (Some(12.0), None));
        assert_eq!(metrics.by_label("read_per_namespace"), [("app".to_owned(), (21, 1688))].into());
    }
    let empty = Metrics::of_text("zk_x_time{quantile=\"0.99\"}\tNaN\nzk_x_time_count\t0.0\n");
    assert_eq!(empty.p99("x_time"), None);
    let json = json(
        r#"{"version":"3.9.5","watch_count":2,"avg_latency":4.5,"command":"monitor","error":null}"#,
    );
    let metrics = Metrics::of_json(&json);
    assert_eq!((metrics.count("watch_count"), metrics.number("avg_latency")), (Some(2), Some(4.5)));
}

#[test]
fn connections_read_the_same_from_both_ways() {
    let cons = " /127.0.0.1:52422[1](queued=1,recved=54,sent=55,sid=0x20001a9aa7b0000,lop=GETD,est=1797731600395,\
                to=10000,lcxid=0x37,lzxid=0x10000001c,lresp=27911894,llat=4,minlat=0,avglat=4,maxlat=32)\n \
                /127.0.0.1:41336[0](queued=0,recved=1,sent=0)\n\n";
    let connections = r#"{"connections":[{"remote_socket_address":"127.0.0.1:52422","interest_ops":0,
        "outstanding_requests":1,"packets_received":54,"packets_sent":55,"session_id":144117016297144320,
        "last_operation":"GETD","established":1797731600395,"session_timeout":10000,"last_cxid":52}],
        "secure_connections":[]}"#;
    let expected = Connection {
        from: "127.0.0.1:52422".to_owned(),
        session: Some(0x20001a9aa7b0000),
        received: 54,
        sent: 55,
        outstanding: 1,
        since_ms: Some(1797731600395),
        timeout_ms: Some(10000),
        last_operation: Some("GETD".to_owned()),
    };
    let text = Connection::all_of_text(cons);
    assert_eq!(text[0], expected);
    assert_eq!((text.len(), text[1].session), (2, None));
    assert_eq!(Connection::all_of_json(&json(connections)), [expected]);
}

#[test]
fn dump_tells_sessions_and_ephemerals() {
    let paths = vec!["/app/locks/a".to_owned(), "/app/locks/b0000000001".to_owned()];
    let rest = "ephemeral nodes dump:\nSessions with Ephemerals (1):\n0x20001a9aa7b0000:\n\t/app/locks/a\n\
                \t/app/locks/b0000000001\nConnections dump:\nConnections Sets (1)/(1):\n1 expire at Sun Dec 20 \
                01:53:43 UTC 2026:\n\tip: /127.0.0.1:57898 sessionId: 0x0\n";
    let of = |timeout| Dump {
        sessions: [(0x20001a9aa7b0000, timeout)].into(),
        ephemerals: [(0x20001a9aa7b0000, paths.clone())].into(),
    };
    let follower =
        format!("SessionTracker dump:\nGlobal Sessions(1):\n0x20001a9aa7b0000\t10000ms\n{rest}");
    assert_eq!(Dump::of_text(&follower), of(Some(10000)));
    let leader = format!(
        "SessionTracker dump:\nSession Sets (2)/(1):\n0 expire at Sun Dec 20 01:53:30 UTC 2026:\n1 expire at Sun Dec \
         20 01:53:35 UTC 2026:\n\t0x20001a9aa7b0000\n{rest}"
    );
    assert_eq!(Dump::of_text(&leader), of(None));
    let json = json(
        r#"{"expiry_time_to_session_ids":{"27917000":[],"27922000":[144117016297144320]},
            "session_id_to_ephemeral_paths":{"144117016297144320":["/app/locks/a","/app/locks/b0000000001"]}}"#,
    );
    assert_eq!(Dump::of_json(&json), of(None));
}

#[test]
fn watches_read_the_same_from_both_ways() {
    let expected = [(0x20001a9aa7b0000, vec!["/nope".to_owned()])].into();
    assert_eq!(watches_of_text("0x20001a9aa7b0000\n\t/nope\n\n"), expected);
    let json =
        json(r#"{"session_id_to_watched_paths":{"144117016297144320":["/nope"]},"error":null}"#);
    assert_eq!(watches_of_json(&json), expected);
}

#[test]
fn session_ids_may_have_their_highest_bit_set() {
    assert_eq!(session_id("0xff00000000000001"), Some(0xff00000000000001_u64 as i64));
    assert_eq!(session_id("52"), None);
}

#[test]
fn conf_lists_the_members_at_its_end() {
    let conf = "clientPort=1\nserverId=3\npeerType=0\nmembership: \nserver.1=a:1:2:participant;0.0.0.0:3\nversion=0";
    assert_eq!(membership(conf), Some("server.1=a:1:2:participant;0.0.0.0:3\nversion=0"));
    assert_eq!(membership("clientPort=1\nserverId=0\n"), None);
}

#[test]
fn nonsense_gives_nothing() {
    for text in [
        "",
        "\n\n",
        "0x",
        ":",
        "/[](",
        " /a[1](sid=0x",
        "ephemeral nodes dump:",
        "\t\t",
        "zk_\t",
        "Zxid: 0x\n",
    ] {
        assert_eq!(Summary::read(text).zxid, None);
        assert!(Connection::all_of_text(text).is_empty() && watches_of_text(text).is_empty());
        assert_eq!(Dump::of_text(text), Dump::default());
    }
}
