//! The commands: how they are written, and what they say of themselves.
//!
//! One table and one parser serve both shells. Options may stand anywhere and be written together; `--` ends them.
//! Source: `docs/spec/operations.md` 5.4, and the recorded lines of `compat/zkcli`.

use oxkeeper_live_tree::path;

use crate::Dialect;

/// An option of a command.
#[derive(Debug, PartialEq, Eq)]
pub struct Opt {
    /// What stands behind the dash.
    pub name: &'static str,
    /// Name of its value, if it takes one.
    pub value: Option<&'static str>,
    /// What it does.
    pub about: &'static str,
    /// Does the reference's shell have it?
    is_known: bool,
}

/// A command.
#[derive(Debug, PartialEq, Eq)]
pub struct Spec {
    /// What is typed.
    pub name: &'static str,
    /// Its arguments, as the help shows them.
    pub args: &'static str,
    fewest: usize,
    most: usize,
    /// One sentence on it.
    pub about: &'static str,
    /// Its options.
    pub options: &'static [Opt],
    /// Lines to copy.
    pub examples: &'static [&'static str],
    /// What the reference's shell says behind the name; none: it does not know the command.
    reference: Option<&'static str>,
}

const fn flag(name: &'static str, about: &'static str) -> Opt {
    Opt { name, value: None, about, is_known: true }
}

const fn value(name: &'static str, value: &'static str, about: &'static str) -> Opt {
    Opt { name, value: Some(value), about, is_known: true }
}

const fn ours(option: Opt) -> Opt {
    Opt { is_known: false, ..option }
}

const STAT: Opt = flag("s", "Also show the znode's stat");
const WATCH: Opt = flag("w", "Set a watch, which reports the next change");
const VERSION: Opt = value("v", "version", "Fail unless the znode has this data version");
const RECURSIVE: Opt = flag("R", "Include all descendants");
/// The plain shell accepts this option for every command. The help lists it for those that read.
const FORM: Opt = ours(value("o", "json|text", "Output format (--json is the same as -o json)"));
const DEPTH: Opt = ours(value("L", "levels", "Show this many levels below the path"));
const FROM_BASE64: Opt = flag("b", "Decode the data argument from base64");
const CONFLICT: Opt = ours(value(
    "x",
    "fail|skip|overwrite",
    "What to do if a znode exists with different data or a different ACL (default: fail)",
));
const MODE: Opt = value(
    "m",
    "mode",
    "PERSISTENT for one znode, or PERSISTENT_RECURSIVE for its subtree (the default)",
);

macro_rules! commands {
    ($($name:literal $args:literal $fewest:literal..$most:literal $about:literal
       [$($option:expr),*] [$($example:literal),*] $reference:expr;)*) => {
        /// Every command, in the order of the help.
        pub const ALL: &[Spec] = &[$(Spec {
            name: $name, args: $args, fewest: $fewest, most: $most, about: $about,
            options: &[$($option),*], examples: &[$($example),*], reference: $reference,
        },)*];
    };
}

const GET: &str = "[-s] [-w] [-b] [-x] path\n -b   Output data in base64 format\n \
    -s   Print znode stats additionally\n -w   Watch for changes on the znode\n \
    -x   Output data in hexdump format\n";
const SET: &str = "path data [-s] [-v version] [-b]\n -b         Supply data in base64 format\n \
    -s         Print znode stats additionally\n -v <arg>   Set with an expected version\n";
const ADD_WATCH: &str = "[-m mode] path # optional mode is one of [PERSISTENT, \
    PERSISTENT_RECURSIVE] - default is PERSISTENT_RECURSIVE";
const RECONFIG: &str = "[-s] [-v version] [[-file path] | \
    [-members serverID=host:port1:port2;port3[,...]*]] | \
    [-add serverId=host:port1:port2;port3[,...]]* [-remove serverId[,...]*]";

