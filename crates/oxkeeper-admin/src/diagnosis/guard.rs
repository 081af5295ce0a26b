//! Findings about the guard, which refuses growth shortly before the memory or a disk ends.
//!
//! All members hold the same data and act together, so each finding is given once.

use std::cmp::Reverse;

use oxkeeper_api::report::{Guard, GuardLevel, GuardMemory, GuardUser, Recent};
use oxkeeper_common::quote;
use oxkeeper_host::units::{count, size};

use crate::answers::Mode;
use crate::ensemble::{Server, name_list};
use crate::problem::{Kind, Problem, Severity};
use crate::thresholds::BURST_PAUSE_MS;

/// A finding names at most this many subtrees, sessions and hosts.
const MAX_USERS: usize = 3;
/// A user that is not refused is named only from this growth on. A restart resets all growth.
const MIN_GROWTH_BYTES: u64 = 1 << 20;
/// A longer path is left out of a finding, because a client can choose one of a megabyte.
const MAX_PATH_BYTES: usize = 200;
const FIND_PROGRAMS: &str =
    "Find the programs that use it with `ps aux --sort=-rss`, and look for files on a tmpfs";

/// Returns a server's guard, with its users if the caller may see them.
fn guard_of(server: &Server) -> Option<&Guard> {
    server.tracked.guard.as_ref().or_else(|| server.evidence()?.guard.as_ref())
}

/// Whether the server's guard acts before the memory or a disk ends.
pub(super) fn is_enforced(server: &Server) -> bool {
    guard_of(server).is_some_and(enforces)
}

fn enforces(guard: &Guard) -> bool {
    guard.mode == "enforce"
}

/// Whether the server's guard attributes growth to users, so that it is worth asking for them.
pub(crate) fn has_users(server: &Server) -> bool {
    guard_of(server).is_some_and(|guard| guard.memory.level != GuardLevel::Normal)
}

pub(super) fn problems(servers: &[Server]) -> Vec<Problem> {
    let guards = servers.iter().filter_map(|server| Some((server, guard_of(server)?)));
    let guards = Vec::from_iter(guards.filter(|(_, guard)| guard.mode != "off"));
    let mut found = Vec::from_iter(memory(&guards).into_iter().chain(disk(&guards)));
    if !found.iter().any(Problem::is_urgent) {
        found.extend(refusals(&guards));
    }
    if let Some(first) = found.first_mut() {
        first.advice.extend(super::waits::of_guard(servers));
    }
    found
}

fn memory(guards: &[(&Server, &Guard)]) -> Option<Problem> {
    // A member whose neighbors have lowered its budget is an example only if it sets the level.
    let is_typical = |server: &Server, it: &Guard| {
        it.other_programs_percent.is_none()
            || it.machines_decide && it.memory.member.is_none_or(|id| server.id == Some(id))
    };
    let rank = |(server, it): &&(&Server, &Guard)| {
        (it.memory.level, is_typical(server, it), it.used_percent)
    };
    let (server, guard) = guards.iter().max_by_key(rank)?;
    let is_worst = |(_, it): &&(&Server, &Guard)| it.memory.level == guard.memory.level;
    let only_observers =
        guards.iter().filter(is_worst).all(|(it, _)| it.mode() == Some(Mode::Observer));
    let effect = match guard.memory.level {
        GuardLevel::Normal => return machines(guards),
        _ if !enforces(guard) => {
            "the memory is running out, and oxkeeper.guard=warn refuses nothing"
        }
        _ if only_observers => {
            "the memory of an observer is running out, and the guard limits only its own clients"
        }
        GuardLevel::Low => "the memory is running out, and the guard will soon refuse growth",
        GuardLevel::Short => {
            "the memory is short, so the guard refuses the sessions that have grown much"
        }
        _ => "the memory is full, so the guard refuses all growth beyond a small allowance",
    };
    let usage = match (guard.memory.member, guard.used_percent) {
        (Some(member), _) if guard.memory.own_level < guard.memory.level => {
            format!(": server {member} has the least memory left")
        }
        (_, Some(percent)) => {
            let largest = guard.bytes.map(largest_use).unwrap_or_default();
            format!(": {} uses {percent}% of its budget{largest}", server.name())
        }
        _ => String::new(),
    };
    let is_deciding =
        |(it, _): &&(&Server, &Guard)| guard.memory.member.is_some_and(|id| it.id == Some(id));
    let (deciding, its_guard) =
        guards.iter().find(is_deciding).unwrap_or(&(server, guard)).to_owned();
    let others = other_programs(deciding, its_guard).filter(|_| guard.machines_decide);
    let advice = match guard.bytes.filter(|it| it.overhead > it.used / 3) {
        // Deleted znodes leave holes in the heap, for which the present clients are not to blame.
        Some(bytes) => format!(
            "{} hold no data, as after a partial cleanup. Finish the cleanup, or raise the limit",
            size(bytes.overhead)
        ),
        None => users(guards, others.is_some()),
    };
    let (text, advice) = match others {
        Some(it) => (format!("{it}, and {effect}{usage}"), format!("{FIND_PROGRAMS}. {advice}")),
        None => (format!("{effect}{usage}"), advice),
    };
    let severity = Severity::problem_if(guard.memory.level >= GuardLevel::Short);
    Some(Problem::of_ensemble(Kind::GuardMemory, text).advise(advice).rated(severity))
}

