//! A server's transaction log, snapshots and epoch files, in the layout and format of Apache
//! ZooKeeper 3.8 and 3.9.
//!
//! All I/O blocks and goes through the [`Disk`] trait. [`RealDisk`] is a pair of directories.
//! `MemDisk`, which needs the feature `test-support`, is a deterministic disk that can crash.
//!
//! | module | purpose | `docs/spec/storage-formats.md` |
//! |---|---|---|
//! | [`disk`], [`real_disk`], `mem_disk` | files and directories | 1 |
//! | [`names`], [`listing`] | file names; which files are logs and snapshots | 1 |
//! | [`log_writer`], [`preallocation`], [`roll`] | appending, syncing, rolling | 2, 5 |
//! | [`log_writer`], `closed_directory` | publishing snapshots and epochs; deleted files | 10.14 |
//! | [`log_file`], [`log_reader`], `log_batch` | reading logs | 4 |
//! | [`truncation`], `log_places` | TRUNC | 5.3 |
//! | `installation` | a leader's snapshot replaces the history | 10.6 |
//! | [`set_aside`] | keeping the history that a TRUNC or SNAP replaces | 10.9 |
//! | [`identity`] | the ensemble that the directory belongs to | 10.10 |
//! | [`acknowledged`], [`continuity`], [`pairing`] | the evidence of missing transactions | 10.4, 10.5, 10.13 |
//! | [`log_range`] | old proposals for a DIFF | quorum-protocol 10.4 |
//! | [`snapshot_writer`], [`snapshot_reader`], [`snapshot_end`], [`container`] | snapshots | 6 |
//! | `read_ahead`, `decoded_ahead` | large snapshots, read and decoded on two threads | 6 |
//! | [`epochs`] | acceptedEpoch, currentEpoch | 10.1 |
//! | [`load`](mod@load), `replay` | start-up: newest valid snapshot, then the log | 7 |
//! | [`verdict`] | whether a history is complete | 7.1 |
//! | [`lost_tail`], `tail` | what a start does about missing transactions | 7.1 |
//! | [`damage`] | files that stop a load, and their replacement by a leader's snapshot | 7.3 |
//! | [`purge`](mod@purge), [`pinned_logs`] | removing old files | 11, 10.11 |
//! | [`ballast`] | space that is held back for a full disk | 11 |
//! | [`backup_timeline`] | remembering where the backup is | 10.12 |
//!
//! While a server runs, its [`TxnLog`] owns the directory. Only it can publish a snapshot or write
//! an epoch, and it first restores a watermark that another program has deleted or replaced.
//!
//! This crate never retries a failed write or sync, never writes unless it is called, and leaves
//! applying transactions to its caller.
//!
//! A *set-aside entry* is a history that a TRUNC, a SNAP or a restore has replaced. It is kept as
//! hard links, or as a copy of an uncommitted tail.
//!
//! A flush should be one write to the device, so another thread prepares the log's space.
//!
//! This crate is internal. Only the types that the API of `oxkeeper-server` names are stable.

pub mod acknowledged;
pub mod backup_timeline;
pub mod ballast;
mod closed_directory;
pub mod container;
pub mod continuity;
pub mod damage;
mod decoded_ahead;
mod direct_file;
pub mod disk;
pub mod epochs;
pub mod error;
pub mod identity;
mod installation;
pub mod listing;
pub mod load;
mod log_batch;
pub mod log_file;
mod log_places;
pub mod log_range;
pub mod log_reader;
pub mod log_writer;
pub mod lost_tail;
#[cfg(feature = "test-support")]
pub mod mem_disk;
pub mod names;
pub mod pairing;
pub mod pinned_logs;
pub mod preallocation;
pub mod purge;
mod read_ahead;
pub mod read_only_disk;
pub mod real_disk;
mod replay;
pub mod roll;
pub mod set_aside;
pub mod snapshot_end;
pub mod snapshot_reader;
pub mod snapshot_threads;
pub mod snapshot_writer;
mod tail;
mod text_file;
pub mod truncation;
pub mod verdict;

pub use acknowledged::WatermarkSync;
pub use closed_directory::ClosedDirectory;
pub use container::Compression;
pub use damage::Damage;
pub use disk::{Dir, Disk, DiskError, DiskFile, Space, is_disk_full};
pub use epochs::EpochPreparer;
pub use error::{HoleEvidence, StorageError};
pub use load::{Database, LoadOptions, Loaded, LoggedTxn, OnDamage, OnLostTail, load, load_until};
pub use log_range::{LogSpan, diff_limit, read_range};
pub use log_reader::{LogReader, LogRecord};
pub use log_writer::{FileState, Inventory, LogOptions, Synced, TxnLog};
pub use lost_tail::LostTail;
#[cfg(feature = "test-support")]
pub use mem_disk::MemDisk;
pub use oxkeeper_proto::identity::HistoryRelation;
pub use preallocation::Preallocation;
pub use purge::{PurgeJob, PurgeStep, Purged, Purger, purge, purge_verified};
pub use read_only_disk::ReadOnlyDisk;
pub use real_disk::{RealDisk, RealFile, RemovedFile, create_data_directory};
pub use replay::Until;
pub use roll::{Roll, RollPolicy, RollSettings};
pub use snapshot_reader::{SnapshotDigest, SnapshotInfo, read_snapshot};
pub use snapshot_writer::{CompleteSnapshot, Sections, SnapshotWriter};
pub use tail::{StrandedRecords, find_stranded};
pub use truncation::Truncated;

/// Maximum length of a transaction, string or buffer, in bytes, that servers and tools read
/// whatever `jute.maxbuffer` is. It is far above any usual setting, and a reader may buffer this
/// much.
pub const MAX_RECORD_BYTES: usize = 256 << 20;
