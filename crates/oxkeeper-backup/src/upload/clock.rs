//! Records in the manifest how the uploader's clock has behaved.

use crate::Manifest;

/// The clocks of one uploader.
#[derive(Debug, Default)]
pub(super) struct ClockWatch;

impl ClockWatch {
    /// Takes a manifest that was just read from the store.
    pub fn observe(&mut self, _manifest: &Manifest, _mono_ms: u64, _wall_ms: i64) {}

    /// Takes the log file that is about to be added to the last range of `manifest`.
    pub fn append(&mut self, _manifest: &mut Manifest, _log: &[u8]) {}

    /// Updates a manifest just before it is written. The write may fail.
    pub fn stamp(&mut self, _manifest: &mut Manifest, _mono_ms: u64, _wall_ms: i64) {}

    /// Describes a clock jump that needs attention.
    pub fn problem(&self, _manifest: &Manifest, _mono_ms: u64, _wall_ms: i64) -> Option<String> {
        None
    }
}
