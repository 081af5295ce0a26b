//! Ends established connections when the certificate of their other side is revoked.
//!
//! Only a revocation ends them. A connection outlives the expiry of its certificate, a missing
//! list and the removal of its CA, because these would cut all links of an ensemble at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::describe_refusal;
use super::trust::Trust;

/// The newest configuration, for one handshake.
pub struct Handshake<C> {
    /// The configuration for rustls.
    pub config: Arc<C>,
    /// Takes the connection after the handshake. It is `None` if revocation is not checked.
    pub revocations: Option<Revocations>,
}

/// A connection whose handshake is complete.
pub trait Established: Send + Sync {
    /// Returns the certificates that the other side has presented.
    fn chain(&self) -> Vec<CertificateDer<'static>>;

    /// Ends the connection without waiting. `reason` names the revoked certificate.
    fn end(&self, reason: &str);
}

/// Subjects one connection to the revocations that arrive after its handshake has begun.
pub struct Revocations {
    connections: Arc<Connections>,
    /// The CAs and lists that the handshake uses.
    trust: Arc<Trust>,
}

impl Revocations {
    pub(super) fn new(connections: Arc<Connections>, trust: Arc<Trust>) -> Revocations {
        Revocations { connections, trust }
    }

    /// Ends `connection` as soon as a list revokes its certificate. This does not keep it open.
    pub fn apply_to(self, connection: Weak<dyn Established>) {
        let mut state = self.connections.lock();
        if state.open.len() == state.open.capacity() {
            state.open.retain(|other| other.strong_count() > 0);
            // The free capacity spreads the cost of this pass over as many new connections.
            let remaining = state.open.len();
            state.open.reserve(remaining);
        }
        state.open.push(connection.clone());
        let newest = state.trust.clone();
        drop(state);
        // A list that arrived during the handshake has missed this connection.
        if !Arc::ptr_eq(&newest, &self.trust) {
            end_revoked(&[connection], &newest);
        }
    }
}

/// The established connections of one configuration.
pub(super) struct Connections(Mutex<State>);

struct State {
    /// The newest CAs and lists.
    trust: Arc<Trust>,
    open: Vec<Weak<dyn Established>>,
}

impl Connections {
    pub(super) fn new(trust: Arc<Trust>) -> Connections {
        Connections(Mutex::new(State { trust, open: Vec::new() }))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no code panics while it holds the lock")
    }

    /// Ends the connections that `trust`, the new CAs and lists, revokes.
    pub(super) fn end_revoked(&self, trust: &Arc<Trust>) {
        let mut state = self.lock();
        state.trust = trust.clone();
        let open = state.open.clone();
        drop(state);
        end_revoked(&open, trust);
    }
}

fn end_revoked(connections: &[Weak<dyn Established>], trust: &Trust) {
    // Many connections share a certificate, and each check verifies signatures.
    let mut verdicts = BTreeMap::new();
    for connection in connections.iter().filter_map(Weak::upgrade) {
        let chain = connection.chain();
        let verdict = verdicts.entry(Vec::from_iter(chain.iter().map(|der| der.to_vec())));
        if *verdict.or_insert_with(|| trust.is_revoked(&chain, UnixTime::now())) {
            connection.end(&describe_refusal(&chain[0], &CertificateError::Revoked.into()));
        }
    }
}
