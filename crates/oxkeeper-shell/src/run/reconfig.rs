//! Changes of the ensemble's members.

use std::borrow::Cow;
use std::io::ErrorKind;

use oxkeeper_client::ReconfigRequest;

use super::Run;
use crate::answer::Answer;
use crate::command::Misuse;
use crate::fail::{Done, Fail};

impl Run<'_> {
    pub async fn reconfig(&self) -> Done {
        let p = self.p;
        let all = |name: &str| {
            let values = p.values(name);
            (!values.is_empty()).then(|| values.join(",").to_lowercase())
        };
        let (joining, leaving) = (all("add"), all("remove"));
        let whole = p.has("file") || p.has("members");
        let parts = joining.is_some() || leaving.is_some();
        if p.has("file") && p.has("members") {
            return Err(Fail::from("Can't use -file and -members together (conflicting)")
                .reworded("-file and -members cannot be combined", "Use only one of them."));
        }
        if whole && parts {
            let original = "Can't use -file or -members together with -add or -remove (mixing \
                            incremental and non-incremental modes is not allowed)";
            return Err(Fail::from(original).reworded(
                "-file and -members cannot be combined with -add or -remove",
                "Either list all members, or list the changes.",
            ));
        }
        let version = match p.value("v") {
            None => -1,
            Some(hex) => i64::from_str_radix(hex, 16).map_err(|_| {
                Fail::from("-v must be followed by a long (configuration version)").reworded(
                    format!("invalid configuration version '{hex}'"),
                    "Give the hexadecimal number from the version= line of `config`, without 0x.",
                )
            })?,
        };
        if !whole && !parts {
            return Err(Fail::Misuse(p.spec, Misuse::TooFew(0)).reworded(
                "reconfig needs a change to make",
                "Pass -add, -remove, -members or -file. `help reconfig` has examples.",
            ));
        }
        let members = match p.value("file") {
            Some(file) => Some(members_of(file)?),
            None => all("members"),
        };
        let [joining, leaving, members] =
            [joining, leaving, members].map(|text| text.map(Cow::Owned));
        let change = ReconfigRequest { joining, leaving, members, version };
        let (data, stat) = self.wait("", self.client.reconfig(&change)).await?;
        let text = String::from_utf8_lossy(&data.unwrap_or_default()).into_owned();
        let short = super::connect_string(&text).ok();
        self.show(Answer::Reconfigured { text, short, stat })
    }
}

/// The members that a configuration file names.
fn members_of(file: &str) -> Result<String, Fail> {
    let text = oxkeeper_common::text::read(file).map_err(|error| {
        let original = match error.kind() {
            ErrorKind::NotFound => {
                format!("Error processing {file}{file} (No such file or directory)")
            }
            _ => format!("Error processing {file}{file} ({error})"),
        };
        let hint = "-file takes a file with one server.N line for each member.";
        Fail::Text(original).reworded(format!("cannot read {file}: {error}"), hint)
    })?;
    let members = text.lines().map(str::trim).filter(|line| line.starts_with("server."));
    Ok(members.collect::<Vec<_>>().join(",").to_lowercase())
}
