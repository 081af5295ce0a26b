//! The JSON form of results, watch events and errors. Scripts depend on the keys.

use oxkeeper_cli_common::Failure;
use oxkeeper_cli_common::time::iso;
use oxkeeper_client::{Error, EventKind, Stat};
use oxkeeper_common::escape;
use oxkeeper_live_tree::quota::Track;
use serde_json::{Value, json};

use super::present::redacted;
use crate::answer::Answer;
use crate::command::Parsed;
use crate::fail::Fail;
use crate::format;

/// Formats a value as one line, without a line feed and without raw control characters.
pub fn line(value: &Value) -> String {
    escape::json(&value.to_string()).into_owned()
}

/// Describes a failure. `cause` adds ZooKeeper's error code and the paths, where it has them.
pub fn failure(failure: &Failure, cause: Option<&Fail>) -> Value {
    let mut value = json!({"error": failure.what, "hint": failure.hint, "exit_code": failure.code});
    let mut add = |code: i32, path: &str| {
        value["code"] = code.into();
        value["path"] = Some(path).filter(|path| !path.is_empty()).into();
    };
    match cause {
        Some(Fail::Refused(error, path)) => add(error.code(), path),
        Some(Fail::NoParent(path)) => add(oxkeeper_client::ErrorCode::NoNode.code(), path),
        Some(Fail::Partly { paths, .. }) => {
            let entry = |(path, error): &(String, Error)| json!({"path": path, "code": error.code(), "error": error.to_string()});
            value["failed"] = paths.iter().map(entry).collect();
        }
        _ => {}
    }
    value
}

/// Describes a watch event with the same keys as the command `watch`, but without data.
pub fn event(kind: EventKind, path: &str, zxid: i64) -> Value {
    json!({
        "time": iso(oxkeeper_common::now_ms()), "event": format::verb(kind),
        "path": path, "zxid": (zxid >= 0).then(|| hex(zxid)),
    })
}

fn stat_value(stat: &Stat) -> Value {
    json!({
        "czxid": hex(stat.czxid), "ctime": iso(stat.ctime),
        "mzxid": hex(stat.mzxid), "mtime": iso(stat.mtime),
        "pzxid": hex(stat.pzxid), "cversion": stat.cversion, "version": stat.version,
        "aversion": stat.aversion, "ephemeral_owner": hex(stat.ephemeral_owner),
        "data_length": stat.data_length, "children": stat.num_children,
    })
}

fn hex(number: i64) -> String {
    format!("{number:#x}")
}

/// Converts a result to JSON objects, each of which is printed on its own line.
pub fn values(command: &Parsed, answer: Answer<'_>) -> Vec<Value> {
    let with_stat = |mut value: Value, stat: &Stat| {
        if command.has("s") {
            value["stat"] = stat_value(stat);
        }
        vec![value]
    };
    let paths = |paths: Vec<String>| paths.into_iter().map(|path| json!({"path": path})).collect();
    match answer {
        Answer::Data { path, data, stat } => {
            let (name, data) = format::data_value(data.as_deref());
            with_stat(json!({"path": path, name: data}), &stat)
        }
        Answer::Children { path, names, stat } => {
            with_stat(json!({"path": path, "children": names}), &stat)
        }
        Answer::Paths(found) | Answer::Ephemerals(found) => paths(found),
        Answer::Stat { path, stat } => vec![json!({"path": path, "stat": stat_value(&stat)})],
        Answer::Changed { path, stat } => with_stat(json!({"path": path}), &stat),
        Answer::Created { path } => vec![json!({"path": path})],
        Answer::Acl { path, acl, stat } => {
            let entries: Vec<_> = acl.iter().map(format::acl_entry).collect();
            let mut value = json!({"path": path, "acl": entries});
            if oxkeeper_proto::lockdown::has_marker(&acl) {
                value["inherit"] = json!(true);
            }
            with_stat(value, &stat)
        }
        Answer::Identities(ids) => ids
            .iter()
            .map(|id| json!({"scheme": id.scheme.as_str(), "id": id.id.as_str()}))
            .collect(),
        Answer::Members { text, short, stat } | Answer::Reconfigured { text, short, stat } => {
            let (version, connect) = short.unwrap_or_default();
            let servers = text.lines().filter(|line| !line.starts_with("version="));
            let servers: Vec<_> = servers.collect();
            let value = json!({"version": hex(version), "connect": connect, "servers": servers});
            with_stat(value, &stat)
        }
        Answer::Count(count) => vec![json!({"path": command.path(), "below": count})],
        Answer::Quota { path, limits, used } => {
            let [count, bytes, byte_hard, count_hard] = Track::parse(&limits).0;
            let [used_count, used_bytes, ..] = Track::parse(&used.unwrap_or_default()).0;
            let limit = |limit: i64| (limit >= 0).then_some(limit);
            vec![json!({
                "path": path,
                "znodes": {"used": used_count, "warned": limit(count), "refused": limit(count_hard)},
                "bytes": {"used": used_bytes, "warned": limit(bytes), "refused": limit(byte_hard)},
            })]
        }
        Answer::NoQuota(path) => vec![json!({"path": path, "znodes": null, "bytes": null})],
        Answer::History(lines) => lines
            .iter()
            .map(|(number, line)| json!({"number": number, "line": redacted(line)}))
            .collect(),
        Answer::Watches(on) => vec![json!({"printwatches": on})],
        Answer::Remark(text) => vec![json!({"text": text})],
        Answer::Row(value, _) => vec![value],
        Answer::Synced | Answer::QuotaNode(_) | Answer::WatchRemoved { .. } | Answer::Help => {
            Vec::new()
        }
    }
}