commands! {
    "ls" "[path]" 1..1 "List the children of a znode" [STAT, WATCH, RECURSIVE, FORM]
        ["ls /app", "ls -R /app", "ls -s -o json /app"] Some("[-s] [-w] [-R] path");
    "cd" "[path]" 0..1 "Change the working directory, from which relative paths start" []
        ["cd /app", "cd ..", "cd"] None;
    "pwd" "" 0..0 "Show the working directory" [FORM] ["pwd"] None;
    "get" "path" 1..1 "Show the data of a znode"
        [STAT, WATCH, flag("b", "Show the data in base64"), flag("x", "Show a hex dump"),
         FORM]
        ["get -s /hello", "get -o json /hello"] Some(GET);
    "stat" "path" 1..1 "Show the metadata of a znode" [WATCH, FORM] ["stat /hello"]
        Some("[-w] path");
    "tree" "[path]" 0..1 "Show a znode and its descendants as a tree" [DEPTH, FORM]
        ["tree -L 2 /app"] None;
    "find" "path [pattern]" 1..2 "List the znodes whose name matches a pattern with * and ?"
        [ours(value("d", "text", "List only znodes whose data contains this text")),
         ours(flag("e", "List only ephemeral znodes")),
         ours(flag("-open", "List only znodes whose ACL lets every client do more than read")), FORM]
        ["find /app 'job-*'", "find /app --open", "find -d 10.0.0.7 /"] None;
    "du" "[path]" 0..1 "Count the znodes and data bytes of subtrees, largest first" [DEPTH, FORM]
        ["du /", "du -L 2 /app"] None;
    "diff" "path other" 2..2 "Compare a subtree with another: /path, ./path or servers/path"
        [ours(flag("a", "Also compare the ACLs")), FORM]
        ["diff /app /app2", "diff /app zk-new:2181/app"] None;
    "create" "path [data] [acl]" 1..3 "Create a znode with text, @file, or @- for standard input"
        [flag("s", "Append a sequence number to the name"),
         flag("e", "Create an ephemeral znode, which is deleted when this session ends"),
         flag("c", "Create a container, which is deleted after its last child"),
         value("t", "ttl", "Delete the znode if it has no children and is unchanged for this many \
            milliseconds (the servers need extendedTypesEnabled=true)"),
         ours(flag("p", "Also create missing parents")), ours(FROM_BASE64)]
        ["create -p /app/greeting 'hello world'", "create -p -e -s /locks/l- '' world:anyone:cdrwa",
         r#"create /quoted "{\"a\": 1}""#, "create /cert @server.crt", "create -b /binary AAEC"]
        Some("[-s] [-e] [-c] [-t ttl] path [data] [acl]");
    "set" "path data" 2..2 "Replace a znode's data with text, @file, or @- for standard input"
        [STAT, VERSION, FROM_BASE64]
        ["set -v 0 /hello 'new data'", "set /hello @greeting.txt", "set /hello @@home"] Some(SET);
    "delete" "path" 1..1 "Delete a znode that has no children" [VERSION] ["delete /hello"]
        Some("[-v version] path");
    "deleteall" "path" 1..1 "Delete a znode and all its descendants"
        [value("b", "batch", "Accepted for compatibility with zkCli.sh, and ignored"),
         ours(flag("y", "Do not ask for confirmation when the path is / (also --yes)"))]
        ["deleteall /app"] Some("path [-b batch size]");
    "prune" "path" 1..1 "Delete old or empty znodes below a path, after a dry run"
        [ours(value("-older-than", "time", "Select znodes that have not changed for this long, such as 7d")),
         ours(flag("-empty", "Select znodes without data. A parent needs all its children selected")),
         ours(flag("-list", "Show all selected paths in the dry run, and not only the first ten")),
         ours(value("-confirm", "token", "Delete what the dry run with this token has selected")),
         ours(value("-rate", "znodes", "Delete at most this many per second (default: 1000)")), FORM]
        ["prune /app --older-than 7d", "prune /app --empty --older-than 1h --list"] None;
    "export" "path [file]" 1..2 "Write the data and ACLs of a subtree to a file or standard output"
        [ours(flag("b", "Write a compressed binary format instead of JSON lines"))]
        ["export /app app.jsonl", "export -b /app app.gz"] None;
    "import" "file [path]" 1..2 "Create the znodes of an export, at their original path or another"
        [CONFLICT] ["import app.jsonl", "import -x skip app.jsonl /copy"] None;
    "cp" "source target" 2..2 "Copy a subtree with its ACLs; each side is /path, ./path or servers/path"
        [CONFLICT] ["cp /app /app-copy", "cp /app zk-new:2181/app", "cp -x overwrite prod/app /app"]
        None;
    "getAcl" "path" 1..1 "Show the ACL of a znode"
        [STAT, ours(flag("R", "Show each distinct ACL of the subtree, with its number of znodes")),
         FORM]
        ["getAcl /hello", "getAcl -R /app"] Some("[-s] path");
    "setAcl" "path acl" 2..2 "Replace the ACL of a znode with a list of scheme:id:permissions"
        [STAT, value("v", "version", "Fail unless the znode has this ACL version"), RECURSIVE,
         ours(flag("-inherit", "Lock the subtree down, so that this ACL replaces the open one in \
            it. With -R, change only the descendants that are open or have the marker")),
         ours(flag("-add", "Grant the permissions of one entry, and keep the other entries. In a \
            lock-down, -R leaves out the znodes with an ACL of their own")),
         ours(flag("-remove", "Take away the permissions of one entry, or all those of scheme:id")),
         ours(flag("y", "Consent to shutting sessions out, including this one, and to replacing \
            other marked ACLs (also --yes)"))]
        ["setAcl /hello ip:127.0.0.1:cdrwa,world:anyone:r", "setAcl --inherit -R /app sasl:app:cdrwa",
         "setAcl --add -R /app sasl:bob:r", "setAcl --remove -R /app sasl:bob"]
        Some("[-s] [-v version] [-R] path acl");
    "addauth" "scheme auth" 1..2 "Authenticate with further credentials" []
        ["addauth digest user:password"] Some("scheme auth");
    "whoami" "" 0..0 "Show the authenticated identities of this connection" [FORM] ["whoami"]
        Some("");
    "watch" "path" 1..1 "Show each change with the old and new data, until you press Ctrl-C"
        [MODE, FORM] ["watch /app", "watch -o json /app"] None;
    "addWatch" "path" 1..1 "Set a persistent watch, which reports changes in the background" [MODE]
        ["addWatch /app"] Some(ADD_WATCH);
    "removewatches" "path" 1..1 "Remove the watches that this session has on a znode"
        [flag("c", "Remove only child watches"), flag("d", "Remove only data watches"),
         flag("a", "Remove all watches (the default)"), flag("p", "Remove only persistent watches"),
         flag("r", "Remove only persistent recursive watches"),
         flag("l", "Remove the watches locally if there is no connection")]
        ["removewatches /app"] Some("path [-c|-d|-a] [-l]");
    "printwatches" "[on|off]" 0..1 "Turn the printing of watch events on or off" []
        ["printwatches off"] Some("on|off");
    "listquota" "path" 1..1 "Show the quota of a subtree and its usage" [FORM]
        ["listquota /app"] Some("path");
    "setquota" "path" 1..1 "Set a quota on a subtree"
        [value("n", "znodes", "Soft limit: servers with enforceQuota=true warn of more znodes"),
         value("b", "bytes", "Soft limit: servers with enforceQuota=true warn of more bytes"),
         value("N", "znodes", "Hard limit: servers with enforceQuota=true refuse more znodes"),
         value("B", "bytes", "Hard limit: servers with enforceQuota=true refuse more bytes")]
        ["setquota -n 1000 /app", "setquota -N 2000 -B 1000000 /app"] Some("-n|-b|-N|-B val path");
    "delquota" "path" 1..1 "Remove the quota of a subtree, or only the limits that you name"
        [flag("n", "Remove the soft limit on znodes"), flag("b", "Remove the soft limit on bytes"),
         flag("N", "Remove the hard limit on znodes"), flag("B", "Remove the hard limit on bytes")]
        ["delquota /app"] Some("[-n|-b|-N|-B] path");
    "config" "" 0..0 "Show the members of the ensemble"
        [flag("c", "Show only the configuration version and the connect string"), WATCH, STAT, FORM]
        ["config"] Some("[-c] [-w] [-s]");
    "reconfig" "" 0..0 "Change the members of the ensemble (`oxkeeper members` adds safety checks)"
        [STAT, value("v", "version", "Fail unless the configuration has this version, in hex"),
         value("file", "path", "Replace all members with the server.N lines of this file"),
         value("members", "servers", "Replace all members with comma-separated server.N lines"),
         value("add", "servers", "Add the servers of these comma-separated server.N lines"),
         value("remove", "ids", "Remove the servers with these comma-separated ids")]
        ["reconfig -add 'server.4=zk-3:2888:3888;2181'", "reconfig -remove 4"] Some(RECONFIG);
    "sync" "path" 1..1 "Wait until the connected server has caught up with the leader" [] ["sync /"]
        Some("path");
    "getEphemerals" "[path]" 0..1 "List the ephemeral znodes of this session" [FORM]
        ["getEphemerals /locks"] Some("path");
    "getAllChildrenNumber" "path" 1..1 "Count the descendants of a znode" [FORM]
        ["getAllChildrenNumber /"] Some("path");
    "history" "" 0..0 "Show the most recent commands with their numbers" [] ["history"] Some("");
    "redo" "number" 0..1 "Run a command from the history again" [] ["redo 3"] Some("cmdno");
    "connect" "[servers]" 0..1 "Open a new session with the same servers, others, or a context"
        [] ["connect 127.0.0.1:2182", "connect staging"] Some("host:port");
    "close" "" 0..0 "Close the session" [] ["close"] Some("");
    "version" "" 0..0 "Show the version of this shell" [] ["version"] Some("");
    "help" "[command]" 0..1 "List the commands, or show the options and examples of one" []
        ["help create"] None;
    "quit" "" 0..0 "Close the session and exit" [] ["quit"] Some("");
    "exit" "" 0..0 "Close the session and exit, like quit" [] ["exit"] None;
}

/// Returns whether the arguments of a command ask for JSON. Unlike [`Spec::parse`], this works for
/// a wrong command too, whose error must have the requested format.
pub fn asks_for_json(words: &[String]) -> bool {
    let words: Vec<_> = words.iter().map(String::as_str).take_while(|word| *word != "--").collect();
    words.iter().any(|word| matches!(*word, "--json" | "-ojson" | "-o=json"))
        || words.windows(2).any(|pair| pair == ["-o", "json"])
}

/// The command of this name; in the plain shell capital letters do not matter.
pub fn find(name: &str, dialect: Dialect) -> Option<&'static Spec> {
    ALL.iter().find(|spec| match dialect {
        Dialect::Plain => spec.name.eq_ignore_ascii_case(name),
        Dialect::ZkCli => spec.name == name && spec.reference.is_some(),
    })
}

