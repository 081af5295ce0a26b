//! The table of all kinds of problems.

use std::cmp::Reverse;

/// The place of a finding among those of the same severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// A state of the whole ensemble, which explains most other findings.
    Situation,
    /// A condition that a member has measured on itself, or a setting.
    Cause,
    /// Something has failed or timed out, for a reason that may be among the causes.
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

/// A restart of one member could cost the quorum or data while such a problem lasts.
const BLOCKS: bool = true;
/// A restart does not make such a problem worse, or is its cure.
const ALLOWS: bool = false;

macro_rules! kinds {
    ($($kind:ident $name:literal $blocks:ident $rank:ident $title:literal $step:tt $runbook:literal;)*) => {
        /// The kind of a [`Problem`](super::Problem).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Kind {
            $(#[doc = concat!("See the runbook \"", $runbook, "\".")] $kind,)*
        }

        impl Kind {
            /// Every kind.
            pub const ALL: &[Kind] = &[$(Kind::$kind),*];

            /// Returns the value of `kind` in JSON. Scripts depend on it.
            pub fn name(self) -> &'static str {
                match self { $(Kind::$kind => $name,)* }
            }

            /// Returns the heading of its runbook in `docs/operations.md`.
            pub fn runbook(self) -> &'static str {
                match self { $(Kind::$kind => $runbook,)* }
            }

            pub(super) fn blocks_restarts(self) -> bool {
                match self { $(Kind::$kind => $blocks,)* }
            }

            /// Returns its rank, its title and the command for the next step.
            pub(super) fn presentation(self) -> (Rank, &'static str, &'static str) {
                match self { $(Kind::$kind => (Rank::$rank, $title, $step),)* }
            }
        }
    };
}

