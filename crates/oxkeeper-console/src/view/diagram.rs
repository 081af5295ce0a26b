//! Lays out the members of an ensemble and the links between them, in a box of 400 by 180.

use std::f64::consts::{FRAC_PI_2, PI, TAU};

use super::{Text, Tone};

const CENTER: (f64, f64) = (200.0, 90.0);
/// The horizontal radius of the ellipse on which the members lie.
const RADIUS: f64 = 92.0;
/// The vertical distance between the highest and the lowest member.
const HEIGHT: f64 = 124.0;
/// The distance between the center of a member and its label.
const LABEL_OFFSET: f64 = 30.0;

/// One member.
#[derive(Debug)]
pub struct Node {
    /// The text inside its circle.
    pub id: Text,
    pub role: Text,
    pub tone: Tone,
    pub is_leader: bool,
}

/// The state of the link between two members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// One replicates from the other.
    Replicating,
    /// As `Replicating`, but the member that follows has a finding about that.
    Troubled,
    Connected,
    Broken,
    Unknown,
    /// The two have no connection, and need none.
    Unneeded,
}

#[derive(Debug)]
pub struct PlacedNode {
    pub node: Node,
    pub x: i32,
    pub y: i32,
    pub label_x: i32,
    /// The `text-anchor` of the label.
    pub anchor: &'static str,
}

#[derive(Debug)]
pub struct Edge {
    /// The SVG path.
    pub path: String,
    pub class: &'static str,
}

#[derive(Debug)]
pub struct Diagram {
    pub nodes: Vec<PlacedNode>,
    pub edges: Vec<Edge>,
    /// The same information as the links, in words.
    pub caption: Text,
}

impl Diagram {
    /// `reach` gives the state of the link between the nodes with two indices.
    pub fn new(
        nodes: Vec<Node>,
        reach: impl Fn(usize, usize) -> Reach,
        caption: String,
    ) -> Diagram {
        let points = positions(nodes.len());
        let mut edges = Vec::new();
        for (one, from) in points.iter().enumerate() {
            for (two, to) in points.iter().enumerate().skip(one + 1) {
                let class = match reach(one, two) {
                    Reach::Replicating => "replicating",
                    Reach::Troubled => "troubled",
                    Reach::Connected => "connected",
                    Reach::Broken => "broken",
                    Reach::Unknown => "unknown",
                    Reach::Unneeded => continue,
                };
                let path = format!("M{:.0} {:.0}L{:.0} {:.0}", from.0, from.1, to.0, to.1);
                edges.push(Edge { path, class });
            }
        }
        let place = |(node, (x, y)): (Node, (f64, f64))| {
            let (offset, anchor) =
                if x < CENTER.0 - 1.0 { (-LABEL_OFFSET, "end") } else { (LABEL_OFFSET, "start") };
            let [x, y, label_x] = [x, y, x + offset].map(|value| value.round() as i32);
            PlacedNode { node, x, y, label_x, anchor }
        };
        let nodes = nodes.into_iter().zip(points).map(place).collect();
        Diagram { nodes, edges, caption: caption.into() }
    }
}

/// Places `count` points on an ellipse that fills the height of the box.
fn positions(count: usize) -> Vec<(f64, f64)> {
    if count == 1 {
        return vec![CENTER];
    }
    let first = if count == 2 { PI } else { -FRAC_PI_2 };
    let angles = (0..count).map(|index| first + TAU * index as f64 / count as f64);
    let lowest = angles.clone().map(f64::sin).fold(0.0, f64::max);
    let y = |angle: f64| match count {
        2 => CENTER.1,
        _ => CENTER.1 + HEIGHT * ((angle.sin() + 1.0) / (lowest + 1.0) - 0.5),
    };
    angles.map(|angle| (CENTER.0 + RADIUS * angle.cos(), y(angle))).collect()
}
