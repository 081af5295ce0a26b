//! Who belongs to the ensemble: all agree on it, and no change is in force before both sides have it.

use std::collections::BTreeMap;

use oxkeeper_proto::client::ReconfigRequest;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::txn::{Txn, TxnHeader};
use oxkeeper_proto::{Encode, ErrorCode, ServerId, Zxid};
use oxkeeper_zab::Membership;

use crate::check::attempt::Reply;
use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::members::Change;
use crate::violation::{Rule, Violation};

/// What was observed of the members.
#[derive(Debug, Default)]
pub struct Members {
    /// Those that were in force anywhere, by version. 0: those that the run began with.
    in_force: BTreeMap<i64, EnsembleConfig>,
    /// All that a server ever went by, with the first who did.
    seen: BTreeMap<i64, (EnsembleConfig, usize)>,
    /// Versions of what each server goes by, as last looked at.
    looked: BTreeMap<usize, (i64, i64)>,
    /// The version in force at a server that serves at this zxid, and the first who did.
    at: BTreeMap<Zxid, (i64, usize)>,
}

impl Members {
    /// The run begins with these.
    pub fn new(first: EnsembleConfig) -> Members {
        Members { in_force: BTreeMap::from([(0, first)]), ..Members::default() }
    }

    /// The newest that are in force anywhere.
    pub fn newest(&self) -> &EnsembleConfig {
        self.until(i64::MAX)
    }

    /// Those in force behind this transaction.
    pub fn until(&self, zxid: i64) -> &EnsembleConfig {
        let last = self.in_force.range(..=zxid).next_back();
        last.map(|(_, config)| config).expect("a run begins with members")
    }

    /// Equal versions have equal members.
    fn see(&mut self, server: usize, config: &EnsembleConfig) -> Result<(), Violation> {
        let (known, first) =
            self.seen.entry(config.version).or_insert_with(|| (config.clone(), server));
        if config.version == 0 || known.same_members(config) {
            return Ok(());
        }
        let (one, other) = (server + 1, *first + 1);
        Err(Rule::Members.broken(format!(
            "s{one} goes by{}, s{other} by{}",
            in_brief(config),
            in_brief(known)
        )))
    }
}

/// Versions and voters, for the message of a run that does not end.
pub fn brief(members: &Membership) -> String {
    let all = [Some(members.committed()), members.proposed()].into_iter().flatten();
    all.map(|config| in_brief(config)).collect()
}

fn in_brief(config: &EnsembleConfig) -> String {
    format!(" {:x}:{:?}", config.version, config.voters().collect::<Vec<_>>())
}

/// After each step of a server.
pub fn check_members(
    cluster: &Cluster,
    ledger: &mut Ledger,
    server: usize,
) -> Result<(), Violation> {
    let Some(process) = &cluster.servers[server].process else { return Ok(()) };
    let Some(zab) = process.replica().zab() else { return Ok(()) };
    let members = zab.members();
    let version = members.committed().version;
    let now = (version, members.last_seen().version);
    if ledger.members.looked.insert(server, now) != Some(now) {
        let (committed, last_seen) = (members.committed().clone(), members.last_seen().clone());
        ledger.members.see(server, &committed)?;
        ledger.members.see(server, &last_seen)?;
        if version != 0 && !ledger.members.in_force.contains_key(&version) {
            check_in_force(cluster, ledger, server, &committed)?;
            ledger.members.in_force.insert(version, EnsembleConfig::clone(&committed));
        }
    }
    let Some(process) = &cluster.servers[server].process else { return Ok(()) };
    // Between two roles clients may be kept, while the tree is that of the next leader already.
    let in_role = process.replica().zab().is_some_and(oxkeeper_zab::Zab::serving);
    if !in_role || !process.replica().is_serving() {
        return Ok(());
    }
    let zxid = process.shared.state.read().last_zxid();
    let (known, first) = *ledger.members.at.entry(zxid).or_insert((version, server));
    if known != version {
        return Err(Rule::Members.broken(format!(
            "at {zxid} s{} goes by version {version:x}, s{} by {known:x}",
            server + 1,
            first + 1
        )));
    }
    Ok(())
}

/// Members that are in force for the first time: a quorum of them and of those before has them, in
/// the log or by the history of a later leader.
fn check_in_force(
    cluster: &Cluster,
    ledger: &Ledger,
    server: usize,
    config: &EnsembleConfig,
) -> Result<(), Violation> {
    let before = ledger.members.until(config.version);
    let has = |id: ServerId| {
        let server = &cluster.servers[(id - 1) as usize];
        config.version <= server.reported_durable().0
            || Zxid(config.version).epoch() < server.trust.current
    };
    if before.same_members(config) || before.is_quorum(has) && config.is_quorum(has) {
        return Ok(());
    }
    let who: Vec<_> = (1..=cluster.servers.len() as ServerId).filter(|id| has(*id)).collect();
    Err(Rule::Members.broken(format!(
        "s{} puts{} in force, and only {who:?} have it: no quorum of that and of{} before",
        server + 1,
        in_brief(config),
        in_brief(before)
    )))
}

/// The reply to a change of members, if the transaction is one that it may become on top of `base`. (Whether a
/// quorum of the new ones was there, and no other change was under way, only its leader knows.)
pub fn judge(
    change: &Change,
    base: &EnsembleConfig,
    header: &TxnHeader,
    txn: &Txn<'_>,
    standing: Result<(), ErrorCode>,
) -> Result<Reply, Violation> {
    let expected = standing.and_then(|()| change.after(base));
    let right = match (txn, &expected) {
        (Txn::SetData { data: Some(text), .. }, Ok(next)) => {
            let text = std::str::from_utf8(text).unwrap_or_default();
            let made = EnsembleConfig::parse(text).ok();
            made.is_some_and(|made| made.version == header.zxid && made.same_members(next))
        }
        (Txn::Error(code), _) => {
            let busy = *code == ErrorCode::ReconfigInProgress.code() && standing.is_ok();
            let lonely = *code == ErrorCode::NewConfigNoQuorum.code() && expected.is_ok();
            busy || lonely || expected.as_ref().err().is_some_and(|right| right.code() == *code)
        }
        _ => false,
    };
    match txn {
        _ if !right => Err(Rule::Members.broken(format!(
            "{change:?} becomes {txn:?}, where {expected:?} is right on{}",
            in_brief(base)
        ))),
        Txn::Error(code) => Ok(Reply { err: *code, ..Reply::default() }),
        Txn::SetData { data, .. } => {
            let mut body = Vec::new();
            data.encode(&mut body);
            Ok(Reply { err: 0, body, open: true })
        }
        _ => unreachable!("nothing else is right"),
    }
}

/// Appends the body of a request.
pub fn put_change(change: &Change, out: &mut Vec<u8>) {
    let [joining, leaving, members] = change.texts().map(|text| text.map(Into::into));
    ReconfigRequest { joining, leaving, members, version: change.version() }.encode(out);
}
