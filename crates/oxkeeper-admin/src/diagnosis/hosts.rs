//! Findings about the hosts of the members: their names and their clocks.

use oxkeeper_host::units::duration;

use crate::ensemble::Server;
use crate::problem::{Kind, Problem, Severity};
use crate::situation::FIX_LOOPBACK;
use crate::thresholds::CLOCK_SKEW_MS;

pub(super) fn problems(servers: &[Server]) -> Vec<Problem> {
    let mut found = clocks(servers);
    // Without a quorum, this is the situation of the whole ensemble.
    if servers.iter().any(Server::is_working) {
        for server in servers {
            let Some(address) = server.loopback_address() else { continue };
            let text = format!(
                "its own host name resolves to the loopback address {address}, so the other \
                 members cannot connect to it"
            );
            found.push(Problem::of(server, Kind::NameOnLoopback, text).advise(FIX_LOOPBACK));
        }
    }
    found
}

/// Compares each clock with the median of all, which includes this machine's.
fn clocks(servers: &[Server]) -> Vec<Problem> {
    const EFFECT: &str = "Certificates, logins, TTLs and the backup depend on the time. Check NTP";
    let clocks = servers.iter().filter_map(|it| Some((it, it.reported().clock_ahead_ms?)));
    let mut all = Vec::from_iter(clocks.clone().map(|(_, ms)| ms).chain([0]));
    all.sort_unstable();
    let (lower, upper) = (all[(all.len() - 1) / 2], all[all.len() / 2]);
    let median = if lower.unsigned_abs() < upper.unsigned_abs() { lower } else { upper };
    let describe = |ms: i64| {
        let direction = if ms > 0 { "ahead of" } else { "behind" };
        (ms.unsigned_abs() > CLOCK_SKEW_MS)
            .then(|| format!("{} {direction}", duration(ms.unsigned_abs())))
    };
    let mut found = Vec::new();
    let others = if all.len() == 2 { "that of this host" } else { "the others" };
    for (server, ms) in clocks {
        if let Some(offset) = describe(ms.saturating_sub(median)) {
            let text = format!("its clock is {offset} {others}");
            found.push(Problem::of(server, Kind::ClockSkew, text));
        }
    }
    if let Some(offset) = describe(median) {
        let text = format!("the clocks of most members are {offset} that of this host");
        found.push(Problem::of_ensemble(Kind::ClockSkew, text));
    }
    found.into_iter().map(|it| it.advise(EFFECT).rated(Severity::Warning)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxkeeper_api::report::Report;

    fn subjects(hours: &[i64]) -> Vec<String> {
        let server = |(id, hours): (i64, &i64)| Server {
            id: Some(id),
            report: Some(Report { clock_ahead_ms: Some(hours * 3_600_000), ..Report::default() }),
            ..Server::default()
        };
        let found = clocks(&Vec::from_iter((1..).zip(hours).map(server)));
        found.iter().map(|it| it.subject().to_owned()).collect()
    }

    #[test]
    fn only_the_clock_that_differs_from_most_is_named() {
        assert_eq!(subjects(&[]), [""; 0]);
        assert_eq!(subjects(&[0, 0, 0]), [""; 0]);
        assert_eq!(subjects(&[0, -3, 0]), ["server 2"]);
        assert_eq!(subjects(&[3]), ["server 1"]);
        assert_eq!(subjects(&[3, 3, 3]), ["ensemble"]);
    }
}
