//! The table of open client connections, which enforces `maxCnxns` and `maxClientCnxns`.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use oxkeeper_replica::Client;

use crate::config::ClientConfig;

/// A connection was refused because this many are open, in total or from its address.
#[derive(Debug)]
pub struct LimitReached(pub usize);

/// The open connections of all client ports, including those without a session.
#[derive(Default)]
pub struct Registry {
    clients: HashMap<u64, Arc<Client>>,
    /// The ids of the connections to `secureClientPort`.
    secure: HashSet<u64>,
    /// The ids of the connections that wait for the answer to a diagnostic query.
    querying: HashSet<u64>,
    per_address: HashMap<IpAddr, usize>,
}

impl Registry {
    /// Adds a connection, unless that would exceed one of the `limits`.
    pub fn insert(
        &mut self,
        client: &Arc<Client>,
        secure: bool,
        limits: &ClientConfig,
    ) -> Result<(), LimitReached> {
        if 0 < limits.max_total && limits.max_total <= self.clients.len() {
            return Err(LimitReached(limits.max_total));
        }
        let from_address = self.per_address.entry(client.peer.ip()).or_default();
        if 0 < limits.max_per_address && limits.max_per_address <= *from_address {
            return Err(LimitReached(limits.max_per_address));
        }
        *from_address += 1;
        self.clients.insert(client.id, client.clone());
        if secure {
            self.secure.insert(client.id);
        }
        Ok(())
    }

    /// Removes a connection. Returns false if it was removed before.
    pub fn remove(&mut self, client: &Client) -> bool {
        if self.clients.remove(&client.id).is_none() {
            return false;
        }
        self.secure.remove(&client.id);
        self.querying.remove(&client.id);
        if let Some(from_address) = self.per_address.get_mut(&client.peer.ip()) {
            *from_address -= 1;
            if *from_address == 0 {
                self.per_address.remove(&client.peer.ip());
            }
        }
        true
    }

    /// Returns the connections in no particular order.
    pub fn clients(&self) -> impl ExactSizeIterator<Item = &Arc<Client>> {
        self.clients.values()
    }

    /// Returns the connection with this id.
    pub fn get(&self, id: u64) -> Option<&Arc<Client>> {
        self.clients.get(&id)
    }

    /// Keeps a connection from being closed as idle. The caller must bound its time instead.
    pub fn exempt_from_idle_limit(&mut self, client: &Client) {
        self.querying.insert(client.id);
    }

    /// Returns the connections that are closed when they are idle.
    pub fn with_idle_limit(&self) -> impl Iterator<Item = &Arc<Client>> {
        self.clients().filter(|client| !self.querying.contains(&client.id))
    }

    /// Returns the ids of the connections to `secureClientPort`.
    pub fn secure(&self) -> &HashSet<u64> {
        &self.secure
    }
}
