//! The subcommands of `oxkeeper backup`.
