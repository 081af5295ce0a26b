//! A limited client keeps to its rate, and a session is ended only after its client has noticed.
//!
//! Source: `docs/spec/controls.md`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU64;

use oxkeeper_api::control::Control;
use oxkeeper_api::rate::Target;
use oxkeeper_proto::OpCode;
use oxkeeper_replica::{Client, Input};

use crate::check::ledger::Ledger;
use crate::check::output::{frames, op_of};
use crate::cluster::Cluster;
use crate::net::ConnId;
use crate::server::Mail;
use crate::violation::{Rule, Violation};

/// The requests that an earlier limit may have let through, one for each connection of a client.
const CARRIED_OVER: u64 = 4;

/// The observations of the rate limits.
#[derive(Debug, Default)]
pub struct Rates {
    /// The limits by server, incarnation and client address.
    limits: BTreeMap<(usize, u64, IpAddr), Limit>,
    /// For each delayed connection, since when its next request waits and until when, in µs.
    delays: BTreeMap<ConnId, (u64, u64)>,
}

#[derive(Debug)]
struct Limit {
    per_second: u64,
    since_ms: u64,
    /// The served requests, without those that have waited for the longest allowed time.
    served: u64,
}

impl Rates {
    /// Tells the checks about a control that `server` is about to handle.
    pub fn follow_control(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        server: usize,
        mail: &Mail,
    ) {
        let Mail::Input(Input::Control(request)) = mail else { return };
        match &request.control {
            Control::End(sessions) => {
                sessions.iter().for_each(|it| ledger.clients.lives.may_end(server, *it));
            }
            Control::Shed { .. } => {
                let open = cluster.servers[server].process.iter().flat_map(|it| it.clients.keys());
                ledger.sheddable.extend(open);
            }
            Control::Limit(Target::Address(address), rate) => {
                let per_second = rate.requests.map_or(u32::MAX.into(), NonZeroU64::get);
                let limit =
                    Limit { per_second, since_ms: cluster.clocks(server).mono_ms, served: 0 };
                let key = (server, cluster.servers[server].incarnation, *address);
                self.limits.insert(key, limit);
            }
            _ => {}
        }
    }

    /// Checks the requests that a connection's task has taken against its limit. Returns when the
    /// task must run again, if the limit delays it until `resume_us`.
    pub fn follow_rate(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        server: usize,
        client: &Client,
        taken: &[u8],
        resume_us: Option<u64>,
    ) -> Result<Option<u64>, Violation> {
        use OpCode::{Auth, CloseSession, Ping, SetWatches, SetWatches2};
        let (now_ms, incarnation) =
            (cluster.clocks(server).mono_ms, cluster.servers[server].incarnation);
        let Rates { limits, delays } = &mut *self;
        let Some(limit) = limits.get_mut(&(server, incarnation, client.peer.ip())) else {
            return Ok(None);
        };
        if client.identities().iter().any(|id| id.is_super()) && resume_us.is_none() {
            // No limit applies to the super user.
            return Ok(None);
        }
        let longest = client.timeout_ms() as u64 * 1000 / 6;
        for op in frames(taken).filter_map(op_of).filter(|_| !client.is_closing()) {
            let is_overdue =
                delays.remove(&client.id).is_some_and(|(from, to)| from + longest <= to);
            let is_exempt = [Auth, CloseSession, Ping, SetWatches, SetWatches2].contains(&op);
            limit.served += u64::from(!is_overdue && !is_exempt);
        }
        if limit.per_second * (now_ms - limit.since_ms + 1000) / 1000 + CARRIED_OVER < limit.served
        {
            return Err(Rule::Controls.broken(format!("{client:?} exceeds {limit:?} at {now_ms}")));
        }
        let Some(resume_us) = resume_us else { return Ok(None) };
        let (since_us, _) = *delays.entry(client.id).or_insert((now_ms * 1000, resume_us));
        if since_us + longest < resume_us {
            return Err(Rule::Controls.broken(format!("{client:?} is delayed for too long")));
        }
        ledger.clients.lives.heard(client.id, server, incarnation, client.session(), now_ms);
        Ok(Some(cluster.when(server, resume_us.div_ceil(1000))))
    }
}

/// Checks a session that the operator is about to end before its timeout.
pub fn check_ended(cluster: &Cluster, session: i64) -> Result<(), Violation> {
    let mut applications = cluster.clients.iter().filter(|it| it.application.is_some());
    if applications.any(|it| it.session.id == session && it.working().is_some()) {
        let what = format!("{session:#x} is ended while its client trusts a connection");
        return Err(Rule::Controls.broken(what));
    }
    Ok(())
}
