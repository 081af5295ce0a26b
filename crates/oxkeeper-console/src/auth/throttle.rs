//! Limits the guessing of passwords.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// The time in which failed attempts are counted.
const WINDOW: Duration = Duration::from_secs(300);
/// Failed attempts from one address, for any users.
const PER_ADDRESS: u32 = 10;
/// Failed attempts for one user, from any addresses. It is higher than [`PER_ADDRESS`], so that
/// one host cannot lock a user out.
const PER_USER: u32 = 50;
/// Maximum number of counters. While that many are in use, attempts that need another are refused.
const MAX_COUNTERS: usize = 100_000;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Key {
    Address(IpAddr),
    User(String),
}

pub struct Throttle {
    /// The start of each counter's window, and its attempts.
    counters: Mutex<HashMap<Key, (Instant, u32)>>,
    /// Held while a password is hashed, so that guesses cannot take more than one CPU.
    pub hashing: Semaphore,
}

impl Default for Throttle {
    fn default() -> Throttle {
        Throttle { counters: Mutex::default(), hashing: Semaphore::new(1) }
    }
}

impl Throttle {
    /// Counts an attempt before its password is checked, so that parallel attempts count too.
    /// Returns false if the attempt must be refused.
    pub fn allows(&self, from: IpAddr, user: &str, now: Instant) -> bool {
        let mut counters = self.counters.lock();
        counters.retain(|_, (start, _)| now.duration_since(*start) < WINDOW);
        let keys = keys(from, user);
        let has_room = |(key, limit): &(Key, u32)| match counters.get(key) {
            Some((_, attempts)) => attempts < limit,
            None => counters.len() < MAX_COUNTERS,
        };
        let is_allowed = keys.iter().all(has_room);
        for (key, _) in keys.into_iter().filter(|_| is_allowed) {
            counters.entry(key).or_insert((now, 0)).1 += 1;
        }
        is_allowed
    }

    /// Takes back an attempt that has succeeded. Earlier failures still count.
    pub fn forgive(&self, from: IpAddr, user: &str) {
        let mut counters = self.counters.lock();
        for (key, _) in keys(from, user) {
            counters.entry(key).and_modify(|(_, attempts)| *attempts = attempts.saturating_sub(1));
        }
    }
}

fn keys(from: IpAddr, user: &str) -> [(Key, u32); 2] {
    // One host usually has a whole /64 of IPv6 addresses.
    let network = match from.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    };
    [(Key::Address(network), PER_ADDRESS), (Key::User(user.chars().take(64).collect()), PER_USER)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_host_is_stopped_without_locking_the_user_out() {
        let (throttle, now) = (Throttle::default(), Instant::now());
        let [guesser, owner] = [1, 2].map(|host| IpAddr::from([127, 0, 0, host]));
        assert_eq!((0..100).filter(|_| throttle.allows(guesser, "ann", now)).count(), 10);
        assert!(throttle.allows(owner, "ann", now));
        assert!(throttle.allows(guesser, "ann", now + WINDOW));
    }

    #[test]
    fn many_hosts_share_the_limit_of_a_user_and_successes_do_not_count() {
        let (throttle, now) = (Throttle::default(), Instant::now());
        let host = |host| IpAddr::from([127, 0, 0, host]);
        for _ in 0..100 {
            assert!(throttle.allows(host(1), "ann", now));
            throttle.forgive(host(1), "ann");
        }
        assert_eq!((0..100).filter(|at| throttle.allows(host(*at), "ann", now)).count(), 50);
    }
}
