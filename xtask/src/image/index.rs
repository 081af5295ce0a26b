//! Joins the images of several processors under one name. A registry then gives each node the
//! image for its own processor.

use std::collections::BTreeMap;
use std::io::Read;

use serde_json::{Value, json};

use super::archive::{self, Blob, INDEX, REVISION};
use crate::tools::{Failure, Outcome};
use crate::tree::Tree;

/// The files of one image's archive, by path.
struct Files(BTreeMap<String, Vec<u8>>);

impl Files {
    fn read(archive: impl Read) -> Outcome<Files> {
        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(archive).entries()? {
            let (mut entry, mut content) = (entry?, Vec::new());
            if entry.header().entry_type().is_file() {
                entry.read_to_end(&mut content)?;
                files.insert(String::from_utf8_lossy(&entry.path_bytes()).into_owned(), content);
            }
        }
        Ok(Files(files))
    }

    fn json(&self, path: &str) -> Outcome<Value> {
        let value = self.0.get(path).and_then(|bytes| serde_json::from_slice(bytes).ok());
        value.ok_or_else(|| Failure(format!("an image's archive has no valid file {path:?}")))
    }

    fn revision(&self) -> Outcome<Value> {
        let docker = self.json("manifest.json")?;
        let config = self.json(docker[0]["Config"].as_str().unwrap_or_default())?;
        Ok(config["config"]["Labels"][REVISION].clone())
    }
}

/// Returns an OCI archive with the images of these archives, and an index that has their name.
/// Returns `None` if the images were built from different commits.
pub fn join(archives: Vec<impl Read>, time: u64) -> Outcome<Option<Vec<u8>>> {
    let (mut tree, mut manifests, mut name) = (Tree::default(), Vec::new(), None);
    let mut first_revision = None;
    for archive in archives {
        let files = Files::read(archive)?;
        let revision = files.revision()?;
        if *first_revision.get_or_insert_with(|| revision.clone()) != revision {
            return Ok(None);
        }
        let index = files.json("index.json")?;
        let manifest = index["manifests"][0].as_object();
        let mut manifest = manifest.ok_or("an image's archive lists no manifest")?.clone();
        name = manifest.remove("annotations");
        manifests.push(manifest.into());
        for (path, content) in files.0.into_iter().filter(|(path, _)| path != "manifest.json") {
            tree.add_file(&path, content)?;
        }
    }
    // Tools take each entry of `index.json` for an image of its own, so the index is nested in it.
    let index = Blob::json(INDEX, &archive::index(manifests));
    let mut listed = index.descriptor();
    listed["annotations"] = json!(name);
    tree.add_file(&index.path(), index.bytes)?;
    tree.add_file("index.json", archive::index(vec![listed]).to_string())?;
    tree.tar(time).map(Some)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;
    use crate::image::archive::Parts;
    use crate::image::contents::Contents;

    fn image(architecture: &str, revision: &str) -> Cursor<Vec<u8>> {
        let parts = Parts {
            name: "oxkeeper:1.2.3",
            version: "1.2.3",
            architecture,
            revision: Some(revision),
            time: 0,
            contents: &Contents::default(),
            layers: vec![("only", architecture.into())],
        };
        Cursor::new(archive::write(parts).unwrap().bytes)
    }

    #[test]
    fn one_name_leads_to_the_layers_of_each_processor() {
        let joined = join(vec![image("amd64", "a"), image("arm64", "a")], 0).unwrap().unwrap();
        let files = Files::read(joined.as_slice()).unwrap();
        let path =
            |it: &Value| format!("blobs/{}", it["digest"].as_str().unwrap().replace(':', "/"));
        let names = &files.json("index.json").unwrap()["manifests"];
        assert_eq!(names.as_array().unwrap().len(), 1);
        assert_eq!(names[0]["annotations"]["org.opencontainers.image.ref.name"], "1.2.3");
        let index = files.json(&path(&names[0])).unwrap();
        for (position, architecture) in ["amd64", "arm64"].into_iter().enumerate() {
            let listed = &index["manifests"][position];
            assert_eq!(listed["platform"], json!({"architecture": architecture, "os": "linux"}));
            let manifest = files.json(&path(listed)).unwrap();
            assert_eq!(files.0[&path(&manifest["layers"][0])], architecture.as_bytes());
        }
        assert!(files.0.contains_key("oci-layout") && !files.0.contains_key("manifest.json"));
    }

    #[test]
    fn images_of_different_commits_are_not_joined() {
        assert!(join(vec![image("amd64", "a"), image("arm64", "b")], 0).unwrap().is_none());
    }

    #[test]
    fn an_archive_without_an_image_is_refused() {
        assert!(join(vec![image("amd64", "a"), Cursor::default()], 0).is_err());
    }
}