/// All commands, as the reference shows them when it does not know one.
pub fn reference_usage() -> String {
    let mut known: Vec<_> = ALL
        .iter()
        .filter_map(|spec| {
            let usage = spec.reference?.split('\n').next().unwrap_or_default();
            Some(format!("\n\t{} {usage}", spec.name))
        })
        .collect();
    known.sort_unstable();
    format!(
        "ZooKeeper -server host:port -client-configuration properties-file cmd args{}",
        known.concat()
    )
}

/// The command that was most likely meant.
pub fn nearest(name: &str) -> Option<&'static str> {
    let name = name.to_ascii_lowercase();
    let begins =
        |spec: &&Spec| name.len() >= 2 && spec.name.to_ascii_lowercase().starts_with(&name);
    if let Some(spec) = ALL.iter().find(begins) {
        return Some(spec.name);
    }
    // Names that people bring along from elsewhere.
    let known = match name.as_str() {
        "ls2" | "dir" | "list" => Some("ls"),
        "rm" | "del" => Some("delete"),
        "rmr" => Some("deleteall"),
        "cat" | "read" => Some("get"),
        "touch" | "mkdir" | "mk" => Some("create"),
        "copy" => Some("cp"),
        "bye" => Some("quit"),
        "?" => Some("help"),
        _ => None,
    };
    known.or_else(|| {
        let close = |spec: &&Spec| distance(&name, &spec.name.to_ascii_lowercase());
        let best = ALL.iter().min_by_key(close)?;
        (close(&best) <= 2 && name.len() > 2).then_some(best.name)
    })
}

