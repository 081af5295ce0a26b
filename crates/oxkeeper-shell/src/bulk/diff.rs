//! `diff`: in what two subtrees differ.

use std::collections::BTreeMap;

use oxkeeper_client::{Acl, Client, Error};
use oxkeeper_data_files::compare::{Fingerprinter, differences};
use oxkeeper_live_tree::acl::sorted;
use oxkeeper_live_tree::bulk::known;
use oxkeeper_live_tree::path::{chroot, graft, split_connect_string, strip};
use serde_json::{Value, json};

use super::short;
use crate::Settings;
use crate::fail::{Done, Fail};
use crate::format::{acl_entry, data_value};
use crate::run::Run;
use crate::session::{client_settings, connected};

/// What is compared of a znode.
struct Content {
    data: Option<Vec<u8>>,
    /// Sorted; none if ACLs do not count.
    acl: Vec<Acl>,
}

impl Content {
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
    let (left, right) = (run.p.path(), run.p.args[1].as_str());
    let (servers, top) = split_connect_string(right);
    let other = match servers {
        "" | "." | ".." => None,
        servers => Some(connect(run, servers, settings).await?),
    };
    let (there, path) = match &other {
        // As in a connect string, the path may be missing or end with a slash.
        Some((client, chroot)) => (run.on(client.clone(), chroot), graft(top, "/")),
        None => (run.on(run.client.clone(), run.chroot), right.to_owned()),
    };
    let mut refused = Vec::new();
    let left = read(run, left, &mut refused).await;
    let right = read(&there, &path, &mut refused).await;
    if let Some((other, _)) = &other {
        other.close().await;
    }
    let differs = compare(run, &left?, &right?)?;
    run.unless_refused(refused)?;
    if differs { Err(Fail::Code(1)) } else { Ok(()) }
}

/// Opens a session with other servers. Also returns its chroot, which a context may have.
async fn connect(
    run: &Run<'_>,
    servers: &str,
    settings: &Settings,
) -> Result<(Client, String), Fail> {
    let mut settings = settings.clone();
    settings.turn_to(servers)?;
    let client = Client::open(client_settings(&settings)?, |_| ());
    connected(&client, &settings, run.show.as_ref()).await.map_err(|fail| match fail {
        Fail::Advice(what, _) => Fail::advice(
            what,
            format!(
                "diff takes '{servers}' for servers or a context. A path on the same servers must \
                 start with / or ./"
            ),
        ),
        fail => fail,
    })?;
    Ok((client, chroot(&settings.server).to_owned()))
}

/// The znodes by their path below the top, which itself is `/`.
async fn read(
    run: &Run<'_>,
    top: &str,
    refused: &mut Vec<(String, Error)>,
) -> Result<BTreeMap<String, Content>, Fail> {
    let with_acl = run.p.has("a");
    let (paths, mut unknown) = run.own_paths(top).await?;
    let mut found = BTreeMap::new();
    let ask = |path: &String| {
        let data = run.client.get_data(path, false);
        let acl = with_acl.then(|| run.client.get_acl(path));
        async move {
            let (data, _) = data.await?;
            let acl = match acl {
                Some(acl) => sorted(acl.await?.0),
                None => Vec::new(),
            };
            Ok(Content { data, acl })
        }
    };
    let take = |path: String, answer| -> Done {
        if let Some(content) = known(&path, answer, &mut unknown)? {
            found.insert(strip(top, &path).to_owned(), content);
        }
        Ok(())
    };
    run.bulk().each(Some("Reading"), paths, ask, take).await?;
    refused.extend(unknown);
    Ok(found)
}

fn compare(
    run: &Run<'_>,
    left: &BTreeMap<String, Content>,
    right: &BTreeMap<String, Content>,
) -> Result<bool, Fail> {
    let fingerprinter = Fingerprinter::default();
    let [left_prints, right_prints] = [left, right].map(|tree| {
        let prints = tree.iter().map(|(path, Content { data, acl })| {
            (path.as_str(), fingerprinter.znode(data.as_deref(), fingerprinter.acl(acl), &[]))
        });
        prints.collect::<Vec<_>>()
    });
    let found = differences(&left_prints, &right_prints);
    run.show.end_progress();
    for &(path, _) in &found {
        let (left, right) = (left.get(path), right.get(path));
        let text = match (left, right) {
            (Some(left), Some(right)) => format!("~ {path}  {} -> {}", left.text(), right.text()),
            (left, right) => {
                let sign = if left.is_some() { '-' } else { '+' };
                let only = left.or(right).map(Content::text).unwrap_or_default();
                format!("{sign} {path}  {only}")
            }
        };
        let (left, right) = (left.map(Content::value), right.map(Content::value));
        run.row(json!({"path": path, "left": left, "right": right}), text)?;
    }
    Ok(!found.is_empty())
}
