//! Reproduces the iteration order of `java.util.Properties` in Java 9 and later, which is that of a
//! `ConcurrentHashMap` created for 8 entries. Apache ZooKeeper writes its files in this order, so
//! Oxkeeper needs it to write identical ones.

/// The initial number of buckets. It doubles when the entries reach three quarters of it.
const BUCKETS: usize = 16;

type Entry<'a> = (u32, &'a str, &'a str);

/// Returns `pairs` in Java's order. A repeated key keeps its first position and its last value.
pub fn entries<'a>(
    pairs: impl Iterator<Item = (&'a str, &'a str)>,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let mut buckets: Vec<Vec<Entry<'a>>> = vec![Vec::new(); BUCKETS];
    let mut count = 0;
    for (key, value) in pairs {
        let hash = spread(key);
        let at = hash as usize & (buckets.len() - 1);
        match buckets[at].iter_mut().find(|(_, other, _)| *other == key) {
            Some(entry) => entry.2 = value,
            None => {
                buckets[at].push((hash, key, value));
                count += 1;
                while buckets.len() * 3 / 4 <= count {
                    buckets = doubled(buckets);
                }
            }
        }
    }
    buckets.into_iter().flatten().map(|(_, key, value)| (key, value))
}

/// Java's hash of a string, with its high half mixed in.
fn spread(key: &str) -> u32 {
    let hash = key
        .encode_utf16()
        .fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(u32::from(unit)));
    (hash ^ (hash >> 16)) & 0x7fff_ffff
}

/// Splits each bucket in two, as Java does. The final run of entries that go to the same new bucket
/// keeps its order. The entries before it are prepended one by one.
fn doubled(old: Vec<Vec<Entry<'_>>>) -> Vec<Vec<Entry<'_>>> {
    let size = old.len();
    let mut new = vec![Vec::new(); 2 * size];
    for (at, bucket) in old.into_iter().enumerate() {
        let goes_up = |entry: &Entry<'_>| entry.0 as usize & size != 0;
        let Some(last) = bucket.last().map(goes_up) else { continue };
        let run = bucket.iter().rposition(|entry| goes_up(entry) != last).map_or(0, |at| at + 1);
        for entry in &bucket[run..] {
            new[at + if last { size } else { 0 }].push(*entry);
        }
        for entry in &bucket[..run] {
            new[at + if goes_up(entry) { size } else { 0 }].insert(0, *entry);
        }
    }
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    // Both orders are what Java 17 printed for the entries of a `Properties` that got these keys in
    // turn.

    #[test]
    fn entries_come_as_java_lists_them() {
        let words = "tickTime initLimit syncLimit dataDir clientPort maxClientCnxns \
                     autopurge.purgeInterval autopurge.snapRetainCount 4lw.commands.whitelist admin.enableServer \
                     reconfigEnabled standaloneEnabled quorumListenOnAllIPs metricsProvider.className \
                     metricsProvider.httpPort tickTime";
        let listed = "autopurge.purgeInterval dataDir 4lw.commands.whitelist syncLimit reconfigEnabled \
                      metricsProvider.httpPort standaloneEnabled admin.enableServer autopurge.snapRetainCount \
                      metricsProvider.className clientPort initLimit tickTime \
                      quorumListenOnAllIPs maxClientCnxns";
        let found: Vec<_> =
            entries(words.split(' ').map(|key| (key, ""))).map(|(key, _)| key).collect();
        assert_eq!(found.join(" "), listed);
    }

    #[test]
    fn also_when_there_are_many() {
        let keys: Vec<String> = (1..=60).map(|number| format!("key.number.{number}")).collect();
        let listed = [
            49, 48, 47, 46, 41, 40, 6, 45, 7, 44, 8, 43, 9, 42, 38, 37, 36, 35, 39, 30, 34, 33, 32,
            31, 27, 26, 25, 24, 29, 28, 60, 23, 22, 21, 20, 16, 15, 59, 14, 58, 13, 57, 19, 18, 17,
            52, 51, 50, 12, 56, 11, 55, 10, 54, 53, 2, 3, 4, 5, 1,
        ];
        let found = entries(keys.iter().map(|key| (&**key, ""))).map(|(key, _)| key);
        assert!(found.eq(listed.map(|number: u32| format!("key.number.{number}")).iter()));
    }
}
