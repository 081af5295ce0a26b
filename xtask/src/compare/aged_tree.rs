//! Lists in a tree that has aged: the children of a parent were created among those of others, so
//! they are scattered over the server's memory.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Instant;

use super::Effort;
use super::servers::{Ensemble, Kind};
use super::session::{Request, Session};
use super::table::{Goal, Measure, Samples, median};
use crate::tools::Outcome;

/// The number of children of a parent. For an aged parent it is the mean.
const CHILDREN: u64 = 10_000;
/// The number of parents whose children are created together.
const NEW_PARENTS: u64 = 10;
/// The number of creates in one multi.
const BATCH: u64 = 1000;
/// The number of lists in a round. They take the parents in turn, so that few find theirs cached.
const LISTS: u64 = 120;

/// Measures on standalone servers. Lists do not use the disk.
pub fn measure(kinds: &[Kind], effort: &Effort, samples: &mut Samples) -> Outcome {
    let aged_parents = effort.znodes * 6 / 10 / CHILDREN;
    let mut servers = Vec::new();
    for &kind in kinds.iter().filter(|kind| kind.has_servers()) {
        let mut ensemble = Ensemble::new(kind, 1)?;
        // A snapshot would compete with the lists.
        ensemble.servers[0].set("snapCount", "100000000");
        ensemble.servers[0].set("snapSizeLimitInKb", "-1");
        let ensemble = ensemble.start()?;
        let mut session = Session::open(ensemble.servers[0].port)?;
        fill(&mut session, "new", NEW_PARENTS, |child| child / CHILDREN)?;
        fill(&mut session, "aged", aged_parents, |child| hash(child) % aged_parents)?;
        // This warms up a JVM.
        list_ms(&mut session, "new", NEW_PARENTS)?;
        list_ms(&mut session, "aged", aged_parents)?;
        servers.push((kind, ensemble));
    }
    for _ in 0..effort.rounds {
        for (kind, ensemble) in &servers {
            let mut session = Session::open(ensemble.servers[0].port)?;
            let new = list_ms(&mut session, "new", NEW_PARENTS)?;
            let aged = list_ms(&mut session, "aged", aged_parents)?;
            let figures = [
                ("List of 10,000 children that were created together", "ms", Goal::None, new),
                ("List of 10,000 children that were created among others", "ms", Goal::None, aged),
                ("Ratio of the two lists", "", Goal::AtMost(3.0, 2.0), aged / new),
            ];
            for (words, unit, goal, value) in figures {
                samples.add(*kind, Measure::new(words, unit, goal), value);
            }
        }
    }
    Ok(())
}

/// Creates the parents `/<name>0` and so on, and then the children in the order of their numbers.
fn fill(
    session: &mut Session,
    name: &str,
    parents: u64,
    parent_of: impl Fn(u64) -> u64,
) -> Outcome {
    for parent in 0..parents {
        session.call(&Request::create(&format!("/{name}{parent}"), 0))?;
    }
    let create = |child: u64| {
        // The names are as long as the block ids of ClickHouse.
        let (parent, high, low) = (parent_of(child), hash(child), hash(!child));
        Request::create(&format!("/{name}{parent}/202601_{high}_{low}"), 20)
    };
    for first in (0..parents * CHILDREN).step_by(BATCH as usize) {
        session.call(&Request::multi(&(first..first + BATCH).map(create).collect::<Vec<_>>()))?;
    }
    Ok(())
}

/// Returns the median time of a list, in milliseconds.
fn list_ms(session: &mut Session, name: &str, parents: u64) -> Outcome<f64> {
    let mut times = Vec::new();
    for number in 0..LISTS {
        let list = Request::get_children(&format!("/{name}{}", number % parents));
        let start = Instant::now();
        session.call(&list)?;
        times.push(start.elapsed().as_secs_f64() * 1000.0);
    }
    Ok(median(&times).ok_or("nothing was listed")?)
}

/// The same in every run.
fn hash(number: u64) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(number)
}
