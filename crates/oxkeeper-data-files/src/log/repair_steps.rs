//! The steps that `oxkeeper log repair` prints to start a server again after damage to a log.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use oxkeeper_proto::Zxid;
use oxkeeper_storage::names::DAMAGED;

use crate::files::{self, Kind};
use crate::text::shell_word;

/// The steps for the damaged log `path`. `repaired` is the file that takes its place, if any record
/// could be saved. `highest` is the highest zxid found in the damaged log.
pub fn steps(path: &Path, repaired: Option<&Path>, highest: Option<Zxid>) -> String {
    let mut text =
        "\nA member of an ensemble needs no repair while the other members are serving. At its \
         next start, it sets its files aside and copies all data from the leader.\
         \n\nA standalone server, or the only member that has data, \
         can continue from the last usable record. It loses all later writes, including those in \
         later logs, unless a snapshot contains them. To do that, stop the server and run:\n"
            .to_owned();
    if files::next_log(path).is_some_and(|next| files::snapshot_of(path, next).is_some()) {
        text.insert_str(0, "\nStart the server as it is. The rest applies only if that fails.\n");
    }
    text += &move_away(path);
    if let Some(repaired) = repaired {
        let _ = writeln!(text, "  mv {} {}", shell_word(repaired), shell_word(path));
    }
    let later = files::later_logs(path);
    let move_later: String = later.iter().map(|(_, log)| move_away(log)).collect();
    let gap = later.first().map_or(Gap::None, |(next, _)| gap(path, *next, highest));
    if gap == Gap::Certain {
        text += &move_later;
    }
    text += "Then accept the loss: start the server once with this setting, as its usual user, or \
             put the setting into zoo.cfg for one start.\n  oxkeeper server \
             -Doxkeeper.acceptLostTail=true zoo.cfg";
    if gap == Gap::Possible {
        text += "\nIf the server reports missing transactions, no snapshot covers the damage, and \
                 the later logs cannot be applied. Only in that case, move them away too, which \
                 loses their writes, and start the server in the same way:\n";
        text += move_later.trim_end();
    }
    text
}

/// Whether a start would miss transactions before the next log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gap {
    None,
    Possible,
    Certain,
}

fn gap(path: &Path, next: Zxid, highest: Option<Zxid>) -> Gap {
    // With a separate dataLogDir, the snapshots are not next to the log.
    let snapshot = files::snapshot_of(path, Zxid::ZERO).and_then(|at| Kind::Snapshot.zxid(&at));
    match snapshot {
        Some(snapshot) if next.0 - 1 <= snapshot.0 => Gap::None,
        Some(snapshot) if snapshot.epoch() == next.epoch() => Gap::Certain,
        Some(snapshot) if Some(snapshot) < highest || Some(snapshot) < Kind::Log.zxid(path) => {
            Gap::Certain
        }
        _ => Gap::Possible,
    }
}

/// The command that gives a log a name that no server reads and no other file has.
fn move_away(log: &Path) -> String {
    let name = log.file_name().unwrap_or_default().to_string_lossy();
    let mut target: PathBuf = log.with_file_name(format!("{DAMAGED}{name}"));
    while target.symlink_metadata().is_ok() {
        target.as_mut_os_string().push(".again");
    }
    format!("  mv {} {}\n", shell_word(log), shell_word(&target))
}
