//! The hand-overs that rely on atomics.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use loom::thread;
use oxkeeper_replica::{ClientOutput, Connection, FlowLimits, Written};

use crate::admission::Admission;
use crate::budget::{Claim, LARGE_OUTPUT, OutputBudget, ReplyReservation};
use crate::lease::Lease;
use crate::session_slot::SessionSlot;

/// A connection that remembers whether it was woken.
#[derive(Default)]
struct Sleeper(AtomicBool);

impl Connection for Sleeper {
    fn wake(&self) {
        self.0.store(true, Relaxed);
    }

    fn write(&self, _: &dyn ClientOutput) -> Written {
        Written::All
    }
}

fn sleeper() -> (Arc<Sleeper>, Arc<dyn Connection>) {
    let sleeper = Arc::new(Sleeper::default());
    (sleeper.clone(), sleeper)
}

#[test]
fn a_new_session_is_never_seen_without_its_timeout_and_heartbeat() {
    loom::model(|| {
        let slot = Arc::new(SessionSlot::new(0));
        let seen = slot.clone();
        let idle_check = thread::spawn(move || {
            if seen.id() != 0 {
                assert_eq!((seen.timeout_ms(), seen.heard_ms()), (4000, 9000));
            }
        });
        slot.establish(7, 4000, 9000);
        idle_check.join().unwrap();
    });
}

#[test]
fn a_connection_sees_a_renewal_of_the_lease_whole_or_not_at_all() {
    loom::model(|| {
        let lease = Arc::new(Lease::unlimited(2000));
        assert_eq!(lease.end_ms(6000), u64::MAX);
        lease.limit(1000);
        let (before, seen) = (lease.end_ms(6000), lease.clone());
        let connection = thread::spawn(move || seen.end_ms(6000));
        lease.renew(4500, false);
        let end_ms = connection.join().unwrap();
        assert!([before, lease.end_ms(6000)].contains(&end_ms), "{end_ms}");
    });
}

/// Lets a connection ask for the main pool, while another thread releases the whole pool.
fn ask_during_release(cancels: bool) {
    loom::model(move || {
        let limits =
            FlowLimits { server_bytes: 10, light_connection_bytes: 0, ..FlowLimits::DEFAULT };
        let (admission, (sleeper, connection)) = (Arc::new(Admission::default()), sleeper());
        let all = admission.reserve(&limits, 10, 0, &mut None, &connection).unwrap();
        let released = admission.clone();
        let replica = thread::spawn(move || released.release(&limits, all));
        let mut ticket = None;
        let mut reserved = admission.reserve(&limits, 3, 0, &mut ticket, &connection);
        if cancels {
            admission.cancel(&limits, &mut ticket);
        }
        replica.join().unwrap();
        if ticket.is_some() {
            assert!(sleeper.0.load(Relaxed), "the wake-up was lost");
            reserved = admission.reserve(&limits, 3, 0, &mut ticket, &connection);
        }
        assert!(cancels || reserved.is_some());
        assert_eq!(admission.bytes(), reserved.unwrap_or_default().bytes());
    });
}

#[test]
fn a_request_that_waits_for_admission_is_woken_by_a_concurrent_release() {
    ask_during_release(false);
}

#[test]
fn a_ticket_that_is_cancelled_while_it_is_granted_keeps_no_bytes() {
    ask_during_release(true);
}

#[test]
fn a_read_that_waits_for_the_output_budget_is_woken_by_a_concurrent_release() {
    loom::model(|| {
        let (budget, (sleeper, connection)) = (OutputBudget::new(LARGE_OUTPUT, 0), sleeper());
        let (mut all, mut own) = (ReplyReservation::default(), ReplyReservation::default());
        all.overdraw(&budget, LARGE_OUTPUT);
        let writer = thread::spawn(move || drop(all));
        let is_reserved = own.try_grow(&budget, LARGE_OUTPUT, Claim::Waiting(1, &connection));
        writer.join().unwrap();
        assert!(is_reserved || sleeper.0.load(Relaxed), "the wake-up was lost");
    });
}
