//! Tracks where the acknowledged writes are, and checks that no step deletes their last copy.

use super::World;
use super::servers::Data;
use crate::model::{Ordinal, Timeline};

impl World {
    /// Returns `data` on a new branch, on which later zxids mean other writes than on the old one.
    pub fn fork(&mut self, data: Data) -> Data {
        let branch = self.next_number();
        self.forks.insert(branch, data);
        Data { branch, ..data }
    }

    /// Whether `whole` has every write of `part`.
    pub fn contains(&self, whole: Data, part: Data) -> bool {
        match self.forks.get(&part.branch) {
            Some(parent) if part.zxid <= parent.zxid => {
                self.contains(whole, Data { zxid: part.zxid, ..*parent })
            }
            _ if part.zxid == 0 || whole.branch == part.branch => part.zxid <= whole.zxid,
            _ => self.forks.get(&whole.branch).is_some_and(|parent| {
                self.contains(Data { zxid: parent.zxid.min(whole.zxid), ..*parent }, part)
            }),
        }
    }

    /// Gives a member the leader's data. As a real server does, it sets aside what that would replace.
    pub fn synchronize(&mut self, ordinal: Ordinal, data: Data) {
        let replaced = self.data(ordinal).filter(|old| !self.contains(data, *old));
        let claim = self.claims.get_mut(&ordinal).unwrap();
        claim.set_aside.extend(replaced);
        claim.data = Some(data);
    }

    /// Extends the backup. Each branch has a timeline of its own.
    pub fn upload(&mut self, data: Data) {
        self.backup.pop_if(|last| last.branch == data.branch);
        self.backup.push(data);
    }

    /// Returns the result of listing the backup in a waiting pod.
    pub fn list_backup(&self) -> Result<Vec<Timeline>, String> {
        let timeline = |(number, data): (u32, &Data)| Timeline {
            number,
            ensemble_id: Some(data.id.to_string()),
            forked_from: None,
            end: Some((data.zxid, String::new())),
        };
        match self.now < self.store_down_until {
            true => Err("The store is down.".to_owned()),
            false => Ok((1..).zip(&self.backup).map(timeline).collect()),
        }
    }

    /// Whether a volume or the backup has any data.
    pub fn has_earlier_data(&self) -> bool {
        !self.backup.is_empty() || self.claims.values().any(|claim| claim.data.is_some())
    }

    /// Fails if only this member has some write, unless a task names the history on its claim.
    pub fn check_discarding(&self, ordinal: Ordinal) {
        let Some(claim) = self.claims.get(&ordinal) else { return };
        let tasks = self.tasks.iter().filter_map(|task| task.spec.replace_volume.as_ref());
        let tasks = tasks.filter(|task| task.claim_uid == claim.object.identity.uid);
        let names: Vec<_> = tasks.filter_map(|task| task.discard_history.clone()).collect();
        for data in claim.data.iter().chain(&claim.set_aside) {
            let fitting = ["unknown".to_owned(), data.id.to_string(), format!("{:#x}", data.zxid)];
            let others = self.claims.iter().filter(|(other, _)| **other != ordinal);
            let mut copies =
                others.filter_map(|(_, it)| it.data).chain(self.backup.iter().copied());
            assert!(
                fitting.iter().any(|name| names.contains(name))
                    || copies.any(|copy| self.contains(copy, *data)),
                "the last copy of {data:?} is deleted with the volume of member {ordinal}"
            );
        }
    }
}
