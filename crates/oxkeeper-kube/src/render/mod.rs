//! Builds the Kubernetes objects of an ensemble.
