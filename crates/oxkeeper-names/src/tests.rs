use super::*;
use mock::{Dns, Reply};
use tokio::time::sleep;

mod mock;

fn at(host: &str, port: u16) -> HostPort {
    HostPort { host: host.to_owned(), port }
}

#[tokio::test]
async fn the_first_address_that_answers_wins() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let dead = at("127.0.0.1", 1);
    let found = connect_any(&[dead, at("localhost", port)], Duration::from_secs(2)).await;
    assert_eq!(found.unwrap().1.peer_addr().unwrap().port(), port);
}

#[tokio::test]
async fn a_refusal_is_told_at_once() {
    let start = std::time::Instant::now();
    let error = connect_any(&[at("127.0.0.1", 1)], Duration::from_secs(5)).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    assert!(start.elapsed() < Duration::from_secs(1));
}

#[tokio::test]
async fn a_name_in_the_hosts_file_needs_no_dns() {
    let dns = Dns::new("# x\n10.1.2.3 zk-0.zk-hs.test ZK-0 # zk-1\nfd00::3\tzk-0\n", "");
    dns.serve(1, Reply::Names(&[]));
    let found = dns.resolve("zk-0", LIMIT).await.unwrap();
    assert_eq!(found, ["10.1.2.3:9".parse().unwrap(), "[fd00::3]:9".parse().unwrap()]);
    assert_eq!(dns.resolve("zk-0.zk-hs.test.", LIMIT).await.unwrap().len(), 1);
    let error = dns.resolve("zk-1", LIMIT).await.unwrap_err().to_string();
    assert!(error.contains("the name zk-1 does not resolve"), "{error}");
}

#[tokio::test]
async fn localhost_resolves_without_any_file() {
    let dns = Dns::new("", "");
    dns.serve(1, Reply::Code(mock::REFUSED));
    let (hosts, resolv_conf) = (Path::new("/nowhere"), Path::new("/nowhere"));
    let files = Files { hosts, resolv_conf, port: dns.port };
    let found = resolve_with(&at("localhost", 9), files, LIMIT).await.unwrap();
    assert_eq!(found, ["127.0.0.1:9".parse().unwrap(), "[::1]:9".parse().unwrap()]);
    let error = resolve_with(&at("elsewhere", 9), files, LIMIT).await.unwrap_err();
    assert!(error.to_string().contains("/nowhere"), "{error}");
}

#[tokio::test]
async fn search_domains_are_tried_and_a_name_that_is_nowhere_is_told_at_once() {
    let dns = Dns::new("", "nameserver 127.0.0.77\nsearch other.test svc.test\noptions ndots:5\n");
    dns.serve(77, Reply::Names(&[("zk-1.svc.test.", [10, 0, 0, 7])]));
    let start = std::time::Instant::now();
    let found = dns.resolve("zk-1", LIMIT).await.unwrap();
    assert_eq!(found, ["10.0.0.7:9".parse().unwrap()]);
    assert_eq!(dns.resolve("zk-1.svc.test.", LIMIT).await.unwrap().len(), 1);
    let error = dns.resolve("zk-2", LIMIT).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotFound, "{error}");
    assert!(error.to_string().contains("zk-2"), "{error}");
    assert!(start.elapsed() < Duration::from_secs(2), "{:?}", start.elapsed());
    // The file is read at each use.
    std::fs::write(dns.resolv_conf(), "nameserver 127.0.0.77\n").unwrap();
    assert!(dns.resolve("zk-1", LIMIT).await.is_err());
}

#[tokio::test]
async fn a_silent_dns_server_is_told_within_the_limit() {
    let dns = Dns::new("", "nameserver 127.0.0.78\n");
    dns.serve(78, Reply::Silence);
    let start = std::time::Instant::now();
    let error = dns.resolve("zk-1.svc.test", Duration::from_millis(500)).await.unwrap_err();
    assert!(error.to_string().contains("zk-1.svc.test"), "{error}");
    assert!(start.elapsed() < Duration::from_secs(2), "{:?}", start.elapsed());
}

const ZK: &[(&str, [u8; 4])] = &[("zk.b.test.", [10, 0, 0, 1])];
const TWO_SERVERS: &str =
    "nameserver 127.0.0.2\nnameserver 127.0.0.3\nsearch a.test b.test\noptions timeout:1\n";

async fn assert_finds_zk(dns: &Dns) {
    assert_eq!(dns.resolve("zk", LIMIT).await.unwrap(), [SocketAddr::from(([10, 0, 0, 1], 9))]);
}

