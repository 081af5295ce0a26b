use serde_json::json;

use super::*;
use crate::api::{Mode, Phase, QuorumSasl, RestorePoint, TlsMode};
use crate::json::merged;
use crate::model::{Bootstrap, Difference, Pod, Shape, Template};
use crate::render::tests::{cluster, shape};
use crate::render::{self, SERVER_CONTAINER};

fn named(name: &str, object: Value) -> Value {
    merged(object, json!({"metadata": {"name": name, "creationTimestamp": "1970-01-01T00:00:05Z"}}))
}

fn pod_with(status: Value) -> Pod {
    let spec = json!({"containers": [{"name": "proxy"}, {"name": SERVER_CONTAINER}]});
    pod(&cluster(json!({})), &named("zk-0", json!({"spec": spec, "status": status}))).unwrap()
}

#[test]
fn a_rendered_shape_is_read_back() {
    let mut cluster = cluster(json!({"layout": {"reconfig": true}}));
    cluster.adopted_revision = Some("adopted".into());
    let point = RestorePoint { timeline: 2, zxid: "0x1".into(), ..RestorePoint::default() };
    for bits in 0..128 {
        let (tls, sasl) = (TlsMode::STEPS[bits % 4].0, QuorumSasl::STEPS[bits / 4 % 4].0);
        let template = Template { revision: "r".into(), tls, sasl, reconfig: bits & 16 != 0 };
        let restore = (bits & 32 != 0).then(|| point.clone());
        let bootstrap = Bootstrap { restore, replaces: (bits & 64 != 0).then(|| "id".into()) };
        let shape = Shape { pods: 5, members: 4, template, bootstrap };
        let mut object = render::stateful_set(&cluster, &shape);
        let set = stateful_set(&cluster, &object);
        assert_eq!((&set.shape, set.is_managed, set.difference), (&shape, true, Difference::None));
        let pod = pod(&cluster, &named("zk-4", object["spec"]["template"].take())).unwrap();
        assert_eq!(
            (pod.ordinal, pod.template, pod.bootstrap),
            (4, shape.template, shape.bootstrap)
        );
    }
}

#[test]
fn a_sidecar_is_blamed_only_while_the_server_is_ready() {
    let cause = |is_server_ready: bool| {
        let containers = json!([
            {"name": "proxy", "ready": false, "state": {"running": {}}},
            {"name": SERVER_CONTAINER, "ready": is_server_ready, "state": {"running": {}}},
        ]);
        pod_with(json!({"containerStatuses": containers})).unready_cause
    };
    assert_eq!(cause(true).unwrap(), "its container proxy is not ready (Running)");
    assert_eq!(cause(false), None);
}

#[test]
fn differences_from_the_spec_are_classified() {
    let original = cluster(json!({}));
    let set = render::stateful_set(&original, &shape(&original));
    let difference = |spec| stateful_set(&cluster(spec), &set).difference;
    assert_eq!(difference(json!({"storage": {"data": {"size": "20480Mi"}}})), Difference::None);
    for (field, value) in
        [("size", "21Gi"), ("storageClass", "fast"), ("accessMode", "ReadWriteOncePod")]
    {
        assert_eq!(difference(json!({"storage": {"log": {field: value}}})), Difference::Immutable);
    }
    for field in ["selector", "headlessService", "dataClaim", "logClaim", "dataDir", "dataLogDir"] {
        let value = if field == "selector" { json!({"app": "other"}) } else { json!("other") };
        let found = difference(json!({"layout": {field: value}}));
        assert!(matches!(&found, Difference::Layout(text) if text.contains(field)), "{found:?}");
    }
}

#[test]
fn an_apache_set_takes_its_shape_from_replicas_and_the_layout() {
    let cluster = cluster(json!({"replicas": 5, "layout": {"reconfig": true}}));
    let mut object = render::stateful_set(&cluster, &shape(&cluster));
    object["metadata"] = json!({"generation": 2});
    object["status"] = json!({"observedGeneration": 1});
    object["spec"]["template"] = json!({"spec": {"containers": [
        {"name": "proxy", "command": ["proxy", "--tls=only"]},
        {"name": "zookeeper"},
    ]}});
    let set = stateful_set(&cluster, &object);
    let template = Template { reconfig: true, ..Template::default() };
    assert_eq!(set.shape, Shape { pods: 5, members: 5, template, ..Shape::default() });
    assert_eq!((set.is_managed, set.is_observed, set.difference), (false, false, Difference::None));

    let ordered = merged(object.clone(), json!({"spec": {"podManagementPolicy": "OrderedReady"}}));
    assert_eq!(stateful_set(&cluster, &ordered).difference, Difference::Immutable);
    object["spec"]["volumeClaimTemplates"][0]["metadata"]["labels"] = json!({"uid": "u"});
    assert_eq!(stateful_set(&cluster, &object).difference, Difference::Immutable);
}

