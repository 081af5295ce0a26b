//! Keeps the manual and the alerts in step with the kinds and the thresholds.

use super::Kind;
use crate::thresholds::*;

const RUNBOOKS: &str = include_str!("../../../../docs/operations.md");
const GUIDE: &str = include_str!("../../../../docs/monitoring.md");
const RULES: &str = include_str!("../../../../deploy/helm/oxkeeper/files/rules.yaml");

#[test]
fn every_kind_has_a_runbook_and_is_in_the_guide() {
    for kind in Kind::ALL {
        assert!(RUNBOOKS.contains(&format!("\n### {}\n", kind.runbook())), "{kind:?}");
        assert!(GUIDE.contains(&format!("`{}`", kind.name())), "{kind:?}");
    }
}

#[test]
fn the_alerts_have_the_thresholds_and_the_runbooks_of_their_kinds() {
    let share = |percent: u8| f64::from(percent) / 100.0;
    let routine = format!(">= {} *", share(ROUTINE_PERCENT));
    let any = || "> 0".to_owned();
    for (alert, kind, condition) in [
        ("Memory", Kind::MemoryFull, format!("> {}", share(MEMORY_PERCENT))),
        ("DiskSpaceLow", Kind::DiskLow, format!("< {}", share(100 - DISK_LOW_PERCENT))),
        ("VolumeFull", Kind::DiskLow, format!("< {}", share(100 - DISK_LOW_PERCENT))),
        ("DiskAlmostFull", Kind::DiskFull, format!("({} *", share(100 - DISK_FULL_PERCENT))),
        ("DiskAlmostFull", Kind::DiskFull, format!(" {} * 1024 * 1024", DISK_FULL_BYTES >> 20)),
        ("DiskStalled", Kind::StalledDisk, format!("> {STALLED_DISK_S}")),
        ("SlowLog", Kind::SlowDisk, format!("> {}", SLOW_FSYNC_MS / 1000.0)),
        ("ManyDescriptors", Kind::Descriptors, format!("> {}", share(DESCRIPTORS_PERCENT))),
        ("CertificateEnds", Kind::CertificateExpiry, format!("< {CERTIFICATE_DAYS} * 86400")),
        ("RepeatedElections", Kind::RepeatedElections, format!(">= {ELECTIONS}")),
        ("RepeatedRejoins", Kind::RepeatedRejoins, format!(">= {RESTARTS}")),
        ("RepeatedRestarts", Kind::RepeatedRestarts, format!(">= {RESTARTS}")),
        ("SessionsExpiring", Kind::ExpiredSessions, format!(">= {EXPIRED_SESSIONS}")),
        ("SessionsExpiring", Kind::ExpiredSessions, routine.clone()),
        ("ConnectionsRefused", Kind::RefusedConnections, format!(">= {REFUSED_CONNECTIONS}")),
        ("FailingRequests", Kind::FailingRequests, format!(">= {FAILED_REQUESTS}")),
        ("FailingRequests", Kind::FailingRequests, routine),
        ("GuardMemory", Kind::GuardMemory, any()),
        ("GuardRefusals", Kind::GuardRefusals, any()),
        ("LinkBroken", Kind::BrokenLink, any()),
        ("SettingsDiffer", Kind::SettingsDiffer, "!=".to_owned()),
        ("OversizedRequests", Kind::OversizedRequest, any()),
        ("LargeChildList", Kind::LargeChildList, any()),
        ("SequenceCounter", Kind::SequenceCounter, any()),
        ("CertificateRefused", Kind::CertificateRefused, any()),
        ("DigestMismatch", Kind::DigestMismatch, any()),
        ("EnsembleSplit", Kind::Split, any()),
    ] {
        let name = format!("ZooKeeper{alert}\n");
        let rule = RULES.split("- alert: ").find(|rule| rule.starts_with(&name)).expect(alert);
        let mut rests = rule.split(&condition).skip(1);
        assert!(rests.any(|rest| rest.starts_with([' ', '\n', ',', ')'])), "{condition}: {rule}");
        assert!(rule.contains(&format!("operations.md, \"{}\"", kind.runbook())), "{rule}");
    }
}
