//! Closes sessions in the rounds that [`Closing`] describes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use oxkeeper_api::control::{Closing, MAX_SESSIONS, ROUND_MS};
use oxkeeper_proto::SessionId;
use tokio::time::sleep;

use super::{Control, Controls, Found, Sessions};
use crate::Error;

/// How long the command waits. It is well above the default of `maxSessionTimeout`.
const WAIT_LIMIT: Duration = Duration::from_secs(120);

impl Controls {
    /// Returns the selected sessions, and a sentence for each server that has not answered.
    ///
    /// # Errors
    ///
    /// Fails if no server answers. Unless `is_forced`, it also fails if a running server cannot ban
    /// sessions, because their clients could stay connected there.
    pub async fn find_sessions(
        &self,
        wanted: Sessions,
        is_forced: bool,
    ) -> Result<(Vec<Found>, Vec<String>), Error> {
        let (all, action) = (self.send(&Control::Find(wanted)).await, "close sessions");
        let all = if is_forced { all.require_any(action) } else { all.require_running(action) }?;
        let mut found: Vec<_> = all.answers.iter().flat_map(|it| it.found.clone()).collect();
        // The last entry for a session is kept, so the best informed server must come last.
        found.sort_by_key(|it| (it.is_connected, it.address.is_some()));
        let found = BTreeMap::from_iter(found.into_iter().map(|it| (it.session, it)));
        Ok((found.into_values().collect(), all.problems()))
    }

    /// Closes `sessions`. Returns those that have not ended in time, which stay banned.
    pub async fn close_sessions(&self, sessions: &[Found], is_forced: bool) -> Vec<SessionId> {
        let mut closing = Closing::new(sessions.iter().map(|it| it.session), is_forced);
        // `oxkeeper lock` has one znode, which it may create until the ban takes effect.
        let small = sessions.iter().filter(|it| !is_forced && it.ephemerals <= 1);
        let mut unexamined = BTreeSet::from_iter(small.map(|it| it.session));
        let mut left_to_expire = BTreeSet::new();
        let began = Instant::now();
        loop {
            for part in closing.remaining().chunks(MAX_SESSIONS) {
                let mut due =
                    closing.advance(&self.send(&Control::Ban(part.to_vec())).await.answers);
                let new = due.iter().copied().filter(|id| unexamined.remove(id)).collect();
                left_to_expire.extend(self.lock_commands(new).await);
                due.retain(|id| !left_to_expire.contains(id));
                if !due.is_empty() {
                    self.send(&Control::End(due)).await;
                }
            }
            let remaining = closing.remaining();
            if remaining.is_empty() || WAIT_LIMIT < began.elapsed() {
                return remaining;
            }
            sleep(Duration::from_millis(ROUND_MS)).await;
        }
    }
}
