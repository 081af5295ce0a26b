//! Tests of `spec.podTemplate`.

use super::*;

fn patched(patch: Value) -> Value {
    let mut cluster = cluster(json!({}));
    let shape = shape(&cluster);
    cluster.spec.pod_template = patch;
    pod(&cluster, &shape)
}

fn on_server(mut fields: Value) -> Value {
    fields["name"] = json!(SERVER_CONTAINER);
    json!({"spec": {"containers": [fields]}})
}

#[test]
fn a_patch_merges_adds_replaces_and_deletes() {
    let pod = patched(json!({"spec": {
        "containers": [
            {"name": "proxy", "image": "proxy"},
            {"name": SERVER_CONTAINER, "env": [{"name": "TZ", "value": "UTC"}], "lifecycle": null},
        ],
        "affinity": {"$patch": "replace", "nodeAffinity": {}},
        "securityContext": {"seccompProfile": {"$patch": "delete"}},
        "topologySpreadConstraints": [{"$patch": "replace"}],
    }}));
    let (spec, server) = (&pod["spec"], &pod["spec"]["containers"][0]);
    assert_eq!(spec["containers"][1], json!({"name": "proxy", "image": "proxy"}));
    assert_eq!((variable(server, "TZ"), server.get("lifecycle")), (Some("UTC"), None));
    assert_eq!(server["env"][0]["name"], "ZK_SUPER_PASSWORD");
    assert_eq!(spec["affinity"], json!({"nodeAffinity": {}}));
    assert_eq!(spec["securityContext"].get("seccompProfile"), None);
    assert_eq!(spec["topologySpreadConstraints"], json!([]));
}

#[test]
fn a_patch_of_a_protected_field_changes_nothing() {
    let mount = |mount: Value| on_server(json!({"volumeMounts": [mount]}));
    for patch in [
        json!({"metadata": {"labels": {"app": null}}}),
        json!({
            "metadata": {"annotations": {REVISION_ANNOTATION: "x", BOOTSTRAP_ANNOTATION: "{}"}},
        }),
        json!({"spec": {"volumes": [{"name": "oxkeeper-members", "emptyDir": {}}]}}),
        json!({"spec": {"initContainers": [{"name": "restore", "resources": {}}]}}),
        on_server(json!({"$patch": "delete"})),
        on_server(json!({"command": ["sh"], "args": ["--servers=1"]})),
        on_server(json!({"env": [{"name": "OXKEEPER_MEMBERS_FILE", "value": ""}]})),
        mount(json!({"mountPath": "/var/lib/zookeeper", "$patch": "delete"})),
        mount(json!({"mountPath": "/var/lib/zookeeper", "subPath": "other"})),
        mount(json!({"mountPath": "/var/lib/zookeeper-log/", "name": "tmp"})),
        mount(json!({"mountPath": "/var/lib/zookeeper/data/version-2", "name": "tmp"})),
    ] {
        let (mut found, original) = (patched(patch.clone()), patched(json!({})));
        found["spec"] = compact(found["spec"].take());
        assert_eq!(found, original, "{patch}");
    }
}

#[test]
fn a_malformed_patch_keeps_the_server() {
    for wrong in [json!(null), json!(1), json!("x"), json!([1, null]), json!({"$patch": "replace"})]
    {
        for patch in [
            json!({"metadata": wrong, "spec": wrong}),
            json!({"metadata": {"labels": wrong}, "spec": {"containers": wrong, "volumes": wrong}}),
            on_server(json!({"env": wrong, "volumeMounts": wrong})),
            wrong,
        ] {
            let pod = patched(patch);
            assert!(has_flag(&pod, "--servers=3") && pod["metadata"]["labels"]["app"] == "zk");
        }
    }
}
