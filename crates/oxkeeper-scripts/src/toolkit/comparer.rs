//! `zkSnapshotComparer.sh`: compares two snapshots level by level, and prints the znodes that only
//! one of them has and the subtrees whose sizes differ.

use std::io;
use std::path::Path;
use std::time::Instant;

use oxkeeper_cli_common::{Out, errln};
use oxkeeper_common::bounded;
use oxkeeper_data_files::java::compare;
use oxkeeper_data_files::snapshot::tree::{Id, Sum, Tree};

use super::options::{Known, parse};
use super::{End, load};

const fn required(short: char, long: &'static str) -> Known {
    Known { short, long, takes_value: true, required: true }
}

const KNOWN: [Known; 6] = [
    required('l', "left"),
    required('r', "right"),
    required('b', "bytes"),
    required('n', "nodes"),
    Known::flag('d', "debug"),
    Known::flag('i', "interactive"),
];

const USAGE: &str = "\
usage: java -cp <classPath> org.apache.zookeeper.server.SnapshotComparer
 -b,--bytes <BYTETHRESHOLD>   (Required) The node data delta size threshold, in bytes, for printing the node.
 -d,--debug                   Use debug output.
 -i,--interactive             Enter interactive mode.
 -l,--left <LEFT>             (Required) The left snapshot file.
 -n,--nodes <NODETHRESHOLD>   (Required) The descendant node delta size threshold, in nodes, for printing the node.
 -r,--right <RIGHT>           (Required) The right snapshot file.
";

const MENU: &str = "\
- Press enter to move to print current depth layer;
- Type a number to jump to and print all nodes at a given depth;
- Enter an ABSOLUTE path to print the immediate subtree of a node. Path must start with '/'.";

/// Does what `words` say.
pub fn run(words: &[String]) -> Result<(), End> {
    let parsed = match parse(&KNOWN, words) {
        Ok(parsed) => parsed,
        Err(text) => {
            errln!("{text}");
            Out::new().text(USAGE);
            return Err(End::new(2, ""));
        }
    };
    let number = |option| {
        let text = parsed.value(option).unwrap_or_default();
        text.parse::<i32>().map_err(|_| End::new(1, format!("error: {text:?} is not an integer")))
    };
    let (bytes, znodes) = (number('b')?.into(), number('n')?.into());
    let mut out = Out::verbatim();
    out.line("Successfully parsed options!");
    let mut read = |option| {
        let file = parsed.value(option).unwrap_or_default();
        Side::read(Path::new(file), &mut out)
    };
    let (left, left_end) = read('l')?;
    let (right, right_end) = read('r')?;
    out.line(left.text());
    out.line(right.text());
    let interactive = parsed.has('i');
    let chatty = parsed.has('d') || interactive;
    let mut comparer = Comparer { left, right, bytes, znodes, debug: parsed.has('d'), chatty, out };
    if interactive {
        comparer.converse()?
    } else {
        comparer.all()
    }
    comparer.out.line("All layers compared.");
    drop(comparer);
    left_end.and(right_end)
}

/// One snapshot.
struct Side {
    tree: Tree,
    sums: Vec<Sum>,
    /// Znodes by the number of names in their path.
    layers: Vec<Vec<Id>>,
}

impl Side {
    fn read(path: &Path, out: &mut Out) -> Result<(Side, Result<(), End>), End> {
        let begun = Instant::now();
        let (tree, end) = load(path, false)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let seconds = begun.elapsed().as_secs_f64();
        out.line(format_args!("Deserialized snapshot in {name} in {seconds:.6} seconds"));
        let begun = Instant::now();
        let sums = tree.sums();
        let mut layers = Vec::new();
        for (id, depth) in (0..).zip(tree.depths()) {
            if layers.len() <= depth as usize {
                layers.resize_with(depth as usize + 1, Vec::new);
            }
            layers[depth as usize].push(id);
        }
        let seconds = begun.elapsed().as_secs_f64();
        out.line(format_args!("Processed data tree in {seconds:.6} seconds"));
        Ok((Side { tree, sums, layers }, end))
    }

    fn text(&self) -> String {
        let bytes = self.sums.first().map_or(0, |sum| sum.bytes);
        let mut text = format!(
            "Node count: {}\nTotal size: {bytes}\nMax depth: {}\n",
            self.tree.nodes.len(),
            self.layers.len()
        );
        for (depth, layer) in self.layers.iter().enumerate() {
            text += &format!("Count of nodes at depth {depth}: {}\n", layer.len());
        }
        text
    }

    /// Znodes by path.
    fn list(&self, ids: &[Id]) -> Vec<Entry> {
        let entry = |id: &Id| {
            let sum = self.sums[*id as usize];
            let (bytes, below) = (sum.bytes as i64, sum.znodes as i64 - 1);
            Entry { label: self.tree.label(*id), bytes, below }
        };
        let mut list: Vec<Entry> = ids.iter().map(entry).collect();
        list.sort_unstable_by(|left, right| compare(&left.label, &right.label));
        list
    }

