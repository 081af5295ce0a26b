//! Writes the data directory of a new ensemble, for a restore or a conversion.
//!
//! [`Target`] checks the directory, [`Staging`] writes it, and [`NewDirectory`] does both.

mod blank;
mod staging;
mod target;

use std::path::Path;

use oxkeeper_state::State;

pub use self::staging::Staging;
pub use self::target::{Obstacle, Target, server_directory};
use oxkeeper_common::Error;

/// A data directory that is being written. Dropping it removes everything that it has created.
#[derive(Debug)]
pub struct NewDirectory {
    target: Target,
    staging: Staging,
}

impl NewDirectory {
    /// Prepares to write the dataDir `to`. `log_dir` is the server's dataLogDir, if it has one.
    ///
    /// # Errors
    ///
    /// Fails if one of the directories holds data or is in use, or if `to` cannot be written.
    pub fn begin(to: &Path, log_dir: Option<&Path>) -> Result<NewDirectory, Error> {
        let target = Target::new(to, log_dir, None)?;
        refuse_obstacle(&target)?;
        Ok(NewDirectory { staging: Staging::begin(&target)?, target })
    }

    /// The dataDir, as an absolute path.
    pub fn path(&self) -> &Path {
        &self.target.data_dir
    }

    /// Whether the files will belong to root, which is rarely the user of the server.
    pub fn belongs_to_root(&self) -> bool {
        self.staging.belongs_to_root()
    }

    /// Writes `state` durably, and makes the files visible in one step. `progress` gets the number
    /// of znodes written so far.
    ///
    /// # Errors
    ///
    /// Fails if a write fails, or if the directory has received data since [`NewDirectory::begin`].
    pub fn write(self, state: &State, progress: &dyn Fn(u64)) -> Result<(), Error> {
        self.staging.write(state, progress)?;
        refuse_obstacle(&self.target)?;
        self.staging.publish()
    }
}

fn refuse_obstacle(target: &Target) -> Result<(), Error> {
    target.obstacle()?.map_or(Ok(()), |obstacle| Err(obstacle.into()))
}
