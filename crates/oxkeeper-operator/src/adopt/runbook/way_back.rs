//! The steps that return an ensemble to its previous owner.
//!
//! They are needed most when an adoption has failed, so none of them may wait for a quorum before
//! all broken pods are replaced, or depend on the operator.

use oxkeeper_admin::text::quote;
use oxkeeper_operator_core::model::Record;
use oxkeeper_operator_core::render::{self, SERVER_CONTAINER};
use serde_json::{Map, Value, json};

use super::{Step, Writer, references, step};
use crate::adopt::pruning;
use crate::adopt::translate::Source;
use crate::objects::{name_of, text};

impl Writer<'_> {
    pub(super) fn way_back(&self, added: &[Value]) -> Vec<Step> {
        let Writer { found, name, kubectl, saved, .. } = self;
        let replicas = self.adoption.cluster.spec.replicas;
        let mut steps = vec![
            step(
                "Undo any later change of replicas, tls, sasl or networkPolicy, and wait until \
                 that is done. If members have lost their data, recover with the operator first, \
                 because empty servers could replace the data of the others.",
                &[format!(
                    "test -z \"$({kubectl} get statefulset/{name} --ignore-not-found)\" ||\n  \
                     {kubectl} wait statefulset/{name} --for=jsonpath='{{.spec.replicas}}'={replicas}"
                )],
            ),
            self.remove_resource(),
            self.restore_set(),
            self.restore_pods(),
            self.restore_objects(added),
        ];
        if found.own_release().is_some() {
            let command =
                format!("test ! -s {saved}/helm.json || kubectl create -f {saved}/helm.json");
            steps.push(step("Restore Helm's records, if you have removed them.", &[command]));
        }
        if self.adoption.source == Source::Pravega {
            let uid = &found.set["spec"]["volumeClaimTemplates"][0]["metadata"]["labels"]["uid"];
            let claims: String = (0..replicas).map(|n| format!(" data-{name}-{n}")).collect();
            let command = format!("{kubectl} label pvc{claims} uid={}", quote(text(uid)));
            steps.push(step("Label the claims again, and start Pravega's operator.", &[command]));
        }
        steps
    }

    fn remove_resource(&self) -> Step {
        let Writer { name, kubectl, .. } = self;
        // The operator sends an action only within 10 seconds of reading the spec.
        let commands = format!(
            r#"{kubectl} patch oxkeepercluster/{name} --type=merge -p '{{"spec":{{"paused":true}}}}'
{kubectl} wait oxkeepercluster/{name} --timeout=25s \
  --for=jsonpath='{{.status.conditions[?(@.type=="UpToDate")].reason}}'=Paused ||
  echo 'The operator has not confirmed the pause. You can continue.'
{kubectl} delete oxkeepercluster/{name} --cascade=orphan
{kubectl} delete statefulset/{name} --cascade=orphan --ignore-not-found"#
        );
        step("Delete the resource and the StatefulSet, but not their pods.", &[commands])
    }

    fn restore_set(&self) -> Step {
        let Writer { kubectl, saved, .. } = self;
        let pods = self.pods();
        let commands = format!(
            r#"kubectl patch --local -f {saved}/statefulset.json -o json --type=merge \
  -p '{{"spec":{{"podManagementPolicy":"Parallel","updateStrategy":{{"type":"OnDelete","rollingUpdate":null}}}}}}' |
  kubectl create -f -
for pod in {pods}; do
  if ready=$({kubectl} get pod $pod --ignore-not-found \
      -o jsonpath='{{.status.conditions[?(@.type=="Ready")].status}}') && test "$ready" != True; then
    {kubectl} delete pod $pod --ignore-not-found
  fi
done"#
        );
        step("Restore the old pod template, and replace all pods that are not ready.", &[commands])
    }

    fn restore_pods(&self) -> Step {
        let Writer { found, name, kubectl, saved, .. } = self;
        let (pods, port) = (self.pods(), self.adoption.cluster.spec.ports.client);
        let is_ready = format!("{kubectl} wait pod/$member --for=condition=Ready");
        let restore = match found.set["spec"]["podManagementPolicy"].as_str() {
            Some("Parallel") => format!("kubectl replace -f {saved}/statefulset.json"),
            _ => format!(
                "{kubectl} delete statefulset/{name} --cascade=orphan\n\
                 kubectl create -f {saved}/statefulset.json"
            ),
        };
        let commands = if self.adoption.source == Source::Oxkeeper {
            format!(
                "for member in {pods}; do\n  until {is_ready}; do sleep 5; done\ndone\n{restore}\n\
                 {kubectl} rollout status statefulset/{name}"
            )
        } else {
            // The old readiness probes pass before a server has synchronized, so a rolling update
            // could stop two members at once.
            let old = text(&found.container()["name"]);
            format!(
                r#"runs() {{
  test "$({kubectl} get pod $1 -o jsonpath="{{.spec.containers[?(@.name=='$2')].name}}")" = $2
}}
wait_for_members() {{
  for member in {pods}; do
    until {is_ready} &&
      {{ runs $member {SERVER_CONTAINER} || {kubectl} exec $member -c {old} -- bash -c \
        'exec 3<>/dev/tcp/127.0.0.1/{port} && echo srvr >&3 && grep Mode: <&3'; }}; do sleep 5; done
  done
}}
for pod in {pods}; do
  wait_for_members
  runs $pod {old} || {{ sleep 10; {kubectl} delete pod $pod; }}
done
wait_for_members
{restore}"#
            )
        };
        let text = "Replace the operator's other pods, one at a time. Errors are printed until \
                    each new server has joined.";
        step(text, &[commands])
    }

    fn restore_objects(&self, added: &[Value]) -> Step {
        let Writer { found, kubectl, saved, .. } = self;
        let members_file = render::members_file(&self.adoption.cluster, &Record::default());
        let added = references(added.iter().chain([&members_file]));
        let mut commands = vec![
            format!("kubectl replace -f {saved}/objects.json"),
            format!("{kubectl} delete --ignore-not-found {added}"),
        ];
        for claim in &found.claims {
            let original = |(key, _)| {
                let value = claim["metadata"]["annotations"][&key].clone();
                (key, value)
            };
            let mut annotations: Map<String, Value> =
                pruning::protection(claim).into_iter().map(original).collect();
            annotations.insert(render::USER_METADATA_ANNOTATION.into(), Value::Null);
            let patch = json!({"metadata": {"annotations": annotations}});
            let (name, patch) = (quote(name_of(claim)), quote(&patch.to_string()));
            commands.push(format!("{kubectl} patch pvc {name} --type=merge \\\n  -p {patch}"));
        }
        step("Restore the other objects, and delete those that the operator has added.", &commands)
    }

    fn pods(&self) -> String {
        let ordinals = 0..self.adoption.cluster.spec.replicas;
        Vec::from_iter(ordinals.map(|ordinal| format!("{}-{ordinal}", self.name))).join(" ")
    }
}
