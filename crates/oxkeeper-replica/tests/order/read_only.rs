//! Read-only mode serves an exact tree or none.

use oxkeeper_proto::Zxid;
use oxkeeper_replica::Service;

use super::{run, with_client};

#[test]
fn a_server_without_a_leader_serves_no_fuzzy_tree() {
    for (fuzzy, service) in [(false, Service::ReadOnly), (true, Service::None)] {
        let mut world = with_client("ensemble 3 read-only", 1);
        run(&mut world, "isolate 1");
        if fuzzy {
            // As after a start from a snapshot that ends beyond the log.
            world.replica(1).shared().state.write().expect_digest(Zxid::new(1, 99), 0);
        }
        run(&mut world, "pass 3000");
        assert_eq!(world.replica(1).service(), service);
    }
}
