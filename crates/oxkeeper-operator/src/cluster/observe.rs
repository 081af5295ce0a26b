//! Reads the state of one cluster, in the order that [`Observation`] requires.

use std::time::Instant;

use oxkeeper_operator_core::api::{Cluster, ClusterStatus};
use oxkeeper_operator_core::model::{Observation, Seconds};
use oxkeeper_operator_core::read;
use oxkeeper_operator_core::render::Names;
use serde_json::Value;

use super::members::{self, Member};
use super::worker::Worker;
use super::{backup, certificate};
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
    /// The servers, in the order of `seen.pods`.
    pub members: Vec<Member>,
}

impl Worker {
    /// Completes a pass of which the members file and the spec have been read.
    pub async fn observe(&mut self, pass: &mut Pass) -> Result<()> {
        let Pass { cluster, seen, .. } = pass;
        let cluster = &*cluster;
        pass.tasks = self.open_tasks().await?;
        seen.tasks = self.parse_tasks(&pass.tasks).await?;
        if let Some(set) = self.objects.get(STATEFUL_SET, &cluster.name).await? {
            seen.set = Some(self.examine_set(cluster, &set).await?);
            pass.set = set;
        }

        // The StatefulSet finds its claims by name, so one that was made by hand needs no labels.
        let claim = |object: &Value| read::claim(cluster, object);
        let claims = self.objects.list_where(CLAIM, "", |it| claim(it).is_some()).await?;
        seen.claims = claims.into_iter().filter_map(|it| claim(&it)).collect();

        let selector = Names::of(cluster).label_selector();
        let mut pods: Vec<_> = (self.objects.list(POD, &selector).await?.into_iter())
            .filter_map(|object| {
                let Some(pod) = read::pod(cluster, &object) else {
                    seen.unrelated_pod = Some(name_of(&object).to_owned());
                    return None;
                };
                Some((Member::of(cluster, &pod, &object), pod))
            })
            .collect();
        pods.sort_by_key(|(_, pod)| pod.ordinal);
        (pass.members, seen.pods) = pods.into_iter().unzip();

        let secrets = certificate::Secrets::load(&self.objects, cluster, &pass.members).await?;
        members::ask_all(&mut pass.members, &mut seen.pods, &secrets, &mut self.memory.accepted)
            .await;
        seen.problems = super::outlook::check(&pass.members);
        seen.certificate =
            certificate::check(cluster, &secrets, &pass.members, &mut self.memory.renewal).await;
        backup::observe(&self.objects, pass).await
    }
}
