//! Finds the memory limit that control groups (cgroups), version 1 or 2, set for a process.
//!
//! In a container with its own cgroup namespace, the limit is at the root of the mounted hierarchy.
//! Under systemd it is in the unit's directory or in a slice above it, and the lowest one applies.

use std::path::{Component, Path, PathBuf};

use oxkeeper_common::bounded;

/// Version 1 shows "no limit" as a number near `i64::MAX`. No real limit is this large.
const UNLIMITED: u64 = 1 << 62;

/// The lowest memory limit that applies to a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMemory {
    /// The limit, in bytes.
    pub limit: u64,
    /// The memory that all processes under this limit use, in bytes.
    pub used: u64,
    /// The directory of the group that has the limit.
    pub directory: PathBuf,
}

/// Returns the memory limit of the process `pid`, or `None` if it has none or none is visible.
pub fn memory_of(pid: u32) -> Option<GroupMemory> {
    memory_in(&Path::new("/proc").join(pid.to_string()))
}

/// Returns the memory limit of this process, or `None` if it has none or none is visible.
pub fn own_memory() -> Option<GroupMemory> {
    memory_in(Path::new("/proc/self"))
}

/// Returns every visible limit of this process.
pub(crate) fn own_limits() -> Vec<GroupMemory> {
    limits_in(Path::new("/proc/self")).unwrap_or_default()
}

fn memory_in(process: &Path) -> Option<GroupMemory> {
    lowest(limits_in(process)?)
}

fn limits_in(process: &Path) -> Option<Vec<GroupMemory>> {
    let read = |path: &Path| Some(String::from_utf8_lossy(&bounded::read(path).ok()?).into_owned());
    Some(limits(&read(&process.join("cgroup"))?, &read(Path::new("/proc/self/mountinfo"))?))
}

fn lowest(limits: Vec<GroupMemory>) -> Option<GroupMemory> {
    // Of equal limits, the outermost group has the usage that counts.
    limits.into_iter().rev().min_by_key(|memory| memory.limit)
}

/// `groups` is the text of `/proc/PID/cgroup`, and `mounts` that of `/proc/self/mountinfo`.
fn limits(groups: &str, mounts: &str) -> Vec<GroupMemory> {
    let mut limits = Vec::new();
    for mount in mounts.lines().filter_map(Mount::parse) {
        let Some(own) = mount.directory_of(groups) else { continue };
        let visible = own.ancestors().take_while(|directory| directory.starts_with(&mount.point));
        limits.extend(visible.filter_map(|directory| mount.limit_in(directory)));
    }
    limits
}

/// A mounted hierarchy that can have the memory controller.
struct Mount {
    /// The group that is visible at `point`.
    root: PathBuf,
    point: PathBuf,
    is_v2: bool,
}

impl Mount {
    fn parse(line: &str) -> Option<Mount> {
        let (mount, file_system) = line.split_once(" - ")?;
        let is_v2 = match file_system.split(' ').collect::<Vec<_>>()[..] {
            ["cgroup2", ..] => true,
            ["cgroup", _, options] if has_memory(options) => false,
            _ => return None,
        };
        // The kernel escapes spaces and backslashes here, and systemd's names have backslashes.
        let unescaped = |path: &str| path.replace("\\040", " ").replace("\\134", "\\").into();
        let mut paths = mount.split(' ').skip(3).map(unescaped);
        Some(Mount { root: paths.next()?, point: paths.next()?, is_v2 })
    }

    /// The directory of the process's group in this hierarchy.
    fn directory_of(&self, groups: &str) -> Option<PathBuf> {
        let group = groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            let matches = if self.is_v2 { controllers.is_empty() } else { has_memory(controllers) };
            matches.then_some(Path::new(path))
        })?;
        // A group outside the mounted part has no directory. Container runtimes that mount it so
        // put the container's own limit at the mount point.
        let inside = group.strip_prefix(&self.root).ok();
        let inside = inside.filter(|path| !path.components().any(|c| c == Component::ParentDir));
        Some(self.point.join(inside.unwrap_or(Path::new(""))))
    }

    fn limit_in(&self, directory: &Path) -> Option<GroupMemory> {
        let read = |name| bounded::read_to_string(directory.join(name)).ok();
        let number = |name| read(name)?.trim().parse::<u64>().ok();
        let (limit, used) = match self.is_v2 {
            true => {
                // Above memory.high the kernel throttles the process until it no longer serves.
                let limit = ["memory.max", "memory.high"].into_iter().filter_map(number).min()?;
                (limit, number("memory.current"))
            }
            false => {
                // This line includes the limits of groups above the mount point.
                let stat = read("memory.stat").unwrap_or_default();
                let inherited = stat.lines().find_map(|line| {
                    line.strip_prefix("hierarchical_memory_limit ")?.parse::<u64>().ok()
                });
                let limit = number("memory.limit_in_bytes").into_iter().chain(inherited).min()?;
                (limit, number("memory.usage_in_bytes"))
            }
        };
        let directory = directory.components().collect();
        (limit < UNLIMITED).then(|| GroupMemory { limit, used: used.unwrap_or(0), directory })
    }
}

