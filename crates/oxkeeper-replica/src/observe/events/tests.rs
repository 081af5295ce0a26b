use super::*;

fn at(ms: u64) -> Now {
    Now::from_ms(ms, 1_000_000 + ms as i64)
}

fn election() -> Event {
    Event::new(Kind::ElectionStarted, "Started an election.")
}

fn kinds(events: &Events) -> Vec<Kind> {
    events.entries.iter().map(|entry| entry.event.kind).collect()
}

#[test]
fn the_last_1024_entries_are_kept_and_can_be_read_from_any_seq() {
    let log = EventLog::new(at(0));
    for ms in 0..1100 {
        log.record(at(ms), election());
    }
    let all = log.read(at(2000), 0);
    assert_eq!((all.started_ms, all.dropped, all.entries.len()), (1_000_000, 76, CAPACITY));
    assert_eq!(all.entries[0].seq, 77);
    let last = log.read(at(2000), 1098).entries;
    assert_eq!(last.iter().map(|entry| entry.seq).collect::<Vec<_>>(), [1099, 1100]);
    assert!(log.read(at(2000), u64::MAX).entries.is_empty());
}

#[test]
fn slow_fsyncs_are_combined_with_their_count_and_longest_duration() {
    let log = EventLog::new(at(0));
    for (ms, took_ms) in [(0, 120), (200, 150), (700, 480), (900, 110)] {
        log.record(at(ms), Event::slow_fsync(took_ms));
    }
    let first = log.read(at(1000), 0).entries;
    assert_eq!(first.len(), 1);
    assert_eq!((first[0].event.count, first[0].event.duration_ms), (Some(1), Some(120)));
    // The rest appears when the window ends, even if nothing else happens.
    let Entry { time_ms, event, .. } = log.read(at(2000), 1).entries.remove(0);
    assert_eq!((time_ms, event.count, event.duration_ms), (1_000_900, Some(3), Some(480)));
    assert_eq!(
        event.message,
        "3 fsyncs of the transaction log were slow, and the longest took 480 ms."
    );
}

#[test]
fn a_disk_that_stays_slow_gets_about_two_entries_a_minute_and_loses_no_count() {
    let log = EventLog::new(at(0));
    for index in 0..36_000 {
        log.record(at(100 * index), Event::slow_fsync(100));
    }
    let entries = log.read(at(4_000_000), 0).entries;
    assert!((100..130).contains(&entries.len()), "{}", entries.len());
    assert_eq!(entries.iter().filter_map(|entry| entry.event.count).sum::<u64>(), 36_000);
    // After a quiet time, the next one is shown at once again.
    log.record(at(4_000_000), Event::slow_fsync(100));
    assert_eq!(log.read(at(4_000_000), 0).entries.len(), entries.len() + 1);
}

#[test]
fn held_events_precede_the_election_that_follows_them() {
    let log = EventLog::new(at(0));
    log.record(at(0), Event::slow_fsync(100));
    log.record(at(300), Event::new(Kind::SessionsExpired, "A session expired."));
    log.record(at(500), Event::slow_fsync(400));
    log.record(at(600), election());
    let events = log.read(at(600), 0);
    let expected = [Kind::SlowFsync, Kind::SessionsExpired, Kind::SlowFsync, Kind::ElectionStarted];
    assert_eq!(kinds(&events), expected);
    assert!(events.entries.is_sorted_by_key(|entry| entry.time_ms));
}

#[test]
fn a_flapping_member_does_not_delay_the_events_of_another() {
    let log = EventLog::new(at(0));
    let lost = |peer| Event { peer: Some(peer), ..Event::new(Kind::MemberLost, "Lost a member.") };
    for ms in 0..50 {
        log.record(at(ms), lost(2));
    }
    log.record(at(60), lost(3));
    let entries = log.read(at(60), 0).entries;
    let found: Vec<_> = entries.iter().map(|it| (it.event.peer, it.event.count)).collect();
    let expected = [(2, 1), (2, 1), (2, 1), (2, 47), (3, 1)];
    assert_eq!(found, expected.map(|(peer, count)| (Some(peer), Some(count))));
    assert_eq!(entries[3].event.message, "Lost a member (47 times).");
}

#[test]
fn a_frequent_kind_displaces_neither_elections_nor_rare_kinds() {
    let log = EventLog::new(at(0));
    for ms in 0..400 {
        log.record(at(ms), election());
    }
    log.record(at(400), Event::snapshot(5));
    for minute in 1..1500 {
        log.record(at(60_000 * minute), Event::slow_fsync(100));
    }
    let events = log.read(at(60_000 * 1500), 0);
    let count = |kind| kinds(&events).into_iter().filter(|it| *it == kind).count();
    assert_eq!((count(Kind::ElectionStarted), count(Kind::Snapshot)), (400, 1));
    assert_eq!((events.entries.len(), events.dropped), (CAPACITY, 1900 - CAPACITY as u64));
}

fn expiries(count: u64) -> Event {
    Event { count: Some(count), ..Event::new(Kind::SessionsExpired, "A session expired.") }
}

#[test]
fn floods_leave_the_worst_event_of_their_kind_and_all_rare_ones() {
    let log = EventLog::new(at(0));
    log.record(at(0), expiries(500));
    log.record(at(0), Event::slow_fsync(9000));
    for minute in 1..1200 {
        log.record(at(60_000 * minute), Event::slow_fsync(100));
        log.record(at(60_000 * minute), election());
    }
    let entries = log.read(at(60_000 * 1200), 0).entries;
    assert_eq!((entries[0].event.count, entries[1].event.duration_ms), (Some(500), Some(9000)));
}

#[test]
fn a_long_burst_shows_its_whole_size_soon_after_its_end() {
    let log = EventLog::new(at(0));
    for step in 0..70 {
        log.record(at(500 * step), expiries(10));
    }
    let entries = log.read(at(38_000), 0).entries;
    assert_eq!(entries.iter().filter_map(|entry| entry.event.count).sum::<u64>(), 700);
}

#[test]
fn requests_for_many_paths_are_combined_into_the_largest() {
    let log = EventLog::new(at(0));
    let client = Some((([127, 0, 0, 1], 1).into(), 1));
    let logged = (0..1000).filter(|&index| {
        let subject = Subject { client, ..Subject::znode(format!("/{index}").as_bytes()) };
        let event = Event::about(Kind::RequestTooLarge, String::new(), index % 600, subject);
        log.record(at(index), event)
    });
    assert_eq!(logged.count(), MAX_PATHS + 2);
    let last = log.read(at(9000), 0).entries.pop().unwrap().event;
    assert_eq!((last.count, last.value), (Some(995), Some(599)));
    assert_eq!(last.subject.unwrap().path.unwrap(), "/599");
}
