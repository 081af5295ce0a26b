//! Shows the state of the guard, as a report and as metrics.

use oxkeeper_api::report::{Guard, GuardLevel, GuardMemory, GuardResource, GuardUser};
use oxkeeper_api::settings::GuardMode;
use oxkeeper_replica::Shared;
use oxkeeper_replica::guard::{Level, Shortage, Status, User, UserGrowth};

use crate::base::memory::MemoryMeter;
use crate::monitor::metrics::Metric;

/// The status, without any level if the guard is off.
fn status(shared: &Shared) -> Status {
    let (status, normal) = (shared.guard.status(), Shortage::default());
    match shared.guard.mode() {
        GuardMode::Off => Status { memory: normal, disk: normal, ..status },
        GuardMode::Enforce | GuardMode::Warn => status,
    }
}

/// Fills in all but the counts of refusals and the users.
pub fn fill(report: &mut Guard, shared: &Shared, meter: &MemoryMeter, shows_bytes: bool) {
    let Status { memory, disk, sample, used, machines_decide, .. } = status(shared);
    report.machines_decide = machines_decide;
    report.mode = shared.guard.mode().name().to_owned();
    [report.memory, report.disk] = [memory, disk].map(resource);
    let Some(sample) = sample else { return };
    let (mut bytes, thresholds) = (GuardMemory::default(), sample.thresholds());
    [bytes.limit, bytes.budget, bytes.short_at, bytes.used] =
        [sample.limit, thresholds.full, thresholds.short(), used.total()].map(i64::unsigned_abs);
    [bytes.znodes, bytes.acls, bytes.sessions] =
        [used.znodes, used.acls, used.sessions].map(i64::unsigned_abs);
    [bytes.watches, bytes.connections, bytes.overhead] =
        [used.watches, used.connections, used.overhead].map(i64::unsigned_abs);
    if let Some(others) = meter.other_programs() {
        bytes.other_programs = others.used;
        report.other_programs_percent = (100 * others.used).checked_div(others.total);
    }
    report.has_memory_limit = sample.is_limited;
    report.used_percent = (100 * bytes.used).checked_div(bytes.budget);
    report.bytes = shows_bytes.then_some(bytes);
}

fn resource(shortage: Shortage) -> GuardResource {
    let mut resource = GuardResource::default();
    [resource.level, resource.own_level] =
        [shortage.level, shortage.own_level].map(|it| match it {
            Level::Normal => GuardLevel::Normal,
            Level::Low => GuardLevel::Low,
            Level::Short => GuardLevel::Short,
            Level::Full => GuardLevel::Full,
        });
    resource.member = shortage.member;
    resource
}

/// Describes a user. Only authorized callers may see the result.
pub fn user(growth: UserGrowth) -> GuardUser {
    let (kind, path, session, host) = match growth.user {
        User::Subtree(path) => ("subtree", Some(path), None, None),
        User::Writer(session, host) => ("writer", None, Some(session), host),
        User::Watcher(session, host) => ("watcher", None, Some(session), Some(host)),
        User::Host(host) => ("host", None, None, Some(host)),
    };
    let mut user = GuardUser::default();
    (user.kind, user.path) = (kind.to_owned(), path);
    user.session = session.map(|session| format!("{session:#x}"));
    user.host = host.map(|host| host.to_canonical().to_string());
    (user.grown_bytes, user.is_refused) = (growth.bytes.unsigned_abs(), growth.is_refused);
    user
}

/// The bytes that count against this server's budget, and that budget.
pub fn used_and_budget(shared: &Shared) -> Option<[i64; 2]> {
    let Status { sample, used, .. } = shared.guard.status();
    Some([used.total(), sample?.thresholds().full])
}

/// Adds the guard's gauges.
pub fn metrics(shared: &Shared, metrics: &mut Vec<Metric>) {
    let Status { memory, disk, .. } = status(shared);
    let mut push = |name, value| metrics.push(Metric::integer(name, value));
    push("guard_enforcing", i64::from(shared.guard.mode() == GuardMode::Enforce));
    push("guard_memory_level", memory.level as i64);
    push("guard_disk_level", disk.level as i64);
    if let Some([used, budget]) = used_and_budget(shared) {
        push("guard_used_bytes", used);
        push("guard_budget_bytes", budget);
    }
}