/// Levenshtein distance.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, y) in b.iter().enumerate() {
            let best = (diagonal + usize::from(x != *y)).min(row[j] + 1).min(row[j + 1] + 1);
            diagonal = std::mem::replace(&mut row[j + 1], best);
        }
    }
    row[b.len()]
}

/// What is wrong with the words of a command.
#[derive(Debug, PartialEq, Eq)]
pub enum Misuse {
    /// A word with a dash that is no option.
    Unknown(String),
    /// An option lacks its value.
    NoValue(String),
    /// Of these options there can be one.
    Second { second: String, first: String },
    /// `setquota` without a limit.
    NoLimit,
    /// There are too few arguments: only this many.
    TooFew(usize),
    /// This one is too much.
    TooMany(String),
}

/// A command with its words sorted out.
#[derive(Debug, PartialEq, Eq)]
pub struct Parsed {
    /// The command.
    pub spec: &'static Spec,
    options: Vec<(String, String)>,
    /// The other words.
    pub args: Vec<String>,
    /// What to tell about an outdated way of writing.
    pub note: Option<String>,
}

impl Parsed {
    /// Was this option given?
    pub fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    /// The value of an option, the first if there are several; empty for one that takes none.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.options.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// All values of an option.
    pub fn values(&self, name: &str) -> Vec<&str> {
        let mine = self.options.iter().filter(|(known, _)| known == name);
        mine.map(|(_, value)| value.as_str()).collect()
    }

