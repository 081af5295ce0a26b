//! A restore or a single snapshot never uses a timeline that the user cannot have meant.

use oxkeeper_backup::manifest::Recorded;
use oxkeeper_backup::origin::Origin;
use oxkeeper_backup::policy::Policy;
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::{SingleSnapshot, Source, add_snapshot_to};
use oxkeeper_backup::{Catalog, Error, Manifest, Until};
use oxkeeper_storage::{Dir, names};

use crate::member::*;

#[test]
fn a_fork_is_chosen_without_its_number_only_after_a_restore() {
    for (epoch, is_restored, is_in_place) in
        [(2, false, false), (2, false, true), (1001, true, false), (1001, true, true)]
    {
        let (store, mut fork) = (MemoryStore::default(), Member::new(2, 2));
        Member::new(1, 1).work(&store, 3, 1);
        fork.server.now_ms = 10_000;
        fork.server.enter_epoch(epoch);
        fork.server.snapshot();
        fork.work(&store, 5, 1);
        let mut catalog = Catalog::read(&store).unwrap();
        catalog.timelines[1].ensemble = None;
        let origin =
            catalog.timelines[0].origin.clone().filter(|_| is_in_place).unwrap_or_default();
        catalog.timelines[1].origin = Some(Origin { forked_from: Some(1), ..origin });
        for until in [Until::End, Until::Time(START_MS + 13_000)] {
            // A time after the end of the original may mean that end, unless its servers went on.
            let is_clear = is_restored && (is_in_place || until == Until::End);
            match catalog.select(&store, None, until) {
                Ok(point) => assert!(is_clear && point.manifest.timeline == 2),
                Err(Refusal::Ambiguous(_) | Refusal::Fork { .. }) => assert!(!is_clear),
                Err(other) => panic!("{other:?}"),
            }
            catalog.select(&store, Some(2), until).unwrap();
        }
    }
}

fn add(store: &MemoryStore, own: Option<u32>, server: &mut Server) -> Result<u32, Error> {
    server.snapshot();
    let (zxid, digest) = (server.last(), Some(server.state.digest()));
    let file = server.disk.bytes(Dir::Snapshots, &names::snapshot(zxid, Default::default()));
    let recorded = Recorded { zxid, digest, znodes: None };
    let single = SingleSnapshot { recorded, ensemble: None, taken_ms: server.wall_ms(), token: 9 };
    Ok(add_snapshot_to(store, own, &single, &mut &file.unwrap()[..], &mut || false)?.timeline)
}

#[test]
fn a_single_snapshot_joins_its_servers_timeline_although_another_has_the_same_state() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.work(&store, 3, 1);
    Member::new(2, 2).work(&store, 3, 1);
    assert_eq!(add(&store, None, &mut member.server).unwrap(), 2);
    assert_eq!(add(&store, Some(1), &mut member.server).unwrap(), 1);
}

#[test]
fn a_plaintext_snapshot_is_not_added_to_an_encrypted_backup() {
    let by_policy = |manifest: &mut Manifest| {
        manifest.policy = Some(Policy { age_recipients: vec!["age1".into()], ..Policy::default() });
    };
    let by_name = |manifest: &mut Manifest| {
        let logs = manifest.ranges.iter_mut().flat_map(|range| &mut range.logs);
        logs.for_each(|log| log.object.name += ".age");
    };
    for mark_as_encrypted in [by_policy, by_name] {
        let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
        member.work(&store, 2, 1);
        for (name, bytes) in store.objects.borrow_mut().iter_mut() {
            if let Ok(mut manifest) = Manifest::decode(name, bytes) {
                mark_as_encrypted(&mut manifest);
                *bytes = manifest.encode();
            }
        }
        let before = store.objects.borrow().clone();
        // The second snapshot is ahead of the backup, and would begin a timeline.
        for _ in 0..2 {
            let error = add(&store, None, &mut member.server).unwrap_err();
            assert!(error.to_string().contains("--age-recipients"), "{error}");
            member.server.write(1);
        }
        assert!(*store.objects.borrow() == before);
    }
}
