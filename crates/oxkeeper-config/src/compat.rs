//! The releases of Apache ZooKeeper that `oxkeeper.compat` can name, and their differences.
//!
//! Security fixes are not in this table, because they apply to every release. Any other behaviour
//! is the same in all releases, or this server accepts more than any of them. Each column is tested
//! where it is read. Source: `docs/spec/operations.md` 1.10.

mod version_line;

use super::LoadError;
use super::settings::{Setting, Settings};

/// The behaviour in which one release of Apache ZooKeeper differs from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compat {
    /// Value of `oxkeeper.compat`.
    pub name: &'static str,
    /// The number of the release, with which [`Compat::version`] begins.
    release: &'static str,
    /// `znode.container.maxNeverUsedIntervalMs` if it is not set (ZOOKEEPER-4915).
    pub never_used_ms: i64,
    /// A version that would become -1, which stands for "any", becomes 0 (ZOOKEEPER-4743).
    pub versions_skip_any: bool,
    /// `fips-mode` if it is not set.
    pub fips_mode: bool,
    /// Logins by DIGEST-MD5 are refused while `fips-mode` is on (ZOOKEEPER-5043).
    pub logins_obey_fips: bool,
    /// Whether the names of Prometheus counters end in `_total` (ZOOKEEPER-4741).
    pub counters_end_in_total: bool,
    /// Whether the memory keys of `envi` are named after the JVM instead of the operating system
    /// (ZOOKEEPER-4792).
    pub memory_is_of_jvm: bool,
}

macro_rules! table {
    ($($name:literal $release:literal $never_used:literal $skip:literal $mode:literal $fips:literal $total:literal $jvm:literal;)*) => {
        /// All releases that `oxkeeper.compat` can name, oldest first.
        pub const RELEASES: &[Compat] = &[$(Compat {
            name: $name,
            release: $release,
            never_used_ms: $never_used,
            versions_skip_any: $skip,
            fips_mode: $mode,
            logins_obey_fips: $fips,
            counters_end_in_total: $total,
            memory_is_of_jvm: $jvm,
        },)*];
    };
}

table! {
    // name  version   never_used_ms  versions_skip_any  fips_mode  logins_obey_fips  counters_end_in_total  memory_is_of_jvm
    "3.8"   "3.8.6"    0              false              false      false             false                  false;
    "3.9.5" "3.9.5"    0              false              true       false             false                  false;
    "3.9.6" "3.9.6"    0              false              true       true              false                  false;
    "3.9.7" "3.9.7"    0              false              true       true              false                  false;
    "3.10"  "3.10.0"   300_000        true               true       true              true                   true;
}

impl Compat {
    /// The release that applies if `oxkeeper.compat` is not set.
    pub const DEFAULT: &'static Compat = &RELEASES[1];

    /// Returns the version that the server reports. It begins with this release, because tools
    /// compare that part, and continues with Oxkeeper's version.
    pub fn version(&self) -> String {
        version_line::format(self.release, version_line::BUILD_TIME)
    }
}

/// Sets `fips-mode=false` if the chosen release has that default and the user has set nothing. It
/// becomes a property, so that TLS and SASL settings all see the same value.
pub(super) fn apply_defaults(settings: &mut Settings) -> Result<(), LoadError> {
    if !read(settings)?.fips_mode
        && settings.property("fips-mode").is_none()
        && let Some(compat) = settings.process("oxkeeper.compat")
    {
        let off = Setting { text: "false".to_owned(), place: compat.place.clone() };
        settings.properties.insert("zookeeper.fips-mode".to_owned(), off);
    }
    Ok(())
}

/// `oxkeeper.compat`.
pub(super) fn read(settings: &Settings) -> Result<&'static Compat, LoadError> {
    let Some(setting) = settings.process("oxkeeper.compat") else { return Ok(Compat::DEFAULT) };
    RELEASES.iter().find(|release| release.name == setting.text).ok_or_else(|| {
        let names: Vec<_> = RELEASES.iter().map(|release| release.name).collect();
        let message = format!("oxkeeper.compat names the unknown release '{}'", setting.text);
        setting.wrong(message, format!("Use one of {}", names.join(", ")))
    })
}
