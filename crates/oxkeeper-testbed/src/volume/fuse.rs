//! Shows the device as a FUSE file, which a loop device can use.
//!
//! The name of the file is the number of a generation of the [`Device`].

use std::ffi::OsStr;
use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation,
    INodeNo, KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyEntry,
    ReplyOpen, ReplyWrite, Request, WriteFlags,
};

use super::device::Device;

/// The inode of generation 0. Inode 1 is the root directory.
const FIRST_INODE: u64 = 2;
/// How long the kernel may cache names and attributes, which never change.
const CACHE_TIME: Duration = Duration::from_secs(24 * 60 * 60);
/// Maximum number of requests in flight. The default of 16 would limit the throughput.
const MAX_IN_FLIGHT: u16 = 4096;

/// The FUSE file system.
pub struct DeviceFiles(pub Arc<Device>);

impl DeviceFiles {
    fn attributes(&self, ino: INodeNo) -> FileAttr {
        let is_root = ino.0 < FIRST_INODE;
        FileAttr {
            ino,
            size: if is_root { 0 } else { self.0.size },
            blocks: 0,
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind: if is_root { FileType::Directory } else { FileType::RegularFile },
            perm: if is_root { 0o700 } else { 0o600 },
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: 4096,
            flags: 0,
        }
    }
}

impl Filesystem for DeviceFiles {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        let refused = |_| io::Error::other("FUSE refuses the number of requests in flight");
        config.set_max_background(MAX_IN_FLIGHT).map(drop).map_err(refused)
    }

    fn lookup(&self, _: &Request, _: INodeNo, name: &OsStr, reply: ReplyEntry) {
        match name.to_str().and_then(|name| name.parse::<u32>().ok()) {
            Some(generation) => {
                let attributes = self.attributes(INodeNo(FIRST_INODE + u64::from(generation)));
                reply.entry(&CACHE_TIME, &attributes, Generation(0));
            }
            None => reply.error(Errno::ENOENT),
        }
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&CACHE_TIME, &self.attributes(ino));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let flags = FopenFlags::FOPEN_DIRECT_IO | FopenFlags::FOPEN_NOFLUSH;
        reply.opened(FileHandle(0), flags);
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.0.read(ino.0 - FIRST_INODE, offset, size, reply);
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        self.0.write(ino.0 - FIRST_INODE, offset, data, reply);
    }

    /// The loop driver calls this only to discard or zero a range, for example for `fstrim`.
    fn fallocate(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        len: u64,
        _: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        self.0.discard(ino.0 - FIRST_INODE, offset, len, reply);
    }

    /// The loop driver turns each flush of the block device into an fsync of its file.
    fn fsync(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.0.flush(ino.0 - FIRST_INODE, reply);
    }
}
