//! Directories as Apache ZooKeeper leaves them: another server has used this one in the place of ours.
//!
//! It writes the same history in its own manner. It makes zeros of its own behind the records, has no mark
//! and no seams, keeps the logs and snapshots from before a leader's snapshot, writes snapshots under their
//! names while the tree changes, and dies in the middle of what we do with temporary names.

use oxkeeper_proto::Zxid;
use oxkeeper_storage::log_file::HEADER;
use oxkeeper_storage::pairing::DATA_MARKER;
use oxkeeper_storage::{Dir, Disk, LogReader, MemDisk, names};

use crate::disk::trust::CorruptionKind;
use crate::rng::Rng;
use crate::server::Death;
use crate::world::World;

/// What a leader's snapshot has replaced here, and Apache would have kept.
#[derive(Debug, Default)]
pub struct Attic {
    files: Vec<(Dir, String, Vec<u8>)>,
    /// The zxid of the leader's snapshot.
    replaced_by: Zxid,
}

impl Attic {
    /// All logs and snapshots of a disk, whose history ends before `zxid`.
    pub fn of(disk: &MemDisk, end: Zxid, zxid: Zxid) -> Attic {
        let mut files = Vec::new();
        // What is behind a snapshot in a log would be replayed onto it: that is Apache's own loss.
        if end < zxid {
            for place in [Dir::Snapshots, Dir::Logs] {
                let mut found = disk.list(place).unwrap_or_default();
                found.retain(|name| is_of(place, name));
                for name in found {
                    let bytes = disk.bytes(place, &name).unwrap_or_default();
                    files.push((place, name, bytes));
                }
            }
        }
        Attic { files, replaced_by: zxid }
    }

    /// Puts all that is gone back.
    fn restore(&mut self, disk: &MemDisk) -> bool {
        let mut restored = false;
        // A purge that has removed the leader's snapshot would have removed the older ones first.
        // Their logs may have stayed for a backup.
        if !files(disk, Dir::Snapshots).iter().any(|(zxid, _)| *zxid <= self.replaced_by) {
            self.files.retain(|(place, ..)| *place == Dir::Logs);
        }
        for (place, name, bytes) in self.files.drain(..) {
            if disk.bytes(place, &name).is_none() {
                disk.put(place, &name, &bytes);
                restored = true;
            }
        }
        restored
    }
}

fn is_of(place: Dir, name: &str) -> bool {
    match place {
        Dir::Logs => names::log_zxid(name).is_some(),
        Dir::Snapshots => names::snapshot_zxid(name).is_some(),
    }
}

/// The files of a place by zxid.
fn files(disk: &MemDisk, place: Dir) -> Vec<(Zxid, String)> {
    let zxid = |name: &str| match place {
        Dir::Logs => names::log_zxid(name),
        Dir::Snapshots => names::snapshot_zxid(name),
    };
    let names = disk.list(place).unwrap_or_default();
    let mut files: Vec<_> =
        names.into_iter().filter_map(|name| Some((zxid(&name)?, name))).collect();
    files.sort();
    files
}

/// The process ends, and the directory is as Apache's would be with the same history.
pub fn leave_to_apache(world: &mut World<'_>, server: usize, pick: u64) {
    let me = &world.cluster.servers[server];
    if !me.is_up() || me.trust.corruption.is_some() {
        return;
    }
    world.crash(server, Death::Kill);
    if world.cluster.servers[server].trust.under_way.is_some() {
        return;
    }
    let mut rng = Rng::new(pick);
    let (disk, durable) =
        (world.cluster.servers[server].disk.mem.clone(), world.cluster.servers[server].durable);
    world.note(|| format!("s{} is left as by Apache", server + 1));
    world.summary.count_disk("Apache's directory");
    // What Apache ignores is not changed by it; but here it may have been another's.
    for name in ["acknowledged", "seams"] {
        disk.vanish(Dir::Logs, name);
    }
    // Without a watermark and without a record, our own directory would look emptied.
    let reader = LogReader::new(disk.clone(), Zxid::ZERO, 1 << 20);
    if reader.is_ok_and(|mut reader| matches!(reader.next_record(), Ok(None))) {
        disk.vanish(Dir::Snapshots, DATA_MARKER);
    }
    let older = world.cluster.servers[server].attic.restore(&disk);
    if older {
        world.summary.count_disk("Apache's older history");
    }
    pad_logs(&disk, &mut rng);
    end_badly(&disk, &mut rng, durable);
    if rng.one_in(2)
        && world.cluster.plan.features.allow_fuzzy_snapshots()
        && make_fuzzy(&disk, &mut rng)
    {
        world.summary.count_disk("fuzzy snapshot");
    }
    // Where no seam is proven a start may refuse this, so it counts as corruption.
    if rng.one_in(3)
        && world.ledger.may_corrupt(&world.cluster, server)
        && let Some(name) = leave_snapshot(&disk, &mut rng, durable)
    {
        world.mark_corrupt(server, CorruptionKind::Damaged, vec![(Dir::Snapshots, name)]);
    }
    // The older history is there, and nothing leads from it to what came by the snapshot.
    if older
        && rng.one_in(2)
        && world.ledger.may_corrupt(&world.cluster, server)
        && let Some((_, name)) = files(&disk, Dir::Snapshots).pop()
    {
        disk.damage(Dir::Snapshots, &name, &|bytes| {
            let middle = bytes.len() / 2;
            bytes.iter_mut().skip(middle).take(1).for_each(|byte| *byte ^= 4);
        });
        world.mark_corrupt(server, CorruptionKind::Damaged, vec![(Dir::Snapshots, name)]);
    }
    for name in ["acceptedEpoch.tmp", "currentEpoch.tmp"] {
        if rng.one_in(3) && disk.bytes(Dir::Snapshots, name).is_none() {
            disk.put(Dir::Snapshots, name, b"");
        }
    }
}

