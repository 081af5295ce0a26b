//! Tests of the grouping of changes.
