//! Path arithmetic: moving a subtree to another root, chroots, and relative paths.

pub use oxkeeper_state::path::{contains, is_system};

/// The path of a child.
pub fn join(parent: &str, child: &str) -> String {
    if parent == "/" { format!("/{child}") } else { format!("{parent}/{child}") }
}

/// The path of the parent; of the root, the root.
pub fn parent(path: &str) -> &str {
    match path.rsplit_once('/') {
        None | Some(("", _)) => "/",
        Some((parent, _)) => parent,
    }
}

/// The paths from the root down to `path`. The root comes twice if it is `path`.
pub fn line(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end.max(1)]).chain([path])
}

/// Returns the chroot of a connect string, or an empty string if it has none.
pub fn chroot(connect: &str) -> &str {
    split_connect_string(connect).1.trim_end_matches('/')
}

/// Splits a connect string into its servers and its path, which may be empty.
pub fn split_connect_string(connect: &str) -> (&str, &str) {
    let rest = connect.strip_prefix("dns-srv://").unwrap_or(connect);
    let path_len = rest.find('/').map_or(0, |at| rest.len() - at);
    connect.split_at(connect.len() - path_len)
}

/// Returns the path that `path` has if the subtree `top`, which must contain it, is seen as the
/// root.
pub fn strip<'a>(top: &str, path: &'a str) -> &'a str {
    match &path[top.trim_end_matches('/').len()..] {
        "" => "/",
        rest => rest,
    }
}

/// The reverse of [`strip`]: places `path` below `top`. Both `/` and an empty `path` mean `top`
/// itself.
pub fn graft(top: &str, path: &str) -> String {
    match (top.trim_end_matches('/'), path) {
        ("", "" | "/") => "/".to_owned(),
        (top, "" | "/") => top.to_owned(),
        (top, path) => format!("{top}{path}"),
    }
}

/// Removes the one slash that tab completion or habit adds to a path. `//` stays invalid, because
/// it is what a script's `/$a/$b` becomes with two empty variables.
pub fn without_trailing_slash(path: &str) -> &str {
    path.strip_suffix('/').filter(|rest| !rest.is_empty() && !rest.ends_with('/')).unwrap_or(path)
}

/// Makes a relative path absolute. As in a Unix shell, `.` is `directory` and `..` is its parent.
///
/// An absolute or empty path is returned as it is, and so is checked as ZooKeeper checks it. If it
/// were normalized, a script's `deleteall /$a/$b` with two empty variables would mean the root.
pub fn resolve(directory: &str, path: &str) -> String {
    if path.is_empty() || path.starts_with('/') {
        return path.to_owned();
    }
    let mut names = Vec::new();
    for name in directory.split('/').chain(path.split('/')) {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_relative_paths_are_normalized() {
        for (path, expected) in [
            ("c", "/a/b/c"),
            ("./c/", "/a/b/c"),
            (".", "/a/b"),
            ("../x", "/a/x"),
            ("../../..", "/"),
        ] {
            assert_eq!(resolve("/a/b", path), expected);
        }
        for path in ["", "//", "/.", "/a/.."] {
            assert_eq!(resolve("/a/b", path), path);
        }
    }

    #[test]
    fn only_what_is_below_zookeeper_belongs_to_the_servers() {
        assert!(is_system("/zookeeper") && is_system("/zookeeper/quota"));
        assert!(!is_system("/zookeepers") && !is_system("/"));
    }

    #[test]
    fn a_subtree_moves_from_any_root_to_any_other() {
        for (from, child) in [("/", "/x"), ("/a", "/a/x")] {
            for (to, moved) in [("/", "/x"), ("/b/c", "/b/c/x")] {
                assert_eq!(graft(to, strip(from, from)), to);
                assert_eq!(graft(to, strip(from, child)), moved);
            }
        }
        assert_eq!([parent("/a/b"), parent("/a"), parent("/")], ["/a", "/", "/"]);
        assert_eq!(graft("/copy/", ""), "/copy");
    }
}
