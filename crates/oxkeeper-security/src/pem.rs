//! Finds the blocks of a PEM file, as tolerantly as Apache ZooKeeper's `PemReader`.
//!
//! Blocks need no newline between them, labels are case-insensitive, and text outside the blocks is
//! ignored in any encoding. Source: RFC 7468.

use std::sync::LazyLock;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use regex_lite::Regex;

static BOUNDARY: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?i)-(BEGIN|END)[ \t]+([A-Z0-9#. \t]+)-").expect("the pattern is valid")
});

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// One `BEGIN` line and the data that follows it.
pub(crate) struct Block {
    /// The label in upper case, such as `CERTIFICATE`.
    pub label: String,
    /// The decoded data. The caller decides whether a broken block with this label matters.
    pub content: Result<Vec<u8>, BlockError>,
}

/// The reason why a block has no data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BlockError {
    #[error("it has no END line")]
    Unterminated,
    #[error("its content is not valid base64")]
    NotBase64,
    #[error("it is encrypted in the format of RFC 1421")]
    OldEncryption,
}

/// Returns the blocks in the order of the file, without those that are commented out with `#`.
pub(crate) fn blocks(bytes: &[u8]) -> Vec<Block> {
    // PEM is ASCII. Dropping all other bytes removes byte-order marks and turns UTF-16 into ASCII,
    // even in a file that was concatenated from parts in different encodings.
    let ascii = bytes.iter().filter(|byte| byte.is_ascii() && **byte != 0);
    let text: String = ascii.map(|byte| char::from(*byte)).collect();
    let mut boundaries = BOUNDARY.captures_iter(&text).peekable();
    let (mut blocks, mut scanned, mut in_comment) = (Vec::new(), 0, false);
    while let Some(boundary) = boundaries.next() {
        let Some(begin) = boundary.get(0).filter(|_| boundary[1].eq_ignore_ascii_case("BEGIN"))
        else {
            continue;
        };
        if let Some(last) = text[scanned..begin.start()].rfind(['#', '\n', '\r']) {
            in_comment = text[scanned + last..].starts_with('#');
        }
        scanned = begin.start();
        let end = boundaries.peek().filter(|next| next[1].eq_ignore_ascii_case("END"));
        let content = match end.and_then(|end| end.get(0)) {
            Some(end) => decode(&text[begin.end()..end.start()]),
            None => Err(BlockError::Unterminated),
        };
        if content.is_ok() || !in_comment {
            blocks.push(Block { label: boundary[2].trim().to_ascii_uppercase(), content });
        }
    }
    blocks
}

fn decode(body: &str) -> Result<Vec<u8>, BlockError> {
    if body.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(BlockError::OldEncryption);
    }
    let digits: String = body.trim_matches('-').split_ascii_whitespace().collect();
    BASE64.decode(digits).map_err(|_| BlockError::NotBase64)
}