    /// Makes the arguments that are relative znode paths absolute. `ls`, `tree` and `du` without
    /// a path get `directory` itself.
    pub fn resolve_paths(&mut self, directory: &str) {
        if self.args.is_empty() && matches!(self.spec.name, "ls" | "tree" | "du") {
            self.args.push(directory.to_owned());
        }
        let is_sequential = self.spec.name == "create" && self.has("s");
        for (index, word) in self.args.iter_mut().enumerate() {
            let is_path = match self.spec.argument(index) {
                // Any other relative word names other servers.
                Some("other" | "source" | "target") => {
                    matches!(word.split('/').next(), Some("." | ".."))
                }
                name => name == Some("path"),
            };
            if !is_path || word.starts_with('/') {
                continue;
            }
            // `create -s queue/` makes a child of `queue` whose name is only the number.
            let keeps_slash = is_sequential && word.ends_with('/');
            *word = path::resolve(directory, word);
            if keeps_slash && word != "/" {
                word.push('/');
            }
        }
    }

    /// Removes the slash that completion leaves after a path. `create` keeps it, because it has a
    /// meaning with `-s`.
    pub fn remove_trailing_slashes(&mut self) {
        for (index, word) in self.args.iter_mut().enumerate() {
            let is_path =
                matches!(self.spec.argument(index), Some("path" | "other" | "source" | "target"));
            if is_path && word.starts_with('/') && self.spec.name != "create" {
                word.truncate(path::without_trailing_slash(word).len());
            }
        }
    }

    /// The first argument: of most commands, the path. Without one, the root.
    pub fn path(&self) -> &str {
        self.args.first().map_or("/", String::as_str)
    }
}

