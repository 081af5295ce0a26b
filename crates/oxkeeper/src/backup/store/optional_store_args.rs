//! The flags of a long-running command that reads a backup only if one is named.

use clap::Args;
use oxkeeper_backup_store::Opener;
use oxkeeper_cli_common::{Failure, errln};

use super::StoreArgs;

/// The flags of [`StoreArgs`], of which those that only affect uploads are hidden.
#[derive(Args, Clone, Debug, Default)]
#[command(about = None, long_about = None)]
#[command(mut_arg("conditional_put", |arg| arg.hide(true)))]
#[command(mut_arg("age_recipients", |arg| arg.hide(true)))]
pub struct OptionalStoreArgs {
    #[command(flatten)]
    backup: StoreArgs,
}

impl OptionalStoreArgs {
    /// Returns an opener for reading, or `None` if no backup is named. Only the file of `--config`
    /// is read, so the store need not exist yet.
    ///
    /// # Errors
    ///
    /// Fails if that file cannot be read, or if a setting is invalid.
    pub fn opener(&self) -> Result<Option<Opener>, Failure> {
        let args = &self.backup;
        let settings = args.settings()?;
        let is_configured = settings.as_ref().is_some_and(|it| !it.backup.store.url.is_empty());
        if !is_configured && args.store.as_deref().is_none_or(str::is_empty) {
            if let Some(file) = &args.config {
                errln!("warning: {} does not set oxkeeper.backup.url.", file.display());
            }
            return Ok(None);
        }
        let opener = Opener::new(args.store_config(settings.as_ref())?);
        let mut opener = opener.map_err(|error| Failure::usage(error.to_string()))?;
        (opener.timeline, opener.flags) = (args.timeline, args.words());
        Ok(Some(opener))
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};
    use oxkeeper_backup::{Catalog, Store};
    use pollster::block_on;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        backup: OptionalStoreArgs,
    }

    fn opener(words: &[&str]) -> Result<Option<Opener>, Failure> {
        Command::parse_from([&["console"], words].concat()).backup.opener()
    }

    #[test]
    fn no_store_is_no_error_but_an_invalid_one_is() {
        assert!(opener(&[]).unwrap().is_none());
        assert!(opener(&["--store", ""]).unwrap().is_none());
        assert_eq!(opener(&["--store", "ftp://backups"]).unwrap_err().code, 2);
        let help = Command::command().render_help().to_string();
        assert!(help.contains("--age-identity") && !help.contains("--age-recipients"));
    }

    #[test]
    fn a_store_that_appears_later_is_opened_and_never_written() {
        let top = tempfile::tempdir().unwrap();
        let folder = top.path().join("backup");
        let name = folder.to_str().unwrap();
        let opener = opener(&["--store", name, "--timeline", "2"]).unwrap().unwrap();
        assert_eq!((opener.timeline, opener.flags.join(" ")), (Some(2), format!("--store {name}")));
        assert!(opener.open().is_err() && !folder.exists());

        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join("old"), "x").unwrap();
        let store = std::thread::scope(|scope| scope.spawn(|| opener.open()).join());
        let store = store.unwrap().unwrap();
        assert!(Catalog::read(&store).unwrap().timelines.is_empty());
        assert!(block_on(store.put("new", Vec::new())).is_err());
        assert!(block_on(store.create("new", Vec::new())).is_err());
        assert!(block_on(store.delete(vec!["old".into()])).is_err());
        assert_eq!(block_on(store.list("")).unwrap().objects, ["old"]);
    }
}
