//! `diff`: in what two subtrees differ.

use oxkeeper_client::Acl;
use oxkeeper_live_tree::acl::sorted;
use oxkeeper_live_tree::link::Failed;
use oxkeeper_live_tree::walk::{Options, Pair, Znode};
use serde_json::{Value, json};

use super::other::Place;
use super::short;
use crate::Settings;
use crate::fail::{Done, Fail};
use crate::format::{acl_entry, data_value};
use crate::run::Run;

/// What is compared of a znode.
#[derive(PartialEq)]
struct Content {
    data: Option<Vec<u8>>,
    /// Sorted; none if ACLs do not count.
    acl: Vec<Acl>,
}

impl Content {
    /// Returns `None` if the znode is gone, or has been added to `refused`. Only a top must exist.
    fn of(znode: Option<Znode>, refused: &mut Vec<Failed>) -> Result<Option<Content>, Failed> {
        let Some(znode) = znode.filter(|it| it.level == 0 || !it.is_gone()) else {
            return Ok(None);
        };
        match znode.error {
            None => {
                return Ok(Some(Content {
                    data: znode.data,
                    acl: sorted(znode.acl.unwrap_or_default()),
                }));
            }
            Some(error) if znode.level == 0 => return Err((znode.path, error)),
            Some(error) => refused.push((znode.path, error)),
        }
        Ok(None)
    }

    fn text(&self) -> String {
        let acl: Vec<_> = self.acl.iter().map(acl_entry).collect();
        format!("{} {}", short(self.data.as_deref()), acl.join(",")).trim_end().to_owned()
    }

    fn value(&self) -> Value {
        let (name, data) = data_value(self.data.as_deref());
        let mut value = json!({name: data});
        if !self.acl.is_empty() {
            value["acl"] = self.acl.iter().map(acl_entry).collect();
        }
        value
    }
}

/// Compares two subtrees; the exit code is 1 if they differ.
pub async fn run(run: &Run<'_>, settings: &Settings) -> Done {
    let other = Place::of(run, &run.p.args[1], settings).await?;
    let done = compare(run, &other.run(run), &other.top).await;
    other.close().await;
    done
}

async fn compare(run: &Run<'_>, there: &Run<'_>, other_top: &str) -> Done {
    let options = Options { acl: run.p.has("a"), ..Options::DATA };
    let left = run.walk(run.p.path(), options.clone())?;
    let right = there.walk(other_top, Options { verb: "", ..options })?;
    let mut pair = Pair::new([left, right], [run.p.path(), other_top]);
    let (mut differs, mut refused) = (false, Vec::new());
    while let Some((path, [left, right])) = pair.next().await? {
        let (left, right) = (Content::of(left, &mut refused)?, Content::of(right, &mut refused)?);
        let text = match (&left, &right) {
            (Some(left), Some(right)) if left != right => {
                format!("~ {path}  {} -> {}", left.text(), right.text())
            }
            (Some(left), None) => format!("- {path}  {}", left.text()),
            (None, Some(right)) => format!("+ {path}  {}", right.text()),
            _ => continue,
        };
        // Only JSON has the whole values.
        let [left, right] = [left, right]
            .map(|side| side.as_ref().filter(|_| run.show.is_json()).map(Content::value));
        run.row(json!({"path": path, "left": left, "right": right}), text)?;
        differs = true;
    }
    run.unless_refused(refused)?;
    if differs { Err(Fail::Code(1)) } else { Ok(()) }
}
