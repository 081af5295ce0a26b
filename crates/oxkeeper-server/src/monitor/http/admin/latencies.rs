//! The command `latencies`: the buckets of the latency histograms, which `mntr` lacks. Two answers
//! give the percentiles of the time between them.

use std::collections::BTreeMap;

use super::queries::{QueryError, Server};
use super::show::Query;

/// The upper bound in microseconds and the count of each bucket, by the name of the histogram.
type Histograms = BTreeMap<&'static str, Vec<(u64, u64)>>;

/// Answers `GET /commands/latencies` and the `oxsu` query of that name.
pub(super) async fn answer(server: Server, _: Query) -> Result<Histograms, QueryError> {
    let fsync = [("fsync", &server.inspector.disk.fsync)];
    let all = server.port.shared.metrics.histograms().chain(fsync);
    Ok(all.map(|(name, histogram)| (name, histogram.read().buckets())).collect())
}