fn has_memory(controllers: &str) -> bool {
    controllers.split(',').any(|controller| controller == "memory")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const V1: &str = "cgroup cgroup rw,memory";
    const V2: &str = "cgroup2 cgroup2 rw,nsdelegate";
    const V1_UNLIMITED: &str = "9223372036854771712";

    /// The limit and the usage, with a hierarchy of `files` whose group `root` is mounted.
    fn limit(groups: &str, kind: &str, root: &str, files: &[(&str, &str)]) -> Option<(u64, u64)> {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        }
        let mounts = format!(
            "1 0 0:1 / / rw - ext4 /dev/vda rw\n2 1 0:2 {root} {} rw shared:9 - {kind}\n",
            dir.path().display()
        );
        lowest(limits(groups, &mounts)).map(|memory| (memory.limit, memory.used))
    }

    #[test]
    fn the_lowest_limit_of_a_systemd_unit_and_its_slices_applies() {
        for (unit, slice, expected) in [
            ("100", "max", Some((100, 10))),
            ("max", "200", Some((200, 20))),
            ("300", "200", Some((200, 20))),
            ("max", "max", None),
        ] {
            let v2 = [
                ("a.slice/zk.service/memory.max", unit),
                ("a.slice/zk.service/memory.current", "10"),
                ("a.slice/memory.max", slice),
                ("a.slice/memory.current", "20"),
                ("a.slice/other.service/memory.max", "1"),
            ];
            assert_eq!(limit("0::/a.slice/zk.service\n", V2, "/", &v2), expected);
            let (unit, slice) =
                (unit.replace("max", V1_UNLIMITED), slice.replace("max", V1_UNLIMITED));
            let v1 = [
                ("a.slice/zk.service/memory.limit_in_bytes", &*unit),
                ("a.slice/zk.service/memory.usage_in_bytes", "10"),
                ("a.slice/memory.limit_in_bytes", &*slice),
                ("a.slice/memory.usage_in_bytes", "20"),
                ("memory.limit_in_bytes", V1_UNLIMITED),
            ];
            let groups = "5:cpu,cpuacct:/\n4:memory:/a.slice/zk.service\n0::/\n";
            assert_eq!(limit(groups, V1, "/", &v1), expected);
        }
    }

    #[test]
    fn memory_high_is_a_limit_too() {
        for (max, high, slice_high, expected) in [
            ("max", "100", "max", Some(100)),
            ("200", "100", "max", Some(100)),
            ("200", "300", "max", Some(200)),
            ("200", "max", "150", Some(150)),
            ("max", "max", "max", None),
        ] {
            let files =
                [("zk/memory.max", max), ("zk/memory.high", high), ("memory.high", slice_high)];
            assert_eq!(limit("0::/zk", V2, "/", &files).map(|it| it.0), expected);
        }
    }

    #[test]
    fn the_limit_of_a_container_is_at_the_mount_point() {
        let v2 = [("memory.max", "100"), ("memory.current", "10")];
        for groups in ["0::/", "0::/../other", "0::/not/mounted"] {
            assert_eq!(limit(groups, V2, "/", &v2), Some((100, 10)), "{groups}");
        }
        let v1 = [
            ("zk/memory.limit_in_bytes", "50"),
            ("memory.limit_in_bytes", V1_UNLIMITED),
            ("memory.stat", "rss 1\nhierarchical_memory_limit 100"),
        ];
        assert_eq!(limit(r"4:memory:/a\x2db", V1, r"/a\134x2db", &v1), Some((100, 0)));
        assert_eq!(limit(r"4:memory:/a\x2db/zk", V1, r"/a\134x2db", &v1), Some((50, 0)));
    }
}
