//! No damaged object gives a wrong tree, and each one is named.

use oxkeeper_backup::read::Reader;
use oxkeeper_backup::retention::{self, Window};
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::verify::{Method, chains};
use oxkeeper_backup::{Catalog, Error, Until};
use pollster::block_on;

use crate::member::*;

fn backup(ensemble: u64) -> (MemoryStore, Member) {
    let (store, mut member) = (MemoryStore::default(), Member::new(ensemble, ensemble));
    member.work(&store, 26, 2);
    // This deletes the objects that no manifest names.
    block_on(retention::prune(&store, 1, &Window::by_wall_clock(0))).unwrap();
    (store, member)
}

/// Everything that a full verification reports.
fn findings(store: &MemoryStore) -> Vec<String> {
    let catalog = Catalog::read(store).unwrap();
    let mut errors = catalog.warnings.clone();
    errors.extend(catalog.unreadable.iter().map(|(_, error)| error.clone()));
    for manifest in &catalog.timelines {
        let check = |chain: oxkeeper_backup::verify::Chain<'_>| {
            chain.check(Reader::new(store, manifest), Method::Restore).err()
        };
        errors.extend(chains(manifest).into_iter().filter_map(check));
    }
    errors.iter().map(Error::to_string).collect()
}

#[test]
fn any_damage_to_any_object_is_named_and_never_gives_another_tree() {
    let ((store, member), (foreign, _)) = (backup(1), backup(2));
    assert_eq!(findings(&store), [""; 0]);
    let newest = format!("{:012}.json", manifest(&store, 1).generation);
    let all = store.objects.borrow().clone();
    let used =
        all.iter().filter(|(name, _)| !name.contains("manifests/") || name.ends_with(&newest));
    for ((name, bytes), other) in used.zip(foreign.objects.borrow().values().rev().cycle()) {
        let mut flipped = bytes.clone();
        flipped[bytes.len() * 2 / 3] ^= 4;
        let halved = bytes[..bytes.len() / 2].to_vec();
        for damaged in [None, Some(Vec::new()), Some(flipped), Some(halved), Some(other.clone())] {
            let mut objects = all.clone();
            objects.remove(name);
            objects.extend(damaged.map(|bytes| (name.clone(), bytes)));
            *store.objects.borrow_mut() = objects;
            let found = findings(&store);
            assert!(found.iter().any(|text| text.contains(name.as_str())), "{name}: {found:?}");
            match tree(&store, Until::End) {
                Ok(tree) => assert_eq!(tree.state.digest(), member.server.state.digest(), "{name}"),
                Err(error) => assert!(error.to_string().contains(name.as_str()), "{name}: {error}"),
            }
        }
    }
}

#[test]
fn an_older_snapshot_replaces_a_damaged_one() {
    let (store, member) = backup(1);
    let manifest = manifest(&store, 1);
    store.objects.borrow_mut().remove(&manifest.ranges[0].newest().index.path(&manifest));
    let tree = tree(&store, Until::End).unwrap();
    assert_eq!((tree.state.digest(), tree.warnings.len()), (member.server.state.digest(), 1));
}

#[test]
fn recorded_damage_makes_the_uploader_begin_a_sound_chain() {
    let (store, mut member) = backup(1);
    let before = manifest(&store, 1);
    let last_log = before.ranges[0].logs.last().unwrap().object.path(&before);
    store.objects.borrow_mut().remove(&last_log);
    let chain = *chains(&before).last().unwrap();
    let damage = chain.check(Reader::new(&store, &before), Method::Stream).unwrap_err();
    assert!(block_on(chain.record(&store, 1, (Method::Stream, 0), Some(&damage))).unwrap());
    member.work(&store, 4, 1);
    assert_eq!(member.uploader.status().damaged_chains, 1);
    assert_eq!(tree(&store, Until::End).unwrap().state.digest(), member.server.state.digest());
}

#[test]
fn a_tree_that_differs_from_the_servers_is_refused() {
    let (store, mut member) = backup(1);
    // The server's tree gets a znode that is in no transaction.
    let last = member.server.last();
    let txn = member.server.create_txn("/unlogged", oxkeeper_proto::txn::CreateMode::Persistent);
    member.server.commit(txn, false);
    member.server.state.set_last_zxid(last);
    member.work(&store, 2, 1);
    assert!(matches!(tree(&store, Until::End), Err(Error::Mismatch { what: "digest", .. })));
}