/// Apache writes zeros ahead in large pieces.
fn pad_logs(disk: &MemDisk, rng: &mut Rng) {
    for (_, name) in files(disk, Dir::Logs) {
        let zeros = rng.pick(&[0, 1, 511, 4096, 20_000]);
        disk.damage(Dir::Logs, &name, &|bytes| bytes.resize(bytes.len() + zeros, 0));
    }
}

/// A process that dies leaves the beginning of a record, or of a log.
fn end_badly(disk: &MemDisk, rng: &mut Rng, durable: Zxid) {
    let next = names::log(Zxid(durable.0 + 1));
    // A log gets the name of its first record: nothing may be there yet that comes behind.
    let behind = Zxid(durable.0 + 1);
    let newer = files(disk, Dir::Logs).pop().is_some_and(|(first, _)| behind <= first);
    let written = LogReader::new(disk.clone(), behind, 1 << 20)
        .is_ok_and(|mut reader| !matches!(reader.next_record(), Ok(None)));
    let there = newer || written;
    match rng.below(4) {
        0 if !there => disk.put(Dir::Logs, &next, b""),
        1 if !there => disk.put(Dir::Logs, &next, &HEADER),
        2 => {
            // The checksum and the length of a record, and none of it.
            let Some((_, name)) = files(disk, Dir::Logs).pop() else { return };
            disk.damage(Dir::Logs, &name, &|bytes| {
                let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
                let head = [0, 0, 0, 0, 9, 9, 9, 9, 0, 0, 0, 60, 1, 2, 3];
                bytes.truncate(end);
                bytes.extend(head);
                bytes.resize(end + 512, 0);
            });
        }
        _ => {}
    }
}

/// The newest snapshot gets an older name: it was begun then, and the tree has changed while it was
/// written. The log has what lies between.
fn make_fuzzy(disk: &MemDisk, rng: &mut Rng) -> bool {
    let Some((zxid, name)) = files(disk, Dir::Snapshots).pop() else { return false };
    let begun = Zxid(zxid.0 - rng.between(1, 30) as i64);
    let suffix = name.splitn(3, '.').nth(2).map_or(String::new(), |end| format!(".{end}"));
    let other = format!("snapshot.{:x}{suffix}", begun.0);
    if !covers(disk, begun, zxid) || disk.bytes(Dir::Snapshots, &other).is_some() {
        return false;
    }
    let bytes = disk.bytes(Dir::Snapshots, &name).unwrap_or_default();
    disk.vanish(Dir::Snapshots, &name);
    disk.put(Dir::Snapshots, &other, &bytes);
    true
}

/// Does the log have all from behind `begun` to `end`, in one epoch?
fn covers(disk: &MemDisk, begun: Zxid, end: Zxid) -> bool {
    let mut next = begun.0 + 1;
    let Ok(mut reader) = LogReader::new(disk.clone(), Zxid(next), 1 << 20) else { return false };
    while begun.epoch() == end.epoch()
        && begun.counter() < end.counter()
        && let Ok(Some(record)) = reader.next_record()
        && record.zxid.0 == next
    {
        if record.zxid == end {
            return true;
        }
        next += 1;
    }
    false
}

/// A snapshot of which nothing or not all was written when the process died.
fn leave_snapshot(disk: &MemDisk, rng: &mut Rng, durable: Zxid) -> Option<String> {
    let (newest, name) = files(disk, Dir::Snapshots).pop()?;
    let bytes = disk.bytes(Dir::Snapshots, &name).unwrap_or_default();
    let suffix = name.splitn(3, '.').nth(2).map_or(String::new(), |end| format!(".{end}"));
    if durable <= newest {
        return None;
    }
    let mut len = rng.below(bytes.len() as u64) as usize * rng.below(2) as usize;
    // Cut right after a seal, the file would be a valid snapshot of the older tree.
    len -= usize::from(bytes[..len].ends_with(b"\0\0\0\x01/"));
    let left = format!("snapshot.{:x}{suffix}", durable.0);
    disk.put(Dir::Snapshots, &left, &bytes[..len]);
    Some(left)
}
