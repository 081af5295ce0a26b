//! The settings of the audit log: whether it is on, and where it is written.
//!
//! Source: `docs/spec/operations.md` 7.3.

use std::path::PathBuf;

use super::LoadError;
use super::settings::Settings;
use crate::LogFormat;

/// The audit log, if `audit.enable` is true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditConfig {
    /// `oxkeeper.audit.file`. With `None`, audit records go to the server's log.
    pub file: Option<PathBuf>,
    /// `oxkeeper.audit.format`. With `None`, the format of the server's log applies.
    pub format: Option<LogFormat>,
}

/// The Java classes with which Apache ZooKeeper writes its audit log.
const CLASSES: [&str; 2] = [
    "org.apache.zookeeper.audit.Slf4jAuditLogger",
    // The name up to Apache ZooKeeper 3.7.
    "org.apache.zookeeper.audit.Log4jAuditLogger",
];

pub(super) fn read(settings: &Settings) -> Result<Option<AuditConfig>, LoadError> {
    if !settings.flag("audit.enable") {
        return Ok(None);
    }
    if let Some(class) = settings.property("audit.impl.class")
        && !CLASSES.contains(&class.text.as_str())
    {
        let message =
            format!("the audit logger {} is a Java class, which Oxkeeper cannot run", class.text);
        return Err(
            class.wrong(message, "Remove audit.impl.class; Oxkeeper writes the audit log itself")
        );
    }
    let format = settings.process("oxkeeper.audit.format").map(|setting| match &*setting.text {
        "pattern" => Ok(LogFormat::Pattern),
        "json" => Ok(LogFormat::Json),
        other => {
            let message = format!("oxkeeper.audit.format has the unknown value {other:?}");
            Err(setting.wrong(message, "Set it to pattern or json"))
        }
    });
    let file = settings.process("oxkeeper.audit.file").map(|setting| PathBuf::from(&setting.text));
    Ok(Some(AuditConfig { file, format: format.transpose()? }))
}