impl Spec {
    /// How the command is written: `name [-options] arguments`.
    pub fn usage(&self) -> String {
        let mut text = self.name.to_owned();
        for Opt { name, value, .. } in self.options {
            let value = value.map(|value| format!(" {value}")).unwrap_or_default();
            text.push_str(&format!(" [-{name}{value}]"));
        }
        format!("{text} {}", self.args).trim_end().to_owned()
    }

    /// Returns the name of the argument at `index`, such as `path` or `data`.
    pub fn argument(&self, index: usize) -> Option<&'static str> {
        self.args.split_whitespace().nth(index).map(|name| name.trim_matches(['[', ']']))
    }

    /// What the reference says of a command that was written wrongly.
    pub fn reference_text(&self) -> String {
        format!("{} {}", self.name, self.reference.unwrap_or_default())
    }

    /// Sorts the words behind the command out.
    pub fn parse(&'static self, words: &[String], dialect: Dialect) -> Result<Parsed, Misuse> {
        let parsed = Parsed { spec: self, options: Vec::new(), args: Vec::new(), note: None };
        let mut parser = Parser { dialect, parsed };
        let (words, note) = self.modernize(words, dialect);
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if word == "--" {
                parser.parsed.args.extend(words.by_ref().cloned());
            } else if word.len() < 2 || !word.starts_with('-') || parser.is_number(word) {
                parser.parsed.args.push(word.clone());
            } else if let Some(wanting) = parser.take(parser.short_form(word))? {
                parser.check_group(Some(&wanting))?;
                let value = words.next().filter(|value| !parser.is_option(value) && *value != "--");
                let value = value.ok_or(Misuse::NoValue(wanting.clone()))?;
                parser.parsed.options.push((wanting, value.clone()));
            } else {
                parser.check_group(None)?;
            }
        }
        let Parsed { args, options, .. } = &parser.parsed;
        match args.len() {
            _ if self.name == "setquota" && options.is_empty() => Err(Misuse::NoLimit),
            // The plain shell lists the working directory.
            0 if self.name == "ls" && dialect == Dialect::Plain => Ok(parser.parsed),
            given if given < self.fewest => Err(Misuse::TooFew(given)),
            given if given > self.most && dialect == Dialect::Plain => {
                Err(Misuse::TooMany(args[self.most].clone()))
            }
            _ => Ok(Parsed { note, ..parser.parsed }),
        }
    }

    /// Understands `get path watch` and its like, as old releases had them, with a note.
    fn modernize(&self, words: &[String], dialect: Dialect) -> (Vec<String>, Option<String>) {
        let (old, new) = match self.name {
            "get" => ("[watch]", "get [-s] [-w] path"),
            "ls" => ("[watch]", "ls [-w] path"),
            "stat" => ("[watch]", "stat [-w] path"),
            "delete" => ("[version]", "delete [-v version] path"),
            _ => return (words.to_vec(), None),
        };
        let [path, more] = words else { return (words.to_vec(), None) };
        let is_meant = dialect == Dialect::ZkCli || more == "watch" || more.parse::<i32>().is_ok();
        if !is_meant || path.starts_with('-') || more.starts_with('-') {
            return (words.to_vec(), None);
        }
        let name = self.name;
        let note = format!("'{name} path {old}' has been deprecated. Please use '{new}' instead.");
        let words = match name {
            "delete" => vec!["-v".to_owned(), more.clone(), path.clone()],
            _ => vec!["-w".to_owned(), path.clone()],
        };
        (words, Some(note))
    }
}

/// Words on their way to a [`Parsed`].
struct Parser {
    dialect: Dialect,
    parsed: Parsed,
}

impl Parser {
    /// Does the option take a value? `None` if there is no such option.
    fn takes_value(&self, name: &str) -> Option<bool> {
        let is_there = |option: &&Opt| option.is_known || self.dialect == Dialect::Plain;
        let mut options = self.parsed.spec.options.iter().chain([&FORM]).filter(is_there);
        options.find(|option| option.name == name).map(|option| option.value.is_some())
    }

