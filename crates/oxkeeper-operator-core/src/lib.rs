//! The resources and the decisions of the Kubernetes operator. The crate does no I/O, and does not
//! depend on a Kubernetes client: `oxkeeper-operator` and a simulator drive the same code.
//!
//! | module | job |
//! |---|---|
//! | [`api`] | defines the three resources, and generates their definitions |
//! | [`model`] | describes what the operator wants, what it sees and what it can do |
//! | [`plan`] | decides the next step, and computes the status |
//! | [`readiness`] | summarizes a status for Helm, Flux and Argo CD |
//! | [`render`] | builds the Kubernetes objects of an ensemble |
//! | [`read`] | turns Kubernetes objects into the types of [`model`] |
//! | [`quantity`] | parses and formats sizes, such as `20Gi` |
//!
//! A missing record of an ensemble does not prove a first start. The operator first examines older
//! volume claims and the backup. It deletes a volume that it has not compared only if a task names
//! that volume.
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

pub mod api;

pub mod model;

pub mod plan;

mod json;
pub mod quantity;
pub mod read;
pub mod readiness;
pub mod render;
