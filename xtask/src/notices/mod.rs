//! Lists the third-party code in the executable: its license texts, and a software bill of
//! materials (SBOM) in CycloneDX format.

mod components;

use std::collections::BTreeMap;

use serde_json::{Value, json};

use self::components::Component;
pub use self::components::c_library_package;
use crate::binary::{Kind, Target};
use crate::tools::{Outcome, VERSION};

/// The notices for one build of the executable.
pub struct Notices {
    /// The content of `THIRD-PARTY-LICENSES.txt`.
    pub licenses: String,
    /// The content of `sbom.cdx.json`.
    pub sbom: String,
}

impl Notices {
    /// Reads the dependencies from `Cargo.lock`, and their licenses from their sources.
    pub fn collect(kind: Kind, target: Target) -> Outcome<Notices> {
        let mut components = components::crates(kind, target)?;
        components.push(components::standard_library()?);
        if kind.is_static() {
            components.push(components::c_library(target)?);
        }
        let sbom = format!("{:#}\n", sbom(kind.program(), &components));
        Ok(Notices { licenses: licenses(&components), sbom })
    }
}

/// Lists the components, and then each distinct text once, with the components that it covers.
fn licenses(components: &[Component]) -> String {
    let mut file = format!(
        "Oxkeeper {VERSION} contains the following third-party software. The license texts and \
         notices\nfollow the list.\n\n"
    );
    let mut texts: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for component in components {
        let name = format!("{} {}", component.name, component.version);
        file.push_str(&format!("{name}: {}\n", component.license));
        for text in &component.texts {
            texts.entry(text.trim_matches(['\r', '\n'])).or_default().push(name.clone());
        }
    }
    let mut texts: Vec<_> = texts.into_iter().collect();
    texts.sort_by(|(_, one), (_, other)| one.cmp(other));
    let rule = "=".repeat(79);
    for (text, mut names) in texts {
        names.dedup();
        file.push_str(&format!("\n{rule}\n{}\n{rule}\n\n{text}\n", names.join("\n")));
    }
    file
}

/// The SBOM has no time stamp and no serial number, so that it is reproducible.
fn sbom(program: &str, components: &[Component]) -> Value {
    let components = components.iter().map(|component| {
        json!({
            "type": "library",
            "bom-ref": component.purl,
            "name": component.name,
            "version": component.version,
            "purl": component.purl,
            "licenses": [{"expression": component.license}],
        })
    });
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": {
            "type": "application",
            "name": program,
            "version": VERSION,
            "licenses": [{"expression": "Apache-2.0"}],
        }},
        "components": components.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_components_share_appears_once_under_all_their_names() {
        let component = |name: &str, text: &str| Component {
            name: name.to_owned(),
            version: "1.0.0".to_owned(),
            license: "MIT".to_owned(),
            purl: String::new(),
            texts: vec![text.to_owned()],
        };
        let file =
            licenses(&[component("a", "same\n"), component("b", "own"), component("c", "same")]);
        assert_eq!((file.matches("same").count(), file.matches("own").count()), (1, 1));
        assert!(file.contains("=\na 1.0.0\nc 1.0.0\n="), "{file}");
    }
}
