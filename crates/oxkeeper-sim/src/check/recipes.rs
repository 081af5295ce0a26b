//! The rules that applications rely on: mutual exclusion, no orphan znode, progress, and a queue
//! that neither loses nor repeats an item.

use std::collections::BTreeSet;

use crate::check::leases::Leases;
use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::recipes::plan::Role;
use crate::recipes::{Outcome, split_sequence};
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// The observations for these rules.
#[derive(Debug, Default)]
pub struct Recipes {
    /// The items of the applications' queue.
    pub queue: QueueLedger,
    /// The number of committed transactions when the applications' znodes were last checked.
    checked_at: usize,
}

/// The fate of the queue's items, as the applications know it.
#[derive(Debug, Default)]
pub struct QueueLedger {
    put: BTreeSet<String>,
    taken: BTreeSet<String>,
    /// Items with a session that has sent a delete and has not learned its result.
    in_doubt: BTreeSet<(String, i64)>,
}

impl QueueLedger {
    /// Records that a consumer sends the delete of an item.
    pub fn begin_take(&mut self, session: i64, item: &str) {
        self.in_doubt.insert((item.to_owned(), session));
    }

    /// The items that were put, and that no consumer can have taken.
    fn remaining(&self) -> impl Iterator<Item = &String> {
        let untaken = self.put.difference(&self.taken);
        untaken.filter(|item| !self.in_doubt.iter().any(|(other, _)| other == *item))
    }
}

impl Recipes {
    /// Records and checks a conclusion that an application has drawn.
    pub fn check_outcome(
        &mut self,
        cluster: &Cluster,
        summary: &mut Summary,
        client: usize,
        outcome: Outcome,
    ) -> Result<(), Violation> {
        let session = cluster.clients[client].session.id;
        let queue = &mut self.queue;
        match outcome {
            Outcome::Acquired => summary.count_event("lock or leadership acquired"),
            Outcome::Found => summary.count_event("lock znode found after a reconnect"),
            Outcome::Put(item) => _ = queue.put.insert(item),
            Outcome::NotTaken(item) => _ = queue.in_doubt.remove(&(item, session)),
            Outcome::Taken(item) => {
                summary.count_event("queue item taken");
                if !queue.taken.insert(item.clone()) {
                    return Err(Rule::Queue.broken(format!("{item} is taken twice")));
                }
                queue.in_doubt.remove(&(item, session));
            }
            Outcome::Vanished => {
                return Err(Rule::Ephemerals.broken("its lock znode is gone, but it is connected"));
            }
        }
        Ok(())
    }

    /// Compares the applications' knowledge with the committed tree, if that has changed.
    pub fn check_recipe_znodes(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
    ) -> Result<(), Violation> {
        let checks = &ledger.clients;
        let count = checks.history.count();
        if std::mem::replace(&mut self.checked_at, count) == count {
            return Ok(());
        }
        for (client, app) in cluster.applications() {
            let recipe = &app.recipe;
            if recipe.parent != recipe.role.parent(checks.generation) {
                continue;
            }
            if recipe.role == Role::Producer {
                self.check_queue(ledger, &recipe.parent)?;
            }
            let owned = checks.model.ephemerals(cluster.clients[client].session.id, i64::MAX);
            if owned.len() > 1 || owned.iter().any(|path| !path.starts_with(&recipe.prefix())) {
                return Err(Rule::Orphan.broken(format!(
                    "the session of client {client} owns {owned:?}, and its recipe is {recipe:?}"
                )));
            }
        }
        Ok(())
    }

    fn check_queue(&self, ledger: &Ledger, parent: &str) -> Result<(), Violation> {
        let model = &ledger.clients.model;
        let mut prefixes = BTreeSet::new();
        let mut items = model.descendants(parent, i64::MAX).map(|(path, _)| path);
        if let Some(item) = items.find(|item| !prefixes.insert(split_sequence(item).0)) {
            return Err(Rule::Queue.broken(format!("{item} is in the queue twice")));
        }
        let is_lost =
            |item: &&String| super::model::split(item).0 == parent && model.get(item).is_none();
        match self.queue.remaining().find(is_lost) {
            Some(item) => Err(Rule::Queue.broken(format!("{item} is gone, but nobody took it"))),
            None => Ok(()),
        }
    }
}

/// Checks that no other application believes that it holds the lock that `client` holds.
pub fn check_exclusion(
    cluster: &Cluster,
    ledger: &Ledger,
    leases: &Leases,
    client: usize,
) -> Result<(), Violation> {
    let Some((own, _)) = cluster.clients[client].holding() else { return Ok(()) };
    let holding = cluster.clients.iter().enumerate().filter_map(|(index, other)| {
        let (_, link) = other.holding().filter(|(it, _)| it.parent == own.parent)?;
        let timeout = other.timeout_us();
        Some((index, leases.broken_assumption(cluster, other.session.id, timeout, link.conn)))
    });
    let mut holders: Vec<_> = holding.collect();
    if holders.len() > 1 {
        holders.retain(|(_, excuse)| !ledger.excuses.accept(*excuse));
    }
    if holders.len() < 2 {
        return Ok(());
    }
    let holders: Vec<_> = holders.iter().filter_map(|it| describe_holder(cluster, it.0)).collect();
    Err(Rule::MutualExclusion.broken(holders.join(", and ")))
}

fn describe_holder(cluster: &Cluster, client: usize) -> Option<String> {
    let me = &cluster.clients[client];
    let (recipe, link) = me.holding()?;
    let process = cluster.servers[link.server].process.as_ref();
    let role = match process.and_then(|process| process.replica().zab()) {
        Some(zab) => format!("{:?} in epoch {}", zab.state(), zab.epoch()),
        None => "no role".to_owned(),
    };
    Some(format!(
        "client {client} holds {} on s{} ({role}, heard {} ms ago, session timeout {} ms)",
        recipe.own,
        link.server + 1,
        (cluster.now - link.heard) / 1000,
        me.timeout_us() / 1000
    ))
}

/// Checks at the run's deadline that every application has completed a round after the faults.
pub fn check_progress(cluster: &Cluster) -> Result<(), Violation> {
    match cluster.applications().find(|(_, app)| !app.is_done) {
        None => Ok(()),
        Some((client, app)) => Err(Rule::Progress
            .broken(format!("client {client} is stuck at {app:?}: {}", cluster.describe()))),
    }
}
