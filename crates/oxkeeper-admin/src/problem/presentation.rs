//! How each kind of problem is shown: its place in a list, its title and its next step.

use super::Kind;

/// The place of a finding among those of the same severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// A state of the whole ensemble, which explains most other findings.
    Situation,
    /// A condition of a host or a setting.
    Cause,
    /// Something has failed, for a reason that may be among the causes.
    Fault,
    /// An effect that has many possible reasons.
    Symptom,
}

/// The next step that must run on the host of a member, and not against the ensemble.
pub(super) const CHECK: &str = "oxkeeper check";
/// This step runs on a member's host too.
pub(super) const PURGE: &str = "oxkeeper purge -n 3";
const BACKUP: &str = "oxkeeper backup list";
const EVENTS: &str = "oxkeeper events --since 1h";
const HOSTS: &str = "oxkeeper sessions --by-host";
const MEMBERS: &str = "oxkeeper members";
const SIZES: &str = "oxkeeper sizes";
const TOP: &str = "oxkeeper top --once";
const VERIFY: &str = "oxkeeper backup verify";

impl Kind {
    /// Returns its rank, its title and the command for the next step.
    #[rustfmt::skip]
    pub(super) fn presentation(self) -> (Rank, &'static str, &'static str) {
        use Rank::{Cause, Fault, Situation, Symptom};
        match self {
            Kind::Split => (Situation, "The ensemble is split", MEMBERS),
            Kind::TwoLeaders => (Situation, "There are two leaders", MEMBERS),
            Kind::CutOffLeader => (Situation, "The leader is cut off", CHECK),
            Kind::RefusedLeader => (Situation, "A member refuses the leader", EVENTS),
            Kind::LostMajority => (Situation, "A majority has lost its data", CHECK),
            Kind::EmptyMembers => (Situation, "Members are empty", CHECK),
            Kind::NameOnLoopback => (Situation, "A host name resolves to loopback", CHECK),
            Kind::RecoveryPending => (Situation, "A recovery is pending", EVENTS),
            Kind::RecoveryDropped => (Cause, "A recovery was dropped", EVENTS),
            Kind::DataFilesMissing => (Cause, "Data files are missing", CHECK),
            Kind::LostTail => (Cause, "The end of a log is missing", CHECK),
            Kind::DigestMismatch => (Cause, "The data differs", EVENTS),
            Kind::UnrecoverableError => (Cause, "A fatal error has occurred", EVENTS),
            Kind::StalledDisk => (Cause, "A disk has stalled", CHECK),
            Kind::SlowDisk => (Cause, "A disk is slow", CHECK),
            Kind::SlowNetwork => (Cause, "The link to the leader is slow", CHECK),
            Kind::GuardDisk => (Cause, "A disk is full, and writes are refused", PURGE),
            Kind::DiskFull => (Cause, "A disk is nearly full", PURGE),
            Kind::DiskLow => (Cause, "A disk is low on space", PURGE),
            Kind::GuardMemory => (Cause, "The memory is short", SIZES),
            Kind::MemoryFull => (Cause, "The memory is nearly full", SIZES),
            Kind::Descriptors => (Cause, "File descriptors are running out", HOSTS),
            Kind::CertificateExpiry => (Cause, "A certificate expires", CHECK),
            Kind::CertificateRefused => (Cause, "A new certificate cannot be loaded", CHECK),
            Kind::ClockSkew => (Cause, "Clocks differ", CHECK),
            Kind::RateLimited => (Cause, "A rate limit delays clients", "oxkeeper sessions --limits"),
            Kind::SettingsDiffer => (Cause, "Settings differ", CHECK),
            Kind::RepeatedRestarts => (Cause, "A member keeps restarting", EVENTS),
            Kind::BackupFailing => (Cause, "The backup is failing", BACKUP),
            Kind::MemberDown => (Fault, "A member is down", CHECK),
            Kind::MemberUnreachable => (Fault, "A member does not answer", CHECK),
            Kind::TlsFailure => (Fault, "TLS to a member fails", CHECK),
            Kind::ConnectionClosed => (Fault, "A member closes the connection", CHECK),
            Kind::BrokenLink => (Fault, "Members cannot reach each other", CHECK),
            Kind::RefusedConnections => (Fault, "A limit refuses connections", HOSTS),
            Kind::FailedHandshakes => (Fault, "TLS handshakes fail", CHECK),
            Kind::FailedLogins => (Fault, "Logins fail", TOP),
            Kind::NewerClients => (Fault, "Clients of a lost history are refused", EVENTS),
            Kind::OversizedRequest => (Fault, "A request is too large", EVENTS),
            Kind::LargeChildList => (Fault, "A child list is too large", EVENTS),
            Kind::SequenceCounter => (Fault, "A sequence counter is near its end", EVENTS),
            Kind::BackupBehind => (Fault, "The backup is behind", BACKUP),
            Kind::BackupNotRestorable => (Fault, "The backup is not restorable", VERIFY),
            Kind::BackupNoUploader => (Fault, "The backup has no uploader", BACKUP),
            Kind::BackupGap => (Fault, "The backup has a gap", BACKUP),
            Kind::BackupDamaged => (Fault, "The backup is damaged", "oxkeeper backup verify --all"),
            Kind::BackupNotVerified => (Fault, "The backup is not verified", VERIFY),
            Kind::BackupOldSnapshot => (Fault, "The backup has an old snapshot", "oxkeeper backup now"),
            Kind::BackupHistoryLost => (Fault, "The backup has lost its history", BACKUP),
            Kind::BackupOtherHistory => (Fault, "The backup has another history", BACKUP),
            Kind::BackupPolicyDiffers => (Fault, "The backup has a stricter policy", "oxkeeper backup policy"),
            Kind::BackupNotPruned => (Fault, "The backup is not pruned", BACKUP),
            Kind::BackupWrongTimes => (Fault, "The backup has wrong times", CHECK),
            Kind::NoQuorum => (Symptom, "There is no quorum", CHECK),
            Kind::MemberNotServing => (Symptom, "A member does not serve", CHECK),
            Kind::FollowerMissing => (Symptom, "A follower is missing", MEMBERS),
            Kind::RepeatedElections => (Symptom, "The leader keeps changing", EVENTS),
            Kind::RepeatedRejoins => (Symptom, "A member keeps dropping out", EVENTS),
            Kind::Lagging => (Symptom, "A member lags", CHECK),
            Kind::Overloaded => (Symptom, "Requests pile up", TOP),
            Kind::GuardRefusals => (Symptom, "The guard has refused requests", EVENTS),
            Kind::ExpiredSessions => (Symptom, "Sessions expire", "oxkeeper sessions --ended"),
            Kind::FailingRequests => (Symptom, "Many requests fail", TOP),
        }
    }

    /// Returns the kinds that this one explains, if they concern the same members.
    pub(super) fn symptoms(self) -> &'static [Kind] {
        use Kind::*;
        match self {
            NameOnLoopback => &[NoQuorum, MemberNotServing, BrokenLink],
            LostMajority => &[NoQuorum],
            MemberDown | BrokenLink => &[NoQuorum],
            StalledDisk => &[SlowDisk, Lagging, Overloaded],
            SlowDisk | SlowNetwork => &[Lagging, Overloaded],
            GuardMemory => &[MemoryFull, GuardRefusals],
            GuardDisk => &[DiskFull, DiskLow, GuardRefusals],
            RepeatedRestarts => &[RepeatedElections, RepeatedRejoins],
            _ => &[],
        }
    }
}
