//! Finds every damaged object of a chain, whereas a replay stops at the first.

use oxkeeper_backup::manifest::Segment;
use oxkeeper_backup::object::Object;
use oxkeeper_backup::verify::Chain;
use oxkeeper_backup::{Error, Manifest, Store};
use pollster::block_on;

/// Checks each object of `chain` by itself, and returns the damage, in the order of the chain.
pub fn damaged(
    store: &dyn Store,
    manifest: &Manifest,
    chain: &Chain<'_>,
) -> Result<Vec<Error>, Error> {
    let mut scan = Scan { store, manifest, chain, found: Vec::new() };
    let parts: Option<Vec<Object>> =
        scan.note(block_on(chain.snapshot.index.read_index(store, manifest)))?;
    parts.iter().flatten().try_for_each(|part| scan.object(part))?;
    scan.segments(&chain.range.logs, u8::MAX)?;
    Ok(scan.found)
}

struct Scan<'a> {
    store: &'a dyn Store,
    manifest: &'a Manifest,
    chain: &'a Chain<'a>,
    found: Vec<Error>,
}

impl Scan<'_> {
    /// Keeps damage as a finding, and passes any other error on.
    fn note<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Err(error) if error.is_damage() => {
                self.found.push(error);
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    fn object(&mut self, object: &Object) -> Result<(), Error> {
        let bytes = block_on(self.store.get(&object.path(self.manifest))).map_err(Error::from);
        let contents = bytes.and_then(|bytes| object.unpack(self.store, self.manifest, bytes));
        self.note(contents).map(drop)
    }

    /// Checks the segments of the chain whose level is below `above`, which bounds the recursion.
    fn segments(&mut self, segments: &[Segment], above: u8) -> Result<(), Error> {
        let (after, until) = (self.chain.snapshot.zxid, self.chain.end);
        let is_wanted = |it: &&Segment| it.level < above && after < it.last && it.after < until;
        for segment in segments.iter().filter(is_wanted) {
            if segment.level == 0 {
                self.object(&segment.object)?;
                continue;
            }
            let listed = block_on(segment.object.read_index(self.store, self.manifest));
            let listed: Vec<Segment> = self.note(listed)?.unwrap_or_default();
            self.segments(&listed, segment.level)?;
        }
        Ok(())
    }
}
