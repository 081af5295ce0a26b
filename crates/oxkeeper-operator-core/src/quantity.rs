//! Parses and formats sizes in the notation of Kubernetes quantities.

const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
/// The suffixes from 10^-9 up, in steps of 1000.
const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];

/// Returns the bytes in a quantity such as `20Gi`, `1.5G` or `1e9`, rounded up.
///
/// Returns `None` if the text is not a quantity, is negative, or is too large.
pub fn parse(text: &str) -> Option<u64> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, suffix) = text.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let position = |suffixes: &[&str]| suffixes.iter().position(|known| *known == suffix);
    let (factor, exponent) = match (position(&BINARY), position(&DECIMAL)) {
        (Some(step), _) => (1 << (10 * step), 0),
        (_, Some(step)) => (1, 3 * step as i32 - 9),
        _ => (1, suffix.strip_prefix(['e', 'E'])?.parse().ok()?),
    };
    let digits = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(factor)?;
    let exponent = exponent.checked_sub(fraction.len().try_into().ok()?)?;
    let scale = 10u128.checked_pow(exponent.unsigned_abs())?;
    let bytes = if exponent < 0 { digits.div_ceil(scale) } else { digits.checked_mul(scale)? };
    bytes.try_into().ok()
}

/// Formats a number of bytes with the largest suffix that keeps it exact.
pub fn format(bytes: u64) -> String {
    let binary = (0..).zip(&BINARY).map(|(step, suffix)| (1024u64.pow(step), *suffix));
    let decimal = (0..).zip(&DECIMAL[3..]).map(|(step, suffix)| (1000u64.pow(step), *suffix));
    let exact = binary.chain(decimal).filter(|(unit, _)| bytes > 0 && bytes.is_multiple_of(*unit));
    let (unit, suffix) = exact.max().unwrap_or((1, ""));
    format!("{}{suffix}", bytes / unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notations_of_one_size_are_equal() {
        for text in ["1.5Gi", "1536Mi", "+1610612736", "1610612736000m", "1.610612736E9"] {
            assert_eq!(parse(text), Some(3 << 29), "{text}");
        }
        assert_eq!((parse("0.1Ki"), parse("102400m")), (Some(103), Some(103)));
    }

    #[test]
    fn invalid_and_oversized_quantities_are_refused() {
        for text in ["", ".", "Gi", "-1", "1GB", "1.2.3", "1é", "16Ei", "1e99", "1.0e-2147483648"]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn sizes_are_formatted_as_they_are_usually_written() {
        for text in ["0", "1025", "20Gi", "20G", "1536Mi", "1E", "18446744073709551615"] {
            assert_eq!(parse(text).map(format).as_deref(), Some(text));
        }
    }
}
