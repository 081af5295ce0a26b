//! The steps that `adopt` prints around the resource: the adoption, the way back and the cleanup.

mod way_back;

use std::collections::BTreeSet;

use oxkeeper_admin::text::quote;
use oxkeeper_cli_common::{Failure, terminal};
use serde::Serialize;
use serde_json::Value;

use super::installation::Installation;
use super::translate::{Adoption, Source};
use crate::objects::{Kind, name_of, text};

/// The output of `adopt`.
#[derive(Serialize)]
pub struct Runbook {
    /// The version of this format.
    format: u32,
    source: Source,
    resource: Value,
    warnings: Vec<String>,
    steps: Vec<Step>,
    way_back: Vec<Step>,
    cleanup: Vec<Step>,
}

/// An instruction, and the shell commands that carry it out. A manual step has none.
#[derive(Serialize)]
struct Step {
    text: String,
    commands: String,
}

fn step(text: &str, commands: &[String]) -> Step {
    Step { text: text.to_owned(), commands: commands.join("\n") }
}

impl Runbook {
    /// `replaced` and `added` are the supporting objects that exist already, and the others.
    pub fn new(
        found: &Installation,
        adoption: Adoption,
        replaced: &[Value],
        added: &[Value],
    ) -> Runbook {
        let writer = Writer {
            found,
            adoption: &adoption,
            name: found.name(),
            kubectl: format!("kubectl -n {}", found.namespace()),
            saved: format!("{}-before-adoption", found.name()),
        };
        let (steps, way_back, cleanup) =
            (writer.steps(replaced), writer.way_back(added), writer.cleanup());
        let Adoption { source, resource, warnings, .. } = adoption;
        Runbook { format: 1, source, resource, warnings, steps, way_back, cleanup }
    }

    /// Returns the resource, with everything else as comments.
    pub fn to_yaml(&self) -> Result<String, Failure> {
        let resource = serde_saphyr::to_string(&self.resource)
            .map_err(|error| Failure::new(format!("cannot write YAML: {error}")))?;
        let paragraph = |text: String| terminal::wrap(&text, 75).replace('\n', "\n   ") + "\n";
        let mut notes: String =
            self.warnings.iter().map(|warning| paragraph(format!("Warning: {warning}"))).collect();
        for (title, steps) in [
            ("To adopt the ensemble (stop if a command fails):", &self.steps),
            ("To go back:", &self.way_back),
            ("When you no longer need the way back:", &self.cleanup),
        ] {
            notes += &format!("\n{title}\n");
            for (number, step) in (1..).zip(steps) {
                notes += &paragraph(format!("{number}. {}", step.text));
                notes.extend(step.commands.lines().map(|line| format!("     {line}\n")));
            }
        }
        // Each character that ends a line in YAML must begin a new comment.
        let lines = notes.trim().split(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']);
        let comments: Vec<_> =
            lines.map(|line| format!("# {line}").trim_end().to_owned()).collect();
        Ok(format!("{resource}\n{}\n", comments.join("\n")))
    }
}

struct Writer<'a> {
    found: &'a Installation,
    adoption: &'a Adoption,
    name: &'a str,
    /// `kubectl` with the namespace.
    kubectl: String,
    /// The directory in which the user saves the objects.
    saved: String,
}

impl Writer<'_> {
    fn steps(&self, replaced: &[Value]) -> Vec<Step> {
        let Writer { found, name, kubectl, saved, .. } = self;
        let mut steps = vec![step(
            &format!("Save this output as {name}.yaml, and check that Kubernetes accepts it."),
            &[format!("kubectl apply --dry-run=server -f {name}.yaml")],
        )];
        let stop = match self.adoption.source {
            Source::Pravega => {
                "Stop Pravega's operator by scaling its Deployment to 0. Keep the ZookeeperCluster."
            }
            _ => "Stop any tool that applies the chart, such as Argo CD or Flux.",
        };
        steps.push(step(stop, &[]));
        steps.push(step(
            "Save the objects for the way back. The files may contain passwords.",
            &[
                format!("mkdir -m 700 {saved}"),
                self.save(&format!("statefulset/{name}"), "statefulset"),
                self.save(&references(found.related.iter().chain(replaced)), "objects"),
            ],
        ));
        steps.push(step(
            "Create the resource, and wait until the operator has finished.",
            &[format!("kubectl apply -f {name}.yaml"), self.wait_until_healthy()],
        ));
        if let Some(release) = found.own_release() {
            let records = format!("secrets -l owner=helm,name={}", quote(text(&release["name"])));
            steps.push(step(
                "Save and remove Helm's records, so that `helm uninstall` cannot delete the ensemble.",
                &[format!("{} &&\n  {kubectl} delete {records}", self.save(&records, "helm"))],
            ));
        }
        steps.push(step(
            "Remove ZooKeeper from the manifests of Argo CD, Flux or a parent chart before they \
             are applied again. The adopted objects and the pods' ServiceAccount are marked to \
             survive that. Secrets and RoleBindings are not, so keep those that the pods need.",
            &[],
        ));
        steps
    }

    fn cleanup(&self) -> Vec<Step> {
        let Writer { name, kubectl, saved, .. } = self;
        let mut steps = Vec::new();
        if self.adoption.source == Source::Pravega {
            let resource = format!("zookeeperclusters.zookeeper.pravega.io/{name}");
            steps.push(step(
                "Delete the ZookeeperCluster. Pravega's operator may then run again for others.",
                &[
                    format!(
                        r#"{kubectl} patch {resource} --type=merge -p '{{"metadata":{{"finalizers":null}}}}'"#
                    ),
                    format!("{kubectl} delete {resource} --cascade=orphan"),
                ],
            ));
        }
        steps.push(step(&format!("Delete the directory {saved}."), &[]));
        steps
    }

    /// Returns a command that saves objects without the fields that would prevent restoring them.
    /// It overwrites no file, so that a repeated step cannot destroy the way back.
    fn save(&self, objects: &str, file: &str) -> String {
        let Writer { kubectl, saved, .. } = self;
        format!(
            r#"test ! -s {saved}/{file}.json &&
  {kubectl} get {objects} -o json |
  kubectl patch --local -f - -o json --type=merge \
  -p '{{"metadata":{{"uid":null,"resourceVersion":null}}}}' > {saved}/{file}.json"#
        )
    }

    fn wait_until_healthy(&self) -> String {
        let Writer { kubectl, name, .. } = self;
        format!(
            "{kubectl} wait oxkeepercluster/{name} --for=jsonpath='{{.status.health}}'=Healthy \
             --timeout=30m"
        )
    }
}

/// Returns the arguments that name these objects to `kubectl`.
fn references<'a>(objects: impl Iterator<Item = &'a Value>) -> String {
    let names = objects.map(|object| {
        let resource = Kind::of(object).resource();
        let kind = format!("{}.{}", resource.kind.to_lowercase(), resource.group);
        format!("{}/{}", kind.trim_end_matches('.'), quote(name_of(object)))
    });
    Vec::from_iter(BTreeSet::from_iter(names)).join(" ")
}
