//! Lays out the tables of all commands.
//!
//! A file or a pipe gets every cell whole, and one line for each row. A table that is too wide for
//! a terminal takes these steps until it fits:
//!
//! 1. [Host names](Table::hosts) lose the domain that they share.
//! 2. The [wrapped](Table::wrapped) or [shortened](Table::shortened) column gets narrower.
//! 3. [Optional](Table::optional) columns are left out, and a note names them.
//! 4. The table is split into parts, each of which repeats the first column.
//!
//! No step cuts a heading or a column of numbers. Wrapping alone, as `comfy-table` does it, is not
//! enough: the headings and numbers of `status` do not fit 80 columns.

mod cell;
#[cfg(test)]
mod tests;

use oxkeeper_common::escape;
use textwrap::core::display_width;

use crate::terminal;

/// The space between two columns.
const GAP: &str = "  ";
/// Text is never narrowed below this width, which holds any zxid, session id or time.
const MIN_TEXT_WIDTH: usize = 24;

/// A table, with the ways in which it may be narrowed.
#[derive(Clone, Debug)]
pub struct Table {
    columns: Vec<Column>,
    /// The headings of the columns that may be left out, the least important first.
    optional: Vec<String>,
    /// The lines to print below each row.
    details: Vec<String>,
}

#[derive(Clone, Debug)]
struct Column {
    heading: String,
    kind: Kind,
    cells: Vec<String>,
    width: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Number,
    Text,
    Hosts,
    Wrapped,
    Shortened,
}

impl Table {
    /// Creates a table. A heading that begins with `>` marks a column of numbers, which is aligned
    /// to the right. If all headings are empty, the table has no header line.
    pub fn new(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> Table {
        let mut columns: Vec<_> = header.iter().copied().map(Column::new).collect();
        for row in rows {
            for (index, column) in columns.iter_mut().enumerate() {
                // A name that a client has chosen must not control the terminal.
                let cell = row.get(index).map(|cell| cell.replace(escape::is_unsafe, "?"));
                column.cells.push(cell.unwrap_or_default());
            }
        }
        columns.iter_mut().for_each(Column::measure);
        Table { columns, optional: Vec::new(), details: Vec::new() }
    }

    /// Marks a column of `host:port` addresses, which may be abbreviated as `zk-0…:2181`.
    pub fn hosts(self, heading: &str) -> Table {
        self.with_kind(heading, Kind::Hosts)
    }

    /// Lets the cells of a column lose their middle, so that each row remains one line.
    pub fn shortened(self, heading: &str) -> Table {
        self.with_kind(heading, Kind::Shortened)
    }

    /// Lets the cells of the last column continue on further lines.
    pub fn wrapped(mut self) -> Table {
        if let Some(last) = self.columns.last_mut() {
            last.kind = Kind::Wrapped;
        }
        self
    }

    /// Names the columns that may be left out, the least important first. This suits a long list,
    /// which would be hard to read in several parts.
    pub fn optional<'a>(mut self, headings: impl IntoIterator<Item = &'a str>) -> Table {
        self.optional = headings.into_iter().map(str::to_owned).collect();
        self
    }

    /// Adds a text of whole lines below each row.
    pub fn details(mut self, details: Vec<String>) -> Table {
        self.details = details;
        self
    }

    /// Pads the columns to these widths if there is space, so that several runs line up.
    pub fn padded(mut self, widths: &[usize]) -> Table {
        for (column, width) in self.columns.iter_mut().zip(widths) {
            column.width = column.width.max(*width);
        }
        self
    }

    fn with_kind(mut self, heading: &str, kind: Kind) -> Table {
        let column = self.columns.iter_mut().find(|column| column.heading == heading);
        column.expect("the table has this heading").kind = kind;
        self
    }

    /// Formats the table for standard output.
    pub fn text(self) -> String {
        self.render(terminal::width())
    }

    /// Formats the table for a terminal of `width` columns, or whole if there is no width.
    pub fn render(self, width: Option<usize>) -> String {
        let width = width.unwrap_or(usize::MAX);
        let (text, omitted) = self.fit(width);
        if omitted.is_empty() {
            return text;
        }
        let note =
            format!("Not shown: {}. Widen the window, or add `| cat`.\n", omitted.join(", "));
        text + &terminal::wrap(&note, width)
    }

    /// Returns the table within `width` columns, and the headings of the columns left out.
    pub fn fit(mut self, width: usize) -> (String, Vec<String>) {
        if span(&self.columns, |column| column.width) <= width {
            return (lines(&self.columns, &self.details), Vec::new());
        }
        for column in &mut self.columns {
            if column.kind == Kind::Hosts {
                cell::remove_shared_domain(&mut column.cells);
            }
            column.measure();
        }
        let omitted = self.omit_columns(width);
        let parts = split(self.columns, width).into_iter().enumerate().map(|(index, mut part)| {
            narrow(&mut part, width);
            lines(&part, if index == 0 { &self.details } else { &[] })
        });
        (parts.collect::<Vec<_>>().join("\n"), omitted)
    }

