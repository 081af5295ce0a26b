//! The requests of a connection, as a sampling of hot paths counts them.

use oxkeeper_proto::client::{CheckRequest, MultiHeader};
use oxkeeper_proto::jute::put_int;
use oxkeeper_proto::keeper::{KeeperRead, KeeperWrite};

use super::*;

fn put_part(out: &mut Vec<u8>, op: OpCode) {
    MultiHeader { kind: op.code(), done: false, err: -1 }.encode(out);
}

fn put_sequential_create(out: &mut Vec<u8>, path: &str) {
    put_string(out, path);
    Some(&b"data"[..]).encode(out);
    put_int(out, 0);
    put_int(out, 3);
}

#[test]
fn every_operation_with_a_path_is_counted_whether_or_not_it_succeeds() {
    let (shared, client) = connected();
    client.inner.lock().features = Features::ALL;
    let mut frames = Vec::new();
    request(&mut frames, -2, OpCode::Ping, |_| {});
    request(&mut frames, 1, OpCode::GetData, |out| out.push(0));
    for (op, path) in [(OpCode::GetData, "/missing"), (OpCode::FilteredList, "/missing")] {
        request(&mut frames, 2, op, |out| KeeperRead::new(op, path).encode(out));
    }
    request(&mut frames, 3, OpCode::MultiRead, |out| {
        for (op, path) in [(OpCode::Exists, "/a"), (OpCode::GetData, "/q/n-0000000001")] {
            put_part(out, op);
            KeeperRead::new(op, path).encode(out);
        }
        MultiHeader::END.encode(out);
    });
    request(&mut frames, 4, OpCode::Create, |out| put_sequential_create(out, "/q/n-"));
    request(&mut frames, 5, OpCode::Multi, |out| {
        put_part(out, OpCode::CheckNotExists);
        KeeperWrite::CheckNotExists(CheckRequest { path: "/a".into(), version: -1 }).encode(out);
        put_part(out, OpCode::Create2);
        put_sequential_create(out, "/q/n-");
        MultiHeader::END.encode(out);
    });
    request(&mut frames, 6, OpCode::Sync, |out| put_string(out, "/a"));
    request(&mut frames, 7, OpCode::GetData, |out| {
        KeeperRead::new(OpCode::GetData, "/a").encode(out);
    });

    let sampling = shared.hot_paths.begin(0).unwrap();
    assert_eq!(client.on_input(&shared, &frames, 0, &mut Vec::new()).consumed, frames.len());
    let report = sampling.finish(10);
    let paths = report.paths.iter();
    let rows: Vec<_> =
        paths.map(|it| (&*it.path, it.reads, it.writes, it.read_bytes, it.written_bytes)).collect();
    let expected =
        [("/a", 3, 1, 68 + 600_068, 10), ("/q/n-*", 1, 2, 0, 2 * 25), ("/missing", 2, 0, 0, 0)];
    assert_eq!((report.requests, rows), (9, expected.to_vec()));
    let busiest = report.paths[0].clients[0];
    assert_eq!((busiest.session, busiest.address, busiest.requests), (7, client.peer, 4));
}
