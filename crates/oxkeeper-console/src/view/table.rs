//! Tables.

use super::{Span, Text, Tone};

/// A table whose first column names each row.
#[derive(Debug)]
pub struct Table {
    pub columns: Vec<Column>,
    pub rows: Vec<Vec<Cell>>,
}

#[derive(Debug)]
pub struct Column {
    pub title: Text,
    /// Numbers are aligned to the right.
    pub is_number: bool,
}

impl Table {
    /// Starts a table. A title that begins with `>` is that of a column of numbers.
    pub fn new(titles: &[&str]) -> Table {
        let column = |title: &&str| Column {
            title: title.trim_start_matches('>').into(),
            is_number: title.starts_with('>'),
        };
        Table { columns: titles.iter().map(column).collect(), rows: Vec::new() }
    }

    /// Adds a row. If it has fewer cells than the table has columns, its last cell spans the rest.
    pub fn row(&mut self, cells: impl IntoIterator<Item = Cell>) {
        let cells = Vec::from_iter(cells);
        assert!(cells.len() <= self.columns.len(), "each cell has a column");
        self.rows.push(cells);
    }
}

/// The content of a table cell, or the value of a fact.
#[derive(Clone, Debug, Default)]
pub struct Cell {
    pub spans: Vec<Span>,
    /// A second, smaller line.
    pub note: Option<Text>,
    /// The length of a bar that shows a share, in percent.
    pub bar: Option<u8>,
}

impl Cell {
    /// A value that is not available. The panel must say why.
    pub fn unknown() -> Cell {
        Span::muted("unknown").into()
    }

    /// Formats `value`, or shows that it is unknown.
    pub fn known<T, C: Into<Cell>>(value: Option<T>, format: impl FnOnce(T) -> C) -> Cell {
        value.map_or_else(Cell::unknown, |value| format(value).into())
    }

    /// Shows `text` as a warning if `is_alarming`.
    pub fn warn_if(is_alarming: bool, text: String) -> Cell {
        if is_alarming { Span::badge(Tone::Warning, text).into() } else { text.into() }
    }

    pub fn note(self, note: impl Into<String>) -> Cell {
        Cell { note: Some(note.into()).filter(|note| !note.is_empty()).map(Text::from), ..self }
    }

    /// Adds a bar for the share of `part` in `whole`.
    pub fn bar(self, part: f64, whole: f64) -> Cell {
        Cell { bar: Some((100.0 * part / whole).clamp(0.0, 100.0).ceil() as u8), ..self }
    }
}

impl From<Vec<Span>> for Cell {
    fn from(spans: Vec<Span>) -> Cell {
        Cell { spans, ..Cell::default() }
    }
}

impl From<Span> for Cell {
    fn from(span: Span) -> Cell {
        vec![span].into()
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Cell {
        Span::plain(text).into()
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Cell {
        Span::plain(text).into()
    }
}
