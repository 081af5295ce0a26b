//! Names as Java writes them: `X500Principal.getName()`, a form of RFC 2253 with habits of its own.
//!
//! The last part comes first. Nine types have a keyword; all others are written as numbers, and their values as `#` and
//! the hexadecimal form of the element. Values are read as UTF-8 whatever their type says.
//! Source: OpenJDK's `X500Name` and `AVA`; `tests/vectors/names.txt` has what Java 17 said.

use std::fmt::Write;

use crate::der::{self, Element, SEQUENCE};

const SET: u8 = 0x31;
const OBJECT_IDENTIFIER: u8 = 6;
/// Object identifiers as they are encoded, and what stands for them.
const KEYWORDS: [(&[u8], &str); 9] = [
    (COMMON_NAME, "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
];
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
/// What counts as text: UTF8String, PrintableString, T61String, IA5String, GeneralString, BMPString.
const STRINGS: [u8; 6] = [12, 19, 20, 22, 27, 30];

/// The element `Name` as text; `None` if it is none.
pub(super) fn rfc2253(name: &[u8]) -> Option<String> {
    let parts: Vec<String> = parts(name)?.iter().rev().map(|part| join(part, '+')).collect();
    Some(parts.join(","))
}

/// Returns the name in quotes, with control characters escaped, and cut if it is long.
pub(super) fn quoted(name: &[u8]) -> String {
    const MAX_CHARACTERS: usize = 256;
    let Some(text) = rfc2253(name) else { return "(not a valid name)".to_owned() };
    let mut escaped = text.escape_debug();
    let start: String = escaped.by_ref().take(MAX_CHARACTERS).collect();
    format!("\"{start}{}\"", if escaped.next().is_some() { "..." } else { "" })
}

/// The common name that stands for a host: the last one.
pub(super) fn common_name(name: &[u8]) -> Option<String> {
    let common = |attribute: &&Attribute<'_>| {
        attribute.id == COMMON_NAME && STRINGS.contains(&attribute.tag)
    };
    let parts = parts(name)?;
    let found = parts.iter().rev().find_map(|part| part.iter().find(common))?;
    Some(String::from_utf8_lossy(found.value).into_owned())
}

/// Returns a form that is equal for names that Java takes for equal. Java ignores case and extra
/// spaces in a UTF8String or PrintableString of a type with a keyword.
pub(super) fn comparable(name: &[u8]) -> Vec<u8> {
    let Some(parts) = parts(name) else { return name.to_vec() };
    let attribute = |&Attribute { id, tag, value }: &Attribute<'_>| {
        let is_text = STRINGS[..2].contains(&tag) && KEYWORDS.iter().any(|(known, _)| *known == id);
        let value = match str::from_utf8(value) {
            Ok(text) if is_text => {
                let words: Vec<_> = text.split(' ').filter(|word| !word.is_empty()).collect();
                der::wrap(STRINGS[0], &[words.join(" ").trim().to_lowercase().as_bytes()])
            }
            _ => der::wrap(tag, &[value]),
        };
        [der::wrap(OBJECT_IDENTIFIER, &[id]), value].concat()
    };
    let part = |part: &Vec<Attribute<'_>>| {
        let mut attributes: Vec<_> = part.iter().map(attribute).collect();
        attributes.sort();
        der::wrap(SET, &[&attributes.concat()])
    };
    parts.iter().flat_map(part).collect()
}

struct Attribute<'a> {
    id: &'a [u8],
    tag: u8,
    value: &'a [u8],
}

/// `Name` is a sequence of parts; a part is a set of attributes, nearly always of one.
fn parts(name: &[u8]) -> Option<Vec<Vec<Attribute<'_>>>> {
    let (parts, []) = der::expect(name, SEQUENCE)? else { return None };
    elements(parts, SET)?
        .into_iter()
        .map(|part| elements(part, SEQUENCE)?.into_iter().map(attribute).collect())
        .collect()
}

fn elements(mut bytes: &[u8], tag: u8) -> Option<Vec<&[u8]>> {
    let mut found = Vec::new();
    while !bytes.is_empty() {
        let (content, rest) = der::expect(bytes, tag)?;
        found.push(content);
        bytes = rest;
    }
    Some(found)
}

fn attribute(bytes: &[u8]) -> Option<Attribute<'_>> {
    let (id, rest) = der::expect(bytes, OBJECT_IDENTIFIER)?;
    let Element { tag, content: value, rest: [] } = der::element(rest)? else { return None };
    let complete = id.last().is_some_and(|last| last & 0x80 == 0);
    complete.then_some(Attribute { id, tag, value })
}

fn join(part: &[Attribute<'_>], separator: char) -> String {
    let mut text = String::new();
    for attribute in part {
        if !text.is_empty() {
            text.push(separator);
        }
        write(&mut text, attribute);
    }
    text
}

fn write(text: &mut String, attribute: &Attribute<'_>) {
    let keyword = KEYWORDS.iter().find(|(id, _)| *id == attribute.id).map(|(_, keyword)| *keyword);
    match keyword {
        Some(keyword) => text.push_str(keyword),
        None => text.push_str(&dotted(attribute.id)),
    }
    text.push('=');
    if keyword.is_some() && STRINGS.contains(&attribute.tag) {
        text.push_str(&escaped(&String::from_utf8_lossy(attribute.value)));
    } else {
        text.push('#');
        for byte in der::wrap(attribute.tag, &[attribute.value]) {
            write!(text, "{byte:02x}").expect("text takes everything");
        }
    }
}

fn escaped(value: &str) -> String {
    let blank = |c: char| c == ' ' || c == '\r';
    let first = value.len() - value.trim_start_matches(blank).len();
    let last = value.trim_end_matches(blank).len();
    let mut text = String::new();
    for (at, c) in value.char_indices() {
        match c {
            '\0' => text.push_str("\\00"),
            ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => text.extend(['\\', c]),
            _ if at < first || at >= last => text.extend(['\\', c]),
            _ => text.push(c),
        }
    }
    text
}

/// An object identifier as numbers with dots. Source: ITU-T X.690, 8.19.
pub(super) fn dotted(id: &[u8]) -> String {
    let mut numbers: Vec<u128> = Vec::new();
    let mut number = 0;
    for byte in id {
        // 128 bits hold every identifier that is in use: the longest are UUIDs.
        number = number << 7 | u128::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            numbers.push(number);
            number = 0;
        }
    }
    if let Some(first) = numbers.first_mut() {
        let root = (*first / 40).min(2);
        *first -= 40 * root;
        numbers.insert(0, root);
    }
    numbers.iter().map(u128::to_string).collect::<Vec<_>>().join(".")
}
