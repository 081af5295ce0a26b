//! Command lines as Commons CLI reads them, with its messages.

/// An option that a tool knows.
pub struct Known {
    /// `-x`
    pub short: char,
    /// `--long`; a beginning that no other has will do
    pub long: &'static str,
    /// Whether a value follows.
    pub takes_value: bool,
    /// Whether it must be there.
    pub required: bool,
}

impl Known {
    /// An option without a value.
    pub const fn flag(short: char, long: &'static str) -> Known {
        Known { short, long, takes_value: false, required: false }
    }
}

/// A command line taken apart.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Parsed {
    given: Vec<(char, Option<String>)>,
    /// What is no option.
    pub rest: Vec<String>,
}

impl Parsed {
    /// Whether an option was given.
    pub fn has(&self, short: char) -> bool {
        self.given.iter().any(|(given, _)| *given == short)
    }

    /// The first value of an option.
    pub fn value(&self, short: char) -> Option<&str> {
        self.given.iter().find(|(given, _)| *given == short)?.1.as_deref()
    }
}

/// Takes `words` apart. An error is what the reference says of it.
pub fn parse(known: &[Known], words: &[String]) -> Result<Parsed, String> {
    let mut parser = Parser { known, parsed: Parsed::default(), waiting: None };
    let mut words = words.iter();
    for word in &mut words {
        if word == "--" {
            break;
        }
        parser.word(word)?;
    }
    parser.parsed.rest.extend(words.cloned());
    parser.no_value_missing()?;
    let missing: Vec<String> = known
        .iter()
        .filter(|option| option.required && !parser.parsed.has(option.short))
        .map(|option| option.short.to_string())
        .collect();
    match missing.len() {
        0 => Ok(parser.parsed),
        1 => Err(format!("Missing required option: {}", missing[0])),
        _ => Err(format!("Missing required options: {}", missing.join(", "))),
    }
}

struct Parser<'a> {
    known: &'a [Known],
    parsed: Parsed,
    /// The last option, if its value is still to come.
    waiting: Option<char>,
}

impl Parser<'_> {
    fn word(&mut self, word: &str) -> Result<(), String> {
        let name = word.trim_start_matches('-');
        if !word.starts_with('-')
            || name.is_empty()
            || (self.waiting.is_some() && !self.is_option(word))
        {
            match self.waiting.take() {
                Some(short) => self.parsed.given.push((short, Some(word.to_owned()))),
                None => self.parsed.rest.push(word.to_owned()),
            }
            return Ok(());
        }
        self.no_value_missing()?;
        let (name, value) = match name.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (name, None),
        };
        let short = self.short(name).filter(|_| !word.starts_with("--"));
        if let Some(found) = short.map_or_else(|| self.long(word, name), |found| Ok(Some(found)))? {
            return self.give(found, value, word);
        }
        if word.starts_with("--") || value.is_some() {
            return Err(format!("Unrecognized option: {word}"));
        }
        self.cluster(word, name)
    }

    /// `-rvy`
    fn cluster(&mut self, word: &str, letters: &str) -> Result<(), String> {
        for (at, letter) in letters.char_indices() {
            let Some(option) = self.known.iter().find(|option| option.short == letter) else {
                if at == 0 {
                    return Err(format!("Unrecognized option: {word}"));
                }
                self.parsed.rest.push(letters[at..].to_owned());
                return Ok(());
            };
            let after = &letters[at + letter.len_utf8()..];
            if option.takes_value && !after.is_empty() {
                self.parsed.given.push((letter, Some(after.to_owned())));
                return Ok(());
            }
            self.give(letter, None, word)?;
        }
        Ok(())
    }

    fn give(&mut self, short: char, value: Option<&str>, word: &str) -> Result<(), String> {
        let takes_value =
            self.known.iter().any(|option| option.short == short && option.takes_value);
        match (takes_value, value) {
            (false, Some(_)) => return Err(format!("Unrecognized option: {word}")),
            (true, None) => self.waiting = Some(short),
            (_, value) => self.parsed.given.push((short, value.map(str::to_owned))),
        }
        Ok(())
    }

    fn short(&self, name: &str) -> Option<char> {
        let mut letters = name.chars();
        let (letter, None) = (letters.next()?, letters.next()) else { return None };
        self.known.iter().any(|option| option.short == letter).then_some(letter)
    }

    /// By the whole name, or a beginning that one option has.
    fn long(&self, word: &str, name: &str) -> Result<Option<char>, String> {
        if let Some(option) = self.known.iter().find(|option| option.long == name) {
            return Ok(Some(option.short));
        }
        let found: Vec<&Known> =
            self.known.iter().filter(|option| option.long.starts_with(name)).collect();
        match found[..] {
            [] => Ok(None),
            [option] => Ok(Some(option.short)),
            _ => {
                let names: Vec<String> =
                    found.iter().map(|option| format!("'{}'", option.long)).collect();
                Err(format!("Ambiguous option: '{word}'  (could be: {})", names.join(", ")))
            }
        }
    }

    fn is_option(&self, word: &str) -> bool {
        let name = word.trim_start_matches('-');
        let name = name.split('=').next().unwrap_or(name);
        let first = name.chars().next();
        self.known.iter().any(|option| {
            option.long.starts_with(name)
                || (!word.starts_with("--") && Some(option.short) == first)
        })
    }

    fn no_value_missing(&self) -> Result<(), String> {
        match self.waiting {
            Some(short) => Err(format!("Missing argument for option: {short}")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: [Known; 4] = [
        Known::flag('r', "recover"),
        Known::flag('v', "verbose"),
        Known::flag('y', "yes"),
        Known { short: 'z', long: "zxid", takes_value: true, required: false },
    ];

    fn check(words: &str, expected: Result<(&str, Option<&str>, &str), &str>) {
        let words: Vec<String> = words.split(' ').map(str::to_owned).collect();
        let parsed = parse(&KNOWN, &words);
        let found = parsed.as_ref().map_err(String::as_str).map(|parsed| {
            let flags: String = "rvy".chars().filter(|flag| parsed.has(*flag)).collect();
            (flags, parsed.value('z'), parsed.rest.join(" "))
        });
        let expected =
            expected.map(|(flags, zxid, rest)| (flags.to_owned(), zxid, rest.to_owned()));
        assert_eq!(found, expected, "{words:?}");
    }

    #[test]
    fn options_stand_anywhere_and_together() {
        check("-r log -v", Ok(("rv", None, "log")));
        check("-rvy log", Ok(("rvy", None, "log")));
        check("--recover log -z 5", Ok(("r", Some("5"), "log")));
        check("--rec log --zxid=5", Ok(("r", Some("5"), "log")));
        check("-z5 log", Ok(("", Some("5"), "log")));
        check("-z -5 log", Ok(("", Some("-5"), "log")));
        check("-r -- -v", Ok(("r", None, "-v")));
    }

    #[test]
    fn mistakes_have_the_words_of_the_reference() {
        check("-x", Err("Unrecognized option: -x"));
        check("--nothing", Err("Unrecognized option: --nothing"));
        check("log -z", Err("Missing argument for option: z"));
        check("-z -r log", Err("Missing argument for option: z"));
    }
}
