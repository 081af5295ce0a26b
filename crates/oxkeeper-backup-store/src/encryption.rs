//! Encrypts and decrypts objects with age, for X25519 and post-quantum keys.
//!
//! No error of the `age` crate is ever formatted. An unoptimized build of it loads its messages
//! from its source directory, and panics on a machine that lacks it.

#![allow(deprecated, reason = "age prefers post-quantum keys, but most existing keys are X25519")]

use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use age::{DecryptError, Decryptor, Encryptor, pq, x25519};
use oxkeeper_backup::StoreError;
use oxkeeper_common::escape;
use oxkeeper_config::BackupStoreConfig;

use crate::OpenError;

type Recipient = Box<dyn age::Recipient + Send + Sync>;
type Identity = Box<dyn age::Identity + Send + Sync>;

/// The keys of a backup. Without any, it is not encrypted.
pub(crate) struct Keys {
    recipients: Vec<Recipient>,
    identities: Vec<Identity>,
    identity_file: Option<PathBuf>,
}

impl Keys {
    pub fn load(config: &BackupStoreConfig) -> Result<Keys, OpenError> {
        let identity_file = config.age_identity_file.clone();
        let pairs = identity_file.as_deref().map_or(Ok(Vec::new()), read_identities)?;
        let (identities, own): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
        let named: Option<Vec<_>> =
            config.age_recipients.iter().map(|key| recipient(key)).collect();
        let named = named.ok_or_else(|| {
            let message = "an age recipient is not a valid public key. Copy the key that begins \
                 with age1 from `age-keygen -y`";
            OpenError::Invalid(message.to_owned())
        })?;
        Ok(Keys {
            recipients: if named.is_empty() { own } else { named },
            identities,
            identity_file,
        })
    }

    pub fn encrypts(&self) -> bool {
        !self.recipients.is_empty()
    }

    pub fn decrypts(&self) -> bool {
        !self.identities.is_empty()
    }

    pub fn encrypt(&self, plaintext: &[u8]) -> Result<Vec<u8>, StoreError> {
        let encrypt = || {
            let recipients = self.recipients.iter().map(|key| &**key as &dyn age::Recipient);
            // The header, and a tag of 16 bytes for every 64 KiB.
            let output = Vec::with_capacity(plaintext.len() + plaintext.len() / 4096 + 1024);
            let encryptor = Encryptor::with_recipients(recipients).ok()?;
            let mut writer = encryptor.wrap_output(output).ok()?;
            writer.write_all(plaintext).ok()?;
            writer.finish().ok()
        };
        let message = "cannot encrypt to the age recipients. Use either only post-quantum keys or \
             only X25519 keys";
        encrypt().ok_or_else(|| StoreError::Failed(message.to_owned()))
    }

    pub fn decrypt(&self, name: &str, ciphertext: &[u8]) -> Result<Vec<u8>, StoreError> {
        let failed = |problem: &str| {
            StoreError::Failed(format!("the object {} {problem}", escape::field(name)))
        };
        let Some(file) = &self.identity_file else {
            return Err(failed(
                "is encrypted, and no private key was given. Name the file with the key in \
                 --age-identity or oxkeeper.backup.ageIdentityFile",
            ));
        };
        let invalid = || failed("cannot be decrypted, because it is not an intact age file");
        let identities = self.identities.iter().map(|key| &**key as &dyn age::Identity);
        let opened = Decryptor::new_buffered(ciphertext).and_then(|it| it.decrypt(identities));
        let reader = opened.map_err(|error| match error {
            DecryptError::NoMatchingKeys => failed(&format!(
                "cannot be decrypted, because {} has the wrong key. Use the private key of one of \
                 the recipients to which the backup was encrypted",
                file.display()
            )),
            _ => invalid(),
        })?;
        let mut plaintext = Vec::with_capacity(ciphertext.len());
        // A plaintext is always shorter than its ciphertext.
        reader.take(ciphertext.len() as u64).read_to_end(&mut plaintext).map_err(|_| invalid())?;
        Ok(plaintext)
    }
}

fn recipient(key: &str) -> Option<Recipient> {
    match key.parse::<x25519::Recipient>() {
        Ok(key) => Some(Box::new(key)),
        Err(_) => Some(Box::new(key.parse::<pq::Recipient>().ok()?)),
    }
}

fn key_pair(private: &str) -> Option<(Identity, Recipient)> {
    if let Ok(key) = private.parse::<x25519::Identity>() {
        let public = key.to_public();
        return Some((Box::new(key), Box::new(public)));
    }
    let key = private.parse::<pq::Identity>().ok()?;
    let public = key.to_public();
    Some((Box::new(key), Box::new(public)))
}

fn read_identities(path: &Path) -> Result<Vec<(Identity, Recipient)>, OpenError> {
    let wrong = |problem: &str| {
        OpenError::Unavailable(format!(
            "the age identity file {} {problem}. Use a file as `age-keygen` writes it, with a line \
             that begins with AGE-SECRET-KEY-; passphrases, SSH keys and plugins are not supported",
            path.display()
        ))
    };
    let mut identities = Vec::new();
    for (index, line) in crate::read_text("age identity file", path)?.lines().enumerate() {
        let line = line.trim();
        if !line.is_empty() && !line.starts_with('#') {
            let invalid = || wrong(&format!("has no valid private key in line {}", index + 1));
            identities.push(key_pair(line).ok_or_else(invalid)?);
        }
    }
    if identities.is_empty() { Err(wrong("has no private key")) } else { Ok(identities) }
}
