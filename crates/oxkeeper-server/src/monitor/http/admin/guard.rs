//! The command `guard`: the state of the guard, with the users that have grown most.

use std::time::Duration;

use oxkeeper_api::report::{Evidence, Guard};
use oxkeeper_api::settings::GuardMode;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::queries::{QueryError, Server};
use super::show::Query;
use crate::driver::task::Event;
use crate::monitor::evidence::guard;

/// The answer has no users if the replica does not list them within this time.
const REPLICA_LIMIT: Duration = Duration::from_secs(2);

pub(super) async fn answer(server: Server, _: Query) -> Result<Guard, QueryError> {
    let (sender, users) = oneshot::channel();
    server.port.mailbox.push(Event::Query(Box::new(|replica, _| {
        let _ = sender.send(replica.largest_users());
    })));
    let users = timeout(REPLICA_LIMIT, users).await.ok().and_then(Result::ok).unwrap_or_default();

    let (shared, mut evidence) = (&server.port.shared, Evidence::default());
    server.inspector.windows.fill(shared, server.inspector.now().mono_ms, &mut evidence);
    let mut report = evidence.guard.unwrap_or_default();
    guard::fill(&mut report, shared, &server.inspector.memory, true);
    if shared.guard.mode() != GuardMode::Off {
        report.users = users.into_iter().map(guard::user).collect();
    }
    Ok(report)
}