// The columns are the variant, the name in JSON, the effect on restarts, the rank, the title, the
// next step and the runbook.
kinds! {
    NoQuorum            "no-quorum"             BLOCKS Symptom   "There is no quorum" CHECK "No quorum";
    MemberDown          "member-down"           BLOCKS Fault     "A member is down" CHECK "A member does not come back";
    MemberUnreachable   "member-unreachable"    BLOCKS Fault     "A member does not answer" CHECK "A member does not come back";
    TlsFailure          "tls-failure"           BLOCKS Fault     "TLS to a member fails" CHECK "Connections are refused";
    ConnectionClosed    "connection-closed"     BLOCKS Fault     "A member closes the connection" CHECK "Connections are refused";
    MemberNotServing    "member-not-serving"    BLOCKS Symptom   "A member does not serve" CHECK "A member does not come back";
    FollowerMissing     "follower-missing"      BLOCKS Symptom   "A follower is missing" MEMBERS "A member does not come back";
    NameOnLoopback      "name-on-loopback"      BLOCKS Situation "A host name resolves to loopback" CHECK "Members cannot reach each other";
    BrokenLink          "broken-link"           BLOCKS Fault     "Members cannot reach each other" CHECK "Members cannot reach each other";
    JoinFailed          "join-failed"           BLOCKS Fault     "A member cannot join" CHECK "A member does not come back";
    Split               "split"                 BLOCKS Situation "The ensemble is split" MEMBERS "Members belong to different ensembles";
    TwoLeaders          "two-leaders"           BLOCKS Situation "There are two leaders" MEMBERS "Two leaders, or a leader that is cut off";
    CutOffLeader        "cut-off-leader"        BLOCKS Situation "The leader is cut off" CHECK "Two leaders, or a leader that is cut off";
    RefusedLeader       "refused-leader"        BLOCKS Situation "A member refuses the leader" EVENTS "Members belong to different ensembles";
    LostMajority        "lost-majority"         BLOCKS Situation "A majority has lost its data" CHECK "A majority has lost its data";
    DamagedMajority     "damaged-majority"      BLOCKS Situation "Too many members have damaged files" CHECK "A member has damaged files";
    EmptyMembers        "empty-members"         BLOCKS Symptom   "Members are empty" CHECK "A majority has lost its data";
    AwaitsRestore       "awaits-restore"        BLOCKS Situation "An empty server waits for its backup" CHECK "All disks are lost";
    RecoveryPending     "recovery-pending"      BLOCKS Situation "A recovery is pending" EVENTS "A majority has lost its data";
    RecoveryDropped     "recovery-dropped"      ALLOWS Cause     "A recovery was dropped" EVENTS "A recovery was dropped";
    LostTail            "lost-tail"             BLOCKS Cause     "The end of a log is missing" CHECK "A member does not come back";
    DamagedFiles        "damaged-files"         BLOCKS Cause     "A member has damaged files" CHECK "A member has damaged files";
    DataFilesMissing    "data-files-missing"    BLOCKS Cause     "Data files are missing" CHECK "Data files are missing";
    DigestMismatch      "digest-mismatch"       BLOCKS Cause     "The data differs" EVENTS "Digests do not match";
    UnrecoverableError  "unrecoverable-error"   BLOCKS Cause     "A fatal error has occurred" EVENTS "A member does not come back";
    RepeatedElections   "repeated-elections"    BLOCKS Symptom   "The leader keeps changing" EVENTS "The leader keeps changing";
    RepeatedRejoins     "repeated-rejoins"      BLOCKS Symptom   "A member keeps dropping out" EVENTS "The leader keeps changing";
    RepeatedRestarts    "repeated-restarts"     BLOCKS Cause     "A member keeps restarting" EVENTS "A member keeps restarting";
    Lagging             "lagging"               BLOCKS Symptom   "A member lags" CHECK "Writes are slow";
    Overloaded          "overloaded"            BLOCKS Symptom   "Requests pile up" TOP "Writes are slow";
    SlowDisk            "slow-disk"             BLOCKS Cause     "A disk is slow" CHECK "Writes are slow";
    StalledDisk         "stalled-disk"          BLOCKS Cause     "A disk has stalled" CHECK "Writes are slow";
    AwaitsDisk          "awaits-disk"           BLOCKS Cause     "A member waits for its disk" CHECK "Writes are slow";
    Descriptors         "descriptors"           BLOCKS Cause     "File descriptors are running out" HOSTS "Connections are refused";
    CertificateExpiry   "certificate-expiry"    BLOCKS Cause     "A certificate expires" CHECK "A certificate expires";
    CertificateRefused  "certificate-refused"   BLOCKS Cause     "A new certificate cannot be loaded" CHECK "A certificate expires";
    GuardMemory         "guard-memory"          ALLOWS Cause     "The memory is short" SIZES "The guard refuses requests";
    GuardRefusals       "guard-refusals"        ALLOWS Symptom   "The guard has refused requests" EVENTS "The guard refuses requests";
    GuardDisk           "guard-disk"            ALLOWS Cause     "A disk is full, and writes are refused" PURGE "A disk is full";
    MemoryFull          "memory-full"           ALLOWS Cause     "The memory is nearly full" SIZES "Memory grows";
    DiskLow             "disk-low"              ALLOWS Cause     "A disk is low on space" PURGE "A disk is full";
    DiskFull            "disk-full"             ALLOWS Cause     "A disk is nearly full" PURGE "A disk is full";
    SettingsDiffer      "settings-differ"       ALLOWS Cause     "Settings differ" CHECK "Settings differ between members";
    ExpiredSessions     "expired-sessions"      ALLOWS Symptom   "Sessions expire" "oxkeeper sessions --ended" "Sessions expire";
    RefusedConnections  "refused-connections"   ALLOWS Fault     "A limit refuses connections" HOSTS "Connections are refused";
    FailedHandshakes    "failed-handshakes"     ALLOWS Fault     "TLS handshakes fail" CHECK "Connections are refused";
    FailedLogins        "failed-logins"         ALLOWS Fault     "Logins fail" TOP "Connections are refused";
    NewerClients        "newer-clients"         ALLOWS Fault     "Clients of a lost history are refused" EVENTS "Connections are refused";
    RateLimited         "rate-limited"          ALLOWS Cause     "A rate limit delays clients" "oxkeeper sessions --limits" "Writes are slow";
    SlowNetwork         "slow-network"          ALLOWS Cause     "The link to the leader is slow" CHECK "Writes are slow";
    ClockSkew           "clock-skew"            ALLOWS Cause     "Clocks differ" CHECK "Clocks differ";
    RefusedRequests     "refused-requests"      ALLOWS Cause     "A quota or throttle refuses requests" TOP "Many requests fail";
    FailingRequests     "failing-requests"      ALLOWS Symptom   "Many requests fail" TOP "Many requests fail";
    OversizedRequest    "oversized-request"     ALLOWS Fault     "A request is too large" EVENTS "A request is too large";
    LargeChildList      "large-child-list"      ALLOWS Fault     "A child list is too large" EVENTS "A child list is too large";
    SequenceCounter     "sequence-counter"      ALLOWS Fault     "A sequence counter is near its end" EVENTS "A sequence counter is near its end";
    BackupFailing       "backup-failing"        ALLOWS Cause     "The backup is failing" BACKUP "The backup is behind";
    BackupBehind        "backup-behind"         ALLOWS Fault     "The backup is behind" BACKUP "The backup is behind";
    BackupNotRestorable "backup-not-restorable" ALLOWS Fault     "The backup is not restorable" VERIFY "The backup is not restorable";
    BackupNoUploader    "backup-no-uploader"    ALLOWS Fault     "The backup has no uploader" BACKUP "The backup has no uploader";
    BackupGap           "backup-gap"            ALLOWS Fault     "The backup has a gap" BACKUP "The backup has a gap";
    BackupDamaged       "backup-damaged"        ALLOWS Fault     "The backup is damaged" "oxkeeper backup verify --all" "The backup is damaged";
    BackupNotVerified   "backup-not-verified"   ALLOWS Fault     "The backup is not verified" VERIFY "The backup is not verified";
    BackupOldSnapshot   "backup-old-snapshot"   ALLOWS Fault     "The backup has an old snapshot" "oxkeeper backup now" "The backup has an old snapshot";
    BackupHistoryLost   "backup-history-lost"   ALLOWS Fault     "The backup has lost its history" BACKUP "The backup has lost its history";
    BackupOtherHistory  "backup-other-history"  ALLOWS Fault     "The backup has another history" BACKUP "The backup has another history";
    BackupPolicyDiffers "backup-policy-differs" ALLOWS Fault     "The backup has a stricter policy" "oxkeeper backup policy" "The backup has a stricter policy";
    BackupNotPruned     "backup-not-pruned"     ALLOWS Fault     "The backup is not pruned" BACKUP "The backup is not pruned";
    BackupWrongTimes    "backup-wrong-times"    ALLOWS Fault     "The backup has wrong times" CHECK "The backup has wrong times";
}

impl Kind {
    /// Returns the key that sorts causes first. Within a rank, a kind with more symptoms may explain
    /// one with fewer.
    pub(crate) fn order(self) -> impl Ord {
        (self.presentation().0, Reverse(self.symptoms().len()))
    }

    /// Returns the kinds that this one explains, if they concern the same members. The report of
    /// what a member waits for is never among them, so that it is always printed.
    pub(super) fn symptoms(self) -> &'static [Kind] {
        use Kind::*;
        match self {
            NameOnLoopback => &[BrokenLink],
            StalledDisk => &[SlowDisk, Lagging, Overloaded],
            SlowDisk | SlowNetwork => &[Lagging, Overloaded],
            GuardMemory => &[MemoryFull, GuardRefusals],
            GuardDisk => &[DiskFull, DiskLow, GuardRefusals],
            RepeatedRestarts => &[RepeatedElections, RepeatedRejoins],
            _ => &[],
        }
    }
}
