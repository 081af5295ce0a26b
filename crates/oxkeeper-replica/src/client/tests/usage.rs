use super::*;

#[test]
fn a_host_has_each_request_once_across_reports_resets_and_the_end_of_its_connection() {
    let (shared, client) = connected();
    let mut frames = Vec::new();
    for (op, path) in [(OpCode::GetData, "/no"), (OpCode::Exists, "/no"), (OpCode::Exists, "/a")] {
        request(&mut frames, 1, op, |out| {
            put_string(out, path);
            out.push(0);
        });
    }
    let send = || client.on_input(&shared, &frames, 0, &mut Vec::new());
    send();
    assert_eq!(shared.usage.failures().total(), 1);
    client.report_usage(&shared);
    send();
    client.reset_stats();
    send();
    client.disconnected(&shared);
    let hosts = shared.usage.hosts();
    let (_, host, traffic) = hosts.iter().next().unwrap();
    assert_eq!((*host, traffic), (client.peer.ip(), &client.report_usage(&shared)));
    assert_eq!((traffic.requests, traffic.reads, traffic.connects), (10, 9, 1));
    assert_eq!(Vec::from_iter(traffic.failures.iter()), [(ErrorCode::NoNode.code(), 3)]);
}
