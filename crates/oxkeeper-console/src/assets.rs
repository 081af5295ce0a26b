//! The stylesheet, the script and the icon, which are part of the program.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

use crate::request::{Answer, Outcome, Request};

const STYLESHEET: &str = include_str!("../assets/console.css");
const SCRIPT: &str = include_str!("../assets/console.js");
const ICON: &str = include_str!("../assets/icon.svg");

/// Changes with the assets. It is part of their addresses, so that browsers may cache them.
pub static TAG: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    (STYLESHEET, SCRIPT, ICON).hash(&mut hasher);
    format!("{:x}", hasher.finish())
});

pub async fn stylesheet(_: Request) -> Outcome {
    Ok(Answer::Asset("text/css; charset=utf-8", STYLESHEET))
}

pub async fn script(_: Request) -> Outcome {
    Ok(Answer::Asset("text/javascript; charset=utf-8", SCRIPT))
}

pub async fn icon(_: Request) -> Outcome {
    Ok(Answer::Asset("image/svg+xml", ICON))
}
