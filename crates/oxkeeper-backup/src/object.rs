//! The objects that hold logs, parts of snapshots, and indexes.
//!
//! Each is one gzip member, whose comment gives the format version, the timeline and the ensemble.
//! Objects are never changed, and no name is used twice. Source: `docs/spec/backup-format.md` 3.

use std::fmt::Write as _;
use std::io::{Read, Write};

use flate2::bufread::GzDecoder;
use flate2::{Compression, GzBuilder};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::catalog::folder;
use crate::manifest::Segment;
use crate::summary::{Summarizer, Summary};
use crate::{Error, FORMAT_VERSION, MAX_RECORD_BYTES, Manifest, Store};

/// The end of the name of an encrypted object.
const ENCRYPTED: &str = ".age";
/// The start of the gzip comment of every object.
const COMMENT: &str = "oxkeeper backup ";
/// The objects of this many generations share a folder, which bounds the size of a listing.
const GENERATIONS_PER_FOLDER: u64 = 2048;
/// Maximum size of an uncompressed object, in bytes.
const MAX_BYTES: u64 = 2 * MAX_RECORD_BYTES as u64;

/// A reference to an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// Its name, relative to the folder of its timeline.
    pub name: String,
    /// Its length in the store, in bytes.
    pub bytes: u64,
    /// The SHA-256 of those bytes, in hexadecimal.
    pub sha256: String,
    /// Describes a log or an index of logs. Releases before 0.3.0 neither write nor keep this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<Summary>,
}

impl AsMut<Object> for Object {
    fn as_mut(&mut self) -> &mut Object {
        self
    }
}

impl AsMut<Object> for Segment {
    fn as_mut(&mut self) -> &mut Object {
        &mut self.object
    }
}

/// The SHA-256 of `bytes`, in hexadecimal.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().fold(String::with_capacity(64), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// The generation in which the upload of the object with this file name began.
pub(crate) fn generation_of(file_name: &str) -> Option<u64> {
    file_name.split('.').find_map(|part| part.strip_prefix('g')?.split_once('-')?.0.parse().ok())
}

/// Writes the objects of one process.
#[derive(Debug)]
pub(crate) struct Packer {
    /// A random number that no other process uses.
    token: u64,
    count: u64,
    summarizer: Summarizer,
    /// The bytes that the store has accepted.
    pub stored_bytes: u64,
}

impl Packer {
    pub fn new(token: u64) -> Packer {
        Packer { token, count: 0, summarizer: Summarizer::default(), stored_bytes: 0 }
    }

    /// Text that no other call in any process returns.
    pub fn unique(&mut self) -> String {
        self.count += 1;
        format!("{:016x}{:x}", self.token, self.count)
    }

    /// A new name, without an extension, for an upload that begins in `generation`.
    pub fn name(&mut self, what: &str, generation: u64) -> String {
        let folder = generation / GENERATIONS_PER_FOLDER;
        format!("objects/{folder:06}/{what}.g{generation}-{}", self.unique())
    }

    /// Uploads a log or a part of a snapshot, encrypted if the store has a key.
    pub async fn put_data(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        name: &str,
        data: &[u8],
    ) -> Result<Object, Error> {
        let packed = compress(manifest, data);
        let (name, bytes) = match store.encrypt(&packed).transpose()? {
            Some(encrypted) => (format!("{name}.gz{ENCRYPTED}"), encrypted),
            None => (format!("{name}.gz"), packed),
        };
        let object = self.put(store, manifest, name, bytes).await?;
        Ok(Object { summary: self.summarizer.log(&object.name, data), ..object })
    }

    /// Uploads an index. It holds no data of clients, and must be readable without the key.
    pub async fn put_index(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        name: &str,
        entries: &[impl Serialize + Clone + AsMut<Object>],
    ) -> Result<Object, Error> {
        let (name, mut entries) = (format!("{name}.json.gz"), entries.to_vec());
        let summary = self.summarizer.index(&name, &mut entries);
        let json = serde_json::to_vec(&entries).expect("an index consists of text and numbers");
        Ok(Object { summary, ..self.put(store, manifest, name, compress(manifest, &json)).await? })
    }