/// Reports the members whose machines lack memory, while a quorum has enough.
fn machines(guards: &[(&Server, &Guard)]) -> Option<Problem> {
    let short = guards.iter().filter(|(_, guard)| guard.memory.own_level != GuardLevel::Normal);
    let others = short.clone().filter_map(|(server, guard)| other_programs(server, guard));
    let others = String::from_iter(others.map(|text| text + ", and "));
    let short = Vec::from_iter(short.map(|(server, _)| *server));
    if short.is_empty() {
        return None;
    }
    let text =
        format!("{others}little memory is available on the machine of {}", name_list(&short));
    let advice = format!("A quorum has enough, so no write is refused. {FIND_PROGRAMS}");
    Some(Problem::of_ensemble(Kind::GuardMemory, text).advise(advice).rated(Severity::Warning))
}

/// Says how much other programs use, if that has lowered the server's budget.
fn other_programs(server: &Server, guard: &Guard) -> Option<String> {
    let percent = guard.other_programs_percent?;
    let amount = guard.bytes.map_or_else(|| format!("{percent}%"), |it| size(it.other_programs));
    Some(format!("other programs use {amount} of the memory of {}", server.name()))
}

fn largest_use(bytes: GuardMemory) -> String {
    let others = [
        (bytes.acls, "ACLs"),
        (bytes.watches, "watches"),
        (bytes.sessions.saturating_add(bytes.connections), "sessions and connections"),
        (bytes.overhead, "buffers and unused memory"),
    ];
    let (most, kind) = others.into_iter().fold((bytes.znodes, "znodes"), Ord::max);
    format!(", with {} of {kind}", size(most))
}

/// Names those that have grown most, each with the command for the next step. On a host that
/// `is_crowded` by other programs, ordinary growth is refused too, so no session is to be closed.
fn users(guards: &[(&Server, &Guard)], is_crowded: bool) -> String {
    let mut all = Vec::from_iter(guards.iter().flat_map(|(_, guard)| &guard.users));
    all.retain(|user| user.is_refused || user.grown_bytes >= MIN_GROWTH_BYTES);
    all.sort_by_key(|user| Reverse((user.is_refused, user.grown_bytes)));
    // An application that is served as usual must not be named beside the leak.
    let is_any_refused = all.iter().any(|user| user.is_refused);
    let (mut commands, mut sentences) = (Vec::new(), Vec::new());
    for user in all.iter().filter(|user| user.is_refused == is_any_refused) {
        if let Some((sentence, command)) = describe(user, &all, is_crowded)
            && commands.len() < MAX_USERS
            && !commands.contains(&command)
        {
            sentences.push(format!("{sentence} by {}: `{command}`", size(user.grown_bytes)));
            commands.push(command);
        }
    }
    if !sentences.is_empty() {
        return format!("Since the memory became low, {}", sentences.join("; "));
    }
    let advice = match guards.iter().all(|(server, _)| server.tracked.guard.is_none()) {
        true if is_crowded => "With the super user's --auth, this finding names what has grown",
        true => {
            "Raise the limit, or find the cause with `oxkeeper sizes` and `oxkeeper sessions \
             --by-host`. With the super user's --auth, this finding names it"
        }
        false if is_crowded => "No session has grown much",
        false => {
            "No session has grown much, so the limit is too small for the data, or other programs \
             use the memory. Raise the limit, or find old data with `oxkeeper sizes`"
        }
    };
    advice.to_owned()
}

