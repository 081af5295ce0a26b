//! Elects one active operator with a Lease.
//!
//! Every write names the version that was read, and expiry is measured by the local monotonic
//! clock, so the nodes' clocks need not agree. Two active operators would only waste work, because
//! the lock in each members file keeps their actions apart.
//!
//! The crate kube-lease-manager is not used, because it writes without a version, and its holder
//! keeps leading while renewals fail.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use jiff::Timestamp;
use oxkeeper_cli_common::Failure;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout_at};

use crate::context::Context;
use crate::error::Result;
use crate::objects::{Kind, Objects, text};

const LEASE: Kind = Kind("coordination.k8s.io/v1", "Lease");
/// A standby takes over a Lease that has not changed for this long.
const DURATION: Duration = Duration::from_secs(20);
/// The holder stops if it could not renew the Lease for this long.
const RENEWAL_LIMIT: Duration = Duration::from_secs(16);
/// The time between two attempts to acquire or renew the Lease.
const PERIOD: Duration = Duration::from_secs(2);

/// This operator's view of the Lease.
pub struct Lease<'a> {
    context: &'a Context,
    objects: Objects,
    name: &'a str,
    /// The spec that was last read.
    spec: Value,
    /// When `spec` was last seen to change.
    changed: Instant,
}

impl<'a> Lease<'a> {
    pub fn new(context: &'a Context, name: &'a str) -> Lease<'a> {
        let objects = context.objects(&context.namespace);
        Lease { context, objects, name, spec: Value::Null, changed: Instant::now() }
    }

    /// Waits until this operator holds the Lease.
    pub async fn acquire(&mut self) {
        tracing::info!("Waiting for the Lease {}/{}.", self.context.namespace, self.name);
        loop {
            let result = self.claim().await;
            self.context.metrics.is_ready.store(result.is_ok(), Relaxed);
            match result {
                Ok(true) => return self.context.metrics.is_leader.store(true, Relaxed),
                Err(error) if !error.is_stale() => tracing::warn!("{error}"),
                _ => {}
            }
            sleep(PERIOD).await;
        }
    }

    /// Renews the Lease, and returns when it is lost.
    pub async fn keep(&mut self) -> Failure {
        let mut renewed = Instant::now();
        let cause = loop {
            sleep(PERIOD).await;
            let began = Instant::now();
            match timeout_at(renewed + RENEWAL_LIMIT, self.claim()).await {
                Ok(Ok(true)) => renewed = began,
                Ok(Ok(false)) => break format!("{} holds it", text(&self.spec["holderIdentity"])),
                Ok(Err(error)) => tracing::warn!("{error}"),
                Err(_) => break format!("it could not be renewed for {RENEWAL_LIMIT:?}"),
            }
        };
        Failure::new(format!("the operator has lost the Lease {}: {cause}", self.name))
            .hint("The ensembles keep serving. After a restart, this operator waits for the Lease.")
    }

    /// Lets a standby take over at once.
    pub async fn release(&self) -> Result<()> {
        let mut lease = self.objects.get(LEASE, self.name).await?.unwrap_or_default();
        if lease["spec"]["holderIdentity"] == self.context.identity {
            lease["spec"]["holderIdentity"] = Value::Null;
            self.objects.replace(&lease).await?;
        }
        Ok(())
    }

    /// Acquires or renews the Lease. Returns `false` if another operator holds it.
    async fn claim(&mut self) -> Result<bool> {
        let mut lease = match self.objects.get(LEASE, self.name).await? {
            Some(lease) => lease,
            None => {
                let metadata = json!({"name": self.name});
                let lease = json!({"apiVersion": LEASE.0, "kind": LEASE.1, "metadata": metadata});
                self.objects.create(&lease).await?
            }
        };
        let spec = &mut lease["spec"];
        if *spec != self.spec {
            (self.spec, self.changed) = (spec.clone(), Instant::now());
        }
        let now = format!("{:.6}", Timestamp::now());
        let holder = text(&self.spec["holderIdentity"]);
        if holder != self.context.identity {
            if !holder.is_empty() && self.changed.elapsed() < DURATION {
                return Ok(false);
            }
            let transitions = spec["leaseTransitions"].as_i64().map_or(0, |count| count + 1);
            *spec = json!({
                "holderIdentity": self.context.identity,
                "leaseDurationSeconds": DURATION.as_secs(),
                "leaseTransitions": transitions,
                "acquireTime": now,
            });
        }
        spec["renewTime"] = now.into();
        self.objects.replace(&lease).await.map(|_| true)
    }
}
