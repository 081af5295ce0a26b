//! The identity of the ensemble that a data directory belongs to.
