//! Turns Kubernetes objects into the types of [`crate::model`].
