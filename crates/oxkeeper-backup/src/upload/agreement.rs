//! Holds an uploader to the [policy](crate::policy) of its timeline.

use super::follow::Timeline;
use super::proof::Kinship;
use super::view::View;
use super::{Source, Uploader};
use crate::policy::{self, Policy, Voters};
use crate::{Error, Manifest, Store, catalog};

impl Uploader {
    /// Returns the policy that this uploader follows, which may be stricter than its settings.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Whether an upload of this process would add plaintext to an encrypted timeline.
    pub(super) fn lacks_key(&self) -> bool {
        self.policy.protection().encrypted && !self.settings.policy.protection().encrypted
    }

    /// Chooses the policy of a new timeline, which is at least that of the timeline `earlier`. In
    /// an emptied store, the policy of the lost timeline stays.
    pub(super) async fn inherit_policy(
        &mut self,
        store: &dyn Store,
        source: &impl Source,
        view: &View,
        earlier: Option<&Manifest>,
    ) -> Result<(), Error> {
        if let Some(earlier) = earlier {
            let voters = source.voters().filter(|_| Kinship::of(view, earlier) == Kinship::Same);
            let recorded = policy::recorded(store, earlier).await?;
            self.policy = recorded.combined_with(&self.settings.policy, voters.as_ref());
        }
        self.policy.requests.clear();
        Ok(())
    }

    /// Updates the policy that this uploader follows. A member that stands by also stores or
    /// withdraws its request for a weaker one, but only in a manifest that it has `just_read`.
    pub(super) async fn follow_policy(
        &mut self,
        store: &dyn Store,
        source: &impl Source,
        view: &View,
        timeline: &mut Timeline,
        just_read: bool,
    ) -> Result<(), Error> {
        // The active member must notice when the last voter that disagrees is removed.
        if !just_read && !timeline.is_active {
            return Ok(());
        }
        let mut recorded = policy::recorded(store, &timeline.manifest).await?;
        let own = &self.settings.policy;
        // Servers that begin a history without a key have probably lost it with their hosts.
        let is_rebuilt = timeline.manifest.ranges.is_empty()
            && recorded.protection().encrypted
            && !own.protection().encrypted;
        let voters = if view.position.alone { Some(Voters::default()) } else { source.voters() };
        let voters = voters.filter(|_| !is_rebuilt);
        self.policy = recorded.combined_with(own, voters.as_ref());
        timeline.is_active &= !self.lacks_key();
        let may_ask = just_read && !timeline.is_active;
        if may_ask && voters.is_some_and(|voters| recorded.note_request(own, &voters)) {
            let mut manifest = Manifest { policy: Some(recorded), ..timeline.manifest.clone() };
            catalog::commit(store, &mut manifest).await?;
            timeline.manifest = manifest;
        }
        Ok(())
    }

    /// Describes how this uploader's settings fall short of the policy, if they do.
    pub(super) fn policy_problem(&self) -> Option<String> {
        let finding = match self.lacks_key() {
            true => {
                "is encrypted, and this process has no key, so it uploads nothing. Set \
                 oxkeeper.backup.ageRecipients"
            }
            false => {
                "has a longer retention than this process, and keeps it. Set \
                 oxkeeper.backup.retention"
            }
        };
        self.settings.policy.protection().is_weaker_than(self.policy.protection()).then(|| {
            format!(
                "The backup {finding} to the value that `oxkeeper backup policy` shows. If the \
                 change is intended, see \"The backup has a stricter policy\" in the manual"
            )
        })
    }
}
