//! Tests of the console that the comparison with the chart does not cover.

use super::*;

fn with_console(spec: Value) -> Cluster {
    cluster(merged(json!({"console": {"enabled": true}}), spec))
}

fn console_pod(cluster: &Cluster, shape: &Shape) -> Value {
    let objects = json!(crate::render::console(cluster, shape));
    find(&objects, "kind", "Deployment").unwrap()["spec"]["template"].clone()
}

#[test]
fn a_console_adds_only_a_rule_to_the_objects_of_the_ensemble() {
    let all = |cluster: &Cluster| {
        let shape = shape(cluster);
        json!([stateful_set(cluster, &shape), supporting(cluster, &shape, "operators")])
    };
    let logins = json!({"url": "https://zk", "proxy": {"secret": "s"}, "allowWrites": ["/"]});
    let off = cluster(json!({"console": logins}));
    assert!(crate::render::console(&off, &shape(&off)).is_empty());
    assert_eq!(all(&off), all(&cluster(json!({}))));

    let mut on = all(&with_console(json!({"console": logins})));
    let policy = items(&on[1]).iter().position(|it| it["kind"] == "NetworkPolicy").unwrap();
    let rule = on[1][policy]["spec"]["ingress"].as_array_mut().unwrap().remove(3);
    assert_eq!(rule["from"], json!([{"podSelector": {"matchLabels": {CONSOLE_LABEL: "zk"}}}]));
    assert_eq!(on, all(&off));
}

#[test]
fn the_console_never_matches_the_selector_of_the_members() {
    let selectors = [("app", "zk"), ("app", "zk-console"), (INSTANCE_LABEL, "zk"), ("team", "a")];
    for (key, value) in selectors {
        let labels = json!({key: value});
        let cluster = with_console(json!({"layout": {"selector": labels}, "podLabels": labels}));
        let labels = &console_pod(&cluster, &shape(&cluster))["metadata"]["labels"];
        assert_ne!(labels[key], value);
        assert_eq!(labels[CONSOLE_LABEL], "zk");
    }
}

#[test]
fn the_console_names_the_pods_of_the_shape() {
    let cluster = with_console(json!({"replicas": 1, "layout": {"headlessService": "old"}}));
    let pod = console_pod(&cluster, &Shape { pods: 2, ..shape(&cluster) });
    assert!(has_flag(&pod, "--connect=zk-0.old.default.svc:2181,zk-1.old.default.svc:2181"));
}

#[test]
fn the_console_connects_in_the_tls_mode_of_the_shape() {
    let cluster = with_console(json!({"replicas": 1, "tls": {"mode": "only", "secret": "s"}}));
    for (tls, has_certificate, admin) in [
        (TlsMode::Plain, false, "8080"),
        (TlsMode::Accept, false, "8080"),
        (TlsMode::Both, true, "8080"),
        (TlsMode::Only, true, "https://zk-0.zk-hs.default.svc.cluster.local:8080"),
    ] {
        let shape = Shape { template: Template { tls, ..Template::default() }, ..shape(&cluster) };
        let pod = console_pod(&cluster, &shape);
        let certificate = variable(&pod["spec"]["containers"][0], "OXKEEPER_CERT");
        assert_eq!(certificate.is_some(), has_certificate);
        assert_eq!(find(&pod["spec"]["volumes"], "name", "tls").is_some(), has_certificate);
        assert!(has_flag(&pod, &format!("--admin={admin}")), "{admin}");
    }
}

#[test]
fn the_console_gets_the_generated_password_and_no_patch_of_the_members() {
    let cluster = with_console(json!({"podTemplate": {"spec": {"hostNetwork": true}}}));
    let spec = &console_pod(&cluster, &shape(&cluster))["spec"];
    let password = find(&spec["containers"][0]["env"], "name", "ZK_SUPER_PASSWORD").unwrap();
    assert_eq!(password["valueFrom"]["secretKeyRef"]["name"], "zk-super");
    assert_eq!(spec.get("hostNetwork"), None);
}
