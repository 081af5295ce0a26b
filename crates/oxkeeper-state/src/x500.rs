//! Validates the subject names in ACLs of the scheme `x509`. It accepts the same names as Java's
//! `X500Principal`: RFC 2253, and also blanks, `;` and quotes.
//! Source: `docs/spec/client-protocol.md` 11.4.

/// The attribute types that have a keyword. Others are written as OIDs: `1.2.840.113549.1.9.1`.
const KEYWORDS: [&str; 21] = [
    "CN",
    "C",
    "L",
    "S",
    "ST",
    "O",
    "OU",
    "T",
    "IP",
    "STREET",
    "DC",
    "DNQUALIFIER",
    "DNQ",
    "SURNAME",
    "GIVENNAME",
    "INITIALS",
    "GENERATION",
    "EMAIL",
    "EMAILADDRESS",
    "UID",
    "SERIALNUMBER",
];

/// Whether `text` is a valid distinguished name. The empty name is valid.
pub fn is_name(text: &str) -> bool {
    text.is_empty() || attributes(text).into_iter().all(is_attribute)
}

/// Splits at separators that are neither escaped nor in quotes.
fn attributes(text: &str) -> Vec<&str> {
    let (mut parts, mut start) = (Vec::new(), 0);
    let (mut escaped, mut quoted) = (false, false);
    for (at, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => quoted = !quoted,
            ',' | ';' | '+' if !quoted => {
                parts.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

fn is_attribute(text: &str) -> bool {
    let Some((kind, value)) = text.split_once('=') else { return false };
    let (kind, value) = (kind.trim().to_ascii_uppercase(), value.trim_start());
    let is_kind =
        KEYWORDS.contains(&&*kind) || is_number(kind.strip_prefix("OID.").unwrap_or(&kind));
    let is_value = match (value.strip_prefix('#'), value.strip_prefix('"')) {
        (Some(hex), _) => is_hex(hex.trim_end()),
        (_, Some(quoted)) => match plain_len(quoted, &['"']) {
            Some(len) => quoted[len..].strip_prefix('"').is_some_and(|rest| rest.trim().is_empty()),
            None => false,
        },
        _ => plain_len(value, &['"', '<', '>']) == Some(value.len()),
    };
    is_kind && is_value
}

/// An object identifier: at least two parts, the first at most 2.
fn is_number(text: &str) -> bool {
    let mut parts = text.split('.');
    let first = parts.next().is_some_and(|first| matches!(first, "0" | "1" | "2"));
    let is_part = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    first && text.contains('.') && parts.all(is_part)
}

fn is_hex(text: &str) -> bool {
    !text.is_empty()
        && text.len().is_multiple_of(2)
        && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the length of `text` up to the first unescaped character of `ends`, or `None` if that
/// part has an invalid escape.
fn plain_len(text: &str, ends: &[char]) -> Option<usize> {
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        if ends.contains(&c) {
            return Some(at);
        }
        if c == '\\' {
            let (_, escaped) = chars.next()?;
            let is_escaped = ",=\n+<>#;\\\" ".contains(escaped)
                || escaped.is_ascii_hexdigit() && chars.next()?.1.is_ascii_hexdigit();
            if !is_escaped {
                return None;
            }
        }
    }
    Some(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected results are those of Java 17.
    #[test]
    fn names_are_those_that_java_takes() {
        let good = [
            r#""#,
            r#"CN=ann"#,
            r#"CN=ann,O=Acme\, Inc."#,
            r#"CN=ann,O="Acme, Inc.""#,
            r#"CN="#,
            r#"CN=a;O=b"#,
            r#"CN=a+UID=b"#,
            r#"1.2.3=bar"#,
            r#"1.2.3=#0401ff"#,
            r#"OID.1.2.3=a"#,
            r#" cn = a , O = b "#,
            r#"CN=a\C4\8D"#,
            r#"CN=a=b"#,
            r#"CN=a\<b"#,
            r#"CN=a#b"#,
            r#"EMAILADDRESS=a@b.c"#,
            r#"CN="a\"b" "#,
            r#"CN=a\ "#,
            r#"CN="""#,
            r#"CN=ä"#,
        ];
        let bad = [
            r#" "#,
            r#"=,="#,
            r#"CN=a,"#,
            r#",CN=a"#,
            r#"CN=a+"#,
            r#"CN"#,
            r#"foo=bar"#,
            r#"E=a@b.c"#,
            r#"CN=#"#,
            r#"CN=#zz"#,
            r#"CN=a\"#,
            r#"CN=a\xx"#,
            r#"CN="a"#,
            r#"CN="a"x"#,
            r#"CN=a"b""#,
            r#"CN=a<b"#,
            r#"1=a"#,
            r#"3.1=a"#,
        ];
        for name in good {
            assert!(is_name(name), "{name}");
        }
        for name in bad {
            assert!(!is_name(name), "{name}");
        }
    }
}
