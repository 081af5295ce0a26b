//! Translates the chart's snapshots and the fixtures of the cluster tests.

use oxkeeper_operator_core::{read, render};
use serde_json::{Value, json};

use super::AdoptArgs;
use super::installation::Installation;
use super::pruning::protection;
use super::runbook::Runbook;
use super::take_over::preparation;
use super::translate::{Adoption, translate};

fn file(path: &str) -> String {
    let path = format!("{}/../../deploy/{path}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).expect("the file exists")
}

fn installed(manifests: &str) -> Installation {
    // Kubernetes reads YAML 1.1, in which a leading zero means octal.
    let manifests = manifests.replace("Mode: 0", "Mode: 0o");
    let mut related: Vec<Value> = serde_saphyr::from_multiple(&manifests).expect("it is YAML");
    let index = related.iter().position(|object| object["kind"] == "StatefulSet");
    let mut set = related.remove(index.expect("there is a StatefulSet"));
    set["metadata"]["namespace"] = "default".into();
    set["status"] = json!({"readyReplicas": set["spec"]["replicas"]});
    Installation { set, related, version: Some([3, 9, 7]), ..Installation::default() }
}

fn chart(name: &str) -> Installation {
    let values = file(&format!("helm/oxkeeper/ci/{name}-values.yaml"));
    let values: Value = serde_saphyr::from_str(&values).expect("it is YAML");
    let release = json!({"chart": {"metadata": {"name": "oxkeeper"}}, "config": values});
    Installation {
        release: Some(release),
        ..installed(&file(&format!("tests/snapshots/{name}.yaml")))
    }
}

fn fixture(name: &str) -> Installation {
    let manifests = file(&format!("operator/tests/adoption/{name}.yaml"));
    installed(&manifests.replace("${namespace}", "default"))
}

fn container(found: &mut Installation) -> &mut Value {
    &mut found.set["spec"]["template"]["spec"]["containers"][0]
}

fn push(list: &mut Value, item: Value) {
    list.as_array_mut().expect("it is a list").push(item);
}

fn bitnami(variables: &[(&str, &str)]) -> Installation {
    let mut found = fixture("bitnami");
    for (name, value) in variables {
        push(&mut container(&mut found)["env"], json!({"name": name, "value": value}));
    }
    found
}

fn args() -> AdoptArgs {
    AdoptArgs { image: Some("registry:5000/oxkeeper:1".into()), ..AdoptArgs::default() }
}

fn adopt(found: &Installation, args: &AdoptArgs) -> Adoption {
    translate(found, args, &json!({})).expect("it can be adopted")
}

fn refusal(found: &Installation, args: &AdoptArgs) -> String {
    translate(found, args, &json!({})).expect_err("it is refused").join("\n")
}

fn keeps_pods(found: &Installation, args: &AdoptArgs) -> bool {
    adopt(found, args).resource["metadata"]["annotations"].is_object()
}

#[test]
fn every_example_of_the_chart_keeps_its_pods() {
    for name in ["small", "production", "tls", "sasl", "backup", "everything"] {
        assert!(keeps_pods(&chart(name), &AdoptArgs::default()), "{name}");
    }
}

#[test]
fn a_console_is_carried_over_and_the_pods_stay() {
    for name in ["console", "console-users", "console-proxy"] {
        let found = chart(name);
        assert!(keeps_pods(&found, &AdoptArgs::default()), "{name}");
        let given = &found.release.as_ref().expect("it has a release")["config"]["console"];
        assert_eq!(&adopt(&found, &AdoptArgs::default()).resource["spec"]["console"], given);
    }
}

#[test]
fn a_console_that_is_left_behind_is_named() {
    let values = json!({"console": {"enabled": false}});
    let adoption = translate(&chart("console"), &AdoptArgs::default(), &values);
    let warnings = adoption.expect("it can be adopted").warnings;
    assert!(warnings.iter().any(|warning| warning.contains("Deployment zk-console")));
}

#[test]
fn another_image_or_an_unfinished_rollout_replaces_the_pods() {
    assert!(!keeps_pods(&chart("small"), &args()));
    let mut found = chart("small");
    found.pods.push(found.set["spec"]["template"].clone());
    assert!(keeps_pods(&found, &AdoptArgs::default()));
    found.set["status"]["updateRevision"] = "newer".into();
    assert!(!keeps_pods(&found, &AdoptArgs::default()));
}

#[test]
fn a_change_outside_helm_must_be_described_or_given_up() {
    let (mut found, mut args) = (chart("small"), AdoptArgs::default());
    found.set["spec"]["template"]["spec"]["nodeSelector"] = json!({"disk": "fast"});
    assert!(refusal(&found, &args).contains("values in spec.nodeSelector.disk."));
    assert!(translate(&found, &args, &json!({"nodeSelector": {"disk": "fast"}})).is_ok());
    args.without.push("template-changes".into());
    assert!(!keeps_pods(&found, &args));
}

#[test]
fn bitnami_keeps_what_clients_and_the_scheduler_rely_on() {
    let found = bitnami(&[("ZOO_TICK_TIME", "3000"), ("ZOO_4LW_COMMANDS_WHITELIST", "*")]);
    let spec = &adopt(&found, &args()).resource["spec"];
    let server = json!({
        "tickTime": 3000, "minSessionTimeout": 6000, "maxSessionTimeout": 60000,
        "maxClientCnxns": 200, "purgeInterval": 0, "extraFlags": ["--whitelist=*"],
        "config": {"preAllocSize": "1024"},
    });
    assert_eq!(spec["server"], server);
    assert_eq!(spec["image"], json!({"repository": "registry:5000/oxkeeper", "tag": "1"}));
    assert_eq!(spec["layout"]["myidOffset"], 11);
    assert_eq!(spec["layout"]["dataLogDir"], "/bitnami/zookeeper/data");
    assert_eq!(spec["layout"]["podDisruptionBudget"], "zk");
    assert_eq!(spec["clientService"]["type"], "NodePort");
    assert_eq!(spec["networkPolicy"]["enabled"], false);
    assert_eq!(spec["antiAffinity"], "soft");
    assert_eq!(spec["resources"]["limits"]["memory"], "");
}

#[test]
fn a_standalone_server_keeps_the_id_that_it_needs_to_grow() {
    let mut found = bitnami(&[("ZOO_SERVERS", "zk-0.zk-headless:2888:3888::11 ")]);
    (found.set["spec"]["replicas"], found.set["status"]["readyReplicas"]) = (1.into(), 1.into());
    assert_eq!(adopt(&found, &args()).cluster.spec.layout.myid_offset, 11);
}

#[test]
fn a_log_directory_needs_a_claim() {
    let mut found = bitnami(&[("ZOO_DATA_LOG_DIR", "/log")]);
    assert!(refusal(&found, &args()).contains("claim templates"));
    push(
        &mut container(&mut found)["volumeMounts"],
        json!({"name": "data-log", "mountPath": "/log"}),
    );
    push(&mut found.set["spec"]["volumeClaimTemplates"], json!({"metadata": {"name": "data-log"}}));
    let spec = adopt(&found, &args()).cluster.spec;
    assert!(spec.storage.log.enabled);
    assert_eq!([spec.layout.log_claim, spec.layout.log_mount], ["data-log", "/log"]);
}

#[test]
fn each_refused_setting_is_named_without_its_value() {
    let variables = [
        ("ZOO_TLS_CLIENT_ENABLE", "true"),
        ("ZOO_ENABLE_QUORUM_AUTH", "yes"),
        ("ZOO_ENABLE_AUTH", "yes"),
        ("ZOO_SERVERS", "elsewhere:2888:3888::1 other:2888:3888::2 third:2888:3888::3"),
        ("ZOO_TICK_TIME_FILE", "/hunter2"),
        ("ZOO_SNAPCOUNT", "$(hunter2)"),
        ("UNKNOWN", "hunter2"),
    ];
    let text = refusal(&bitnami(&variables), &args());
    assert!(variables.iter().all(|(name, _)| text.contains(&format!("{name}: "))), "{text}");
    assert!(!text.contains("hunter2"), "{text}");
}

#[test]
fn the_output_is_only_the_resource_and_has_no_password() {
    let digest = "zookeeper.DigestAuthenticationProvider.superDigest";
    let found = bitnami(&[
        ("ZOO_ENABLE_AUTH", "yes"),
        ("ZOO_SERVER_PASSWORDS", "hunter2"),
        ("JVMFLAGS", &format!("-D{digest}=super:hunter2")),
    ]);
    assert!(refusal(&found, &args()).contains(digest));
    let values = json!({"sasl": {"jaasSecret": "logins", "clients": "required"}});
    let args = AdoptArgs { without: vec![digest.into()], ..args() };
    let mut adoption = translate(&found, &args, &values).expect("it can be adopted");
    adoption.warnings.push("text\rmore: text".into());
    let resource = adoption.resource.clone();
    let yaml = Runbook::new(&found, adoption, &[], &[]).to_yaml().expect("it can be printed");
    assert!(!yaml.contains("hunter2"), "{yaml}");
    assert_eq!(resource["spec"]["sasl"], values["sasl"]);
    assert_eq!(serde_saphyr::from_str::<Value>(&yaml).ok(), Some(resource));
}

#[test]
fn pravega_keeps_its_member_list_its_user_and_its_dormant_acls() {
    let Adoption { cluster, warnings, .. } = adopt(&fixture("pravega"), &args());
    let (layout, server) = (cluster.spec.layout, cluster.spec.server);
    assert_eq!((layout.reconfig, layout.run_as_user), (true, 0));
    assert_eq!([layout.data_dir, layout.data_log_dir], ["/data", "/data"]);
    assert_eq!(server.config["skipACL"], "yes");
    assert_eq!(server.properties["jute.maxbuffer"], "2000000");
    assert!(warnings.iter().any(|warning| warning.contains("skipACL")));
}

#[test]
fn an_old_or_unknown_version_needs_consent_and_a_backup() {
    for version in [Some([3, 7, 1]), None] {
        let found = Installation { version, ..fixture("pravega") };
        let consent = AdoptArgs { allow_old_version: true, ..args() };
        assert!(refusal(&found, &consent).contains("--backup-taken"));
        assert!(
            refusal(&found, &AdoptArgs { backup_taken: true, ..args() }).contains("--allow-old")
        );
        let warnings = adopt(&found, &AdoptArgs { backup_taken: true, ..consent }).warnings;
        assert!(warnings.iter().any(|warning| warning.contains("can lose transactions")));
    }
}

#[test]
fn no_pod_gets_a_second_budget() {
    let shared = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "all"}});
    let mut found = fixture("pravega");
    found.related.push(shared.clone());
    assert!(refusal(&found, &args()).contains("zk and all"));
    found.related.retain(|object| object["kind"] != shared["kind"] || *object == shared);
    assert!(!adopt(&found, &args()).cluster.spec.pod_disruption_budget.enabled);
}

