use oxkeeper_proto::Encode;
use oxkeeper_proto::client::MultiHeader;
use oxkeeper_proto::keeper::KeeperRead;

use super::*;

/// A sampler, and clients whose connection ids are also their sessions.
struct Server {
    sampler: Arc<HotPaths>,
    state: State,
    settings: AuthSettings,
    received: Vec<u64>,
}

impl Server {
    fn new() -> Server {
        let (sampler, settings) = Default::default();
        Server { sampler, state: State::new(1), settings, received: vec![0; 1000] }
    }

    /// Sends a request. Its body is built only if the request is chosen.
    fn send(&mut self, client: u64, op: OpCode, body: impl FnOnce() -> Vec<u8>) {
        self.received[client as usize] += 1;
        if let Some(chosen) = self.sampler.choose(client, self.received[client as usize]) {
            let (session, address) = (client as i64, ([127, 0, 0, 1], client as u16).into());
            let Server { state, settings, .. } = &*self;
            let request =
                Request { op, body: &body(), session, address, ids: &[], settings, state };
            self.sampler.record(chosen, &request);
        }
    }

    fn get(&mut self, client: u64, path: impl std::fmt::Display) {
        let op = OpCode::GetData;
        self.send(client, op, || KeeperRead::new(op, path.to_string()).to_bytes());
    }
}

fn counts(report: &Report) -> Vec<(&str, u64)> {
    report.paths.iter().map(|it| (&*it.path, it.requests)).collect()
}

#[track_caller]
fn assert_near(estimate: u64, real: u64, percent: u64) {
    assert!(estimate.abs_diff(real) * 100 <= real * percent, "{estimate} is not near {real}");
}

#[test]
fn among_a_million_paths_a_deep_one_with_a_fifth_of_the_requests_ranks_first() {
    const HOT: &str = "/services/eu/payments/shards/17/leader/state";
    let mut server = Server::new();
    let sampling = server.sampler.begin(0).unwrap();
    // 600 requests in each ms of the default 10 seconds. Session 7 sends half of those for the hot path.
    for n in 0..6_000_000 {
        match n % 10 {
            0 => server.get(7, HOT),
            5 => server.get(n / 10 % 1000, HOT),
            _ => server.get(n % 1000, format_args!("/services/eu/{n}/state")),
        }
        if n % (600 * COLLECT_INTERVAL_MS) == 0 {
            sampling.collect(n / 600);
        }
    }
    assert!((256..=512).contains(&server.sampler.period.0.load(Relaxed)));
    let report = sampling.finish(usize::MAX);
    let first = &report.paths[0];
    assert_eq!((&*first.path, first.clients[0].session, first.clients.len()), (HOT, 7, 5));
    assert_near(report.requests, 6_000_000, 3);
    assert_near(first.requests, 1_200_000, 5);
    assert_near(first.clients[0].requests, 600_000, 8);
    assert_eq!(report.paths.len(), MAX_PATHS);
    assert!(report.paths[1].requests < first.requests / 100 && report.paths[1].overcount > 0);
    assert!(report.paths.iter().all(|it| it.requests == it.reads + it.overcount));
}

#[test]
fn a_periodic_client_is_sampled_without_bias_and_exactly_once_it_is_slow_again() {
    let mut server = Server::new();
    let fast = server.sampler.begin(0).unwrap();
    for n in 0..6_000_000 {
        server.get(1, format_args!("/p{}", n % 4));
        if n % 12_000 == 0 {
            fast.collect(n / 600);
        }
    }
    fast.collect(11_000);
    fast.collect(11_100);
    let slow = server.sampler.begin(11_100).unwrap();
    let report = fast.finish(10);
    assert_eq!(report.paths.len(), 4);
    report.paths.iter().for_each(|path| assert_near(path.requests, 1_500_000, 5));

    for n in 0..9000 {
        server.get(1, "/slow");
        slow.collect(11_100 + n / 9);
    }
    assert_eq!(counts(&slow.finish(10)), [("/slow", 9000)]);
}

#[test]
fn each_caller_gets_the_requests_of_its_own_time() {
    let mut server = Server::new();
    server.get(1, "/before");
    let first = server.sampler.begin(0).unwrap();
    server.get(1, "/a");
    let second = server.sampler.begin(0).unwrap();
    let others: Vec<_> = std::iter::from_fn(|| server.sampler.begin(0)).collect();
    assert_eq!(others.len(), MAX_SAMPLINGS - 2);
    server.get(1, "/b");
    drop(others);
    assert_eq!(counts(&first.finish(10)), [("/a", 1), ("/b", 1)]);
    server.get(1, "/b");
    assert_eq!(counts(&second.finish(10)), [("/b", 2)]);
    assert!(server.sampler.choose(1, 1).is_none());
}

#[test]
fn clients_do_not_wait_for_a_stalled_caller_and_its_queue_is_bounded() {
    let mut server = Server::new();
    let (sampler, long) = (server.sampler.clone(), format!("/{}", "é".repeat(300)));
    let sampling = sampler.begin(0).unwrap();
    let stalled = sampler.collector.lock();
    (0..8_000_000).for_each(|_| server.get(1, &long));
    assert_eq!(sampler.queued.load(Relaxed), MAX_QUEUED);
    drop(stalled);
    let report = sampling.finish(10);
    assert_near(report.requests, 8_000_000, 5);
    assert_eq!(report.paths[0].path, format!("/{}...", "é".repeat(255)));
}

#[test]
fn a_huge_multi_read_is_extrapolated_from_a_bounded_number_of_samples() {
    let mut body = Vec::new();
    for n in 0..100_000 {
        MultiHeader { kind: OpCode::Exists.code(), done: false, err: -1 }.encode(&mut body);
        KeeperRead::new(OpCode::Exists, ["/a", "/b"][n % 2]).encode(&mut body);
    }
    MultiHeader::END.encode(&mut body);
    let mut server = Server::new();
    let sampling = server.sampler.begin(0).unwrap();
    server.send(1, OpCode::MultiRead, || body);
    assert!(server.sampler.queued.load(Relaxed) < 2 * MAX_SAMPLES_PER_REQUEST);
    let report = sampling.finish(10);
    assert_eq!(report.paths.len(), 2);
    report.paths.iter().for_each(|path| assert_near(path.reads, 50_000, 15));
}
