//! The ways to make the text of a cell narrower.

use textwrap::core::{Word, display_width};
use textwrap::{Options, WordSeparator, WordSplitter};

use super::MIN_TEXT_WIDTH;

/// Breaks `text` into lines of at most `width` columns.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let options = Options::new(width)
        .word_separator(WordSeparator::Custom(words))
        .word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).into_iter().map(String::from).collect()
}

/// Splits text at spaces, and a long path or list of addresses also between its parts.
fn words(text: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let parts = text.split_inclusive(' ').flat_map(|word| {
        let is_long = word.len() > MIN_TEXT_WIDTH;
        word.split_inclusive(move |letter| is_long && matches!(letter, '/' | ',' | '|' | ':'))
    });
    Box::new(parts.map(Word::from))
}

/// Replaces the middle of `text`, which is wider than `width`, by an ellipsis.
pub fn shorten(text: &str, width: usize) -> String {
    let half = width.saturating_sub(1) / 2;
    let starts = || text.char_indices().map(|(at, _)| at);
    // The count bounds the work for a name that is full of characters without a width.
    let head = starts().take(half + 1).map(|at| &text[..at]);
    let tail = starts().rev().take(half).map(|at| &text[at..]);
    let fits = |part: &&str| display_width(part) <= half;
    let (head, tail) = (head.take_while(fits).last(), tail.take_while(fits).last());
    format!("{}…{}", head.unwrap_or_default(), tail.unwrap_or_default())
}

/// Replaces the longest domain that all host names share by an ellipsis, so that different hosts
/// still look different. IP addresses and ports stay whole.
pub fn remove_shared_domain(addresses: &mut [String]) {
    let hosts: Vec<_> = addresses.iter().filter_map(|address| qualified_host(address)).collect();
    let Some(first) = hosts.first() else { return };
    let mut domains = first.match_indices('.').map(|(at, _)| &first[at..]);
    let Some(domain) = domains.find(|domain| hosts.iter().all(|host| host.ends_with(domain)))
    else {
        return;
    };
    let suffix = format!("{domain}:");
    for address in addresses {
        *address = address.replace(&suffix, "…:");
    }
}

/// Returns the host of `host:port` if it is a name with a domain.
fn qualified_host(address: &str) -> Option<&str> {
    let (host, _) = address.split_once(':')?;
    (host.contains('.') && host.contains(char::is_alphabetic)).then_some(host)
}
