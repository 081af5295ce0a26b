//! Shows which ensemble a member belongs to, which members it refuses, and what it has set aside.

use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_storage::set_aside;
use oxkeeper_zab::Zab;

use super::View;
use crate::config::DataConfig;
use crate::monitor::four_letter::ServerView;
use crate::monitor::four_letter::report::{
    DigestMismatches, ForeignMember, HexZxid, Mode, Phase, Report, SetAside,
};

/// A leader is cut off if no quorum has answered it for a tick, but at least for this long, in ms.
const MIN_CUT_OFF_MS: u64 = 2000;

/// The ensemble identity of a member, copied from the replica task.
#[derive(Default)]
pub(super) struct Identity {
    ensemble_id: Option<String>,
    pub foreign_members: Vec<ForeignMember>,
    pub recovering: bool,
    refused_without_id: Vec<ServerId>,
    overruled: bool,
    recovery_dropped: bool,
    pub is_damaged: bool,
}

impl Identity {
    pub fn of(zab: &Zab) -> Identity {
        let foreign = zab.foreign_members().into_iter();
        Identity {
            ensemble_id: zab.ensemble_id().map(|id| id.to_string()),
            foreign_members: foreign
                .map(|(server_id, id)| ForeignMember { server_id, ensemble_id: id.to_string() })
                .collect(),
            recovering: zab.is_recovering(),
            refused_without_id: zab.refused_without_id(),
            overruled: zab.is_overruled(),
            recovery_dropped: zab.has_dropped_recovery(),
            is_damaged: zab.is_damaged(),
        }
    }

    /// Why a member that does not serve is not ready, if the reason is its data. One line.
    pub fn why_not_ready(&self) -> Option<String> {
        if let Some(leader) = self.refused_without_id.first() {
            return Some(format!(
                "this server is recovering, but server {leader} leads an ensemble without an id, \
                 which a recovery cannot overrule. Run `oxkeeper status` for the next steps"
            ));
        }
        if self.overruled {
            let text = "a recovery on another member has overruled this server's data. It is \
                        waiting for the data of the new leader";
            return Some(text.to_owned());
        }
        if self.recovering {
            let text = "this server is recovering the ensemble from its own data, and is waiting \
                        for a majority of the members to join";
            return Some(text.to_owned());
        }
        if self.is_damaged && self.foreign_members.is_empty() {
            let text = "this server's data files are damaged, and it is waiting for a leader's \
                        data. Run `oxkeeper status`";
            return Some(text.to_owned());
        }
        let other = &self.foreign_members.first()?.ensemble_id;
        let of_other = self.foreign_members.iter().filter(|member| member.ensemble_id == *other);
        let ids: Vec<ServerId> = of_other.map(|member| member.server_id).collect();
        let own = self.ensemble_id.as_deref().unwrap_or("without an id");
        Some(format!(
            "this server's data belongs to ensemble {own}, so it refuses servers {ids:?} of \
             another ensemble ({other}). Run `oxkeeper status`, and see `oxkeeper recover --help`"
        ))
    }
}