#[test]
fn malformed_values_are_refused() {
    for values in [json!({"server": 1}), json!({"layout": "x"}), json!({"extraEnv": "x"})] {
        assert!(translate(&chart("small"), &args(), &values).is_err(), "{values}");
        assert!(translate(&fixture("bitnami"), &args(), &values).is_err(), "{values}");
    }
}

#[test]
fn an_old_service_port_keeps_its_number_and_gives_up_its_name() {
    let service = |port| json!({"apiVersion": "v1", "kind": "Service", "spec": {"ports": [port]}});
    let old = service(json!({"name": "client", "port": 80, "targetPort": "zk", "nodePort": 30080}));
    let new = service(json!({"name": "client", "port": 2181}));
    let container = json!({"ports": [{"name": "zk", "containerPort": 2181}]});
    let kept = json!([{"name": "tcp-80", "port": 80, "targetPort": 2181, "nodePort": 30080}]);
    assert_eq!(preparation(&old, Some(&new), &container)["spec"]["ports"], kept);
}

/// Gives an installation three pods, which are its template with `change` applied to the spec.
fn running(mut found: Installation, change: impl Fn(&mut Value)) -> Installation {
    let mut pod = found.set["spec"]["template"].clone();
    change(&mut pod["spec"]);
    found.pods = vec![pod; 3];
    found
}

