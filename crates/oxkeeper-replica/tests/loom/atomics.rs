//! The hand-overs that rely on atomics.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use loom::thread;
use oxkeeper_replica::{ClientOutput, Connection, Written};

use crate::admission::{Admission, Class, Grant};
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

/// Lets a connection of `class` ask for memory, while another thread releases the whole main pool.
fn ask_during_release(class: Class, cancels: bool) {
    loom::model(move || {
        let (admission, (sleeper, connection)) = (Admission::new(0, 10), sleeper());
        let (mut all, mut own, mut place) = (Grant::default(), Grant::default(), None);
        all.overdraw(&admission, 10, Class::Heavy);
        let replica = thread::spawn(move || drop(all));
        let _ = own.grow_or_queue(&admission, (3, class), &mut place, &connection);
        if cancels {
            place = None;
        }
        replica.join().unwrap();
        if place.is_some() {
            assert!(sleeper.0.load(Relaxed), "the wake-up was lost");
            assert!(own.grow_or_queue(&admission, (3, class), &mut place, &connection));
        }
        assert!(cancels || own.bytes() == 3);
        assert_eq!(admission.bytes(), own.bytes());
    });
}

#[test]
fn a_request_that_waits_for_admission_is_woken_by_a_concurrent_release() {
    ask_during_release(Class::Heavy, false);
    ask_during_release(Class::Light, false);
}

#[test]
fn a_ticket_that_is_cancelled_while_it_is_granted_keeps_no_bytes() {
    ask_during_release(Class::Heavy, true);
}
