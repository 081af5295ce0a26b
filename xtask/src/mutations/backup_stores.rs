//! Rules of the folders and buckets that hold a backup.

use super::{Mutation, Test, edit};

const BUCKET: &str = "crates/oxkeeper-backup-store/src/bucket.rs";
const FOLDER: &str = "crates/oxkeeper-backup-store/src/folder.rs";
const CREATE: &str = "crates/oxkeeper-backup-store/src/folder/create.rs";
const TEMPORARY: &str = "crates/oxkeeper-backup-store/src/folder/temporary.rs";

pub const MUTATIONS: &[Mutation] = &[
    Mutation {
        name: "every-409-is-a-lost-race",
        bugs: &[],
        rule: "A refused put counts as a lost race only if the object exists.",
        edits: &[edit(BUCKET, "(409, \"BlobAlreadyExists\") => true", "(409, _) => true")],
        blind: &[],
        test: Test(
            "backup-store",
            "lib",
            "tests::buckets::a_conflict_is_a_lost_race_only_if_the_object_exists",
        ),
        expected: "",
    },
    Mutation {
        name: "open-store-changes-file-system",
        bugs: &[],
        rule: "An open folder store uses only the file system on which it was opened.",
        edits: &[edit(FOLDER, "if device == expected", "if device == expected || true")],
        blind: &[],
        test: Test(
            "backup-store",
            "lib",
            "tests::folders::nothing_is_written_to_another_file_system_at_the_same_path",
        ),
        expected: "",
    },
    Mutation {
        name: "root-keeps-backup-files",
        bugs: &[],
        rule: "Files that root adds to a folder store belong to the owner of the store.",
        edits: &[edit(CREATE, "if self.user != 0", "if false")],
        blind: &[],
        test: Test(
            "backup-store",
            "lib",
            "tests::folders::root_gives_new_entries_to_the_owner_of_the_store",
        ),
        expected: "",
    },
    Mutation {
        name: "sweep-deletes-foreign-files",
        bugs: &[],
        rule: "A sweep deletes only temporary files of the backup.",
        edits: &[edit(TEMPORARY, "if depth == 0 &&", "if false &&")],
        blind: &[],
        test: Test(
            "backup-store",
            "lib",
            "tests::folders::a_writer_sweeps_only_old_temporary_files_of_the_backup",
        ),
        expected: "",
    },
];