fn claim(name: &str, size: &str, class: &str) -> Value {
    let spec = json!({"storageClassName": class, "resources": {"requests": {"storage": size}}});
    json!({"metadata": {"name": name}, "spec": spec})
}

#[test]
fn the_ids_and_resources_are_those_of_the_running_pods() {
    const ASSIGNED: u32 = 1_000_680_000;
    let admit = |pod: &mut Value| {
        pod["securityContext"] = json!({"fsGroup": ASSIGNED});
        pod["containers"][0]["securityContext"] = json!({"runAsUser": ASSIGNED});
        pod["containers"][0]["resources"]["limits"]["memory"] = "7Gi".into();
    };
    for found in [fixture("bitnami"), fixture("pravega"), chart("small")] {
        let mut found = running(found, admit);
        let spec = adopt(&found, &args()).cluster.spec;
        let layout = spec.layout;
        assert_eq!(
            [layout.run_as_user, layout.run_as_group, layout.fs_group],
            [ASSIGNED, 0, ASSIGNED]
        );
        assert_eq!(spec.resources["limits"]["memory"], "7Gi");
        found.pods[1]["spec"]["securityContext"]["fsGroup"] = 5.into();
        assert!(refusal(&found, &args()).contains("layout.fsGroup"));
    }
    assert!(keeps_pods(&running(chart("small"), admit), &AdoptArgs::default()));
}

