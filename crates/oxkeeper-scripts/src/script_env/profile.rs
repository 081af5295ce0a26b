//! The start-up files of login shells, such as `/etc/profile`, which `zookeeper-env.sh` often
//! sources to get `JAVA_HOME`.
//!
//! These files and the scripts in `/etc/profile.d` belong to other packages, and are full of
//! statements that need a shell: prompts, completions, `eval $(locale-check)`. They are evaluated
//! like any other file, so the flags that they set are applied or stop the start. But a statement
//! that needs a shell is judged leniently if it does not name a variable of the server.

use std::fs;
use std::path::Path;

use crate::flags;

/// Maximum number of statements that the warning about a profile names.
const MAX_NAMED: usize = 3;

/// Is `path` a start-up file of the system's or the user's shell?
pub fn is_profile(path: &Path) -> bool {
    let names =
        ["etc/profile", "etc/bashrc", "etc/bash.bashrc", ".profile", ".bash_profile", ".bashrc"];
    names.iter().any(|name| path.ends_with(name))
        || path.parent().is_some_and(|dir| dir.ends_with("etc/profile.d"))
}

/// Does this statement name a variable or a property of the server?
pub fn concerns_server(statement: &str) -> bool {
    let names = ["-Dzookeeper.", "-Doxkeeper.", "ZOO_", "ZOOCFG", "ZOOPIDFILE"];
    flags::has_variable(statement) || names.iter().any(|name| statement.contains(name))
}

/// Does this statement set a limit that the server would have inherited from a shell?
pub fn sets_limit(statement: &str) -> bool {
    statement.contains("ulimit ") || statement.contains("umask ")
}

/// Returns the warning about a profile whose statements at `places` could set any variable.
pub fn warning(profile: &Path, places: &[String]) -> String {
    let mut named = places[..places.len().min(MAX_NAMED)].join(", ");
    if places.len() > MAX_NAMED {
        named += &format!(" and {} more", places.len() - MAX_NAMED);
    }
    format!(
        "{} was read, except for statements that only a shell can run: {named}. They do not name \
         a variable of the server. If they set JVM flags for it indirectly, set those flags in \
         java.env instead",
        profile.display()
    )
}

/// Expands a path with at most one `*`, in its last component, as a shell does: to the sorted
/// matches, or to itself if there are none. Returns `None` for any other pattern.
pub fn expand_pattern(pattern: &str) -> Option<Vec<String>> {
    let (dir, name) = pattern.split_at(pattern.rfind('/').map_or(0, |slash| slash + 1));
    if pattern.contains(['?', '[', '{']) || dir.contains('*') || name.matches('*').count() > 1 {
        return None;
    }
    let mut matches = Vec::new();
    if let Some((prefix, suffix)) = name.split_once('*') {
        for entry in fs::read_dir(Path::new(".").join(dir)).into_iter().flatten().flatten() {
            let name = entry.file_name().into_string().ok()?;
            let is_hidden = prefix.is_empty() && name.starts_with('.');
            if !is_hidden && name.strip_prefix(prefix).is_some_and(|rest| rest.ends_with(suffix)) {
                matches.push(format!("{dir}{name}"));
            }
        }
    }
    matches.sort_unstable();
    Some(if matches.is_empty() { vec![pattern.to_owned()] } else { matches })
}