#[tokio::test]
async fn the_first_server_decides_even_if_the_second_is_faster() {
    let dns = Dns::new("", &TWO_SERVERS.replace("timeout:1", ""));
    let first = dns.serve(2, Reply::Slow(ZK));
    let second = dns.serve(3, Reply::Names(&[("other.", [10, 0, 0, 2])]));
    assert_finds_zk(&dns).await;
    assert_eq!(first.asked(), ["zk.a.test.", "zk.b.test."]);
    assert_eq!(dns.resolve("other.", LIMIT).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    assert_eq!(second.asked(), [""; 0]);
}

#[tokio::test]
async fn the_second_server_is_asked_if_the_first_fails() {
    for reply in [Reply::Code(mock::SERVFAIL), Reply::Code(mock::REFUSED), Reply::Referral] {
        let dns = Dns::new("", TWO_SERVERS);
        dns.serve(2, reply);
        dns.serve(3, Reply::Names(ZK));
        assert_finds_zk(&dns).await;
    }
}

#[tokio::test]
async fn the_second_server_is_asked_if_the_first_fails_in_one_search_domain() {
    let dns = Dns::new("", TWO_SERVERS);
    dns.serve(2, Reply::FailsFor("zk.b.test."));
    dns.serve(3, Reply::Names(ZK));
    assert_finds_zk(&dns).await;
}

#[tokio::test]
async fn a_name_resolves_in_a_pod_whose_queries_for_ipv6_are_dropped() {
    let search = "search default.svc.cluster.local svc.cluster.local cluster.local";
    let dns = Dns::new("", &format!("nameserver 127.0.0.2\n{search}\noptions ndots:5\n"));
    let server = dns.serve(2, Reply::OnlyIpv4(ZK));
    let found = dns.resolve("zk.b.test", LIMIT).await.unwrap();
    assert_eq!(found, [SocketAddr::from(([10, 0, 0, 1], 9))]);
    assert_eq!(server.asked().len(), 4);
}

#[tokio::test]
async fn a_lookup_waits_for_a_silent_server_only_once() {
    let dns = Dns::new("", TWO_SERVERS);
    let first = dns.serve(2, Reply::Silence);
    dns.serve(3, Reply::Names(ZK));
    assert_finds_zk(&dns).await;
    assert_eq!(first.asked(), ["zk.a.test."]);
}

#[tokio::test]
async fn a_closed_port_is_noticed_without_a_timeout() {
    let dns = Dns::new("", "nameserver 127.0.0.2\n");
    let error = dns.resolve("zk.test.", LIMIT).await.unwrap_err().to_string();
    assert!(error.contains("127.0.0.2: Connection refused"), "{error}");
    let dns = Dns::new("", TWO_SERVERS);
    dns.serve(3, Reply::Names(ZK));
    assert_finds_zk(&dns).await;
}

#[tokio::test]
async fn without_a_nameserver_line_this_machine_is_asked() {
    let dns = Dns::new("", "search b.test\n");
    dns.serve(1, Reply::Names(ZK));
    assert_finds_zk(&dns).await;
}

#[tokio::test]
async fn a_truncated_response_is_fetched_over_tcp() {
    let dns = Dns::new("", TWO_SERVERS);
    dns.serve(2, Reply::OverTcp(ZK));
    assert_finds_zk(&dns).await;
}

#[tokio::test]
async fn a_response_to_another_query_is_ignored() {
    let dns = Dns::new("", TWO_SERVERS);
    dns.serve(2, Reply::AfterStrays(ZK));
    assert_finds_zk(&dns).await;
}

#[tokio::test]
async fn the_name_of_an_address_comes_from_the_hosts_file_or_its_ptr_record() {
    let dns = Dns::new("10.0.0.1 first second\n10.0.0.1 third\n", TWO_SERVERS);
    assert_eq!(dns.names_of("10.0.0.2").await, [""; 0]);
    dns.serve(3, Reply::Pointer);
    for (ip, name) in [("::ffff:10.0.0.1", "first"), ("::1", "localhost"), ("10.0.0.2", "zk.test")]
    {
        assert_eq!(dns.names_of(ip).await, [name]);
    }
}

#[tokio::test]
async fn blocking_resolution_works_on_a_thread_of_a_runtime() {
    assert!(!resolve_blocking(&at("localhost", 1)).unwrap().is_empty());
    let error = resolve_blocking(&at("no-such-host.invalid", 1)).unwrap_err();
    assert!(error.to_string().contains("no-such-host.invalid"), "{error}");
}

#[test]
fn addresses_parse_with_and_without_brackets() {
    assert_eq!(parse_host_port("h1:3888"), Some(at("h1", 3888)));
    assert_eq!(parse_host_port("[::1]:3888"), Some(at("::1", 3888)));
    assert_eq!(parse_host_port("h1:x"), None);
    assert_eq!(parse_host_port(":1"), None);
}

#[test]
fn wildcards_are_recognized_in_both_families() {
    assert!(is_wildcard("0.0.0.0") && is_wildcard("::") && is_wildcard("::%lo"));
    assert!(!is_wildcard("127.0.0.1") && !is_wildcard("zk1") && !is_wildcard("::1%lo"));
}

#[tokio::test]
async fn names_with_underscores_resolve_wherever_the_underscores_stand() {
    const NAMES: &[(&str, [u8; 4])] = &[
        ("my_stack_zoo_1.", [10, 0, 0, 1]),
        ("_zoo.", [10, 0, 0, 2]),
        ("zoo_.", [10, 0, 0, 3]),
        ("zoo_1.my_net.test.", [10, 0, 0, 4]),
        ("zoo_1.xn--bung-zra.test.", [10, 0, 0, 5]),
    ];
    let dns = Dns::new("", "nameserver 127.0.0.79\nsearch other_net.test my_net.test\n");
    dns.serve(79, Reply::Names(NAMES));
    for (host, last) in [
        ("my_stack_zoo_1", 1),
        ("my_stack_zoo_1.", 1),
        ("MY_stack_Zoo_1", 1),
        ("_zoo", 2),
        ("zoo_", 3),
        ("zoo_1", 4),
        ("zoo_1.my_net.test", 4),
        ("zoo_1.übung.test", 5),
    ] {
        let found = dns.resolve(host, LIMIT).await;
        assert_eq!(found.unwrap(), [SocketAddr::from(([10, 0, 0, last], 9))], "{host}");
    }
    let error = dns.resolve("zoo_2", LIMIT).await.unwrap_err().to_string();
    assert!(error.contains("the name zoo_2 does not resolve: there is no such name"), "{error}");
}

#[tokio::test]
async fn a_text_that_is_no_host_name_is_told_as_such_and_no_server_is_asked() {
    let dns = Dns::new("", "nameserver 127.0.0.80\n");
    let long = "x".repeat(64);
    let longer = vec!["y".repeat(63); 5].join(".");
    for host in ["zoo 1", "a..b", ".", "-zoo", "zoo!", "zoo\\046", "10.0.0.1%eth0", &long, &longer]
    {
        let start = std::time::Instant::now();
        let error = dns.resolve(host, LIMIT).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidInput, "{host}: {error}");
        let text = error.to_string();
        assert!(text.contains(&format!("the name {host} does not resolve: it is no")), "{text}");
        assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
    }
}

