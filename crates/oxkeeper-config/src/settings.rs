//! Settings by name, from the file and from process properties, each with the place it comes from.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use super::catalog;
use super::numbers::Reading;
use super::properties::Property;
use super::{LoadError, Warning};

/// The origin of a setting, for messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line of a file.
    Line(String, u32),
    /// A file as a whole.
    File(String),
    /// A `-Dname=value`.
    Property(String),
    /// An argument on the command line.
    Argument(&'static str),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Line(file, line) => write!(f, "{file} line {line}"),
            Place::File(file) => f.write_str(file),
            Place::Property(name) => write!(f, "-D{name}"),
            Place::Argument(name) => write!(f, "argument {name}"),
        }
    }
}

/// The value of a setting, and its origin.
#[derive(Clone)]
pub(super) struct Setting {
    pub(super) text: String,
    pub(super) place: Place,
}

/// Omits the value, which may be a password.
impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "(a value of {})", self.place)
    }
}

impl Setting {
    /// An error about this setting.
    pub(super) fn wrong(&self, message: impl Into<String>, hint: impl Into<String>) -> LoadError {
        LoadError::Setting { place: self.place.clone(), message: message.into(), hint: hint.into() }
    }

    pub(super) fn is_true(&self) -> bool {
        self.text.eq_ignore_ascii_case("true")
    }

    fn parsed<T: FromStr>(&self, key: &str) -> Result<T, LoadError> {
        self.text.parse().map_err(|_| {
            let message = format!("{key}: For input string: \"{}\"", self.text);
            self.wrong(
                message,
                format!("Set {key} to a whole decimal number of at most 2147483647"),
            )
        })
    }
}

/// Returns the default of `key` from the catalog. Panics if the catalog has none of type `T`.
pub(super) fn default<T: FromStr>(key: &str) -> T {
    let declared = catalog::find(key).and_then(|found| found.default.parse().ok());
    declared.unwrap_or_else(|| panic!("the catalog has no default for {key}"))
}

/// An integer type that a setting can have.
pub(super) trait Number: TryFrom<i64> + FromStr + fmt::Display {}

impl<T: TryFrom<i64> + FromStr + fmt::Display> Number for T {}

/// All settings that the file and the command line give.
#[derive(Debug)]
pub(super) struct Settings {
    /// Name of the file, as given.
    pub(super) file: String,
    /// Keys of the file.
    pub(super) entries: BTreeMap<String, Setting>,
    /// Process properties by full name.
    pub(super) properties: BTreeMap<String, Setting>,
    /// Whether the file is only checked, and may be meant for another host.
    pub(super) is_for_any_host: bool,
    warnings: RefCell<Vec<Warning>>,
    /// The keys that have been looked up, whether they are set or not.
    pub(super) looked_up: RefCell<BTreeSet<String>>,
}

impl Settings {
    /// Takes the file's entries (the last of a repeated key counts) and the process properties.
    pub(super) fn new(
        file: String,
        entries: Vec<Property>,
        properties: &[(String, String)],
    ) -> Settings {
        let mut settings = Settings {
            file,
            entries: BTreeMap::new(),
            properties: BTreeMap::new(),
            is_for_any_host: false,
            warnings: RefCell::default(),
            looked_up: RefCell::default(),
        };
        for Property { key, value, line } in entries {
            let place = Place::Line(settings.file.clone(), line);
            let new = Setting { text: value, place };
            if let Some(old) = settings.entries.get(&key) {
                let text = format!(
                    "{key} was set in {} already, and the last value applies. Remove one of the \
                     two lines",
                    old.place
                );
                let kind = crate::WarningKind::DuplicateKey(new.place.clone());
                settings.warn(Warning { kind, ..Warning::warn(format!("{}: {text}", new.place)) });
            }
            settings.entries.insert(key, new);
        }
        for (name, value) in properties {
            let place = Place::Property(name.clone());
            let setting = Setting { text: value.trim().to_owned(), place };
            settings.properties.insert(name.clone(), setting);
        }
        settings
    }

