//! Writes measured tables into the manual.
//!
//! A page marks the place of a table with `<!-- compare: NAME -->` and `<!-- end -->`. A run
//! replaces the tables that it has measured, and leaves all other text as it is.

use std::fs;

use crate::tools::{Outcome, root};

/// The pages that may contain tables.
const PAGES: [&str; 2] = ["docs/performance.md", "README.md"];
const END: &str = "<!-- end -->";

/// Replaces the table `name` in every page that has it.
pub fn write(name: &str, table: &str) -> Outcome {
    let mut is_written = false;
    for page in PAGES {
        let path = root().join(page);
        if let Some(text) = replace(&fs::read_to_string(&path)?, name, table) {
            fs::write(path, text)?;
            println!("Wrote the table `{name}` into {page}.");
            is_written = true;
        }
    }
    if !is_written {
        println!("No page has the marker `<!-- compare: {name} -->`.");
    }
    Ok(())
}

fn replace(page: &str, name: &str, table: &str) -> Option<String> {
    let start = format!("<!-- compare: {name} -->");
    let (before, rest) = page.split_once(&start)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!("{before}{start}\n\n{table}\n{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_table_is_replaced() {
        let page = |second: &str| {
            format!(
                "Text.\n<!-- compare: load-tls -->\nold\n<!-- end -->\n\
                 <!-- compare: load -->\n{second}<!-- end -->\nMore text.\n"
            )
        };
        assert_eq!(replace(&page("old\n"), "load", "new\n"), Some(page("\nnew\n\n")));
        assert_eq!(replace(&page("old\n"), "memory", "new\n"), None);
    }
}
