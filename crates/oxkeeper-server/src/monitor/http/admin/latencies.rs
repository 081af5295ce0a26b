//! The command `latencies`: the buckets of the latency histograms, which `mntr` lacks. Two answers
//! give the percentiles of the time between them.

use oxkeeper_api::queries::answers::Latencies;

use super::queries::{QueryError, Server};
use super::show::Query;

/// Answers `GET /commands/latencies` and the `oxsu` query of that name.
pub(super) async fn answer(server: Server, _: Query) -> Result<Latencies, QueryError> {
    let metrics = &server.port.shared.metrics;
    Ok(Latencies {
        fsync: server.inspector.disk.fsync.read().buckets(),
        read_latency: metrics.read_latency.read().buckets(),
        write_latency: metrics.write_latency.read().buckets(),
    })
}
