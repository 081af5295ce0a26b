//! Formats numbers at compile time, so that the catalog can show a default that is defined as a
//! constant elsewhere.

/// The decimal text of a number, right-aligned in a buffer that fits every `i64`.
pub(super) struct Decimal {
    bytes: [u8; 20],
    start: usize,
}

impl Decimal {
    pub(super) const fn new(number: i64) -> Decimal {
        let mut text = Decimal { bytes: [b'-'; 20], start: 20 };
        let mut rest = number.unsigned_abs();
        loop {
            text.start -= 1;
            text.bytes[text.start] = b'0' + (rest % 10) as u8;
            rest /= 10;
            if rest == 0 {
                break;
            }
        }
        if number < 0 {
            text.start -= 1;
        }
        text
    }

    pub(super) const fn as_str(&self) -> &str {
        match std::str::from_utf8(self.bytes.split_at(self.start).1) {
            Ok(text) => text,
            Err(_) => panic!("digits are ASCII"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_as_at_run_time() {
        for number in [0, 7, -1, 10, 104_857_600, i64::MAX, i64::MIN] {
            assert_eq!(Decimal::new(number).as_str(), number.to_string());
        }
    }
}
