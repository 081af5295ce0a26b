//! Quotes the words of shell commands that messages suggest.

/// Quotes a path for a shell command that a message suggests.
pub fn shell_word(path: &str) -> String {
    if path.starts_with('-') { quote(&format!("./{path}")) } else { quote(path) }
}

/// Quotes `word` for a POSIX shell, so that it survives being shown and copied. Pass the raw text.
///
/// Terminals and pages escape or drop invisible characters, so `printf` produces those. A run of
/// spaces is divided by quotes, because HTML and chat programs collapse it.
pub fn quote(word: &str) -> String {
    let letters: Vec<char> = word.chars().collect();
    let belong_together =
        |a: &char, b: &char| is_invisible(*a) == is_invisible(*b) && (*a, *b) != (' ', ' ');
    let quote_part = |part: &[char]| {
        let text = String::from_iter(part);
        if !is_invisible(part[0]) {
            return quote_literal(&text);
        }
        let octal: Vec<_> = text.bytes().map(|byte| format!("\\{byte:03o}")).collect();
        format!("\"$(printf '{}')\"", octal.concat())
    };
    match word {
        "" => quote_literal(word),
        _ => letters.chunk_by(belong_together).map(quote_part).collect(),
    }
}

/// Whether `c` shows as nothing or looks like a space. A line feed does not count, because a
/// command substitution would drop it.
fn is_invisible(c: char) -> bool {
    let is_format = matches!(c,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
        | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}');
    (is_format || c.is_control() || c.is_whitespace()) && !matches!(c, ' ' | '\n')
}

/// Quotes `word` without a command substitution, for a reader such as systemd that has none.
pub fn quote_literal(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-=+:,@%".contains(c);
    match !word.is_empty() && word.chars().all(plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_shell_reads_the_same_word_from_visible_text() {
        for word in ["", "/a   b ", "/'\"`x`\\n$y!z*~#", "/a\u{202e}1\u{a0}\u{200b}", "\t%s\n", "é"]
        {
            let quoted = quote(word);
            assert!(!quoted.contains(is_invisible) && !quoted.contains("  "), "{quoted}");
            let script = format!("printf '<%s>' {quoted}");
            let output = Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("<{word}>"));
        }
    }
}
