//! Writes JSON in the layout of Apache ZooKeeper: spaces around colons, and arrays on one line.

use std::borrow::Cow;
use std::io::{self, Write};

use oxkeeper_common::escape;
use serde::Serialize;
use serde_json::Value;
use serde_json::ser::{Formatter, Serializer};

use crate::monitor::metrics::{Number, real};

/// The text of an answer.
pub(super) fn text(fields: &impl Serialize) -> String {
    let mut text = Vec::new();
    let mut serializer = Serializer::with_formatter(&mut text, Pretty::default());
    fields.serialize(&mut serializer).expect("text into memory");
    let text = String::from_utf8(text).expect("JSON is UTF-8");
    match escape::json(&text) {
        Cow::Borrowed(_) => text,
        Cow::Owned(escaped) => escaped,
    }
}

/// A list whose items become JSON values one at a time, while it is serialized. All the values
/// together would take many times the memory of the items.
pub(super) struct Rows<T, F = fn(&T) -> Value>(pub Vec<T>, pub F);

impl<T, F: Fn(&T) -> Value> Serialize for Rows<T, F> {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(self.0.iter().map(&self.1))
    }
}

/// Converts a metric's value to JSON. NaN becomes a string, because JSON has no number for it.
pub(super) fn number(value: Number) -> Value {
    match value {
        Number::Integer(value) => value.into(),
        Number::Short(value) => real(value).parse::<f64>().unwrap_or(value).into(),
        Number::Double(value) if value.is_nan() => "NaN".into(),
        Number::Double(value) => value.into(),
    }
}

#[derive(Default)]
struct Pretty {
    depth: usize,
    /// Whether the innermost object has a field.
    filled: bool,
}

impl Pretty {
    fn line<W: ?Sized + Write>(&self, writer: &mut W) -> io::Result<()> {
        write!(writer, "\n{:width$}", "", width = 2 * self.depth)
    }
}

impl Formatter for Pretty {
    fn begin_array_value<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        first: bool,
    ) -> io::Result<()> {
        writer.write_all(if first { b" " } else { b", " })
    }

    fn end_array<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        writer.write_all(b" ]")
    }

    fn begin_object<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.depth += 1;
        self.filled = false;
        writer.write_all(b"{")
    }

    fn begin_object_key<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        first: bool,
    ) -> io::Result<()> {
        if !first {
            writer.write_all(b",")?;
        }
        self.line(writer)
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        writer.write_all(b" : ")
    }

    fn end_object_value<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.filled = true;
        Ok(())
    }

    fn end_object<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.depth -= 1;
        match self.filled {
            true => self.line(writer)?,
            false => writer.write_all(b" ")?,
        }
        writer.write_all(b"}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_laid_out_as_the_references() {
        let value = serde_json::json!({
            "connections": [{ "session_id": 1, "zxids": [1, 2] }], "none": [], "empty": {}, "error": null
        });
        let Value::Object(fields) = value else { unreachable!() };
        assert_eq!(
            text(&fields),
            "{\n  \"connections\" : [ {\n    \"session_id\" : 1,\n    \"zxids\" : [ 1, 2 ]\n  } ],\n  \
             \"none\" : [ ],\n  \"empty\" : { },\n  \"error\" : null\n}"
        );
    }
}
