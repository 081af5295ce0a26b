//! Decides who holds and who waits, by the rules of each recipe.

use super::{Contender, Mode, Queue, Recipe};

impl Queue {
    /// Sets the recipe, marks the holders and the waiters, and notes what is unusual.
    pub(super) fn conclude(&mut self) {
        let all = &self.contenders;
        let Some(first) = all.first() else { return };
        // Beside other ephemeral znodes, a name such as `master` may be that of a host.
        let is_doubtful = first.recipe == Recipe::Role && all.len() + self.omitted > 1;
        if !is_doubtful && all.iter().all(|other| other.recipe == first.recipe) {
            self.recipe = first.recipe;
        }
        if let Some(stuck) = all.iter().find(|it| it.is_persistent()) {
            self.problems.push(format!(
                "{} is persistent, so it keeps its place until a client deletes it.",
                stuck.path
            ));
        }
        if all.iter().any(|it| it.since_ms.is_none()) {
            let problem = "ACLs do not allow this session to read the owners of some contenders.";
            self.problems.push(problem.to_owned());
        }
        if !self.recipe.has_holders() {
            return;
        }
        if all.iter().any(|it| it.sequence < 0) {
            return self.problems.push(format!(
                "The sequence counter of {} has wrapped. The contenders are shown in the order of \
                 their creation. No holder is named, because clients differ in how they sort them.",
                self.path
            ));
        }
        let writer = all.iter().find(|it| it.mode == Mode::Exclusive);
        let verdicts = Vec::from_iter(all.iter().map(|it| self.holds(it, first, writer)));
        for (contender, holds) in self.contenders.iter_mut().zip(verdicts) {
            (contender.holds, contender.waits) = (holds == Some(true), holds == Some(false));
        }
    }

    /// Whether `it` holds the lock, given the first contender and the first exclusive one. Returns
    /// `None` if the znodes do not show that.
    fn holds(&self, it: &Contender, first: &Contender, writer: Option<&Contender>) -> Option<bool> {
        let rival = if it.mode == Mode::Exclusive { Some(first) } else { writer };
        let Some(rival) = rival else { return Some(true) };
        if rival.sequence < it.sequence {
            // The thread that has Curator's write lock may read too, but other threads of its
            // session wait. Only recent releases give its two znodes the same number.
            let may_be_writer = self.recipe == Recipe::CuratorReadWriteLock
                && it.mode == Mode::Shared
                && rival.sequence == first.sequence
                && it.session == rival.session;
            return (!may_be_writer).then_some(false);
        }
        // At the end of the counter, all get one number. kazoo and Hive then wait for nobody, and
        // other clients go by the order in which their server lists the children.
        let is_tied = it.sequence == i32::MAX && self.contenders.len() + self.omitted > 1;
        (!is_tied || matches!(self.recipe, Recipe::KazooLock | Recipe::HiveLock)).then_some(true)
    }

    /// Turns a list of leases into a semaphore. All contenders for its inner mutex wait for a
    /// lease, including the one that holds the mutex. `mutex` is `None` if ACLs hide it.
    pub(super) fn add_inner_mutex(&mut self, recipe: Recipe, mutex: Option<Queue>) {
        self.recipe = recipe;
        self.contenders.sort_by_key(|lease| lease.czxid);
        for lease in &mut self.contenders {
            (lease.recipe, lease.mode, lease.holds) = (recipe, Mode::Shared, true);
        }
        let is_hidden = mutex.as_ref().is_none_or(|it| it.contenders.is_empty() && it.omitted > 0);
        if is_hidden {
            self.problems.push("The waiters of this semaphore cannot be listed.".to_owned());
        }
        let mut mutex = mutex.unwrap_or_else(|| Queue::new(&self.path));
        // Curator creates its lease before one is free, and keeps the mutex while it waits.
        if recipe == Recipe::CuratorSemaphore
            && self.omitted == 0
            && let Some(lease) = self.contenders.last_mut()
        {
            match mutex.contenders.first() {
                None => lease.holds = !is_hidden,
                Some(first) if first.czxid.and(lease.czxid).is_none() => lease.holds = false,
                Some(first) if first.session == lease.session && first.czxid < lease.czxid => {
                    (lease.holds, lease.waits, lease.since_ms) = (false, true, first.since_ms);
                    mutex.contenders.remove(0);
                }
                Some(_) => {}
            }
        }
        let waiter = |it| Contender { recipe, mode: Mode::Shared, holds: false, waits: true, ..it };
        self.contenders.extend(mutex.contenders.into_iter().map(waiter));
        self.omitted += mutex.omitted;
        self.problems.extend(mutex.problems);
        self.problems.dedup();
    }
}
