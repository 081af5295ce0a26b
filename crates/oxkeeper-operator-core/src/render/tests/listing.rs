//! Tests of the command and the pod that list a backup.

use super::*;

#[test]
fn the_listing_reaches_the_store_with_the_servers_own_settings() {
    let cluster = cluster(json!({"server": {
        "config": {"oxkeeper.backup.region": "north", "oxkeeper.backup.instanceCredentials": "true"},
        "properties": {"oxkeeper.backup.credentialsFile": "/vault/s3", "other": "1"},
    }}));
    let flags = ["--region=north", "--credentials-file=/vault/s3", "--instance-credentials"];
    assert_eq!(listing_command(&cluster)[4..], flags);
}

#[test]
fn the_listing_pod_has_a_members_access_but_neither_its_claims_nor_its_clients() {
    let cluster = cluster(json!({
        "backup": {"url": "/shared/zk", "credentialsSecret": "keys", "restore": {"timeline": 1}},
        "extraVolumes": [{"name": "shared", "hostPath": {"path": "/shared"}}],
        "extraVolumeMounts": [{"name": "shared", "mountPath": "/shared"}],
        "podAnnotations": {"role": "backups"},
    }));
    let shape = shape(&cluster);
    let member = &stateful_set(&cluster, &shape)["spec"]["template"]["spec"]["containers"][0];
    let (pod, policy) = listing_pod(&cluster, &shape.template, "node");
    let (spec, container) = (&pod["spec"], &pod["spec"]["containers"][0]);
    for field in ["image", "env", "envFrom", "volumeMounts", "securityContext"] {
        assert_eq!(container[field], member[field]);
    }
    let volume = |name: &str| crate::json::find(&spec["volumes"], "name", name);
    assert!(items(&container["volumeMounts"]).iter().all(|it| volume(text(&it["name"])).is_some()));
    assert!(volume("datadir").unwrap()["emptyDir"].is_object());
    assert!(spec["initContainers"].is_null() && container["startupProbe"].is_null());
    assert_eq!(pod["metadata"]["annotations"]["role"], "backups");
    assert!(!has_labels(&pod, &Names::of(&cluster).selector));
    let selector = policy.unwrap()["spec"]["podSelector"]["matchLabels"].take();
    assert!(has_labels(&pod, &serde_json::from_value(selector).unwrap()));
}