    async fn put(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        name: String,
        bytes: Vec<u8>,
    ) -> Result<Object, Error> {
        let object =
            Object { name, bytes: bytes.len() as u64, sha256: sha256(&bytes), summary: None };
        store.put(&object.path(manifest), bytes).await?;
        self.stored_bytes += object.bytes;
        Ok(object)
    }
}

fn compress(manifest: &Manifest, data: &[u8]) -> Vec<u8> {
    let ensemble = manifest.ensemble.as_ref().map_or("none", |ensemble| &ensemble.id);
    let comment = format!("{COMMENT}{FORMAT_VERSION} timeline {} ensemble {ensemble}", manifest.id);
    let builder = GzBuilder::new().comment(comment.replace('\0', ""));
    let mut encoder = builder.write(Vec::with_capacity(data.len() / 2), Compression::fast());
    encoder.write_all(data).and_then(|()| encoder.finish()).expect("writing to memory cannot fail")
}

impl Object {
    /// Its name relative to the URL of the backup.
    pub fn path(&self, manifest: &Manifest) -> String {
        format!("{}/{}", folder(manifest.timeline), self.name)
    }

    /// Compares the length and the checksum of `bytes` with this reference. It needs no key.
    pub(crate) fn check(&self, manifest: &Manifest, bytes: &[u8]) -> Result<(), Error> {
        if bytes.len() as u64 != self.bytes || sha256(bytes) != self.sha256 {
            let difference = self.describe_difference(manifest, bytes);
            return Err(Error::object(&self.path(manifest), difference));
        }
        Ok(())
    }

    /// Checks the bytes that the store has returned for this object, and returns its contents.
    pub fn unpack(
        &self,
        store: &dyn Store,
        manifest: &Manifest,
        mut bytes: Vec<u8>,
    ) -> Result<Vec<u8>, Error> {
        let path = self.path(manifest);
        self.check(manifest, &bytes)?;
        if self.name.ends_with(ENCRYPTED) {
            bytes = store.decrypt(&path, &bytes)?;
        }
        // A gzip member ends with its uncompressed length.
        let hint = bytes.last_chunk().map_or(0, |length| u32::from_le_bytes(*length));
        let mut data = Vec::with_capacity(u64::from(hint).min(MAX_BYTES) as usize);
        match GzDecoder::new(&bytes[..]).take(MAX_BYTES).read_to_end(&mut data) {
            Ok(length) if (length as u64) < MAX_BYTES => Ok(data),
            Ok(_) => Err(Error::object(&path, "is damaged: it is too large")),
            Err(error) => Err(Error::object(&path, format!("cannot be decompressed: {error}"))),
        }
    }

    fn describe_difference(&self, manifest: &Manifest, bytes: &[u8]) -> String {
        let mut decoder = GzDecoder::new(bytes);
        let comment = decoder.header().and_then(|header| header.comment()).unwrap_or_default();
        let comment = String::from_utf8_lossy(comment).into_owned();
        let is_foreign = comment.starts_with(COMMENT) && !comment.contains(&manifest.id);
        let is_whole = std::io::copy(&mut (&mut decoder).take(MAX_BYTES), &mut std::io::sink());
        if is_foreign && is_whole.is_ok() {
            format!("is damaged or belongs to another backup: its header says {comment:?}")
        } else if (bytes.len() as u64) < self.bytes && is_whole.is_err() {
            format!("is truncated: it has {} of {} bytes", bytes.len(), self.bytes)
        } else {
            "is damaged or was replaced: its SHA-256 differs from that in the manifest".to_owned()
        }
    }

    /// Downloads and reads an index.
    pub async fn read_index<T: DeserializeOwned>(
        &self,
        store: &dyn Store,
        manifest: &Manifest,
    ) -> Result<Vec<T>, Error> {
        let path = self.path(manifest);
        let json = self.unpack(store, manifest, store.get(&path).await?)?;
        serde_json::from_slice(&json)
            .map_err(|error| Error::object(&path, format!("is not an index: {error}")))
    }
}
