//! Checks that the revision follows the rendered pod.

use super::*;

fn revision(cluster: &Cluster) -> String {
    read::goal(cluster).unwrap().revision
}

/// Returns a cluster in which every feature that has settings for pods is on.
fn with_all_features() -> Cluster {
    cluster(json!({
        "tls": {"mode": "only", "secret": "tls"},
        "sasl": {"jaasSecret": "jaas", "kerberos": {"keytabSecret": "keytab", "configMap": "krb5"}},
        "backup": {
            "url": "s3://b", "credentialsSecret": "store", "caSecret": "ca",
            "age": {"identitySecret": "age"}, "restore": {"timeline": 1},
        },
        "probes": {"readiness": {"initialDelaySeconds": 1, "successThreshold": 1}},
    }))
}

/// Returns the path of each field, with a different value for it.
fn changes(path: &str, value: &Value) -> Vec<(String, Value)> {
    let changed = match value {
        Value::Object(fields) if !fields.is_empty() => {
            return fields
                .iter()
                .flat_map(|(name, field)| changes(&format!("{path}/{name}"), field))
                .collect();
        }
        Value::Object(_) => json!({"key": "other"}),
        Value::Array(_) => json!(["other"]),
        Value::Bool(value) => json!(!value),
        Value::Number(number) => json!(number.as_u64().unwrap() + 1),
        _ if ["/tls/mode", "/sasl/quorum"].contains(&path) => json!("accept"),
        _ => json!("7Gi"),
    };
    vec![(path.to_owned(), changed)]
}

#[test]
fn a_field_changes_the_revision_if_and_only_if_it_changes_the_pod() {
    let mut overridden = with_all_features();
    overridden.spec.image.digest = "sha256:1".into();
    overridden.spec.service_account.name = "own".into();
    for before in [with_all_features(), overridden] {
        let shape = shape(&before);
        let (old_pod, fields) = (pod(&before, &shape), changes("", &json!(before.spec)));
        assert!(fields.len() > 100);
        for (path, value) in fields {
            let mut spec = json!(before.spec);
            *spec.pointer_mut(&path).unwrap() = value;
            let after = cluster(spec);
            let is_new = revision(&after) != shape.template.revision;
            assert_eq!(is_new, pod(&after, &shape) != old_pod, "{path}");
        }
    }
}

#[test]
fn the_revision_ignores_spelled_out_defaults_and_the_order_of_keys() {
    let short = json!({"extraEnv": [{"name": "A", "value": "b"}]});
    let long = json!({"extraEnv": [{"value": "b", "name": "A"}], "server": {"tickTime": 2000}});
    assert_eq!(revision(&cluster(short)), revision(&cluster(long)));
}

/// If this value changes, an upgrade of the operator restarts the pods of existing clusters.
#[test]
fn the_revision_is_stable_across_releases() {
    let spec = json!({
        "replicas": 5,
        "server": {"tickTime": 500},
        "resources": {"limits": {"memory": "2Gi"}},
    });
    assert_eq!(revision(&cluster(spec)), "fe2f22ac9ed2b864");
}