    /// Translates the long options that all commands of `oxkeeper` have.
    fn short_form<'a>(&self, word: &'a str) -> &'a str {
        match (self.dialect, word) {
            (Dialect::Plain, "--json") => "-o=json",
            (Dialect::Plain, "--yes") if self.takes_value("y").is_some() => "-y",
            _ => word,
        }
    }

    /// Could this word only be an option?
    fn is_option(&self, word: &str) -> bool {
        let Some(rest) = word.strip_prefix('-').filter(|rest| !rest.is_empty()) else {
            return false;
        };
        let name = rest.split('=').next().unwrap_or_default();
        let first: String = rest.chars().take(1).collect();
        self.takes_value(name).is_some() || self.takes_value(&first).is_some()
    }

    /// No option is a number, so a negative one is data; only the reference refuses it.
    fn is_number(&self, word: &str) -> bool {
        self.dialect == Dialect::Plain
            && word.as_bytes()[1].is_ascii_digit()
            && word.parse::<f64>().is_ok()
    }

    /// For the reference there can be one of a quota's options.
    fn check_group(&self, wanting: Option<&str>) -> Result<(), Misuse> {
        let Parsed { spec, options, .. } = &self.parsed;
        if self.dialect == Dialect::Plain || !matches!(spec.name, "setquota" | "delquota") {
            return Ok(());
        }
        let mut given = options.iter().map(|(name, _)| name.as_str()).chain(wanting);
        let first = given.next().unwrap_or_default();
        match given.find(|name| *name != first) {
            None => Ok(()),
            Some(second) => {
                Err(Misuse::Second { second: second.to_owned(), first: first.to_owned() })
            }
        }
    }

    /// Takes a word with a dash: one option, one with its value, or several letters. Gives the one whose value is
    /// the next word.
    fn take(&mut self, word: &str) -> Result<Option<String>, Misuse> {
        let rest = word.strip_prefix('-').unwrap_or(word);
        match self.takes_value(rest) {
            Some(true) => return Ok(Some(rest.to_owned())),
            Some(false) => {
                self.parsed.options.push((rest.to_owned(), String::new()));
                return Ok(None);
            }
            None => {}
        }
        if let Some((name, value)) = rest.split_once('=')
            && self.takes_value(name) == Some(true)
        {
            self.parsed.options.push((name.to_owned(), value.to_owned()));
            return Ok(None);
        }
        for (at, letter) in rest.char_indices() {
            let name = letter.to_string();
            let behind = &rest[at + letter.len_utf8()..];
            match self.takes_value(&name) {
                None => return Err(Misuse::Unknown(word.to_owned())),
                Some(true) if behind.is_empty() => return Ok(Some(name)),
                Some(true) => {
                    self.parsed.options.push((name, behind.to_owned()));
                    return Ok(None);
                }
                Some(false) => self.parsed.options.push((name, String::new())),
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::line;

    fn parse(text: &str, dialect: Dialect) -> Result<Parsed, Misuse> {
        let words = line::words(text, dialect).unwrap();
        find(&words[0], dialect).unwrap().parse(&words[1..], dialect)
    }

    #[test]
    fn options_stand_anywhere_and_together_in_both_shells() {
        for dialect in [Dialect::Plain, Dialect::ZkCli] {
            let parse = |text| parse(text, dialect).unwrap();
            let parsed = parse("get /a -sw");
            assert!(parsed.has("s") && parsed.has("w") && !parsed.has("x"));
            for line in ["set -v 3 /a x", "set /a -v3 x", "set /a x -v=3", "set /a x -v 3"] {
                let parsed = parse(line);
                assert_eq!(parsed.args, ["/a", "x"], "{line}");
                assert_eq!(parsed.value("v"), Some("3"), "{line}");
            }
            assert_eq!(parse("set -v -1 /a x").value("v"), Some("-1"));
            assert_eq!(parse("set /a -- -x").args, ["/a", "-x"]);
            assert_eq!(parse("set /a -").args, ["/a", "-"]);
        }
    }

    #[test]
    fn wrong_words_are_named() {
        let check = |line, wrong: Misuse| {
            assert_eq!(parse(line, Dialect::Plain).unwrap_err(), wrong);
            assert_eq!(parse(line, Dialect::ZkCli).unwrap_err(), wrong);
        };
        check("get -q", Misuse::Unknown("-q".to_owned()));
        check("get --s /a", Misuse::Unknown("--s".to_owned()));
        check("set /a x -v", Misuse::NoValue("v".to_owned()));
        check("delete", Misuse::TooFew(0));
        check("setquota /a", Misuse::NoLimit);
    }

    #[test]
    fn only_the_plain_shell_takes_negative_numbers_for_data_and_minds_words_too_many() {
        assert_eq!(parse("set /a -1.5", Dialect::Plain).unwrap().args[1], "-1.5");
        let wrong = parse("set /a -1", Dialect::ZkCli).unwrap_err();
        assert_eq!(wrong, Misuse::Unknown("-1".to_owned()));
        let wrong = parse("set /a two words", Dialect::Plain).unwrap_err();
        assert_eq!(wrong, Misuse::TooMany("words".to_owned()));
        assert!(parse("set /a two words", Dialect::ZkCli).is_ok());
    }

    #[test]
    fn what_is_ours_is_unknown_to_the_reference() {
        assert!(parse("create -p /a/b", Dialect::Plain).is_ok());
        assert!(parse("create -p /a/b", Dialect::ZkCli).is_err());
        assert!(find("tree", Dialect::ZkCli).is_none() && find("LS", Dialect::ZkCli).is_none());
        assert!(find("LS", Dialect::Plain).is_some());
        for line in ["ls", "create -b /a eA", "deleteall -y /", "sync -o json /", "ls --json /"] {
            assert!(parse(line, Dialect::Plain).is_ok(), "{line}");
            assert!(parse(line, Dialect::ZkCli).is_err(), "{line}");
        }
        assert!(["cd", "pwd", "exit"].iter().all(|name| find(name, Dialect::ZkCli).is_none()));
    }

    #[test]
    fn only_znode_paths_are_resolved() {
        for (line, expected) in [
            ("ls", "/d"),
            ("set a b", "/d/a b"),
            ("create -s q/", "/d/q/"),
            ("export . file", "/d file"),
            ("import file ../copy", "file /copy"),
            ("diff a ./b", "/d/a /d/b"),
            ("diff a prod/b", "/d/a prod/b"),
            ("cp ../a prod/b", "/a prod/b"),
            ("addauth digest a:b", "digest a:b"),
        ] {
            let mut parsed = parse(line, Dialect::Plain).unwrap();
            parsed.resolve_paths("/d");
            assert_eq!(parsed.args.join(" "), expected);
        }
    }

    #[test]
    fn old_ways_are_understood_with_a_note() {
        for dialect in [Dialect::Plain, Dialect::ZkCli] {
            let parsed = parse("get /a watch", dialect).unwrap();
            let note = "'get path [watch]' has been deprecated. Please use 'get [-s] [-w] path' \
                        instead.";
            assert!(parsed.has("w") && parsed.note.as_deref() == Some(note));
            assert_eq!(parse("delete /a 3", dialect).unwrap().value("v"), Some("3"));
        }
        assert!(parse("get /a /b", Dialect::Plain).is_err());
    }

    #[test]
    fn an_unknown_command_suggests_the_nearest() {
        let check = |name, expected| assert_eq!(nearest(name), expected, "{name}");
        check("gte", Some("get"));
        check("getacl2", Some("getAcl"));
        check("getAll", Some("getAllChildrenNumber"));
        check("creat", Some("create"));
        check("rmr", Some("deleteall"));
        check("bye", Some("quit"));
        check("xyzzy", None);
    }

    #[test]
    fn every_example_parses() {
        for spec in ALL {
            assert!(!spec.examples.is_empty(), "{}", spec.name);
            for example in spec.examples {
                let parsed = parse(example, Dialect::Plain);
                assert!(parsed.is_ok(), "{example}: {parsed:?}");
            }
        }
    }
}
