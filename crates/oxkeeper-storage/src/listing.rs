//! Tells logs and snapshots from other files whose names begin like theirs.
//!
//! Operators leave archives such as `snapshot.20270105.tar.gz` in a data directory, whose date
//! would read as a zxid. They also rename snapshots, as in `snapshot.31.bak`, which may be the only
//! copy of the data. So the contents decide. Source: `docs/spec/storage-formats.md` 1.

use std::io::{self, ErrorKind, Read};
use std::path::Path;

use oxkeeper_proto::Zxid;

use crate::container::{Compression, Decompressor};
use crate::disk::{Dir, Disk, DiskError};
use crate::snapshot_reader::FileSource;
use crate::{log_file, names, snapshot_writer};

/// Lists the zxids and names of the logs or the snapshots, oldest first.
pub(crate) fn list<D: Disk>(disk: &D, dir: Dir) -> Result<Vec<(Zxid, String)>, DiskError> {
    let with_zxid = |name: String| {
        let open = || disk.open(dir, &name).map_err(io::Error::other);
        let zxid = zxid_of(dir, &name, || Ok(FileSource { file: open()?, offset: 0 }))?;
        Some((zxid, name))
    };
    let mut files: Vec<_> = disk.list(dir)?.into_iter().filter_map(with_zxid).collect();
    files.sort();
    Ok(files)
}

/// Returns the zxid in the name of `path`, if a server takes that file for a log (`Dir::Logs`) or
/// for a snapshot (`Dir::Snapshots`).
pub fn zxid_of_path(dir: Dir, path: &Path) -> Option<Zxid> {
    zxid_of(dir, path.file_name()?.to_str()?, || std::fs::File::open(path))
}

/// Returns the zxid in `name`. If no server writes such a name, the file must also begin with the
/// magic number of its kind.
fn zxid_of<R: Read>(dir: Dir, name: &str, open: impl FnOnce() -> io::Result<R>) -> Option<Zxid> {
    let (zxid, compression, magic) = match dir {
        Dir::Logs => (names::log_zxid(name)?, Compression::None, &log_file::HEADER[..4]),
        Dir::Snapshots => {
            (names::snapshot_zxid(name)?, Compression::of_name(name), &snapshot_writer::HEADER[..4])
        }
    };
    if name.strip_suffix(compression.extension())?.matches('.').count() == 1 {
        return Some(zxid);
    }
    let mut found = [0; 4];
    let counts =
        match open().and_then(|it| Decompressor::new(compression, it).read_exact(&mut found)) {
            Ok(()) => found == magic,
            Err(error) => may_hide_data(&error),
        };
    counts.then_some(zxid)
}

/// Whether `error` says nothing about a file's contents. Such a file counts, so that a reader
/// reports the error instead of going on without its data.
fn may_hide_data(error: &io::Error) -> bool {
    use ErrorKind::{InvalidData, InvalidInput, IsADirectory, NotFound, UnexpectedEof};
    let of_disk = error.get_ref().and_then(|inner| inner.downcast_ref::<DiskError>());
    let kind = of_disk.map_or(error.kind(), |error| error.source.kind());
    !matches!(kind, InvalidData | InvalidInput | IsADirectory | NotFound | UnexpectedEof)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use flate2::write::GzEncoder;

    use super::*;
    use crate::RealDisk;

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn a_file_with_an_unusual_name_counts_only_if_it_has_the_magic_number() {
        let parent = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(parent.path(), parent.path(), true).unwrap();
        let path = |name: &str| parent.path().join("version-2").join(name);
        let (tar, snapshot) = (b"snapshot.0\0\0\0\0".to_vec(), snapshot_writer::HEADER.to_vec());
        let files = [
            ("snapshot.1", Vec::new(), true),
            ("snapshot.2.gz", Vec::new(), true),
            ("snapshot.3.bak", snapshot.clone(), true),
            ("snapshot.4.old.gz", gzip(&snapshot), true),
            ("snapshot.20270105.tar.gz", gzip(&tar), false),
            ("snapshot.20270106.tar", tar.clone(), false),
            ("snapshot.20270107.tar.gz", tar.clone(), false),
            ("snapshot.20270108.tar.snappy", tar.clone(), false),
            ("snapshot.20270109.zip", Vec::new(), false),
            ("log.1", Vec::new(), true),
            ("log.2.bak", log_file::HEADER.to_vec(), true),
            ("log.20270105.gz", gzip(&log_file::HEADER), false),
            ("log.20270105.tar.gz", gzip(&tar), false),
        ];
        for (name, bytes, _) in &files {
            fs::write(path(name), bytes).unwrap();
        }
        fs::create_dir(path("snapshot.20270110.d")).unwrap();
        let listed = [Dir::Snapshots, Dir::Logs].map(|dir| list(&disk, dir).unwrap()).concat();
        let listed: Vec<_> = listed.iter().map(|(_, name)| name.as_str()).collect();
        let expected: Vec<_> = files.iter().filter(|file| file.2).map(|file| file.0).collect();
        assert_eq!(listed, expected);
        for (name, _, counts) in files {
            assert_eq!(zxid_of_path(names::dir_of(name), &path(name)).is_some(), counts, "{name}");
        }
    }
}
