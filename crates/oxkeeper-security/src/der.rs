//! Just enough DER to cut an element out of another, and to put one around others. Source: ITU-T X.690, 8.1 and 10.1.

use x509_parser::der_parser::Oid;

pub(crate) const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
const OBJECT_ID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// An element at the start of some bytes.
pub(crate) struct Element<'a> {
    pub tag: u8,
    pub content: &'a [u8],
    /// What stands behind it.
    pub rest: &'a [u8],
}

/// The first element; `None` if it is cut, or longer than 4 GiB, or its tag has several bytes.
pub(crate) fn element(bytes: &[u8]) -> Option<Element<'_>> {
    let (&tag, rest) = bytes.split_first()?;
    let (&first, rest) = rest.split_first()?;
    if tag & 0x1f == 0x1f {
        return None;
    }
    let (length, rest) = match first {
        ..=0x7f => (usize::from(first), rest),
        0x81..=0x84 => {
            let (length, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            (length.iter().fold(0, |value, byte| value << 8 | usize::from(*byte)), rest)
        }
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    Some(Element { tag, content, rest })
}

/// The content of the first element, which must have this tag, and what stands behind it.
pub(crate) fn expect(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    element(bytes)
        .filter(|element| element.tag == tag)
        .map(|element| (element.content, element.rest))
}

/// Returns the object identifier at the start of `bytes` in dotted form, and the bytes after it.
pub(crate) fn object_id(bytes: &[u8]) -> Option<(String, &[u8])> {
    let (content, rest) = expect(bytes, OBJECT_ID).filter(|(content, _)| !content.is_empty())?;
    Some((Oid::new(content.into()).to_id_string(), rest))
}

/// Splits a `SubjectPublicKeyInfo` into the fields of its algorithm and the key itself.
pub(crate) fn public_key(element: &[u8]) -> Option<(&[u8], &[u8])> {
    let (algorithm, rest) = expect(expect(element, SEQUENCE)?.0, SEQUENCE)?;
    // The first byte of a bit string is the number of unused bits at its end.
    Some((algorithm, expect(rest, BIT_STRING)?.0.strip_prefix(&[0])?))
}

/// An element with the parts as its content.
pub(crate) fn wrap(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut bytes = vec![tag];
    if length < 0x80 {
        bytes.push(length as u8);
    } else {
        let digits = length.to_be_bytes();
        let digits = &digits[length.leading_zeros() as usize / 8..];
        bytes.push(0x80 | digits.len() as u8);
        bytes.extend_from_slice(digits);
    }
    parts.iter().for_each(|part| bytes.extend_from_slice(part));
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_wrapped_is_cut_out_again() {
        for length in [0, 1, 127, 128, 255, 256, 65_535, 65_536] {
            let content = vec![7; length];
            let mut bytes = wrap(SEQUENCE, &[&content[..length / 2], &content[length / 2..]]);
            bytes.push(9);
            assert_eq!(expect(&bytes, SEQUENCE), Some((&content[..], &[9][..])));
            assert_eq!(expect(&bytes, OCTET_STRING), None);
            assert!(element(&bytes[..bytes.len() - 2]).is_none());
        }
    }
}
