//! Whether a tree is exactly the state after its last zxid, and the comparison of digests.
//!
//! A fuzzy snapshot holds effects of transactions that are later than its name. Until those are
//! replayed, the tree is a mixture that no client may read, and its digest matches no record.
//! Source: `docs/spec/storage-formats.md` 8.3.

use oxkeeper_proto::Zxid;

use crate::state::{DigestMismatch, State};

/// How the tree is known to relate to its last zxid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    /// The tree is exactly the state after the last zxid, and digests are compared.
    Exact,
    /// The tree may hold effects of transactions up to `at`. After `at` it has the digest
    /// `expected`.
    FuzzyUntil { at: Zxid, expected: u64 },
    /// The snapshot file does not say where it ends, and its stats hold zxids up to `newest`. The
    /// tree is presumed to be exact from that zxid on; the first equal digest verifies it.
    Presumed { newest: Zxid },
    /// The tree may be fuzzy up to any zxid. It is exact from the first equal digest on.
    Unknown,
}

impl State {
    /// Whether the tree is exactly the state after [`State::last_zxid`], as far as the snapshot and
    /// the transactions after it tell. Clients must not read a tree that is not exact.
    ///
    /// It is false while the transactions that a fuzzy snapshot overlaps are missing. A snapshot
    /// stream does not say where it ends, so its tree is exact only after a transaction with an
    /// equal digest, or after [`State::mark_exact`].
    pub fn is_exact(&self) -> bool {
        match self.trust {
            Trust::Exact => true,
            Trust::FuzzyUntil { at: end, .. } | Trust::Presumed { newest: end } => {
                end <= self.last_zxid
            }
            Trust::Unknown => false,
        }
    }

    /// Whether the tree is certain to be past the end of its snapshot, so that a digest that
    /// differs is a mismatch. This is stricter than [`State::is_exact`]: a snapshot file without
    /// sections can hide a later setACL or delete.
    pub fn is_verified(&self) -> bool {
        self.trust == Trust::Exact
    }

    /// Declares the tree exact, and compares digests from now on. Call it when no transaction that
    /// the snapshot overlaps can follow: the server leads, or has caught up with its leader.
    pub fn mark_exact(&mut self) {
        self.trust = Trust::Exact;
    }

    /// Takes the digest section of the snapshot that was just loaded: the state after `at` has
    /// `digest`. Until then digests of records are not compared. A section that is older than the
    /// snapshot's name, or has zxid 0, is ignored.
    pub fn expect_digest(&mut self, at: Zxid, digest: u64) {
        // Apache ZooKeeper changes the znodes before it records the digest, so its file can hold
        // the transaction after `at`. The tree then never has this digest.
        let lags = matches!(self.trust, Trust::Presumed { newest } if newest.is_next(at));
        if at > Zxid::ZERO && at >= self.last_zxid && !lags {
            self.trust = Trust::FuzzyUntil { at, expected: digest };
            self.settle(self.last_zxid, None);
        }
    }

    /// Takes a digest section of zxid 0, which a server writes if it does not know the digest of
    /// its tree, above all right after a SNAP. That tree may hide a later setACL or delete, which
    /// leave no zxid in any stat, so it is exact only from the first equal digest on.
    pub(crate) fn note_unverified_snapshot(&mut self) {
        if self.options.digests && Zxid::ZERO < self.last_zxid {
            self.trust = Trust::Unknown;
        }
    }

    /// Takes the last zxid section of the snapshot that this state was loaded from: the snapshot
    /// holds no effect of a transaction after `end`. It may be called after the replay. It matters
    /// for files without a digest section, which Apache ZooKeeper writes when digests are off.
    pub fn note_snapshot_end(&mut self, end: Zxid) {
        if let Trust::Presumed { newest } = &mut self.trust {
            *newest = end.max(*newest);
        }
    }

    /// Updates the trust after transaction `zxid`, whose record has `digest`, and compares the
    /// digests if the tree is exact.
    pub(crate) fn settle(&mut self, zxid: Zxid, digest: Option<u64>) {
        let compares = self.options.digests;
        let was_exact = self.is_verified();
        let expected = match self.trust {
            Trust::Exact => digest,
            Trust::FuzzyUntil { at, .. } if zxid < at => return,
            Trust::FuzzyUntil { at, expected } if zxid == at => {
                self.trust = Trust::Exact;
                if compares && !self.accept_digest(expected) {
                    let mismatch = DigestMismatch { zxid, expected, actual: self.digest };
                    self.section_mismatch = Some(mismatch);
                }
                return;
            }
            Trust::FuzzyUntil { .. } => {
                self.trust = Trust::Exact;
                digest
            }
            Trust::Presumed { .. } | Trust::Unknown => {
                if let Some(digest) = digest.filter(|_| compares) {
                    self.trust =
                        if self.accept_digest(digest) { Trust::Exact } else { Trust::Unknown };
                }
                return;
            }
        };
        let unequal = expected.filter(|expected| compares && !self.accept_digest(*expected));
        if let Some(mismatch) = self.section_mismatch.take()
            && (expected.is_none() || unequal.is_some())
        {
            self.note_mismatch(mismatch);
        }
        if let Some(expected) = unequal {
            self.note_mismatch(DigestMismatch { zxid, expected, actual: self.digest });
        }
        if compares && was_exact {
            self.remember_digest(zxid);
        }
    }
}
