//! Converts BER to the definite-length form that [`crate::der`] reads.
//!
//! PKCS#12 allows BER, and Bouncy Castle and NSS write it: elements without a length, and octet
//! strings in several segments. Source: ITU-T X.690, 8.1.3 and 8.7.

use crate::der::{self, OCTET_STRING};

/// The bit of a tag that marks an element which consists of other elements.
const CONSTRUCTED: u8 = 0x20;
/// The length byte of an element that ends with [`END_OF_CONTENTS`].
const INDEFINITE: u8 = 0x80;
const END_OF_CONTENTS: &[u8] = &[0, 0];
/// Maximum nesting of elements. It bounds the recursion; key stores need about ten levels.
const MAX_DEPTH: usize = 32;

/// Returns the first element with definite lengths, and with each octet string in one piece.
///
/// The contents of octet strings are not changed. Returns `None` for truncated or malformed input.
pub(crate) fn normalize(bytes: &[u8]) -> Option<Vec<u8>> {
    convert(bytes, MAX_DEPTH).map(|(element, _)| element)
}

/// Returns the converted first element and the bytes after it.
fn convert(bytes: &[u8], depth: usize) -> Option<(Vec<u8>, &[u8])> {
    let (&[tag, length], after_header) = bytes.split_first_chunk()?;
    let definite = match length {
        INDEFINITE if tag & CONSTRUCTED != 0 => None,
        _ => Some(der::element(bytes)?),
    };
    if let Some(element) = definite.as_ref().filter(|_| tag & CONSTRUCTED == 0) {
        return Some((der::wrap(tag, &[element.content]), element.rest));
    }
    let depth = depth.checked_sub(1)?;
    let mut input = definite.as_ref().map_or(after_header, |element| element.content);
    let mut content = Vec::new();
    let rest = loop {
        match (&definite, input.strip_prefix(END_OF_CONTENTS)) {
            (Some(element), _) if input.is_empty() => break element.rest,
            (None, Some(rest)) => break rest,
            _ => {}
        }
        let (child, rest) = convert(input, depth)?;
        content.extend(child);
        input = rest;
    };
    if tag == OCTET_STRING | CONSTRUCTED {
        return Some((der::wrap(OCTET_STRING, &[&join_segments(&content)?]), rest));
    }
    Some((der::wrap(tag, &[&content]), rest))
}

/// Concatenates the contents of consecutive octet strings.
pub(crate) fn join_segments(mut segments: &[u8]) -> Option<Vec<u8>> {
    let mut joined = Vec::new();
    while !segments.is_empty() {
        let (segment, rest) = der::expect(segments, OCTET_STRING)?;
        joined.extend_from_slice(segment);
        segments = rest;
    }
    Some(joined)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indefinite_lengths_and_segments_become_der() {
        let ber = [0x30, 0x80, 2, 0x81, 1, 3, 0x24, 0x80, 4, 1, 7, 4, 2, 8, 9, 0, 0, 0, 0];
        assert_eq!(normalize(&ber), Some(vec![0x30, 8, 2, 1, 3, 4, 3, 7, 8, 9]));
        for end in 0..ber.len() {
            assert_eq!(normalize(&ber[..end]), None, "cut at {end}");
        }
    }

    #[test]
    fn deep_nesting_is_refused_without_exhausting_the_stack() {
        let nested = [[0x30, 0x80].repeat(100_000), [0, 0].repeat(100_000)].concat();
        assert_eq!(normalize(&nested), None);
    }
}
