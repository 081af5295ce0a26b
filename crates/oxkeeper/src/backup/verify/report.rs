//! The results of `backup verify`, as text and as JSON.

use oxkeeper_api::report::HexZxid;
use oxkeeper_backup::verify::{Chain, Checked, Method};
use oxkeeper_backup::{Error, Manifest};
use oxkeeper_common::escape;
use oxkeeper_host::units::count;
use serde::Serialize;

use crate::backup::common::compared;

/// The whole result.
#[derive(Debug, Serialize)]
pub struct Report {
    store: String,
    /// Whether a chain was verified, and nothing is damaged.
    pub ok: bool,
    /// `restore` or `stream`.
    method: &'static str,
    chains: Vec<ChainResult>,
    manifest_damage: Vec<String>,
}

/// What is known of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It was checked, and is intact.
    Intact,
    /// It was checked, and is damaged.
    Damaged,
    /// An earlier verification has found damage, which this one has not examined.
    KnownDamage,
    /// It was pruned while it was being checked.
    Pruned,
}

/// The result for one chain.
#[derive(Debug, Serialize)]
pub struct ChainResult {
    timeline: u32,
    snapshot_zxid: HexZxid,
    to_zxid: HexZxid,
    status: Status,
    transactions: Option<u64>,
    znodes: Option<u64>,
    /// In hexadecimal, because many JSON readers round numbers that large.
    digest: Option<String>,
    digests_compared: u64,
    znode_count_compared: bool,
    damage: Vec<Damage>,
    /// Whether the result is in the manifest now.
    pub recorded: bool,
}

#[derive(Debug, Serialize)]
struct Damage {
    /// The object's name, relative to the URL of the backup.
    object: Option<String>,
    error: String,
}

impl ChainResult {
    /// A result without figures.
    pub fn new(manifest: &Manifest, chain: &Chain<'_>, status: Status) -> ChainResult {
        ChainResult {
            timeline: manifest.timeline,
            snapshot_zxid: HexZxid(chain.snapshot.zxid),
            to_zxid: HexZxid(chain.end),
            status,
            transactions: None,
            znodes: None,
            digest: None,
            digests_compared: 0,
            znode_count_compared: false,
            damage: Vec::new(),
            recorded: false,
        }
    }

    /// The result of a check that has passed.
    pub fn intact(manifest: &Manifest, chain: &Chain<'_>, checked: Checked) -> ChainResult {
        ChainResult {
            transactions: Some(checked.transactions),
            znodes: checked.znodes,
            digest: checked.digest.map(|digest| format!("{digest:#x}")),
            digests_compared: checked.digests_compared,
            znode_count_compared: checked.count_compared,
            ..ChainResult::new(manifest, chain, Status::Intact)
        }
    }

    /// The result of a check that has found `errors`.
    pub fn damaged(manifest: &Manifest, chain: &Chain<'_>, errors: &[Error]) -> ChainResult {
        let damage = errors.iter().map(|error| Damage {
            object: match error {
                Error::Object { name, .. } => Some(name.clone()),
                _ => None,
            },
            error: error.to_string(),
        });
        ChainResult {
            damage: damage.collect(),
            ..ChainResult::new(manifest, chain, Status::Damaged)
        }
    }

    /// The result for a chain whose manifest entry records `damage`.
    pub fn known(manifest: &Manifest, chain: &Chain<'_>, damage: &str) -> ChainResult {
        let damage = vec![Damage { object: None, error: damage.to_owned() }];
        ChainResult { damage, ..ChainResult::new(manifest, chain, Status::KnownDamage) }
    }

    /// The lines for people.
    pub fn text(&self) -> String {
        let ChainResult { timeline, snapshot_zxid: HexZxid(from), to_zxid: HexZxid(to), .. } = self;
        let transactions = count(self.transactions.unwrap_or(0), "transaction");
        let finding = match (self.status, self.znodes) {
            (Status::Intact, Some(znodes)) => format!(
                "intact\n  Restored the snapshot and {transactions} to {}.\n  Compared with {}.",
                count(znodes, "znode"),
                compared(self.digests_compared, self.znode_count_compared)
            ),
            (Status::Intact, None) => format!(
                "intact\n  Decoded the snapshot and {transactions}. No tree was built or compared."
            ),
            (Status::Damaged, _) => "DAMAGED".to_owned(),
            (Status::KnownDamage, _) => "DAMAGED, according to an earlier verification".to_owned(),
            (Status::Pruned, _) => "skipped, because it was pruned meanwhile".to_owned(),
        };
        let damage = self.damage.iter().map(|it| format!("  {}\n", escape::field(&it.error)));
        let damage: String = damage.collect();
        format!("Timeline {timeline}, chain from {from} to {to}: {finding}\n{damage}")
    }
}

impl Report {
    /// A report without chains.
    pub fn new(store: &str, method: Method, manifest_damage: Vec<String>) -> Report {
        let method = if method == Method::Stream { "stream" } else { "restore" };
        Report { store: store.to_owned(), ok: false, method, chains: Vec::new(), manifest_damage }
    }

    /// Adds the result for a chain.
    pub fn add(&mut self, result: ChainResult) {
        self.chains.push(result);
        self.ok = self.manifest_damage.is_empty()
            && self.chains.iter().all(|chain| chain.damage.is_empty())
            && self.number_of(Status::Intact) > 0;
    }

    fn number_of(&self, status: Status) -> u64 {
        self.chains.iter().filter(|chain| chain.status == status).count() as u64
    }

    /// The lines that follow those of the chains.
    pub fn summary(&self) -> String {
        let line = |damage: &String| format!("DAMAGED: {}\n", escape::field(damage));
        let mut text: String = self.manifest_damage.iter().map(line).collect();
        let (intact, known) = (self.number_of(Status::Intact), self.number_of(Status::KnownDamage));
        let damaged = self.number_of(Status::Damaged) + known;
        if self.ok {
            return format!("Verified {}. No damage was found.\n", count(intact, "chain"));
        }
        if damaged == 0 && self.manifest_damage.is_empty() {
            return "No chain was verified. Run the command again.\n".to_owned();
        }
        text += &format!(
            "The backup is damaged: {}, {} and {}.\n",
            count(damaged, "damaged chain"),
            count(self.manifest_damage.len() as u64, "damaged manifest"),
            count(intact, "intact chain")
        );
        if damaged > 0 {
            text += "Points that need a damaged object cannot be restored. If you have a copy of \
                     it, put it back and run `oxkeeper backup verify --all`.\n";
        }
        text
    }
}
