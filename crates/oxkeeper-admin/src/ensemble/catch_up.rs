//! Tells a busy member from one that cannot keep up.
//!
//! Clients with deep pipelines keep thousands of requests and transactions in flight at all times,
//! so the size of a backlog says nothing. The time in which the member works it off does.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::{Ensemble, Inspector, Server, lag};
use crate::join_all;
use crate::thresholds::{CATCH_UP_MS, MAX_LAG};

/// The pause before each further `srvr`.
const PAUSE: Duration = Duration::from_millis(100);

impl Inspector {
    /// Asks the members with a large lag or backlog again, until it is gone or the time is up.
    pub(super) async fn let_catch_up(self: &Arc<Self>, seen: Ensemble) -> Ensemble {
        let leader = seen.leader().cloned().map(Arc::new);
        let asked = seen.servers.into_iter().map(|it| self.clone().follow_up(it, leader.clone()));
        Ensemble { config: seen.config, servers: join_all(asked).await }
    }

    async fn follow_up(self: Arc<Self>, mut server: Server, leader: Option<Arc<Server>>) -> Server {
        let Some(address) = server.address.clone() else { return server };
        let deadline = Instant::now() + Duration::from_millis(CATCH_UP_MS) + PAUSE;
        let lags = |server: &Server| lag(server, leader.as_deref()) > Some(MAX_LAG);
        while server.backlog().is_some() || lags(&server) {
            sleep(PAUSE).await;
            let Ok(Ok(now)) = timeout_at(deadline, self.srvr(&address)).await else { break };
            if let Some(backlog) = server.backlog() {
                let sent =
                    now.sent.zip(server.summary.sent).map(|(now, then)| now.saturating_sub(then));
                server.has_cleared_backlog = sent >= Some(backlog) || now.outstanding == Some(0);
            }
            if lags(&server) {
                server.summary.zxid = now.zxid.or(server.summary.zxid);
            }
        }
        server
    }
}