/// The index of the loopback interface.
fn loopback() -> u32 {
    let index = std::fs::read_to_string("/sys/class/net/lo/ifindex").unwrap();
    index.trim().parse().unwrap()
}

#[tokio::test]
async fn an_ipv6_address_with_a_zone_needs_no_dns() {
    let (dns, lo) =
        (Dns::new("fe80::7%lo zk-7\nfe80::8%nosuch zk-8\nfd00::8 zk-8\n", ""), loopback());
    let expected = |ip: &str, scope| {
        [SocketAddr::V6(std::net::SocketAddrV6::new(ip.parse().unwrap(), 9, 0, scope))]
    };
    for (host, ip, scope) in [
        ("fe80::1%lo", "fe80::1", lo),
        (&format!("fe80::1%{lo}"), "fe80::1", lo),
        ("::1%lo", "::1", lo),
        ("::1%0", "::1", 0),
        ("zk-7", "fe80::7", lo),
        ("zk-8", "fd00::8", 0),
    ] {
        assert_eq!(dns.resolve(host, LIMIT).await.unwrap(), expected(ip, scope), "{host}");
    }
    for (host, zone) in [("fe80::1%nosuch0", "nosuch0"), ("::1%4000000", "4000000"), ("::1%", "")] {
        let text = dns.resolve(host, LIMIT).await.unwrap_err().to_string();
        let expected = format!(
            "the address {host} cannot be used: this machine has no network interface \"{zone}\""
        );
        assert_eq!(text, expected);
    }
    let error = resolve_blocking(&at("fe80::1%nosuch0", 1)).unwrap_err().to_string();
    assert!(error.contains("no network interface \"nosuch0\""), "{error}");
}

#[tokio::test]
async fn a_connection_goes_to_an_address_with_a_zone() {
    let Ok(listener) = tokio::net::TcpListener::bind("[::1]:0").await else {
        eprintln!("skipped: this machine has no IPv6 loopback");
        return;
    };
    let port = listener.local_addr().unwrap().port();
    let address = parse_host_port(&format!("[::1%lo]:{port}")).unwrap();
    assert_eq!(address, at("::1%lo", port));
    assert_eq!(address.to_string(), format!("[::1%lo]:{port}"));
    let found = connect_any(&[address], Duration::from_secs(2)).await;
    assert_eq!(found.unwrap().1.peer_addr().unwrap().port(), port);
}