    /// Records a warning, unless a setting that is read twice has already caused it.
    pub(super) fn warn(&self, warning: Warning) {
        let mut warnings = self.warnings.borrow_mut();
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    pub(super) fn take_warnings(&self) -> Vec<Warning> {
        self.warnings.take()
    }

    /// Returns an error about `key`, which names its line if the file has one.
    pub(super) fn about(&self, key: &str, message: &str, hint: &str) -> LoadError {
        match self.get(key) {
            Some(setting) => setting.wrong(message, hint),
            None => LoadError::of_file(&self.file, message, hint),
        }
    }

    /// Looks up `key` in the file. An empty value counts as set.
    pub(super) fn get(&self, key: &str) -> Option<&Setting> {
        self.looked_up.borrow_mut().insert(key.to_owned());
        self.entries.get(key)
    }

    /// Returns a key of the file, or else the flag that the catalog names for it, or else the flag
    /// `zookeeper.<key>`.
    pub(super) fn property(&self, key: &str) -> Option<&Setting> {
        let is_bare = || catalog::find(key).is_some_and(|row| row.place == catalog::Place::Process);
        self.get(key)
            .or_else(|| self.properties.get(key).filter(|_| is_bare()))
            .or_else(|| self.properties.get(&format!("zookeeper.{key}")))
    }

    /// Returns the settings whose keys begin with `prefix`. For each key, the file wins over the
    /// flag `zookeeper.<key>`.
    pub(super) fn family(&self, prefix: &str) -> BTreeMap<&str, &Setting> {
        let flags = self.properties.iter();
        let flags = flags.filter_map(|(name, it)| Some((name.strip_prefix("zookeeper.")?, it)));
        let entries = self.entries.iter().map(|(key, setting)| (key.as_str(), setting));
        flags.chain(entries).filter(|(key, _)| key.starts_with(prefix)).collect()
    }

    /// Looks up `key` in the file, or else the flag `-D<key>` without the prefix `zookeeper.`.
    pub(super) fn process(&self, key: &str) -> Option<&Setting> {
        self.get(key).or_else(|| self.properties.get(key))
    }

    // ---- keys that Apache ZooKeeper parses itself: an invalid value is fatal

    pub(super) fn number<T: FromStr>(&self, key: &str) -> Result<T, LoadError> {
        self.get(key).map_or_else(|| Ok(default(key)), |setting| setting.parsed(key))
    }

    /// Like `number`, with a default that the caller supplies instead of the catalog.
    pub(super) fn number_or<T: FromStr>(&self, key: &str, default: T) -> Result<T, LoadError> {
        self.get(key).map_or(Ok(default), |setting| setting.parsed(key))
    }

    /// Reads a port number. Returns `None` if it is 0 or not set.
    pub(super) fn port(&self, key: &str) -> Result<Option<u16>, LoadError> {
        let Some(setting) = self.get(key) else { return Ok(None) };
        let number: i32 = setting.parsed(key)?;
        match u16::try_from(number) {
            Ok(0) => Ok(None),
            Ok(port) => Ok(Some(port)),
            Err(_) => Err(setting.wrong(
                format!("{key}: port out of range:{number}"),
                "Use a number from 1 to 65535",
            )),
        }
    }

    pub(super) fn boolean(&self, key: &str) -> Result<bool, LoadError> {
        self.boolean_or(key, default(key))
    }

    pub(super) fn boolean_or(&self, key: &str, default: bool) -> Result<bool, LoadError> {
        let Some(setting) = self.get(key) else { return Ok(default) };
        match &setting.text {
            text if text.eq_ignore_ascii_case("true") => Ok(true),
            text if text.eq_ignore_ascii_case("false") => Ok(false),
            text => Err(setting
                .wrong(format!("Invalid option {text} for {key}"), "Choose 'true' or 'false.'")),
        }
    }

    // ---- keys that Apache ZooKeeper turns into properties: an invalid value means the default

    /// Reads a property that Apache ZooKeeper parses with `Integer.getInteger`. A value that is
    /// malformed or out of range gives the default and a warning.
    pub(super) fn integer<T: Number>(&self, key: &str) -> T {
        self.lenient(self.property(key), key, default(key), Reading::Integer)
    }

    /// Like `integer`, with a default that the caller supplies instead of the catalog.
    pub(super) fn integer_or<T: Number>(&self, key: &str, default: T) -> T {
        self.lenient(self.property(key), key, default, Reading::Integer)
    }

    /// As [`Settings::integer`], with `Long.getLong`.
    pub(super) fn long<T: Number>(&self, key: &str) -> T {
        self.lenient(self.property(key), key, default(key), Reading::Long)
    }

    /// Like [`Settings::integer`], for a 64-bit number that must be decimal.
    pub(super) fn decimal<T: Number>(&self, key: &str) -> T {
        self.lenient(self.property(key), key, default(key), Reading::Decimal)
    }

    /// Like [`Settings::integer`], for a property without the prefix `zookeeper.`.
    pub(super) fn process_integer<T: Number>(&self, key: &str) -> T {
        self.lenient(self.process(key), key, default(key), Reading::Integer)
    }

    /// As [`Settings::process_integer`], with `Long.getLong`.
    pub(super) fn process_long<T: Number>(&self, key: &str) -> T {
        self.lenient(self.process(key), key, default(key), Reading::Long)
    }

    /// Like [`Settings::integer`], for a floating-point number.
    pub(super) fn real(&self, key: &str) -> f64 {
        let Some(setting) = self.property(key) else { return default(key) };
        setting.text.parse().unwrap_or_else(|_| self.use_default(setting, key, default(key)))
    }

    /// Parses a setting that the caller has looked up, by the rules of [`Settings::integer`].
    pub(super) fn lenient<T: Number>(
        &self,
        setting: Option<&Setting>,
        key: &str,
        default: T,
        reading: Reading,
    ) -> T {
        let Some(setting) = setting else { return default };
        let number = reading.read(&setting.text).and_then(|number| T::try_from(number).ok());
        number.unwrap_or_else(|| self.use_default(setting, key, default))
    }

    fn use_default<T: fmt::Display>(&self, setting: &Setting, key: &str, default: T) -> T {
        self.warn(Warning::warn(format!(
            "{}: {key} is not a number in the valid range: \"{}\". Using {default} instead",
            setting.place, setting.text
        )));
        default
    }

    /// Reads a boolean property. Any value other than `true` is false, even if the default is true.
    pub(super) fn flag(&self, key: &str) -> bool {
        self.flag_or(key, default(key))
    }

    /// Like `flag`, with a default that the caller supplies instead of the catalog.
    pub(super) fn flag_or(&self, key: &str, default: bool) -> bool {
        self.property(key).map_or(default, |setting| self.is_on(setting, key))
    }

    /// Reads one of Oxkeeper's rescue settings from the file or a property. Only `true` turns it
    /// on. It must not stay on, so it is then reported at error level, with its `consequence`.
    pub(super) fn rescue(&self, key: &str, consequence: &str) -> bool {
        let on = self.process(key).filter(|setting| self.is_on(setting, key));
        if let Some(Setting { place, .. }) = on {
            self.warn(Warning::error(format!(
                "{place}: the rescue setting {key} is on: {consequence}. Remove it after this \
                 start"
            )));
        }
        on.is_some()
    }

    /// Returns true for the text `true`, and warns if the text is not `false` either.
    pub(super) fn is_on(&self, setting: &Setting, key: &str) -> bool {
        if !setting.is_true() && !setting.text.eq_ignore_ascii_case("false") {
            let place = &setting.place;
            self.warn(Warning::warn(format!(
                "{place}: {key} is neither true nor false: \"{}\" counts as false",
                setting.text
            )));
        }
        setting.is_true()
    }

    /// Reads a switch that is on unless its value is exactly `no`.
    pub(super) fn unless_no(&self, key: &str) -> bool {
        self.property(key).is_none_or(|setting| setting.text != "no")
    }
}
