//! A server's answer to `oxst`, as the tools use it.

use oxkeeper_config::report as wire;
pub use oxkeeper_config::report::{
    BackupReport, COMMAND, DigestMismatches, Evidence, ForeignMember, Guard, GuardLevel,
    GuardMemory, GuardUser, HexZxid, LinkError, Recent, SetAside, Transfer, UnreachableVoter,
    Usage, Wait,
};
use oxkeeper_proto::ServerId;

use crate::answers::{Mode, Phase};

/// All keys of the answer. A key that the server's release does not send is empty.
///
/// The stable API has to split these between [`wire::Report`] and [`wire::Details`].
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(missing_docs, reason = "the wire types describe each field")]
pub struct Report {
    pub server_id: Option<ServerId>,
    pub mode: Option<Mode>,
    pub in_quorum: bool,
    pub phase: Option<Phase>,
    pub zxid: Option<HexZxid>,
    pub znodes: u64,
    pub ensemble_id: Option<String>,
    pub foreign_members: Vec<ForeignMember>,
    pub recovering: bool,
    pub refused_without_id: Vec<ServerId>,
    pub overruled: bool,
    pub lost_tail: bool,
    pub digest_mismatches: Option<DigestMismatches>,
    pub set_aside: Vec<SetAside>,
    pub backup: Option<BackupReport>,
    pub voters: Vec<ServerId>,
    pub leader: Option<ServerId>,
    pub epoch: Option<u32>,
    pub cut_off_ms: Option<u64>,
    pub expiry_delay_ms: Option<u64>,
    pub non_members: Vec<ServerId>,
    pub memory_bytes: Option<u64>,
    pub evidence: Option<Evidence>,
    pub backup_problems: Option<Vec<String>>,
    pub transfer: Option<Transfer>,
    pub recovery_dropped: bool,
    pub awaits_backup: Option<wire::BackupWait>,
    /// By how many ms the server's clock was ahead of this machine's when the answer was read.
    pub clock_ahead_ms: Option<i64>,
}

impl Report {
    /// Parses an answer. Returns `None` for anything else, as from a server without the command.
    pub fn read(answer: &str) -> Option<Report> {
        let report = wire::Report::read(answer)?;
        let details = wire::Details::read(answer).unwrap_or_default();
        let clock_ms = details.evidence.as_ref().and_then(|it| it.clock_ms);
        Some(Report {
            clock_ahead_ms: clock_ms.map(|ms| ms.saturating_sub(crate::now_ms())),
            server_id: report.server_id,
            mode: report.mode.as_deref().and_then(Mode::read),
            in_quorum: report.in_quorum,
            phase: report.phase.as_deref().and_then(Phase::read),
            zxid: report.zxid,
            znodes: report.znodes,
            ensemble_id: report.ensemble_id,
            foreign_members: report.foreign_members,
            recovering: report.recovering,
            refused_without_id: report.refused_without_id,
            overruled: report.overruled,
            lost_tail: report.lost_tail,
            digest_mismatches: report.digest_mismatches,
            set_aside: report.set_aside,
            backup: report.backup,
            voters: details.voters,
            leader: details.leader,
            epoch: details.epoch,
            cut_off_ms: details.cut_off_ms,
            expiry_delay_ms: details.expiry_delay_ms,
            non_members: details.non_members,
            memory_bytes: details.memory_bytes,
            evidence: details.evidence,
            backup_problems: details.backup_problems,
            transfer: details.transfer,
            recovery_dropped: details.recovery_dropped,
            awaits_backup: details.awaits_backup,
        })
    }

    /// Whether the server has data, or shows any sign that it once had some.
    pub fn has_history(&self) -> bool {
        // After a restart, only the epoch shows that a member without transactions has voted.
        self.zxid.is_some()
            || self.ensemble_id.is_some()
            || self.lost_tail
            || self.epoch.is_some_and(|epoch| epoch > 0)
    }

    /// Whether this is the report of a leader with `leaderServes=no`.
    pub fn leads_without_clients(&self) -> bool {
        let follows = self.leader.zip(self.server_id).is_some_and(|(leader, id)| leader != id);
        self.in_quorum && self.mode.is_none() && !follows
    }
}
