//! Formats the device, mounts it through a loop device, and removes the mounts again.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use clap::ValueEnum;

use super::device::Device;
use super::fuse::DeviceFiles;

/// How long a restart waits for killed processes to close their files.
const RESTART_LIMIT: Duration = Duration::from_secs(30);
/// The same at the end of the program. After that time, the mount is detached while it is in use.
const EXIT_LIMIT: Duration = Duration::from_secs(1);
const UNMOUNT_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, ValueEnum)]
pub enum FileSystem {
    Ext4,
    Xfs,
}

impl FileSystem {
    fn mkfs(self) -> Command {
        // Lazy initialization would write in the background, and disturb the counters.
        let eager = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
        match self {
            FileSystem::Ext4 => {
                command("mkfs.ext4", &["-qF", "-b4096", "-Ohas_journal", "-E", eager])
            }
            FileSystem::Xfs => command("mkfs.xfs", &["-qfK"]),
        }
    }

    fn mount(self) -> Command {
        match self {
            FileSystem::Ext4 => command("mount", &["-t", "ext4"]),
            // XFS refuses a UUID that an old generation still has mounted in another namespace.
            FileSystem::Xfs => command("mount", &["-t", "xfs", "-o", "nouuid"]),
        }
    }
}

/// The FUSE mount and the file system above it. Dropping it removes both.
pub struct Mounts {
    device: Arc<Device>,
    file_system: FileSystem,
    fuse_directory: PathBuf,
    mount_point: PathBuf,
    is_mounted: bool,
}

impl Mounts {
    /// Formats the device and mounts it on `mount_point`, which is created if it is missing.
    pub fn create(
        device: &Arc<Device>,
        mount_point: &Path,
        file_system: FileSystem,
    ) -> io::Result<Mounts> {
        fs::create_dir_all(mount_point)?;
        let mount_point = mount_point.canonicalize()?;
        let fuse_directory = mount_point.with_added_extension("device");
        fs::create_dir_all(&fuse_directory)?;
        let files = DeviceFiles(Arc::clone(device));
        let session = fuser::spawn_mount(files, &fuse_directory, &fuser::Config::default())
            .map_err(|error| io::Error::other(format!("cannot mount with FUSE: {error}")))?;
        // Its own unmount would fail while the loop device is still being detached.
        std::mem::forget(session);
        let device = Arc::clone(device);
        let mut mounts =
            Mounts { device, file_system, fuse_directory, mount_point, is_mounted: false };
        run(file_system.mkfs().arg(mounts.device_file()))?;
        mounts.mount()?;
        Ok(mounts)
    }

    /// Abandons the mounted file system without storing its writes, and mounts the device again.
    pub fn remount(&mut self) -> io::Result<()> {
        self.device.next_generation();
        self.unmount(RESTART_LIMIT)?;
        self.mount()
    }

    fn device_file(&self) -> PathBuf {
        self.fuse_directory.join(self.device.generation().to_string())
    }

    fn mount(&mut self) -> io::Result<()> {
        // Without direct I/O, the loop driver would send one request at a time.
        let mut attach = command("losetup", &["--find", "--show", "--direct-io=on"]);
        let loop_device = run(attach.arg(self.device_file()))?;
        let mounted = run(self.file_system.mount().arg(&loop_device).arg(&self.mount_point));
        self.is_mounted = mounted.is_ok();
        // The kernel postpones this until the file system is unmounted.
        let detached = run(&mut command("losetup", &["--detach", &loop_device]));
        mounted.and(detached).map(drop)
    }

    fn unmount(&mut self, limit: Duration) -> io::Result<()> {
        let deadline = Instant::now() + limit;
        while self.is_mounted {
            match run(command("umount", &[]).arg(&self.mount_point)) {
                Ok(_) => self.is_mounted = false,
                Err(error) if deadline < Instant::now() => return Err(error),
                Err(_) => thread::sleep(UNMOUNT_INTERVAL),
            }
        }
        Ok(())
    }
}

impl Drop for Mounts {
    fn drop(&mut self) {
        let detach = |path: &Path| run(command("umount", &["--lazy"]).arg(path)).map(drop);
        self.device.next_generation();
        let outcomes = [
            self.unmount(EXIT_LIMIT).or_else(|_| detach(&self.mount_point)),
            detach(&self.fuse_directory).and_then(|()| fs::remove_dir(&self.fuse_directory)),
        ];
        for error in outcomes.into_iter().filter_map(Result::err) {
            eprintln!("oxkeeper-testbed: cannot clean up: {error}");
        }
    }
}

fn command(program: &str, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null());
    command
}

/// Runs a command, and returns its output. The error contains the command and its message.
fn run(command: &mut Command) -> io::Result<String> {
    let cause = match command.output() {
        Ok(output) if output.status.success() => {
            return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
        }
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!("{command:?} has failed: {cause}")))
}