    fn layer(&self, depth: usize) -> Vec<Entry> {
        self.list(self.layers.get(depth).map_or(&[], Vec::as_slice))
    }
}

/// A znode with what is below it.
struct Entry {
    label: String,
    bytes: i64,
    /// Znodes below it.
    below: i64,
}

struct Comparer {
    left: Side,
    right: Side,
    /// Differences up to these are not printed.
    bytes: i64,
    znodes: i64,
    debug: bool,
    /// Also says what is not printed.
    chatty: bool,
    out: Out,
}

impl Comparer {
    fn depth(&self) -> usize {
        self.left.layers.len().max(self.right.layers.len())
    }

    fn all(&mut self) {
        self.say_thresholds();
        for depth in 0..self.depth() {
            self.layer(depth);
        }
    }

    fn converse(&mut self) -> Result<(), End> {
        let mut lines = bounded::lines(io::stdin().lock());
        let (mut current, end) = (0, self.depth());
        while current < end {
            self.out.line(format_args!("Current depth is {current}"));
            self.out.line(MENU);
            self.out.flush();
            let Some(Ok(input)) = lines.next() else {
                return Err(End::new(
                    1,
                    "error: standard input ended. Omit -i to compare without prompts",
                ));
            };
            self.say_thresholds();
            if input.is_empty() {
                self.layer(current);
                current += 1;
            } else if input.starts_with('/') {
                self.out.line(format_args!("Analysis for node {input}"));
                self.subtree(&input);
            } else {
                let range = format!("Depth must be in range [0, {}]", end - 1);
                match input.parse::<i32>().map(usize::try_from) {
                    Ok(Ok(depth)) if depth < end => {
                        current = depth;
                        self.layer(depth);
                    }
                    Ok(_) => {
                        self.out.line(range);
                        continue;
                    }
                    Err(_) => self.out.line(format_args!(
                        "Input {input} is not valid. {range}. Path must be an absolute path which \
                         starts with '/'."
                    )),
                }
            }
            self.out.line("");
        }
        Ok(())
    }

    fn say_thresholds(&mut self) {
        self.out.line(format_args!(
            "Printing analysis for nodes difference larger than {} bytes or node count difference \
             larger than {}.",
            self.bytes, self.znodes
        ));
    }

    fn layer(&mut self, depth: usize) {
        self.out.line(format_args!("Analysis for depth {depth}"));
        let (left, right) = (self.left.layer(depth), self.right.layer(depth));
        self.compare(&left, &right);
    }

    fn subtree(&mut self, path: &str) {
        // The reference knows the root by an empty path only.
        let children = |side: &Side| {
            let id = side.tree.find(path).filter(|_| path != "/")?;
            Some(side.list(&side.tree.children(id)))
        };
        match (children(&self.left), children(&self.right)) {
            (None, None) => self
                .out
                .line(format_args!("Path {path} is neither found in left tree nor right tree.")),
            (left, right) => self.compare(&left.unwrap_or_default(), &right.unwrap_or_default()),
        }
    }

    fn compare(&mut self, mut left: &[Entry], mut right: &[Entry]) {
        loop {
            let order = match (left.first(), right.first()) {
                (None, None) => return,
                (Some(_), None) => std::cmp::Ordering::Less,
                (None, Some(_)) => std::cmp::Ordering::Greater,
                (Some(one), Some(other)) => {
                    let order = compare(&one.label, &other.label);
                    if self.debug {
                        let word =
                            ["left is less", "same", "right is less"][(order as i8 + 1) as usize];
                        let (one, other) = (&one.label, &other.label);
                        self.out.line(format_args!("Comparing {one} to {other}\n{word}"));
                    }
                    order
                }
            };
            if order.is_lt() {
                self.only("left", &left[0]);
            } else if order.is_gt() {
                self.only("right", &right[0]);
            } else {
                self.both(&left[0], &right[0]);
            }
            left = &left[usize::from(order.is_le())..];
            right = &right[usize::from(order.is_ge())..];
        }
    }

    fn only(&mut self, side: &str, entry: &Entry) {
        let Entry { label, bytes, below } = entry;
        if self.bytes < *bytes || self.znodes < *below {
            self.out.line(format_args!(
                "Node {label} found only in {side} tree. Descendant size: {bytes}. Descendant \
                 count: {below}"
            ));
        } else if self.chatty {
            self.out.line(format_args!("Filtered {side} node {label} of size {bytes}"));
        }
    }

    fn both(&mut self, left: &Entry, right: &Entry) {
        let (label, bytes, below) =
            (&left.label, right.bytes - left.bytes, right.below - left.below);
        if self.bytes < bytes.abs() || self.znodes < below.abs() {
            self.out.line(format_args!(
                "Node {label} found in both trees. Delta: {bytes} bytes, {below} descendants"
            ));
        } else if self.chatty {
            self.out.line(format_args!(
                "Filtered node {label} of left size {}, right size {}",
                left.bytes, right.bytes
            ));
        }
    }
}
