//! Tests of selectors, user metadata, the DNS domain, dashboards and the detection of edits.

use super::*;

#[test]
fn selectors_exclude_an_application_but_never_a_member() {
    let (wide, narrow) = (json!({"app": "zk"}), json!({"app": "zk", NAME_LABEL: "oxkeeper"}));
    let relabeled = json!({"podTemplate": {"metadata": {"labels": {NAME_LABEL: "own"}}}});
    let pravega = json!({"podLabels": {"kind": "ZookeeperMember"}});
    for (spec, has_unlabeled_member, expected) in [
        (json!({}), false, &narrow),
        (json!({}), true, &wide),
        (relabeled, false, &wide),
        (pravega, false, &json!({"app": "zk", "kind": "ZookeeperMember"})),
    ] {
        let cluster = Cluster { has_unlabeled_member, ..cluster(spec) };
        for (kind, path) in [
            ("Service", "/spec/selector"),
            ("PodDisruptionBudget", "/spec/selector/matchLabels"),
            ("NetworkPolicy", "/spec/podSelector/matchLabels"),
        ] {
            assert_eq!(object(&cluster, kind).pointer(path), Some(expected));
        }
        assert_eq!(
            stateful_set(&cluster, &shape(&cluster))["spec"]["selector"]["matchLabels"],
            wide
        );
    }
}

#[test]
fn user_metadata_reaches_every_object_and_leaves_it_again() {
    let cluster = cluster(json!({
        "commonLabels": {"team": "a", "app": "other", MANAGED_BY_LABEL: "other"},
        "commonAnnotations": {"note": "b"},
        "console": {"enabled": true},
        "backup": {"url": "s3://b"},
    }));
    let shape = shape(&cluster);
    let mut all = [supporting(&cluster, &shape, ""), claim_templates(&cluster)].concat();
    all.extend(crate::render::console(&cluster, &shape));
    all.extend([stateful_set(&cluster, &shape), password_secret(&cluster, "")]);
    all.push(members_file(&cluster, &Record::default()));
    for mut object in all {
        assert_eq!(object["metadata"]["labels"]["team"], "a");
        assert_eq!(object["metadata"]["annotations"]["note"], "b");
        assert!(!object["metadata"].to_string().contains("other"));
        assert_eq!(UserMetadata::common(&cluster).patch(&object), None);
        object["metadata"]["annotations"]["foreign"] = json!("c");
        let cleared = UserMetadata::default().applied_to(object);
        assert_eq!(cleared["metadata"]["annotations"], json!({"foreign": "c"}));
        assert_eq!(cleared["metadata"]["labels"].get("team"), None);
    }
}

#[test]
fn an_invalid_key_is_named() {
    for key in ["", "a b", "a/b/c", "/a", "A.b/c", "a-", "é"] {
        let cluster = cluster(json!({"storage": {"log": {"labels": {key: "a"}}}}));
        assert!(read::goal(&cluster).unwrap_err().contains("storage.log.labels"), "{key}");
    }
    assert!(read::goal(&cluster(json!({"commonLabels": {"velero.io/Ex_1": ""}}))).is_ok());
}

#[test]
fn a_platform_that_assigns_ids_gets_only_those_that_differ_from_the_default() {
    let cluster = Cluster { has_assigned_ids: true, ..cluster(json!({"layout": {"fsGroup": 7}})) };
    let context = pod(&cluster, &shape(&cluster)).to_string();
    assert!(context.contains(r#""fsGroup":7"#) && context.contains(r#""runAsNonRoot":true"#));
    assert!(!context.contains("runAsUser") && !context.contains("runAsGroup"), "{context}");
}

#[test]
fn the_detected_domain_is_certified_and_restarts_nothing() {
    let before = cluster(json!({"tls": {"mode": "only", "issuerRef": {"name": "ca"}}}));
    let after = Cluster { detected_domain: "corp.example".into(), ..before.clone() };
    let [old, new] =
        [&before, &after].map(|it| object(it, "Certificate")["spec"]["dnsNames"].take());
    assert_eq!(new[0], "*.zk-hs.default.svc.corp.example");
    assert!(items(&old).iter().all(|name| items(&new).contains(name)));
    assert!(!pod(&after, &shape(&after)).to_string().contains("cluster.local"));
    assert_eq!(shape(&before), shape(&after));
    assert_eq!(read::intended_template(&after, &pod(&before, &shape(&before))), None);
}

#[test]
fn the_dashboard_has_the_identity_that_the_chart_gives_it() {
    let cluster = cluster(json!({"dashboard": {"enabled": true}}));
    let map = supporting(&cluster, &shape(&cluster), "").pop().unwrap();
    let dashboard: Value = serde_json::from_str(text(&map["data"]["zk.json"])).unwrap();
    assert_eq!(map["metadata"]["annotations"]["k8s-sidecar-target-directory"], "default");
    assert_eq!(dashboard["title"], "Oxkeeper default/zk");
    assert_eq!(dashboard["uid"], "oxkeeper-86fd0899db96efad");
}

#[test]
fn webhooks_and_autoscalers_make_no_manual_edit() {
    let cluster = cluster(json!({}));
    for (manager, written, is_edit) in [
        ("kube-controller-manager", json!({".": {}, "f:image": {}, "f:resources": {}}), false),
        ("vpa-updater", json!({"f:resources": {}}), false),
        ("kubectl-patch", json!({"f:resources": {}}), true),
        ("any-editor", json!({"f:image": {}}), true),
    ] {
        // The ensemble has been scaled since the pod was made.
        let mut pod = pod(&cluster, &Shape { members: 5, ..shape(&cluster) });
        let key = format!(r#"k:{{"name":"{SERVER_CONTAINER}"}}"#);
        let fields = json!({"f:spec": {"f:containers": {key: written}}});
        pod["metadata"]["managedFields"] =
            json!([{"manager": manager, "operation": "Update", "fieldsV1": fields}]);
        let intended = read::intended_template(&cluster, &pod).unwrap();
        assert!(!read::is_edited_in_place(&pod, &intended));
        pod["spec"]["containers"][0]["image"] = json!("other");
        pod["spec"]["containers"][0]["resources"] = json!({});
        assert_eq!(read::is_edited_in_place(&pod, &intended), is_edit, "{manager}");
    }
}
