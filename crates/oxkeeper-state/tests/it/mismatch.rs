//! Digest mismatches are remembered and logged.

use std::sync::{Arc, Mutex};

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::{Txn, TxnDigest};
use oxkeeper_state::State;
use tracing::{Event, Level, Metadata, Subscriber, field, span};

use crate::common::payload;

/// Collects the messages that are logged at ERROR.
#[derive(Clone, Default)]
struct Errors(Arc<Mutex<Vec<String>>>);

impl Subscriber for Errors {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::ERROR
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |_: &field::Field, value: &dyn std::fmt::Debug| {
            self.0.lock().unwrap().push(format!("{value:?}"));
        });
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[test]
fn the_first_mismatch_is_remembered_and_logged_and_few_of_the_later_ones_are_logged() {
    let (mut state, errors) = (State::new(1), Errors::default());
    tracing::subscriber::with_default(errors.clone(), || {
        for zxid in 0x20..0x20 + 500 {
            let mut wrong = payload(1, zxid, Txn::CreateSession { timeout_ms: 4000 });
            wrong.digest = Some(TxnDigest { version: 2, tree: 12345 });
            state.apply(&wrong, &mut (), false);
        }
    });
    let first = state.first_digest_mismatch().unwrap();
    assert_eq!((first.zxid, first.expected, first.actual), (Zxid(0x20), 12345, state.digest()));
    assert_eq!(state.digest_mismatches(), 500);
    let errors = errors.0.lock().unwrap();
    assert_eq!(errors.len(), 3, "{errors:?}");
    let text = format!("zxid 0x20: expected digest 12345, actual digest {}.", state.digest());
    assert!(errors[0].contains(&text), "{}", errors[0]);
}
