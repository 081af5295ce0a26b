//! Gives sequential siblings one name, in which `*` stands for the parts that differ.
//!
//! A name counts as sequential if it ends with ten digits that can be a sequence number. Recipes
//! put a unique token before that number, such as Curator's `_c_<uuid>-lock-0000000001` and kazoo's
//! `<hex>__lock__0000000001`. These become `*-lock-*` and `*__lock__*`.

/// The number of digits of a sequence number.
const SEQUENCE_DIGITS: usize = 10;
/// A run of this many hexadecimal digits is a unique token, such as a session id or a time in ms.
const MIN_TOKEN_DIGITS: usize = 12;
/// The form of a UUID, with `x` for each hexadecimal digit.
const UUID: &[u8] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
/// The text that Curator puts before the UUID of a protected znode.
const PROTECTED: &str = "_c_";

/// Replaces `out` with the pattern of `path`. If `is_sequential`, the path is that of a create
/// request, and still lacks its sequence number.
pub(super) fn write(path: &str, is_sequential: bool, out: &mut String) {
    out.clear();
    let mut names = path.split('/').peekable();
    while let Some(name) = names.next() {
        let is_last = names.peek().is_none();
        match if is_last && is_sequential { Some(name) } else { before_sequence(name) } {
            Some(prefix) => push_prefix(prefix, out),
            None => out.push_str(name),
        }
        if !is_last {
            out.push('/');
        }
    }
}

/// The part of `name` before its sequence number, if it has one.
fn before_sequence(name: &str) -> Option<&str> {
    let (prefix, digits) = name.split_at_checked(name.len().checked_sub(SEQUENCE_DIGITS)?)?;
    let is_number = digits.bytes().all(|byte| byte.is_ascii_digit());
    (is_number && digits.parse::<i32>().is_ok()).then_some(prefix)
}

/// Appends the prefix of a sequential name with `*` for each token, and `*` for the number.
fn push_prefix(mut prefix: &str, out: &mut String) {
    while let Some(first) = prefix.chars().next() {
        if let Some(rest) = after_token(prefix.strip_prefix(PROTECTED).unwrap_or(prefix)) {
            out.push('*');
            prefix = rest;
        } else {
            out.push(first);
            prefix = &prefix[first.len_utf8()..];
        }
    }
    out.push('*');
}

/// The text after the UUID or the long number with which `text` begins, if it does.
fn after_token(text: &str) -> Option<&str> {
    let fits = |(form, byte): (&u8, u8)| match form {
        b'x' => byte.is_ascii_hexdigit(),
        _ => byte == *form,
    };
    if UUID.len() <= text.len() && UUID.iter().zip(text.bytes()).all(fits) {
        return Some(&text[UUID.len()..]);
    }
    let digits = text.bytes().take_while(u8::is_ascii_hexdigit).count();
    (MIN_TOKEN_DIGITS <= digits).then(|| &text[digits..])
}

#[cfg(test)]
mod tests {
    fn pattern(path: &str, is_sequential: bool) -> String {
        let mut out = "left over".to_owned();
        super::write(path, is_sequential, &mut out);
        out
    }

    #[test]
    fn a_create_its_znode_and_the_znodes_below_have_the_same_pattern() {
        for (prefix, expected) in [
            ("/queue/item-", "/queue/item-*"),
            ("/queue/", "/queue/*"),
            ("/é/né1", "/é/né1*"),
            ("/l/_c_0f8fad5b-d9cb-469f-a165-70867728950e-lock-", "/l/*-lock-*"),
            ("/l/_c_0f8fad5b-d9cb-469f-a165-70867728950e-__READ__", "/l/*-__READ__*"),
            ("/l/_c_0f8fad5bd9cb469fa16570867728950e-lock-", "/l/*-lock-*"),
            ("/l/0f8fad5bd9cb469fa16570867728950e__lock__", "/l/*__lock__*"),
            ("/l/x-72057594037927936-", "/l/x-*-*"),
            ("/log/0000000007/part-", "/log/*/part-*"),
        ] {
            assert_eq!(pattern(prefix, true), expected);
            assert_eq!(pattern(&format!("{prefix}0000000042"), false), expected);
            assert_eq!(pattern(&format!("{prefix}2147483647/a"), false), format!("{expected}/a"));
        }
    }

    #[test]
    fn other_paths_stay_as_they_are() {
        let uuid = "/tables/0f8fad5b-d9cb-469f-a165-70867728950e";
        for path in
            ["", "/", "a//b/", "/n123456789", "/9999999999", "/+123456789", "/é123456789", uuid]
        {
            assert_eq!(pattern(path, false), path);
        }
    }
}