/// Returns the beginning of a sentence about a user's growth, and the command for the next step.
/// Only a session that is refused gets a command that changes anything. No subtree does, because
/// only its owner knows which znodes may go.
fn describe(user: &GuardUser, all: &[&GuardUser], is_crowded: bool) -> Option<(String, String)> {
    let action = if user.is_refused && !is_crowded { "--close" } else { "--long --session" };
    match (user.path.as_deref(), &user.session, &user.host) {
        (Some(path), ..) if path == "/" || path.len() > MAX_PATH_BYTES => {
            Some(("top-level znodes have grown".to_owned(), "oxkeeper sizes".to_owned()))
        }
        (Some(path), ..) => {
            Some(("a subtree has grown".to_owned(), format!("oxkeeper sizes {}", quote(path))))
        }
        (_, Some(session), _) => {
            // Only the member that has the connection knows the host.
            let mut same = all.iter().filter(|it| it.session == user.session);
            let host = same.find_map(|it| it.host.as_ref()).map(|host| format!(" from {host}"));
            let what = if user.kind == "watcher" { "watches and identities" } else { "znodes" };
            let sentence =
                format!("the {what} of a session{} have grown", host.unwrap_or_default());
            Some((sentence, format!("oxkeeper sessions {action} {}", quote(session))))
        }
        (.., Some(host)) => {
            // Hosts are shared, so closing all their sessions would take the locks of bystanders.
            let command = format!("oxkeeper sessions --from {}", quote(host));
            Some(("the sessions of a host have grown".to_owned(), command))
        }
        _ => None,
    }
}

fn disk(guards: &[(&Server, &Guard)]) -> Option<Problem> {
    let (server, guard) = guards.iter().max_by_key(|(_, it)| (it.disk.level, enforces(it)))?;
    let effect = match guard.disk.level {
        GuardLevel::Normal | GuardLevel::Low => return None,
        _ if !enforces(guard) => "and oxkeeper.guard=warn refuses nothing",
        GuardLevel::Short => "so the guard refuses the sessions that write much",
        _ => "so the guard refuses all writes except for deletes and sessions",
    };
    let name = guard.disk.member.map_or_else(|| server.name(), |id| format!("server {id}"));
    let text = format!("a disk of {name} is nearly full or has no room for a snapshot, {effect}");
    let advice = "Remove old files with `oxkeeper purge`, delete leaked znodes, or enlarge the \
                  disks. `oxkeeper top` names the hosts that write most";
    Some(Problem::of_ensemble(Kind::GuardDisk, text).advise(advice))
}

/// Reports refusals that the present levels do not explain. The guard lifts at once if a client
/// with too many watches disconnects, for example.
fn refusals(guards: &[(&Server, &Guard)]) -> Option<Problem> {
    let of_guard = |it: &Guard| [it.refused_writes, it.refused_watches, it.refused_sessions];
    let enforcing = guards.iter().filter(|(_, guard)| enforces(guard));
    let recent: Vec<Recent> = enforcing.flat_map(|(_, guard)| of_guard(guard)).collect();
    let total = recent.iter().map(|it| it.last_10_minutes).fold(0, u64::saturating_add);
    let is_ongoing = recent.iter().any(|it| it.age_ms.is_some_and(|ms| ms < BURST_PAUSE_MS));
    let text = format!("the guard has refused {} in the last 10 minutes", count(total, "request"));
    let advice = "`oxkeeper events` (as the super user) or the log has the clients and the causes";
    let severity = Severity::problem_if(is_ongoing);
    (total > 0)
        .then(|| Problem::of_ensemble(Kind::GuardRefusals, text).advise(advice).rated(severity))
}

/// Says which protection is missing because some members have no guard, or do not enforce it.
pub(crate) fn hints(servers: &[Server]) -> Vec<String> {
    let (guarded, unguarded): (Vec<_>, Vec<_>) =
        servers.iter().filter(|it| it.serves()).partition(|it| guard_of(it).is_some());
    let mut hints = Vec::new();
    if !guarded.is_empty() && !unguarded.is_empty() {
        let clients = match unguarded.iter().any(|server| server.leads()) {
            true => "Under this leader, nothing limits the writes and watches of the clients there",
            false => "Nothing limits the watches of the clients there",
        };
        hints.push(format!(
            "There is no guard on {}, whose memory and disk can run out unnoticed. {clients}.",
            name_list(&unguarded)
        ));
    }
    let lenient =
        Vec::from_iter(guarded.into_iter().filter(|it| !guard_of(it).is_some_and(enforces)));
    if !lenient.is_empty() {
        hints.push(format!(
            "The setting oxkeeper.guard is not enforce on {}, so one client can use up the memory \
             or the disk.",
            name_list(&lenient)
        ));
    }
    hints
}

#[cfg(test)]
mod tests;
