//! Formats tables, numbers and JSON, and prints them safely to standard output.

use std::io::Write;

use comfy_table::{CellAlignment, Table, presets};
pub use oxkeeper_admin::text::{bytes, counted};
use oxkeeper_files::escape;

/// A value, or `-` for what is not known.
pub fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Columns two blanks apart. A header that begins with `>` is that of numbers, which stand at the right.
pub fn table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(header.iter().map(|name| name.trim_start_matches('>')));
    for row in rows {
        // What others have named must not steer the terminal.
        table.add_row(row.iter().map(|cell| cell.replace(escape::is_unsafe, "?")));
    }
    for (column, name) in table.column_iter_mut().zip(header) {
        column.set_padding((0, 2));
        if name.starts_with('>') {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.trim_fmt() + "\n"
}

/// A time as `40s`, `12m`, `5h`, `3d`.
pub fn time(ms: i64) -> String {
    let seconds = ms.max(0) / 1000;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86400),
    }
}

/// Writes to stdout, with control characters other than tabs and line ends escaped. Returns false
/// if nobody reads it any more, which is no error.
pub fn print(text: &str) -> bool {
    write(&escape::lines(text))
}

/// Clears the terminal and moves the cursor to its first line.
pub fn clear_screen() {
    write("\x1b[H\x1b[J");
}

fn write(text: &str) -> bool {
    let mut out = std::io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).is_ok()
}

/// A value as JSON, in lines.
pub fn json(value: &impl serde::Serialize) -> String {
    let text = serde_json::to_string_pretty(value).expect("it is made of text and numbers");
    format!("{}\n", escape::json(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_they_must_be() {
        let rows = vec![
            vec!["a".to_owned(), "5".to_owned()],
            vec!["longer\x1b".to_owned(), "70".to_owned()],
        ];
        assert_eq!(
            table(&["NAME", ">COUNT"], rows),
            "NAME     COUNT\na            5\nlonger?     70\n"
        );
    }

    #[test]
    fn one_thing_is_no_more() {
        let all = [counted(1, "host"), counted(0, "host"), counted(2, "watch")];
        assert_eq!(all, ["1 host", "0 hosts", "2 watches"]);
    }

    #[test]
    fn large_numbers_are_short() {
        assert_eq!([512, 61 << 10, (12 << 30) / 10].map(bytes), ["512", "61K", "1.2G"]);
        assert_eq!(
            [59_999, 600_000, 18_000_000, 400_000_000].map(time),
            ["59s", "10m", "5h", "4d"]
        );
    }
}
