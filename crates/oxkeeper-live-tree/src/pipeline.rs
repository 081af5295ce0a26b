//! Keeps many requests in flight. The client sends a request when it is made, not when its reply is
//! awaited, so these types only decide when to make the next one.

use std::collections::VecDeque;

/// No further follow-up is requested while the pending ones are expected to have this many bytes.
const WINDOW_BYTES: usize = 8 << 20;

/// Yields `requests` in their order, and keeps up to `window` of them in flight.
pub fn pipelined<R>(window: usize, requests: impl Iterator<Item = R>) -> impl Iterator<Item = R> {
    let (mut requests, mut pending) = (requests.fuse(), VecDeque::new());
    std::iter::from_fn(move || {
        pending.extend(requests.by_ref().take(window - pending.len()));
        pending.pop_front()
    })
}

/// A walk through a tree. Each znode `N` gets a first request `R`, and may get a follow-up `F` that
/// depends on the reply. The caller adds the children that it finds to `todo`.
pub struct Walk<N, R, F> {
    /// The znodes that have no request yet. The newest are taken first, which keeps the list short.
    pub todo: Vec<N>,
    window: usize,
    first: VecDeque<(N, R)>,
    follow_ups: VecDeque<(F, usize)>,
    follow_up_bytes: usize,
}

/// The request whose reply the caller of [`Walk::next`] must await.
pub enum Visit<N, R, F> {
    First(N, R),
    FollowUp(F),
}

impl<N, R, F> Walk<N, R, F> {
    /// Begins at the znodes `todo`. At most `window` znodes have pending requests at any time.
    pub fn new(window: usize, todo: Vec<N>) -> Self {
        let (first, follow_ups) = Default::default();
        Walk { todo, window, first, follow_ups, follow_up_bytes: 0 }
    }

    /// Makes more first requests with `ask`, and returns a pending request until none is left.
    pub fn next(&mut self, ask: impl Fn(&N) -> R) -> Option<Visit<N, R, F>> {
        // Refilling in bursts lets the client send many requests with one system call.
        if self.first.len() + self.follow_ups.len() <= self.window / 2 {
            for znode in self.todo.drain(self.todo.len().saturating_sub(self.window / 2)..) {
                let request = ask(&znode);
                self.first.push_back((znode, request));
            }
        }
        if self.follow_up_bytes < WINDOW_BYTES
            && let Some((znode, request)) = self.first.pop_front()
        {
            return Some(Visit::First(znode, request));
        }
        let (request, bytes) = self.follow_ups.pop_front()?;
        self.follow_up_bytes -= bytes;
        Some(Visit::FollowUp(request))
    }

    /// Adds a follow-up whose reply is expected to have `data_bytes` and the names of `children`.
    pub fn follow_up(&mut self, request: F, data_bytes: i32, children: i32) {
        const ESTIMATED_NAME_BYTES: usize = 64;
        let bytes = data_bytes.max(0) as usize + children.max(0) as usize * ESTIMATED_NAME_BYTES;
        self.follow_up_bytes += bytes;
        self.follow_ups.push_back((request, bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_walk_visits_each_znode_once_within_both_windows() {
        let (mut walk, mut seen) = (Walk::new(64, vec![1]), Vec::new());
        while let Some(visit) = walk.next(|_| ()) {
            match visit {
                Visit::First(number, ()) => walk.follow_up(number, 1 << 20, 0),
                Visit::FollowUp(number) => {
                    seen.push(number);
                    walk.todo.extend((2 * number..1000).take(2));
                }
            }
            assert!(walk.follow_ups.len() <= 8 && walk.first.len() + walk.follow_ups.len() <= 64);
        }
        seen.sort_unstable();
        assert!(seen.into_iter().eq(1..1000));
    }
}
