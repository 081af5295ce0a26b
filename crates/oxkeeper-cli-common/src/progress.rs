//! The progress bar for reading logs and snapshots.

use std::path::Path;

use indicatif::{ProgressDrawTarget, ProgressFinish, ProgressStyle};
use oxkeeper_data_files::progress::{PositionListener, Progress};

/// Minimum size of a file that gets a bar. A smaller one is read before anybody could see it.
const MIN_BYTES: u64 = 64 << 20;

const TEMPLATE: &str = "{wide_msg} {bar:15} {bytes}/{total_bytes} {bytes_per_sec} eta {eta}";

/// Shows a bar on standard error, if that is a terminal, while a long file is read.
#[derive(Clone, Copy, Debug)]
pub struct ProgressBar;

impl Progress for ProgressBar {
    fn begin(&self, path: &Path, len: u64) -> Option<PositionListener> {
        if len < MIN_BYTES {
            return None;
        }
        // The bar is drawn rarely, so that it does not slow the reading down.
        let target = ProgressDrawTarget::stderr_with_hz(4);
        let bar = indicatif::ProgressBar::with_draw_target(Some(len), target)
            .with_style(ProgressStyle::with_template(TEMPLATE).expect("the template is valid"))
            .with_message(path.file_name().unwrap_or_default().display().to_string())
            .with_finish(ProgressFinish::AndClear);
        Some(Box::new(move |position| bar.set_position(position)))
    }
}
