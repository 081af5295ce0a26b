//! Which paths are legal, and how they split.
//!
//! Source: `docs/spec/client-protocol.md` 7.5. Legality is defined on UTF-16 units, so every
//! character beyond U+FFFF (two surrogates) is illegal.

/// The four nodes that no client may delete.
const PROTECTED: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"];

/// The full check, for paths that a write names: absolute, no empty, `.` or `..` component, no
/// trailing slash, no forbidden character.
pub fn is_valid(path: &str) -> bool {
    match path.strip_prefix('/') {
        None => false,
        Some("") => true,
        Some(_) if is_plain(path.as_bytes()) => true,
        Some(rest) => {
            let mut names = rest.as_bytes().split(|byte| *byte == b'/');
            names.all(|name| !matches!(name, b"" | b"." | b"..")) && rest.chars().all(is_valid_char)
        }
    }
}

/// The fast check that nearly all paths pass: only printable ASCII, and no component that is empty
/// or begins with a dot.
fn is_plain(path: &[u8]) -> bool {
    let fits = |(before, byte): (&u8, &u8)| {
        (0x20..0x7f).contains(byte) & !((*before == b'/') & matches!(byte, b'/' | b'.'))
    };
    // There is no early exit, so that the compiler can vectorize the loop.
    path.iter().zip(&path[1..]).fold(!path.ends_with(b"/"), |all, pair| all & fits(pair))
}

fn is_valid_char(c: char) -> bool {
    !matches!(
        c,
        '\u{0}'..='\u{1f}'
            | '\u{7f}'..='\u{9f}'
            | '\u{e000}'..='\u{f8ff}'
            | '\u{fff0}'..='\u{ffff}'
            | '\u{10000}'..
    )
}

/// Whether `path` contains a NUL. This is the only check that `exists` makes of a path.
pub fn has_nul(path: &str) -> bool {
    path.as_bytes().contains(&0)
}

/// Whether `path` is a built-in node that cannot be deleted (`docs/spec/client-protocol.md` 7.6).
pub fn is_protected(path: &str) -> bool {
    PROTECTED.contains(&path)
}

/// Whether `path` is `top` or lies below it. Both `/` and the empty path name the root.
pub fn contains(top: &str, path: &str) -> bool {
    let rest = path.strip_prefix(top.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether `path` is `/zookeeper` or lies below it, where the servers keep their own znodes.
pub fn is_system(path: &str) -> bool {
    contains("/zookeeper", path)
}

/// Splits `path` at its last slash. Names are short, so a plain loop is faster than the search
/// methods of `str`, which take longer to set up.
#[inline]
pub(crate) fn cut_last(path: &str) -> Option<(&str, &str)> {
    let slash = path.bytes().rposition(|byte| byte == b'/')?;
    Some((&path[..slash], &path[slash + 1..]))
}

/// Returns the parent's path, which is "/" for a top-level node, and the name. Returns `None` if
/// `path` has no slash or contains a NUL; nothing else is checked.
pub fn split(path: &str) -> Option<(&str, &str)> {
    if has_nul(path) {
        return None;
    }
    let (parent, name) = cut_last(path)?;
    Some((if parent.is_empty() { "/" } else { parent }, name))
}

/// The parent of a legal path; `None` for the root.
pub fn parent(path: &str) -> Option<&str> {
    match path.rfind('/') {
        Some(0) if path.len() > 1 => Some("/"),
        Some(0) | None => None,
        Some(slash) => Some(&path[..slash]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legal_paths_pass() {
        for path in ["/", "/a", "/a/b", "/é", "/a/...", "/.a", "/a b", "/\u{d7ff}", "/\u{ffef}"] {
            assert!(is_valid(path), "{path:?}");
        }
    }

    #[test]
    fn illegal_paths_fail() {
        for path in [
            "",
            "a",
            "a/b",
            "/a/",
            "//",
            "//a",
            "/a//b",
            "/.",
            "/..",
            "/a/./b",
            "/a/..",
            "/a\0",
            "/\u{1f}",
            "/\u{7f}",
            "/\u{9f}",
            "/\u{e000}",
            "/\u{f8ff}",
            "/\u{fff0}",
            "/\u{fffd}",
        ] {
            assert!(!is_valid(path), "{path:?}");
        }
    }

    #[test]
    fn trap_29_paths_are_judged_in_utf16_units() {
        assert!(!is_valid("/\u{1f600}"), "an emoji is two surrogates");
        assert!(!is_valid("/\u{e123}"), "private use");
        assert!(is_valid("/é"));
    }

    #[test]
    fn a_path_splits_at_its_last_slash() {
        assert_eq!(split("/a/b"), Some(("/a", "b")));
        assert_eq!(split("/a"), Some(("/", "a")));
        assert_eq!(split("/a/"), Some(("/a", "")));
        assert_eq!(split("abc/d"), Some(("abc", "d")));
        assert_eq!(split("abc"), None);
        assert_eq!(split("/a\0"), None);
        assert_eq!(parent("/"), None);
        assert_eq!(parent("/a"), Some("/"));
        assert_eq!(parent("/a/b"), Some("/a"));
    }

    #[test]
    fn only_the_four_built_in_nodes_are_protected() {
        assert!(is_protected("/zookeeper/config"));
        assert!(!is_protected("/zookeeper/quota/a"));
    }
}
