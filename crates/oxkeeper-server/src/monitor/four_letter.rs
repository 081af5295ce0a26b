//! Four-letter words: the text that a client port answers to `ruok`, `srvr`, `mntr` and the like.
//!
//! Pure formatting. The driver shows the server through [`ServerView`], whose methods gather just
//! what one word needs.
//! Source: `docs/spec/operations.md` 2, `docs/spec/client-protocol.md` 2.2.

mod format;
mod keeper;
pub use oxkeeper_api::report;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use format::absolute;
pub use keeper::keeper_refusal;
pub use view::{
    Bucket, Conf, Connection, ConnectionSession, DirectorySizes, Dump, Mode, Observer, Place,
    Quorum, ServerView, Sessions, Shown, Summary, WatchSummary, WatchesBySession,
};
pub(crate) use view::{Environment, MemoryLimit};

use crate::config::Whitelist;

/// The trace mask that `gtmk` reports until `stmk` changes it.
pub const DEFAULT_TRACE_MASK: i64 = 306;

/// The answer to nearly every command while the server is not serving.
pub const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

macro_rules! words {
    ($($(#[$meta:meta])* $name:ident = $text:literal,)*) => {
        /// A four-letter word.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Word { $($(#[$meta])* $name,)* }

        impl Word {
            /// The word with these first four bytes of a connection.
            pub fn from_bytes(bytes: [u8; 4]) -> Option<Word> {
                $(if bytes == *$text { return Some(Word::$name); })*
                None
            }

            /// Its four letters.
            pub fn name(self) -> &'static str {
                let bytes: &[u8; 4] = match self { $(Word::$name => $text,)* };
                std::str::from_utf8(bytes).unwrap_or("telnet close")
            }
        }
    };
}

words! {
    /// Configuration.
    Conf = b"conf",
    /// Connections, in full.
    Cons = b"cons",
    /// Resets statistics of connections.
    Crst = b"crst",
    /// Bytes in the data directories.
    Dirs = b"dirs",
    /// Sessions and ephemeral nodes.
    Dump = b"dump",
    /// Environment.
    Envi = b"envi",
    /// The features of ClickHouse Keeper that the server offers.
    Ftfl = b"ftfl",
    /// Trace mask.
    Gtmk = b"gtmk",
    /// Digest history.
    Hash = b"hash",
    /// Read-only or not.
    Isro = b"isro",
    /// Metrics.
    Mntr = b"mntr",
    /// Ensemble identity and the condition of the data, as JSON; see [`report`].
    Oxst = b"oxst",
    /// Whether the process is alive.
    Ruok = b"ruok",
    /// Resets statistics of the server.
    Srst = b"srst",
    /// Summary.
    Srvr = b"srvr",
    /// Summary and connections.
    Stat = b"stat",
    /// Sets the trace mask to the eight bytes that follow the command.
    Stmk = b"stmk",
    /// Watches by session.
    Wchc = b"wchc",
    /// Watches by path.
    Wchp = b"wchp",
    /// Watches, summed up.
    Wchs = b"wchs",
    /// The interrupt of a telnet client: if it is allowed, the connection is closed without a
    /// reply.
    TelnetClose = b"\xff\xf4\xff\xfd",
}

impl AsRef<str> for Word {
    fn as_ref(&self) -> &str {
        self.name()
    }
}

/// Returns the reply to the command `word`, or `None` if nothing is to be sent. The connection is
/// closed in both cases.
///
/// `mask` is the argument of [`Word::Stmk`], if its eight bytes have arrived.
pub fn answer(
    word: Word,
    mask: Option<i64>,
    whitelist: &Whitelist,
    view: &dyn ServerView,
) -> Option<String> {
    if !whitelist.allows(word) {
        let name = word.name();
        return Some(format!("{name} is not executed because it is not in the whitelist.\n"));
    }
    match word {
        Word::TelnetClose => return None,
        Word::Ruok => return Some("imok".to_owned()),
        Word::Oxst => {
            let text = view.report().map(|report| report.text());
            return Some(text.unwrap_or_else(|| format!("{NOT_SERVING}\n")));
        }
        Word::Envi => return Some(format::environment(&view.environment())),
        Word::Gtmk => return Some(view.trace_mask().to_string()),
        Word::Stmk => {
            let mask = mask?;
            view.set_trace_mask(mask);
            return Some(mask.to_string());
        }
        _ => {}
    }
    if !view.serving() {
        return Some(match word {
            Word::Isro => "null".to_owned(),
            Word::Hash => NOT_SERVING.to_owned(),
            _ => format!("{NOT_SERVING}\n"),
        });
    }
    Some(answer_serving(word, view))
}

fn answer_serving(word: Word, view: &dyn ServerView) -> String {
    match word {
        Word::Conf => format::conf(&view.conf()),
        Word::Cons => format::connections(&view.connections(None)),
        Word::Crst => {
            view.reset_connection_statistics();
            "Connection stats reset.\n".to_owned()
        }
        Word::Dirs => {
            let DirectorySizes { data, log } = view.directory_sizes();
            format!("datadir_size: {data}\nlogdir_size: {log}\n")
        }
        Word::Dump => format::dump(&view.dump()),
        Word::Ftfl => keeper::feature_flags(view.keeper_features()),
        Word::Hash => view
            .digests()
            .iter()
            // Apache ZooKeeper prints digests as signed numbers.
            .map(|(zxid, digest)| format!("{:x}: {}\n", zxid.0, *digest as i64))
            .collect(),
        Word::Isro => match view.summary().mode {
            Mode::ReadOnly => "ro".to_owned(),
            _ => "rw".to_owned(),
        },
        Word::Mntr => format::monitor(&view.summary(), &view.metrics(), view.prometheus()),
        Word::Srst => {
            view.reset_server_statistics();
            "Server stats reset.\n".to_owned()
        }
        Word::Srvr => format::summary(&view.summary(), None),
        Word::Stat => format::summary(&view.summary(), Some(&view.connections(None))),
        Word::Wchc | Word::Wchp
            if let Some(reason) = view.refuses_watch_list(word == Word::Wchc) =>
        {
            format!("{reason}\n")
        }
        Word::Wchc => format::watches_by_session(&view.watches_by_session()),
        Word::Wchp => format::watches_by_path(&view.watches_by_path()),
        Word::Wchs => format::watch_summary(&view.watch_summary()),
        Word::Ruok | Word::Oxst | Word::Envi | Word::Gtmk | Word::Stmk | Word::TelnetClose => {
            unreachable!("answered whether serving or not")
        }
    }
}