#[test]
fn settings_that_have_not_reached_the_pods_are_refused() {
    let pods = running(fixture("bitnami"), |_| {}).pods;
    let found = Installation { pods, ..bitnami(&[("ZOO_TICK_TIME", "3000")]) };
    assert!(refusal(&found, &args()).contains("--without pod-variables"));
}

#[test]
fn the_storage_is_that_of_the_members_claims() {
    for (mut found, name) in [(fixture("bitnami"), "data"), (chart("production"), "datadir")] {
        let sizes = [(0, "900Gi"), (1, "1Ti"), (2, "1024Gi"), (9, "2Ti")];
        found.claims = sizes.map(|(n, size)| claim(&format!("{name}-zk-{n}"), size, "new")).into();
        let Adoption { cluster, warnings, .. } = adopt(&found, &args());
        let data = cluster.spec.storage.data;
        assert_eq!([data.size, data.storage_class], ["1Ti", "new"]);
        assert!(warnings.contains(&format!("The operator expands the claim {name}-zk-0 to 1Ti.")));

        found.claims[0]["spec"]["storageClassName"] = "old".into();
        for (given, expected) in [("8Gi", "1Ti"), ("3Ti", "3Ti")] {
            let values = json!({"storage": {"data": {"size": given}}});
            let adoption = translate(&found, &args(), &values).expect("it can be adopted");
            let data = adoption.cluster.spec.storage.data;
            assert_eq!([data.size, data.storage_class], [expected, ""]);
        }
    }
}

#[test]
fn a_recreated_stateful_set_is_kept_by_helm_and_its_claims_keep_their_annotations() {
    let mut found = fixture("pravega");
    found.set["spec"]["volumeClaimTemplates"][0]["metadata"]["annotations"] =
        json!({"backup": "daily"});
    let Adoption { cluster, resource, .. } = adopt(&found, &args());
    let data = &resource["spec"]["storage"]["data"];
    assert!(data["annotations"]["backup"] == "daily" && data["labels"]["uid"].is_null(), "{data}");
    let shape = read::stateful_set(&cluster, &found.set).shape;
    let set = render::stateful_set(&cluster, &shape);
    for object in render::supporting(&cluster, &shape, "").iter().chain([&set]) {
        assert_eq!(object["metadata"]["annotations"]["helm.sh/resource-policy"], "keep");
    }
}

#[test]
fn argo_cd_and_flux_are_told_not_to_prune_and_keep_their_other_options() {
    let mut object = json!({"metadata": {
        "labels": {"kustomize.toolkit.fluxcd.io/name": "app"},
        "annotations": {
            "argocd.argoproj.io/tracking-id": "app:/ServiceAccount:default/zk",
            "argocd.argoproj.io/sync-options": "Prune=confirm, Validate=false",
        },
    }});
    let expected = json!({
        "argocd.argoproj.io/sync-options": "Validate=false,Prune=false,Delete=false",
        "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    for _ in 0..2 {
        let patch = protection(&object).into();
        json_patch::merge(&mut object["metadata"]["annotations"], &patch);
        assert_eq!(object["metadata"]["annotations"], expected);
    }
}
