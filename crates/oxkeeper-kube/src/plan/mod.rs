//! Decides the next step for one ensemble.
