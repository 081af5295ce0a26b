//! A real file system on a slow device in memory, which can lose power.
//!
//! ```text
//! ext4 or XFS -> loop device with direct I/O -> FUSE file (fuse) -> device -> store
//! ```
//!
//! The program reads one [`Command`] from each line of its standard input, and answers each with
//! one line of JSON.

mod device;
mod fuse;
mod mounts;
mod speed;
mod store;

use std::io;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;

use clap::Args;
use serde::Deserialize;
use serde_json::json;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use self::device::Device;
use self::mounts::{FileSystem, Mounts};
use self::speed::Speed;

#[derive(Args)]
pub struct VolumeArgs {
    /// The directory to mount the file system on. The device is mounted next to it, on DIR.device
    #[arg(value_name = "DIR")]
    mount_point: PathBuf,
    /// The file system, which gets its default options
    #[arg(long, value_enum)]
    file_system: FileSystem,
    /// The size of the device. Only the blocks that are written take memory
    #[arg(long)]
    size_mib: u32,
    /// The seed of uneven latencies, and of the choice of lost sectors
    #[arg(long, default_value_t = 0)]
    seed: u64,
}

/// A line of input, such as `{"command": "cut", "lost_share": 0.5}`.
#[derive(Deserialize)]
#[serde(tag = "command", rename_all = "snake_case")]
enum Command {
    /// Sets the speed of all later requests. A new volume has no latency and no caps.
    SetSpeed(Speed),
    /// Returns the [counters](device::Counters).
    Count,
    /// Cuts the power, and returns the numbers of unflushed and of lost sectors. Each sector that
    /// no flush has covered is lost with the probability `lost_share`. From now on requests hang.
    Cut { lost_share: f64 },
    /// Mounts the file system again from the sectors that have survived a cut. Send SIGKILL to all
    /// its users first, because their hanging requests now appear to succeed.
    Restart,
}

/// Mounts the volume, and obeys commands until the input ends or a signal arrives.
pub fn run(args: &VolumeArgs) -> io::Result<()> {
    let lines = lines_until_signal()?;
    let device = Device::start(u64::from(args.size_mib) << 20, args.seed);
    let mut mounts = Mounts::create(&device, &args.mount_point, args.file_system)?;
    crate::reply(&json!({}))?;
    for line in lines {
        let command = serde_json::from_str(&line)
            .map_err(|error| io::Error::other(format!("{line:?} is not a command: {error}")))?;
        crate::reply(&match command {
            Command::SetSpeed(speed) => {
                device.set_speed(speed);
                json!({})
            }
            Command::Count => json!(device.counters()),
            Command::Cut { lost_share } => json!(device.cut(lost_share)),
            Command::Restart => {
                // The replay of the journal is not measured, so it need not be slow.
                let speed = device.set_speed(Speed::default());
                mounts.remount()?;
                device.set_speed(speed);
                json!({})
            }
        })?;
    }
    Ok(())
}

/// The lines of the standard input. A signal ends them, so that the mounts are still removed.
fn lines_until_signal() -> io::Result<impl Iterator<Item = String>> {
    let mut signals = Signals::new([SIGHUP, SIGINT, SIGTERM])?;
    let (sender, receiver) = mpsc::channel();
    let on_signal = sender.clone();
    thread::spawn(move || signals.forever().try_for_each(|_| on_signal.send(None)));
    thread::spawn(move || {
        let lines = io::stdin().lines().map_while(Result::ok);
        lines.map(Some).chain([None]).try_for_each(|line| sender.send(line))
    });
    Ok(receiver.into_iter().map_while(|line| line))
}