impl View<'_> {
    /// The answer to `oxst`; `None` if the replica task is too busy to be asked.
    pub(super) fn gather_report(&self) -> Option<Report> {
        if !self.role.known {
            return None;
        }
        let set_aside = self.disks().set_aside.clone().unwrap_or_default();
        let me = self.inspector.config.quorum.as_ref().map(|quorum| quorum.me);
        let identity = &self.role.identity;
        let backup = self.inspector.backup.as_ref().map(crate::monitor::backup::report);
        // This comes before the lock on the state, which it takes too.
        let details = self.gather_details();
        let state = self.port.shared.state.read();
        let mismatches = state.first_digest_mismatch().zip(state.last_digest_mismatch());
        Some(Report {
            server_id: me,
            mode: Mode::read(self.mode().name()).filter(|_| self.serving()),
            in_quorum: self.role.in_quorum,
            phase: me.and_then(|_| Phase::read(self.role.phase)),
            zxid: (state.last_zxid() > Zxid::ZERO).then(|| HexZxid(state.last_zxid())),
            // As in `srvr`, the root counts twice.
            znodes: state.tree.len() as u64 + 1,
            ensemble_id: identity.ensemble_id.clone(),
            foreign_members: identity.foreign_members.clone(),
            recovering: identity.recovering,
            refused_without_id: identity.refused_without_id.clone(),
            overruled: identity.overruled,
            lost_tail: self.role.lost_tail.is_some(),
            digest_mismatches: mismatches.map(|(first, last)| DigestMismatches {
                count: state.digest_mismatches(),
                first_zxid: HexZxid(first.zxid),
                last_zxid: HexZxid(last.zxid),
            }),
            set_aside,
            backup,
            ..details
        })
    }

    /// Returns a report with only the keys about the role and the resources.
    fn gather_details(&self) -> Report {
        let (role, inspector) = (&self.role, self.inspector);
        let silence_ms = role.followed_ms.map(|ms| inspector.clock.mono_ms().saturating_sub(ms));
        let limit_ms = self.port.shared.settings.tick_ms.max(MIN_CUT_OFF_MS);
        let mut details = Report::default();
        details.voters.extend(role.members.iter().flat_map(|members| members.voters()));
        (details.leader, details.epoch) = (role.leader, role.epoch);
        details.cut_off_ms = silence_ms.filter(|ms| limit_ms <= *ms);
        details.expiry_delay_ms = role
            .expiry_start_ms
            .and_then(|ms| ms.checked_sub(inspector.clock.mono_ms()))
            .filter(|ms| *ms > 0);
        if let Some(members) = &role.members {
            let learners = role.queues.iter().map(|(id, _)| *id);
            details.non_members.extend(learners.filter(|id| !members.servers.contains_key(id)));
        }
        // No setting turns `oxst` off, so it shows resource usage only where `mntr` does.
        if self.config.words.allows("mntr") {
            details.memory_bytes = oxkeeper_host::process::resident_bytes("self");
        }
        details.backup_problems = (inspector.backup.as_ref())
            .map(|backup| backup.problems().keys().map(|kind| kind.name().to_owned()).collect());
        details.damaged_file = inspector.damaged_file.clone().filter(|_| role.identity.is_damaged);
        details.transfer.clone_from(&role.transfer);
        details.recovery_dropped = role.identity.recovery_dropped;
        let check = inspector.backup_check.as_ref().filter(|_| !role.in_quorum);
        details.awaits_backup = check.and_then(|check| check.wait());
        details.waits_for = self.waits_for(details.awaits_backup);
        details.evidence = Some(self.gather_evidence());
        details
    }
}

/// Lists the histories that were replaced and kept. Reads small files in the data directories.
pub(super) fn list_set_aside(data: &DataConfig) -> Vec<SetAside> {
    let entries = set_aside::list_in(&data.data_dir, &data.log_dir).unwrap_or_else(|error| {
        tracing::debug!("Cannot list the histories that were set aside: {error}");
        Vec::new()
    });
    let describe = |entry: &set_aside::Entry| SetAside {
        number: entry.number,
        needs_attention: entry.needs_attention(),
        reason: entry.reason().to_owned(),
        zxid: HexZxid(entry.last),
        bytes: entry.bytes,
    };
    entries.iter().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_names_both_ensembles_and_the_refused_members() {
        let foreign = |server_id| ForeignMember { server_id, ensemble_id: "bb".to_owned() };
        let mut identity = Identity { ensemble_id: Some("aa".to_owned()), ..Identity::default() };
        assert_eq!(identity.why_not_ready(), None);
        identity.foreign_members = vec![foreign(2), foreign(3)];
        let why = identity.why_not_ready().unwrap();
        assert!(why.contains("ensemble aa") && why.contains("[2, 3] of another ensemble (bb)"));
        identity.recovering = true;
        assert!(identity.why_not_ready().unwrap().starts_with("this server is recovering"));
    }
}
