//! The state of the server at the start of a step of its uploader.

use std::collections::BTreeSet;

use oxkeeper_proto::{Epoch, Zxid};

use super::{Position, Source, ensemble_of};
use crate::Error;
use crate::manifest::Ensemble;
use crate::origin::Site;

/// A server's position, with the identity that it had there.
#[derive(Clone, Debug)]
pub(super) struct View {
    pub position: Position,
    pub ensemble: Option<Ensemble>,
    pub site: Site,
    /// The first epoch in which this uploader has seen the server serve.
    pub first_epoch: Epoch,
    /// The addresses of all members that this uploader has seen. One reconfiguration can replace all.
    pub seen_members: BTreeSet<String>,
    /// The wall clock just before the position was taken.
    pub wall_ms: i64,
}

impl View {
    /// Returns `None` unless the server serves. `earlier` is the last view, if there was one.
    pub fn of(source: &mut impl Source, earlier: Option<&View>) -> Result<Option<View>, Error> {
        let wall_ms = source.wall_ms();
        let Some(position) = source.position().filter(|it| Zxid::ZERO <= it.committed) else {
            return Ok(None);
        };
        let first_epoch = earlier.map_or(position.committed.epoch(), |view| view.first_epoch);
        let (ensemble, site) = (ensemble_of(&source.disk())?, source.site());
        let known = earlier.into_iter().flat_map(|view| &view.seen_members);
        let seen_members = known.chain(&site.members).cloned().collect();
        Ok(Some(View { position, ensemble, site, first_epoch, seen_members, wall_ms }))
    }

    /// Returns the current epoch. A standalone server only continues the zxids that it has found.
    pub fn epoch(&self) -> Option<Epoch> {
        (!self.position.alone).then(|| self.position.committed.epoch())
    }

    /// The view now, if the server still has the same history. Files that were read since this view
    /// was taken may be used only then.
    pub fn renewed(&self, source: &mut impl Source) -> Result<Option<View>, Error> {
        Ok(View::of(source, Some(self))?.filter(|now| {
            now.position.history == self.position.history
                && now.position.committed >= self.position.committed
                && now.ensemble == self.ensemble
        }))
    }
}
