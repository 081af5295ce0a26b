//! Reproduces what the output of Apache ZooKeeper's tools owes to Java: the order of hash sets and
//! strings, and the names of operations.

use std::borrow::Cow;
use std::cmp::Ordering;

use oxkeeper_proto::OpCode;

/// Chains of a hash table become trees when they are longer and the table has at least
/// [`TREE_TABLE`] buckets; a smaller table grows instead.
const LONG_CHAIN: usize = 8;
const TREE_TABLE: usize = 64;

/// `String.hashCode`.
pub fn string_hash(text: &str) -> u32 {
    text.encode_utf16().fold(0, |hash: u32, unit| hash.wrapping_mul(31).wrapping_add(unit.into()))
}

/// `Long.hashCode`.
pub fn long_hash(value: i64) -> u32 {
    (value ^ ((value as u64) >> 32) as i64) as u32
}

/// Sorts `items`, which stand in the order in which they were added to a `HashSet` or `HashMap` of
/// `buckets` buckets, into the order in which it gives them back. Only where more than 8 of them share
/// a bucket of a large table, which names made at random never do, may the order differ.
pub fn sort_as_hash_set<T>(items: &mut [T], buckets: usize, hash: impl Fn(&T) -> u32) {
    let spread = |item: &T| {
        let hash = hash(item);
        (hash ^ (hash >> 16)) as usize
    };
    let mut size = buckets;
    for (at, item) in items.iter().enumerate() {
        if size < TREE_TABLE {
            let bucket = spread(item) & (size - 1);
            let same = |other: &&T| spread(other) & (size - 1) == bucket;
            if items[..at].iter().filter(same).count() >= LONG_CHAIN {
                size *= 2;
            }
        }
        if at + 1 > size / 4 * 3 {
            size *= 2;
        }
    }
    items.sort_by_cached_key(|item| spread(item) & (size - 1));
}

/// `String.compareTo`: by UTF-16 units, which differs from the order of bytes beyond U+FFFF.
pub fn compare(left: &str, right: &str) -> Ordering {
    if left.is_ascii() && right.is_ascii() {
        return left.cmp(right);
    }
    left.encode_utf16().cmp(right.encode_utf16())
}

/// The name of an operation, as `Request.op2String` gives it.
pub fn op_name(kind: i32) -> Cow<'static, str> {
    let op = OpCode::from_code(kind).filter(|op| op.is_transaction());
    op.map_or_else(|| format!("unknown {kind}").into(), |op| op.name().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_java() {
        assert_eq!(string_hash(""), 0);
        assert_eq!(
            string_hash("zookeeper"),
            "zookeeper".bytes().fold(0, |h: u32, b| { h.wrapping_mul(31).wrapping_add(b.into()) })
        );
        assert_eq!(string_hash("😀"), 1_772_899);
        assert_eq!(long_hash(-1), 0);
        assert_eq!(long_hash(0x1_0000_0002), 3);
    }

    #[test]
    fn a_set_gives_its_items_back_by_bucket() {
        // In a HashSet of 8 buckets: 'a' is 97, bucket 1; 'h' is 104, bucket 0.
        let mut names = ["a", "i", "h", "b"];
        sort_as_hash_set(&mut names, 8, |name| string_hash(name));
        assert_eq!(names, ["h", "a", "i", "b"]);
        // With a seventh item it has 16.
        let mut names = ["a", "i", "h", "b", "c", "d", "e"];
        sort_as_hash_set(&mut names, 8, |name| string_hash(name));
        assert_eq!(names, ["a", "b", "c", "d", "e", "h", "i"]);
    }

    #[test]
    fn a_letter_beyond_the_first_plane_sorts_by_its_surrogates() {
        assert_eq!(compare("😀", "\u{ff01}"), Ordering::Less);
        assert_eq!("😀".cmp("\u{ff01}"), Ordering::Greater);
    }
}