#[test]
fn a_stopped_pod_says_why() {
    let running = json!([{"name": SERVER_CONTAINER, "state": {"running": {}}}]);
    let crashing = |name: &str| {
        let last = json!({"reason": "Error", "exitCode": 1, "message": "No\nspace.\n"});
        let state = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        json!([{"name": name, "state": state, "lastState": {"terminated": last}}])
    };
    let crash = "CrashLoopBackOff after Error with exit code 1: No space";
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": "No node."});
    assert_eq!(pod_with(json!({"containerStatuses": running})).stopped, None);
    for (status, expected) in [
        (json!({}), "Pending"),
        (json!({"conditions": [unscheduled]}), "Unschedulable: No node"),
        (json!({"phase": "Failed", "reason": "Evicted", "containerStatuses": running}), "Evicted"),
        (json!({"containerStatuses": crashing(SERVER_CONTAINER)}), crash),
        (
            json!({"initContainerStatuses": crashing("restore")}),
            &format!("init container restore: {crash}"),
        ),
    ] {
        assert_eq!(pod_with(status).stopped.as_deref(), Some(expected));
    }
    let long = pod_with(json!({"phase": "Failed", "message": "é".repeat(5000) + "!"}));
    assert_eq!(long.stopped, Some(format!("Failed: …{}!", "é".repeat(MESSAGE_LIMIT - 1))));
}

#[test]
fn a_pod_on_a_silent_node_is_neither_ready_nor_unready() {
    let times = |ready: &str, containers: &str| {
        let pod = pod_with(json!({"conditions": [
            {"type": "Ready", "status": ready, "lastTransitionTime": "1970-01-01T00:00:09Z"},
            {"type": "ContainersReady", "status": containers},
        ]}));
        (pod.ready_since, pod.unready_since)
    };
    assert_eq!(times("True", "True"), (Some(9), None));
    assert_eq!(times("False", "False"), (None, Some(5)));
    assert_eq!(times("False", "True"), (None, None));
}

#[test]
fn claims_and_pods_are_matched_by_their_exact_names() {
    let cluster = cluster(json!({}));
    for name in ["zk", "zk-01", "zk-+1", "zk-1-0", "zk-verify-1", "zk2-0"] {
        assert!(pod(&cluster, &named(name, json!({}))).is_none(), "{name}");
        assert!(claim(&cluster, &named(&format!("datadir-{name}"), json!({}))).is_none(), "{name}");
    }
    let resizing = json!({"type": "Resizing", "status": "True"});
    let object = json!({
        "spec": {"resources": {"requests": {"storage": "2Ki"}}},
        "status": {"phase": "Bound", "capacity": {"storage": "1k"}, "conditions": [resizing]},
    });
    let log = claim(&cluster, &named("logdir-zk-7", object)).unwrap();
    assert_eq!((log.ordinal, log.volume, log.requested, log.capacity), (7, 1, 2048, Some(1000)));
    assert_eq!(log.resize_message.as_deref(), Some("Resizing"));
}

#[test]
fn the_members_file_is_read_back_and_other_content_is_refused() {
    let written = Record { members: 3, ensemble_id: Some("ab".into()), ..Record::default() };
    assert_eq!(record(&render::members_file(&cluster(json!({})), &written)), Ok(written));
    let newer = r#"{"format": 2, "members": 3, "reconfig": true}"#;
    for content in [None, Some("{"), Some("[]"), Some(r#"{"format": 1}"#), Some(newer)] {
        let object = named("zk-members", json!({"data": {MEMBERS_KEY: content}}));
        assert!(record(&object).unwrap_err().contains("zk-members"));
    }
}

#[test]
fn a_task_without_a_status_is_pending() {
    let new = task(&named("t", json!({"spec": {"cluster": "zk", "restart": {}}}))).unwrap();
    assert_eq!((new.created, new.status.phase), (5, Phase::Pending));
    assert!(task(&json!({"spec": {}})).unwrap_err().contains("cluster"));
}

#[test]
fn an_invalid_size_is_named() {
    let error = goal(&cluster(json!({"storage": {"log": {"size": "20GB"}}}))).unwrap_err();
    assert!(error.contains("spec.storage.log.size"));
}
