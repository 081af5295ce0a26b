//! Tests of the parser of times.
