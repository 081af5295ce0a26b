//! Quotas: limits and usage as the server stores them below `/zookeeper/quota`.

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, ErrorCode};
use oxkeeper_live_tree::path::parent;
use oxkeeper_live_tree::quota::{Track, first_below};

use super::Run;
use crate::answer::Answer;
use crate::fail::{Done, Fail, unless};
use crate::format::check_path;
use crate::servers::Servers;
use crate::{Dialect, Settings};

const QUOTA: &str = "/zookeeper/quota";

impl Run<'_> {
    pub async fn list_quota(&self) -> Done {
        let path = self.p.path();
        check_path(path)?;
        let (limits, used) = nodes(path);
        self.show(Answer::QuotaNode(limits.clone()))?;
        let Some(limits) = unless(ErrorCode::NoNode, self.text_of(&limits).await)? else {
            return self.show(Answer::NoQuota(path));
        };
        let used = unless(ErrorCode::NoNode, self.text_of(&used).await)?;
        self.show(Answer::Quota { path, limits, used })
    }

    async fn text_of(&self, path: &str) -> Result<String, Fail> {
        let (data, _) = self.data_of(path, false).await?;
        Ok(String::from_utf8_lossy(&data.unwrap_or_default()).into_owned())
    }

    pub async fn set_quota(&self, settings: &Settings) -> Done {
        let path = self.p.path();
        if path.starts_with(QUOTA) {
            return Err(Fail::Soft("cannot set a quota under the path: /zookeeper/quota".into())
                .reworded(
                    "cannot set a quota below /zookeeper/quota, where the servers store the quotas",
                    "Give the path of the subtree to limit, such as /app.",
                ));
        }
        let mut wanted = Track::NONE;
        for (option, name, field) in [
            ("n", "num quota", 0),
            ("b", "bytes quota", 1),
            ("N", "count hard limit", 3),
            ("B", "byte hard limit", 2),
        ] {
            let Some(value) = self.p.value(option) else { continue };
            let invalid = |original: String| {
                Fail::Soft(original).reworded(
                    format!("invalid limit '{value}'"),
                    format!("-{option} takes a whole number greater than zero."),
                )
            };
            wanted.0[field] = match value.parse::<i64>() {
                Ok(number @ 1..) => number,
                Ok(_) => {
                    return Err(invalid(format!("the {name} must be greater than zero")));
                }
                Err(_) => {
                    let text = "NumberFormatException happens when parsing the option value";
                    return Err(invalid(text.to_owned()));
                }
            };
        }
        self.create_quota(path, wanted).await?;
        if self.dialect == Dialect::Plain
            && let Some(notice) = Servers::ask(settings).await?.quota_notice()
        {
            self.show.note(notice);
        }
        Ok(())
    }

    async fn create_quota(&self, path: &str, wanted: Track) -> Done {
        if self.stat_of(path, false).await?.is_none() {
            return Err(Fail::advice(
                format!("{path} does not exist."),
                "Create it before you set a quota.",
            ));
        }
        self.check_child_quota(path).await?;
        self.check_parent_quota(path).await?;
        let mut at = QUOTA.to_owned();
        self.create_missing("/zookeeper", None).await?;
        self.create_missing(QUOTA, None).await?;
        for name in path.split('/').filter(|name| !name.is_empty()) {
            at = format!("{at}/{name}");
            self.create_missing(&at, None).await?;
        }
        let (limits, stats) = nodes(path);
        let mut now = wanted;
        if self.create_missing(&limits, Some(&now.text())).await? {
            self.create_missing(&stats, Some("count=0,bytes=0")).await?;
        } else {
            let set = now.0;
            now = Track::parse(&self.text_of(&limits).await?);
            for (field, value) in set.iter().enumerate().filter(|(_, value)| **value > 0) {
                now.0[field] = *value;
            }
            self.write_data(&limits, now.text().as_bytes(), ANY_VERSION).await?;
        }
        let used = Track::parse(&self.text_of(&stats).await?);
        for (field, name, used) in [(0, "count", used.0[0]), (1, "bytes", used.0[1])] {
            if [now.0[field], now.0[3 - field]].iter().any(|limit| (0..used).contains(limit)) {
                let unit = if field == 0 { "znodes" } else { name };
                self.show(Answer::Remark(match self.dialect {
                    Dialect::Plain => {
                        format!(
                            "The quota is set, but {path} already exceeds it with {used} {unit}"
                        )
                    }
                    Dialect::ZkCli => format!(
                        "[Warning]: the {name} quota you create is less than the existing \
                         {name}:{used}"
                    ),
                }))?;
            }
        }
        Ok(())
    }

    /// Creates a znode if it is not there. Was it created?
    async fn create_missing(&self, path: &str, data: Option<&str>) -> Result<bool, Fail> {
        let data = data.map(str::as_bytes);
        let reply = self.client.create(path, data, &Acl::open_unsafe(), CreateMode::Persistent);
        match self.wait(path, reply).await {
            Ok(_) => Ok(true),
            Err(fail) if fail.is(ErrorCode::NodeExists) => Ok(false),
            // The server's own znodes cannot be made.
            Err(Fail::Refused(..)) if QUOTA.starts_with(path) => Ok(false),
            Err(fail) => Err(fail),
        }
    }

    async fn check_child_quota(&self, path: &str) -> Done {
        let Some(owner) = first_below(&self.link(), path).await? else { return Ok(()) };
        Err(Fail::advice(format!("{path} has a child {owner} which has a quota"), nested(&owner)))
    }

    async fn check_parent_quota(&self, path: &str) -> Done {
        let mut above = parent(path);
        while above != "/" {
            if self.stat_of(&nodes(above).0, false).await?.is_some() {
                return Err(Fail::advice(
                    format!("{path} has a parent {above} which has a quota"),
                    nested(above),
                ));
            }
            above = parent(above);
        }
        Ok(())
    }

    pub async fn delete_quota(&self) -> Done {
        let path = self.p.path();
        check_path(path)?;
        let (limits, stats) = nodes(path);
        let Some(text) = unless(ErrorCode::NoNode, self.text_of(&limits).await)? else {
            return self.show(Answer::Remark(format!("Quota does not exist for {path}")));
        };
        let mut track = Track::parse(&text);
        let mut is_whole = true;
        for (option, field) in [("n", 0), ("b", 1), ("B", 2), ("N", 3)] {
            if self.p.has(option) {
                track.0[field] = -1;
                is_whole = false;
            }
        }
        if !is_whole {
            return self.write_data(&limits, track.text().as_bytes(), ANY_VERSION).await.map(drop);
        }
        self.remove(&limits, ANY_VERSION).await?;
        unless(ErrorCode::NoNode, self.remove(&stats, ANY_VERSION).await)?;
        // Empty znodes above go too.
        let node = node(path);
        let mut at = node.as_str();
        while at != QUOTA
            && self.children_of(at, false).await.is_ok_and(|(below, _)| below.is_empty())
        {
            self.remove(at, ANY_VERSION).await?;
            at = parent(at);
        }
        Ok(())
    }
}

/// The hint for a quota that would overlap with the quota of `other`.
fn nested(other: &str) -> String {
    let command = crate::line::suggestion("delquota", other);
    format!("Quotas cannot be nested. `{command}` removes the other one.")
}

fn node(path: &str) -> String {
    if path == "/" { QUOTA.to_owned() } else { format!("{QUOTA}{path}") }
}

/// Where limits and usage of a subtree are.
fn nodes(path: &str) -> (String, String) {
    let node = node(path);
    (format!("{node}/zookeeper_limits"), format!("{node}/zookeeper_stats"))
}