/// A port on which nobody answers, not even to refuse: its queue of connections is full.
fn silent(ip: &str) -> (socket2::Socket, Vec<std::net::TcpStream>, u16) {
    use socket2::{Domain, Socket, Type};
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::new(ip.parse().unwrap(), 0).into()).unwrap();
    socket.listen(0).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    let mut waiting = Vec::new();
    let brief = Duration::from_millis(100);
    while let Ok(stream) = std::net::TcpStream::connect_timeout(&address, brief) {
        waiting.push(stream);
    }
    (socket, waiting, address.port())
}

#[tokio::test]
async fn a_silent_address_does_not_keep_the_others_from_being_tried_again() {
    let (_silent, _waiting, deaf) = silent("127.0.0.1");
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let addresses = [at("127.0.0.1", free), at("127.0.0.1", deaf)];
    let dial = tokio::spawn(async move { connect_any(&addresses, Duration::from_secs(8)).await });
    sleep(Duration::from_millis(500)).await;
    let _listener = tokio::net::TcpListener::bind(("127.0.0.1", free)).await.unwrap();
    let found = timeout(Duration::from_secs(3), dial).await.expect("soon").unwrap().unwrap();
    assert_eq!(found.1.peer_addr().unwrap().port(), free);
}

#[tokio::test]
async fn a_silent_address_of_a_name_does_not_keep_its_others_from_being_tried_again() {
    let (_silent, _waiting, port) = silent("127.0.0.1");
    let found =
        [SocketAddr::from(([127, 0, 0, 1], port)), SocketAddr::from(([127, 0, 0, 2], port))];
    let dial = tokio::spawn(async move { dial::connect_first(&found).await });
    sleep(Duration::from_millis(600)).await;
    let _listener = tokio::net::TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    let stream = timeout(Duration::from_secs(3), dial).await.expect("soon").unwrap().unwrap();
    assert_eq!(stream.peer_addr().unwrap(), found[1]);
}

#[tokio::test]
async fn what_is_wrong_with_each_address_is_told() {
    let (_silent, _waiting, deaf) = silent("127.0.0.1");
    let all = [at("127.0.0.1", 1), at("no-such-host.invalid", 2), at("127.0.0.1", deaf)];
    let start = std::time::Instant::now();
    let error = connect_any(&all[..2], Duration::from_secs(5)).await.unwrap_err().to_string();
    assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
    assert!(error.contains("127.0.0.1:1: Connection refused"), "{error}");
    assert!(
        error.contains("no-such-host.invalid:2: the name no-such-host.invalid does"),
        "{error}"
    );
    let error = connect_any(&all, Duration::from_millis(500)).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    let error = error.to_string();
    assert!(error.contains("127.0.0.1:1: Connection refused"), "{error}");
    assert!(error.contains(&format!("127.0.0.1:{deaf}: no answer in 500ms")), "{error}");
}

#[tokio::test]
async fn the_address_where_a_server_was_met_does_not_replace_a_configured_ip_address() {
    let proxy = tokio::net::TcpListener::bind("127.0.0.6:0").await.unwrap();
    let proxy = proxy.local_addr().unwrap();
    let addresses = [at("127.0.0.5", proxy.port())];
    assert!(connect_known(&addresses, Some(proxy.ip()), LIMIT).await.is_err());
}

#[tokio::test]
async fn a_silent_proxy_does_not_delay_a_server_that_opens_its_port_late() {
    let (_silent, _waiting, port) = silent("127.0.0.6");
    let addresses = [at("localhost", port)];
    let dial = connect_known(&addresses, Some([127, 0, 0, 6].into()), Duration::from_secs(5));
    let open = async {
        sleep(Duration::from_millis(150)).await;
        tokio::net::TcpListener::bind(("127.0.0.1", port)).await.unwrap()
    };
    let (found, listener) = tokio::join!(dial, open);
    assert_eq!(found.unwrap().1.peer_addr().unwrap(), listener.local_addr().unwrap());
}

#[tokio::test]
async fn srv_records_name_hosts_and_ports() {
    let services = async |reply| {
        let dns = Dns::new("", "nameserver 127.0.0.1\n");
        dns.serve(1, reply);
        let resolv_conf = dns.resolv_conf();
        let files = Files { resolv_conf: &resolv_conf, port: dns.port, ..system() };
        services_with("_zookeeper._tcp.test", files).await
    };
    assert_eq!(services(Reply::Services).await.unwrap(), [at("a.test", 2182), at("zk.test", 2181)]);
    let error = services(Reply::Names(&[])).await.unwrap_err().to_string();
    assert!(error.contains("the name _zookeeper._tcp.test does not resolve"), "{error}");
}
