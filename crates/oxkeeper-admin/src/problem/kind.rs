//! The table of all kinds of problems.

/// A restart of one member could cost the quorum or data while such a problem lasts.
const BLOCKS: bool = true;
/// A restart does not make such a problem worse, or is its cure.
const ALLOWS: bool = false;

macro_rules! kinds {
    ($($kind:ident $name:literal $blocks:ident $runbook:literal;)*) => {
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
        }
    };
}

kinds! {
    NoQuorum            "no-quorum"             BLOCKS "No quorum";
    MemberDown          "member-down"           BLOCKS "A member does not come back";
    MemberUnreachable   "member-unreachable"    BLOCKS "A member does not come back";
    TlsFailure          "tls-failure"           BLOCKS "Connections are refused";
    ConnectionClosed    "connection-closed"     BLOCKS "Connections are refused";
    MemberNotServing    "member-not-serving"    BLOCKS "A member does not come back";
    FollowerMissing     "follower-missing"      BLOCKS "A member does not come back";
    NameOnLoopback      "name-on-loopback"      BLOCKS "Members cannot reach each other";
    BrokenLink          "broken-link"           BLOCKS "Members cannot reach each other";
    Split               "split"                 BLOCKS "Members belong to different ensembles";
    TwoLeaders          "two-leaders"           BLOCKS "Two leaders, or a leader that is cut off";
    CutOffLeader        "cut-off-leader"        BLOCKS "Two leaders, or a leader that is cut off";
    RefusedLeader       "refused-leader"        BLOCKS "Members belong to different ensembles";
    LostMajority        "lost-majority"         BLOCKS "A majority has lost its data";
    EmptyMembers        "empty-members"         BLOCKS "A majority has lost its data";
    RecoveryPending     "recovery-pending"      BLOCKS "A majority has lost its data";
    RecoveryDropped     "recovery-dropped"      ALLOWS "A recovery was dropped";
    LostTail            "lost-tail"             BLOCKS "A member does not come back";
    DataFilesMissing    "data-files-missing"    BLOCKS "Data files are missing";
    DigestMismatch      "digest-mismatch"       BLOCKS "Digests do not match";
    UnrecoverableError  "unrecoverable-error"   BLOCKS "A member does not come back";
    RepeatedElections   "repeated-elections"    BLOCKS "The leader keeps changing";
    RepeatedRejoins     "repeated-rejoins"      BLOCKS "The leader keeps changing";
    RepeatedRestarts    "repeated-restarts"     BLOCKS "A member keeps restarting";
    Lagging             "lagging"               BLOCKS "Writes are slow";
    Overloaded          "overloaded"            BLOCKS "Writes are slow";
    SlowDisk            "slow-disk"             BLOCKS "Writes are slow";
    StalledDisk         "stalled-disk"          BLOCKS "Writes are slow";
    Descriptors         "descriptors"           BLOCKS "Connections are refused";
    CertificateExpiry   "certificate-expiry"    BLOCKS "A certificate expires";
    CertificateRefused  "certificate-refused"   BLOCKS "A certificate expires";
    GuardMemory         "guard-memory"          ALLOWS "The guard refuses requests";
    GuardRefusals       "guard-refusals"        ALLOWS "The guard refuses requests";
    GuardDisk           "guard-disk"            ALLOWS "A disk is full";
    MemoryFull          "memory-full"           ALLOWS "Memory grows";
    DiskLow             "disk-low"              ALLOWS "A disk is full";
    DiskFull            "disk-full"             ALLOWS "A disk is full";
    SettingsDiffer      "settings-differ"       ALLOWS "Settings differ between members";
    ExpiredSessions     "expired-sessions"      ALLOWS "Sessions expire";
    RefusedConnections  "refused-connections"   ALLOWS "Connections are refused";
    FailedHandshakes    "failed-handshakes"     ALLOWS "Connections are refused";
    FailedLogins        "failed-logins"         ALLOWS "Connections are refused";
    NewerClients        "newer-clients"         ALLOWS "Connections are refused";
    RateLimited         "rate-limited"          ALLOWS "Writes are slow";
    SlowNetwork         "slow-network"          ALLOWS "Writes are slow";
    ClockSkew           "clock-skew"            ALLOWS "Clocks differ";
    FailingRequests     "failing-requests"      ALLOWS "Many requests fail";
    OversizedRequest    "oversized-request"     ALLOWS "A request is too large";
    LargeChildList      "large-child-list"      ALLOWS "A child list is too large";
    SequenceCounter     "sequence-counter"      ALLOWS "A sequence counter is near its end";
    BackupFailing       "backup-failing"        ALLOWS "The backup is behind";
    BackupBehind        "backup-behind"         ALLOWS "The backup is behind";
    BackupNotRestorable "backup-not-restorable" ALLOWS "The backup is not restorable";
    BackupNoUploader    "backup-no-uploader"    ALLOWS "The backup has no uploader";
    BackupGap           "backup-gap"            ALLOWS "The backup has a gap";
    BackupDamaged       "backup-damaged"        ALLOWS "The backup is damaged";
    BackupNotVerified   "backup-not-verified"   ALLOWS "The backup is not verified";
    BackupOldSnapshot   "backup-old-snapshot"   ALLOWS "The backup has an old snapshot";
    BackupHistoryLost   "backup-history-lost"   ALLOWS "The backup has lost its history";
    BackupOtherHistory  "backup-other-history"  ALLOWS "The backup has another history";
    BackupPolicyDiffers "backup-policy-differs" ALLOWS "The backup has a stricter policy";
    BackupNotPruned     "backup-not-pruned"     ALLOWS "The backup is not pruned";
    BackupWrongTimes    "backup-wrong-times"    ALLOWS "The backup has wrong times";
}
