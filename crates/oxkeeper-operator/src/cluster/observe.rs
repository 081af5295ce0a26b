//! Reads the state of one cluster, in the order that [`Observation`] requires.

use std::time::Instant;

use oxkeeper_operator_core::api::{Cluster, ClusterStatus};
use oxkeeper_operator_core::model::{Observation, Seconds};
use oxkeeper_operator_core::read;
use oxkeeper_operator_core::render::{self, Names, UserMetadata};
use serde_json::Value;

use super::members::{self, Member};
use super::worker::Worker;
use super::{backup, certificate, metadata, services};
use crate::error::Result;
use crate::objects::{CLAIM, POD, STATEFUL_SET, name_of};

/// An observation, and the objects from which it was made.
pub struct Pass {
    /// The moment before the members file was read.
    pub began: Instant,
    /// The same moment by the wall clock.
    pub now: Seconds,
    /// The `OxkeeperCluster` as it is stored.
    pub object: Value,
    pub cluster: Cluster,
    pub previous: ClusterStatus,
    pub members_file: Option<Value>,
    pub seen: Observation,
    pub tasks: Vec<Value>,
    /// The StatefulSet, or null.
    pub set: Value,
    /// The patches that give claims and the members file the user's labels and annotations.
    pub metadata_patches: Vec<Value>,
    /// The servers, in the order of `seen.pods`.
    pub members: Vec<Member>,
}

impl Worker {
    /// Reads the pods, and notes which labels select all members. Returns the objects of `seen.pods`.
    async fn read_pods(
        &self,
        cluster: &mut Cluster,
        set: &Value,
        seen: &mut Observation,
    ) -> Result<Vec<Value>> {
        let names = Names::of(cluster);
        let (mut members, mut others) = (Vec::new(), Vec::new());
        for object in self.objects.list(POD, &names.label_selector()).await? {
            match read::pod(cluster, &object) {
                Some(pod) => members.push((pod, object)),
                None => others.push(object),
            }
        }
        members.sort_by_key(|(pod, _)| pod.ordinal);
        let objects: Vec<_>;
        (seen.pods, objects) = members.into_iter().unzip();
        let mut live = objects.iter().chain(set.pointer("/spec/template"));
        cluster.has_unlabeled_member = live.any(|it| !read::has_labels(it, &names.member_labels));
        let selector = render::member_selector(cluster);
        let has_ended =
            |pod: &Value| matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
        let unrelated =
            others.iter().find(|pod| read::has_labels(pod, &selector) && !has_ended(pod));
        seen.unrelated_pod = unrelated.map(|pod| name_of(pod).to_owned());
        Ok(objects)
    }

    /// Completes a pass of which the members file and the spec have been read.
    pub async fn observe(&mut self, pass: &mut Pass) -> Result<()> {
        let Pass { cluster, seen, .. } = pass;
        cluster.detected_domain = crate::domain::detect();
        pass.tasks = self.open_tasks().await?;
        seen.tasks = self.parse_tasks(&pass.tasks).await?;
        let set = self.objects.get(STATEFUL_SET, &cluster.name).await?;
        // An ensemble that has served with fixed ids has a policy that allows them, and keeps them.
        let has_served = cluster.spec.adopt
            || seen.record.as_ref().is_some_and(|record| record.ensemble_id.is_some());
        let user =
            set.as_ref().and_then(|it| it.pointer("/spec/template/spec/securityContext/runAsUser"));
        cluster.has_assigned_ids = !(has_served && user.is_some())
            && crate::platform::assigns_ids(&self.objects.client).await?;
        if let Some(set) = set {
            seen.set = Some(self.examine_set(cluster, &set).await?);
            pass.set = set;
        }

        // The StatefulSet finds its claims by name, so one that was made by hand needs no labels.
        let claim = |object: &Value| read::claim(cluster, object);
        let claims = self.objects.list_where(CLAIM, "", |it| claim(it).is_some()).await?;
        seen.claims = claims.iter().filter_map(claim).collect();
        let wanted = seen.claims.iter().map(|claim| UserMetadata::of_claim(cluster, claim.volume));
        let file = pass.members_file.as_ref().map(|file| (UserMetadata::common(cluster), file));
        pass.metadata_patches = (wanted.zip(&claims).chain(file))
            .filter_map(|(wanted, object)| metadata::patch(&wanted, object))
            .collect();

        let pods = self.read_pods(cluster, &pass.set, seen).await?;
        let cluster = &*cluster;
        pass.members =
            seen.pods.iter().zip(&pods).map(|(pod, it)| Member::of(cluster, pod, it)).collect();
        self.mark_edited(cluster, &pass.set, &pods, seen).await;
        seen.services = services::check(&self.objects, cluster, seen, &pods, pass.now).await;
        drop((claims, pods));

        let secrets = certificate::Secrets::load(&self.objects, cluster, &pass.members).await?;
        members::ask_all(&mut pass.members, &mut seen.pods, &secrets, &mut self.memory.accepted)
            .await;
        seen.problems = super::outlook::check(&pass.members);
        seen.certificate =
            certificate::check(cluster, &secrets, &pass.members, &mut self.memory.renewal).await;
        backup::observe(&self.objects, pass).await
    }
}
