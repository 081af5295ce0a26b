//! Findings from the current metrics of one server.

use oxkeeper_host::units::plain_count;
use oxkeeper_storage::verdict::MAY_BE_A_COPY;

use super::SEE_DIGESTS;
use crate::ensemble::Server;
use crate::problem::{Kind, Problem};
use crate::thresholds::{CERTIFICATE_DAYS, DESCRIPTORS_PERCENT};

/// Reports a member that cannot load the transactions that it has acknowledged.
pub(super) fn lost_tail(server: &Server) -> Option<Problem> {
    if let Some(file) = &server.reported().damaged_file {
        let text = format!("its data files are damaged, and its load has stopped at {file}");
        let advice = "It rejoins by itself if the other voters can elect a leader. Check its disk";
        return Some(Problem::of(server, Kind::DamagedFiles, text).advise(advice));
    }
    let is_counted = server.metrics.count("lost_tail").is_some_and(|count| count > 0);
    (is_counted || server.report.as_ref().is_some_and(|report| report.lost_tail)).then(|| {
        let advice = match server.evidence().is_some_and(|it| it.log_directory_missing) {
            true => "Its dataLogDir is empty or out of date. Check that its volume is mounted"
                .to_owned(),
            false => format!("{MAY_BE_A_COPY}. Otherwise check its disk"),
        };
        let text = "acknowledged transactions are missing from the end of its log, so it cannot \
                    vote until it has synchronized with a leader";
        Problem::of(server, Kind::LostTail, text).advise(advice)
    })
}

pub(super) fn problems(server: &Server) -> Vec<Problem> {
    let metrics = &server.metrics;
    let count = |name| metrics.count(name).filter(|count| *count > 0);
    let mut found = Vec::new();
    let mut add = |kind, text: String, advice: &str| {
        found.push(Problem::of(server, kind, text).advise(advice))
    };
    if let Some(waiting) = server.backlog() {
        add(
            Kind::Overloaded,
            format!("{waiting} requests are outstanding, so it may be overloaded"),
            "Find the busiest clients with `oxkeeper top`",
        );
    }
    let report = server.report.as_ref();
    // Apache's servers also count some when they join under writes, and never forget them.
    // The mismatches of a server that gives a report are described by `identity::digests`.
    let is_unreported = server.is_ours() && report.is_none();
    if let Some(times) = count("digest_mismatches_count").filter(|_| is_unreported) {
        add(
            Kind::DigestMismatch,
            format!(
                "its data differs from the leader's: {times} digest mismatches since it started"
            ),
            SEE_DIGESTS,
        );
    }
    // Oxkeeper exits after such an error. Apache ZooKeeper goes on, and also counts a write that
    // it could not forward to a stopping leader.
    if let Some(times) = count("unrecoverable_error_count") {
        add(
            Kind::UnrecoverableError,
            format!("has had {}", plain_count(times as usize, "unrecoverable error")),
            "Read its log. `Socket closed` at a leader change is harmless, and a restart of this \
             member resets the count",
        );
    }
    let open = metrics.number("open_file_descriptor_count");
    if let (Some(open), Some(most)) = (open, metrics.number("max_file_descriptor_count"))
        && most * f64::from(DESCRIPTORS_PERCENT) < open * 100.0
    {
        add(
            Kind::Descriptors,
            format!("{open:.0} of {most:.0} file descriptors are in use"),
            "At the limit, clients cannot connect. Raise the limit (ulimit -n, LimitNOFILE)",
        );
    }
    if let Some(files) = count("tls_files_refused") {
        add(
            Kind::CertificateRefused,
            format!(
                "could not load {}, and still uses the old certificates",
                plain_count(files as usize, "changed TLS file")
            ),
            "Its log gives the reason",
        );
    }
    if let Some(seconds) = metrics.number("tls_certificate_seconds_left") {
        let days = seconds / 86400.0;
        if seconds <= 0.0 {
            add(
                Kind::CertificateExpiry,
                "a certificate has expired, and peers that verify it will refuse to connect"
                    .to_owned(),
                "Renew it",
            );
        } else if days < CERTIFICATE_DAYS {
            add(
                Kind::CertificateExpiry,
                format!("a certificate expires in {days:.1} days"),
                "Renew it",
            );
        }
    }
    found
}
