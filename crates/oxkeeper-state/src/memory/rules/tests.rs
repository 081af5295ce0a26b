//! Each rule as a table. An allowance is 128 KiB, and all of them together may take 2 MiB.

use Level::{Full, Low, Normal, Short};
use Resource::{Disk, Memory};
use Verdict::{Close, Refuse};

use super::*;

const KIB: i64 = 1 << 10;
const MIB: i64 = 1 << 20;
const LIMIT: Thresholds = Thresholds { full: 100 * MIB, margin: 8 * MIB };
/// At the short level, a share is 1 MiB.
const SHORT: i64 = 96 * MIB;
const FULL: i64 = LIMIT.full;

fn levels(used: i64, disk: Level) -> Levels {
    let memory = Normal.next(LIMIT, used);
    let full_since = (memory == Full).then_some(FULL);
    Levels { memory, disk, thresholds: LIMIT, limit: LIMIT, full_since }
}

#[test]
fn writes() {
    let old = Writer { grown: 0, host_grown: None, may_log: true, is_forwarded: false };
    let late = Writer { host_grown: Some(0), ..old };
    let forwarded = Writer { is_forwarded: true, ..old };
    let create = &Growth { bytes: 100, stores: true, ..Growth::default() };
    let rewrite = &Growth { stat_bytes: 40, stores: true, ..Growth::default() };
    let delete = &Growth { bytes: -100, ..Growth::default() };
    let check = &Growth { only_checks: true, ..Growth::default() };
    let grown = |grown, writer| Writer { grown, ..writer };
    let table = [
        (90 * MIB, Low, grown(50 * MIB, old), 100, create, None),
        // A session may have its share, or else its allowance.
        (SHORT, Normal, grown(MIB - 100, old), 100, create, None),
        (SHORT, Normal, grown(MIB, old), 100, create, Some(Refuse(Memory))),
        (SHORT, Normal, grown(128 * KIB, late), 100, create, Some(Refuse(Memory))),
        (FULL, Normal, grown(128 * KIB - 100, old), 100, create, None),
        (FULL, Normal, grown(128 * KIB, old), 100, create, Some(Refuse(Memory))),
        // A culprit may delete, and rewrite until the memory is full.
        (SHORT, Normal, grown(9 * MIB, old), 100, rewrite, None),
        (FULL, Normal, grown(9 * MIB, old), 100, rewrite, Some(Refuse(Memory))),
        (FULL + 9 * MIB, Full, grown(9 * MIB, old), 100, delete, None),
        // All allowances together have a bound, which the leader doubles.
        (FULL + MIB - 1, Normal, late, 100, create, None),
        (FULL + MIB, Normal, late, 100, create, Some(Close(Memory))),
        (FULL + MIB, Normal, old, 100, create, None),
        (FULL + 2 * MIB, Normal, old, 100, create, Some(Close(Memory))),
        (FULL + 4 * MIB - 1, Normal, forwarded, 100, create, None),
        (FULL + 4 * MIB, Normal, forwarded, 100, create, Some(Refuse(Memory))),
        // The late sessions of one host have a share.
        (SHORT, Normal, Writer { host_grown: Some(MIB), ..old }, 100, create, Some(Close(Memory))),
        (0, Short, old, 100, create, None),
        (0, Short, Writer { may_log: false, ..old }, 100, create, Some(Refuse(Disk))),
        (0, Full, old, 100, create, Some(Close(Disk))),
        (0, Full, old, 100, check, Some(Refuse(Disk))),
        (0, Full, forwarded, 2048, create, None),
        (0, Full, forwarded, 2049, create, Some(Refuse(Disk))),
    ];
    for (row, (used, disk, writer, len, growth, expected)) in table.into_iter().enumerate() {
        assert_eq!(judge_write(&levels(used, disk), used, writer, len, growth), expected, "{row}");
    }
}

#[test]
fn the_allowance_of_log_space() {
    let delete = Growth { bytes: -100, ..Growth::default() };
    for (disk, op, growth, expected) in [
        (Low, OpCode::Create, &Growth::default(), false),
        (Short, OpCode::Create, &Growth::default(), true),
        (Short, OpCode::CloseSession, &Growth::default(), false),
        (Short, OpCode::Delete, &delete, false),
        (Short, OpCode::Delete, &Growth { may_fail: true, bytes: -100, ..Growth::default() }, true),
    ] {
        assert_eq!(takes_log_allowance(&levels(0, disk), op.code(), growth), expected, "{op:?}");
    }
}

#[test]
fn watches_and_identities() {
    use Addition::{Identities, RestoredWatches, Watches};
    use Refusal::{Culprit, NoRoom};
    let own = WatchMemory { thresholds: LIMIT, own: LIMIT, low_since: None, peak: 0 };
    let machine = WatchMemory { own: Thresholds::NONE, ..own };
    let after_leak = WatchMemory { low_since: Some(88 * MIB), ..own };
    let table = [
        (own, SHORT, Watches, MIB - 100, None),
        (own, SHORT, Watches, MIB, Some(Culprit)),
        (own, SHORT, Identities, MIB, Some(Culprit)),
        // Once all connections have grown, each keeps a 64th of a share.
        (after_leak, SHORT, Watches, 16 * KIB - 100, None),
        (after_leak, SHORT, Watches, 16 * KIB, Some(NoRoom)),
        (own, FULL, Watches, 4 * KIB - 100, None),
        (own, FULL, Watches, 4 * KIB, Some(NoRoom)),
        (own, FULL, Watches, 128 * KIB, Some(Culprit)),
        // The machine's limit refuses only culprits, and no restored watches.
        (machine, FULL, Watches, 4 * KIB, None),
        (machine, FULL, Watches, 128 * KIB, Some(Culprit)),
        (machine, FULL, RestoredWatches, 9 * MIB, None),
        (own, SHORT, RestoredWatches, 2 * MIB - 100, None),
        (own, SHORT, RestoredWatches, 2 * MIB, Some(Culprit)),
        (own, FULL, RestoredWatches, 128 * KIB - 100, None),
        (WatchMemory { peak: FULL + 100, ..own }, FULL, RestoredWatches, 9 * MIB, None),
    ];
    for (row, (memory, used, addition, grown, expected)) in table.into_iter().enumerate() {
        assert!(!fits(memory.thresholds, used, 100), "{row}");
        assert_eq!(judge_addition(&memory, used, addition, grown, 100), expected, "{row}");
    }
    assert_eq!([2048, 2049].map(are_identities_free), [true, false]);
}

#[test]
fn sessions() {
    let tiny = Thresholds { margin: KIB, ..LIMIT };
    for (levels, used, count, expected) in [
        (levels(90 * MIB, Normal), 90 * MIB, 10_000, false),
        (levels(SHORT, Normal), SHORT, 124, false),
        (levels(SHORT, Normal), SHORT, 125, true),
        (Levels { thresholds: tiny, ..levels(FULL, Normal) }, FULL, 31, false),
        (Levels { thresholds: tiny, ..levels(FULL, Normal) }, FULL, 32, true),
    ] {
        assert_eq!(has_too_many_sessions(&levels, used, count), expected, "{count}");
    }
}
