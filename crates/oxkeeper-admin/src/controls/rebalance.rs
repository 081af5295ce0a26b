//! Spreads the clients evenly over the voters.
//!
//! A server cannot send a client to another one. It can only disconnect the client, which then
//! chooses by itself, so the surplus is disconnected in rounds until the numbers are even.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use oxkeeper_proto::ServerId;
use serde::Serialize;
use tokio::time::sleep;

use super::{Control, Controls};
use crate::Error;
use crate::answers::Mode;

/// Maximum number of clients that one member disconnects in a round.
const MAX_PER_ROUND: usize = 500;
/// After this many disconnects without progress, the clients evidently know no other member.
const MAX_FUTILE_DISCONNECTS: usize = 20;
/// How long a round waits for its clients to return. The Java client pauses for up to 2 seconds.
const RECONNECT_TIME: Duration = Duration::from_secs(3);
/// The time between two counts during that wait.
const POLL_PERIOD: Duration = Duration::from_millis(250);

/// The number of clients of each serving voter.
type Counts = BTreeMap<ServerId, usize>;

/// The result of [`Controls::rebalance`].
#[derive(Debug, Serialize)]
pub struct Rebalanced {
    /// The clients of each serving voter at the beginning.
    pub before: Counts,
    /// The clients of each serving voter at the end.
    pub after: Counts,
    /// The number of disconnects.
    pub disconnects: usize,
    /// The number of clients that still have to move. It is 0 if the spread is even.
    pub surplus: usize,
}

impl Controls {
    /// Disconnects clients until they are spread evenly, do not move, or `limit` has passed. With a
    /// limit of zero it only counts them. Observers are left out, because they often serve a site
    /// of their own.
    pub async fn rebalance(mut self, limit: Duration) -> Result<Rebalanced, Error> {
        self.servers.retain(|it| it.mode() != Some(Mode::Observer) && !it.is_non_member);
        let (began, before) = (Instant::now(), self.count_clients().await?);
        let (mut after, mut disconnects, mut futile) = (before.clone(), 0, 0);
        let mut least = total(&surplus(&before));
        // A pass disconnects each client at most once. Another follows only if it has helped.
        let (mut pass_began, mut least_before_pass) = (began, least);
        while least > 0 && futile < MAX_FUTILE_DISCONNECTS && began.elapsed() < limit {
            let shed = self.shed(&surplus(&after), pass_began.elapsed()).await;
            if shed == 0 && least == least_before_pass {
                break;
            } else if shed == 0 {
                (pass_began, least_before_pass) = (Instant::now(), least);
                continue;
            }
            disconnects += shed;
            after = self.wait_for_clients(total(&after)).await?;
            let left = total(&surplus(&after));
            (least, futile) = if left < least { (left, 0) } else { (least, futile + shed) };
        }
        Ok(Rebalanced { surplus: total(&surplus(&after)), before, after, disconnects })
    }

    async fn shed(&self, surplus: &Counts, min_age: Duration) -> usize {
        let all = self.send_each(|server| {
            let count = MAX_PER_ROUND.min(*surplus.get(&server.id?)?);
            Some(Control::Shed { count, min_age_ms: min_age.as_millis() as u64 })
        });
        all.await.answers.iter().map(|answer| answer.shed).sum()
    }

    async fn wait_for_clients(&self, expected: usize) -> Result<Counts, Error> {
        let began = Instant::now();
        loop {
            sleep(POLL_PERIOD).await;
            let counts = self.count_clients().await?;
            if expected <= total(&counts) || RECONNECT_TIME < began.elapsed() {
                return Ok(counts);
            }
        }
    }

    async fn count_clients(&self) -> Result<Counts, Error> {
        let all = self.send(&Control::Show).await.require_running("spread the clients")?;
        if !all.answers.iter().any(|answer| answer.leads) {
            return Err(Error::failed("cannot spread the clients, because no leader has answered")
                .hint("Run `oxkeeper status` with all members in --connect."));
        }
        Ok(all.answers.iter().filter(|it| it.serves).map(|it| (it.server, it.clients)).collect())
    }
}

fn total(counts: &Counts) -> usize {
    counts.values().sum()
}

/// Returns the clients above each member's share, or nothing if all are within a tenth of it.
fn surplus(counts: &Counts) -> Counts {
    let (all, members) = (total(counts), counts.len());
    let mut fullest: Vec<_> = counts.iter().map(|(id, clients)| (*id, *clients)).collect();
    fullest.sort_by_key(|(_, clients)| Reverse(*clients));
    let shares = (0..members).map(|rank| all / members + usize::from(rank < all % members));
    let rows = fullest.into_iter().zip(shares);
    if rows.clone().all(|((_, clients), share)| clients.abs_diff(share) <= share / 10) {
        return Counts::new();
    }
    rows.map(|((id, clients), share)| (id, clients.saturating_sub(share))).collect()
}