    /// Keeps the most important optional columns that fit, and returns the others' headings.
    fn omit_columns(&mut self, width: usize) -> Vec<String> {
        let mut omitted = self.optional.clone();
        for heading in self.optional.iter().rev() {
            let is_shown = |it: &&Column| it.heading == *heading || !omitted.contains(&it.heading);
            if span(self.columns.iter().filter(is_shown), Column::needed_width) <= width {
                omitted.retain(|other| other != heading);
            }
        }
        let removed = self.columns.extract_if(.., |column| omitted.contains(&column.heading));
        removed.map(|column| column.heading).collect()
    }
}

impl Column {
    fn new(heading: &str) -> Column {
        let kind = if heading.starts_with('>') { Kind::Number } else { Kind::Text };
        let heading = heading.trim_start_matches('>').to_owned();
        Column { heading, kind, cells: Vec::new(), width: 0 }
    }

    /// Makes the column as wide as its contents.
    fn measure(&mut self) {
        let cells = self.cells.iter().map(|cell| display_width(cell));
        self.width = cells.fold(display_width(&self.heading), usize::max);
    }

    fn is_flexible(&self) -> bool {
        matches!(self.kind, Kind::Wrapped | Kind::Shortened)
    }

    /// Returns the width that the column keeps as long as other columns can move or be left out.
    fn needed_width(&self) -> usize {
        if self.is_flexible() { self.min_width() } else { self.width }
    }

    fn min_width(&self) -> usize {
        match self.kind {
            Kind::Number => self.width,
            _ => self.width.min(MIN_TEXT_WIDTH).max(display_width(&self.heading)),
        }
    }

    fn cell_lines(&self, row: usize) -> Vec<String> {
        let text = &self.cells[row];
        match self.kind {
            _ if display_width(text) <= self.width => vec![text.clone()],
            Kind::Shortened => vec![cell::shorten(text, self.width)],
            _ => cell::wrap(text, self.width),
        }
    }

    fn align(&self, text: &str) -> String {
        let padding = " ".repeat(self.width.saturating_sub(display_width(text)));
        if self.kind == Kind::Number { padding + text } else { text.to_owned() + &padding }
    }
}

/// Returns the width of `columns` with the gaps between them.
fn span<'a>(columns: impl IntoIterator<Item = &'a Column>, width: fn(&Column) -> usize) -> usize {
    let total: usize = columns.into_iter().map(|column| width(column) + GAP.len()).sum();
    total.saturating_sub(GAP.len())
}

/// Distributes the columns over parts that each begin with the first column.
fn split(columns: Vec<Column>, width: usize) -> Vec<Vec<Column>> {
    let (mut parts, mut part) = (Vec::new(), Vec::<Column>::new());
    for column in columns {
        if part.len() > 1 && span(part.iter().chain([&column]), Column::needed_width) > width {
            let next = vec![part[0].clone()];
            parts.push(std::mem::replace(&mut part, next));
        }
        part.push(column);
    }
    parts.push(part);
    parts
}

/// Narrows the flexible columns until the part fits, and other text only as a last resort.
fn narrow(part: &mut [Column], width: usize) {
    let mut excess = span(part.iter(), |column| column.width).saturating_sub(width);
    let (flexible, others): (Vec<_>, Vec<_>) = part.iter_mut().partition(|it| it.is_flexible());
    for column in flexible.into_iter().chain(others) {
        let saved = excess.min(column.width - column.min_width());
        column.width -= saved;
        excess -= saved;
    }
}

fn lines(columns: &[Column], details: &[String]) -> String {
    let line = |cells: Vec<&str>| {
        let cells = columns.iter().zip(cells).map(|(column, cell)| column.align(cell));
        format!("{}\n", cells.collect::<Vec<_>>().join(GAP).trim_end())
    };
    let mut text = String::new();
    if columns.iter().any(|column| !column.heading.is_empty()) {
        text += &line(columns.iter().map(|column| column.heading.as_str()).collect());
    }
    for row in 0..columns.first().map_or(0, |column| column.cells.len()) {
        let cells: Vec<_> = columns.iter().map(|column| column.cell_lines(row)).collect();
        for at in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            text += &line(cells.iter().map(|it| it.get(at).map_or("", String::as_str)).collect());
        }
        text += details.get(row).map_or("", String::as_str);
    }
    text
}
