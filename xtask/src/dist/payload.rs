//! The contents that the tarball, the deb, the rpm and the wheel have in common.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::{self, Kind, Target};
use crate::cross;
use crate::notices::Notices;
use crate::tools::{self, Failure, Outcome, VERSION, files_below, output, read, root};

/// The scripts of Apache ZooKeeper's distribution that the executable replaces when it is called
/// through a link with their name.
pub const SCRIPTS: [&str; 8] = [
    "zkCleanup.sh",
    "zkCli.sh",
    "zkServer-initialize.sh",
    "zkServer.sh",
    "zkSnapShotToolkit.sh",
    "zkSnapshotComparer.sh",
    "zkSnapshotRecursiveSummaryToolkit.sh",
    "zkTxnLogToolkit.sh",
];

/// The files outside `docs/` that are part of the manual. They keep their paths, so links work.
const MANUAL: [&str; 10] = [
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "deploy/helm/oxkeeper/README.md",
    "deploy/helm/oxkeeper-operator/README.md",
    "deploy/kubernetes/README.md",
    "README.md",
    "CHANGELOG.md",
    "SECURITY.md",
    "deploy/helm/oxkeeper/files/dashboard.json",
    "deploy/helm/oxkeeper/files/rules.yaml",
];

/// Files as pairs of a relative path and the content.
pub type Files = Vec<(String, Vec<u8>)>;

/// One build of the executable, ready to be packaged.
pub struct Payload {
    pub kind: Kind,
    pub target: Target,
    /// The time stamp of all files, in seconds since 1970.
    pub time: u64,
    /// The executable with its symbols.
    pub unstripped: PathBuf,
    /// The stripped executable.
    pub executable: Vec<u8>,
    pub notices: Notices,
}

impl Payload {
    /// Strips the executable. The result names the file `symbols`, so that debuggers and backtraces
    /// use that file if it is in the executable's directory.
    pub fn new(
        file: &Path,
        kind: Kind,
        target: Target,
        symbols: Option<&Path>,
    ) -> Outcome<Payload> {
        let link = symbols.map(|symbols| format!("--add-gnu-debuglink={}", symbols.display()));
        let mut options = vec!["--strip-all", "--remove-section=.comment"];
        options.extend(link.as_deref());
        let payload = Payload {
            kind,
            target,
            time: tools::source_time()?,
            unstripped: file.to_owned(),
            executable: binary::objcopy(file, target, &options)?,
            notices: Notices::collect(kind, target)?,
        };
        let version = output(&mut payload.oxkeeper(&["--version"])?)?;
        if !version.contains(VERSION) {
            let (file, version) = (file.display(), version.trim());
            return Err(Failure(format!("{file} is {version}, but the sources are {VERSION}")));
        }
        Ok(payload)
    }

    /// A command that runs the executable, in an emulator if it is for another processor.
    fn oxkeeper(&self, args: &[&str]) -> Outcome<Command> {
        let mut command = cross::runner(&self.unstripped, self.kind, self.target)?;
        command.args(args);
        Ok(command)
    }

    /// The man pages, generated from the command line's definition.
    pub fn man_pages(&self) -> Outcome<Files> {
        let directory = tempfile::tempdir()?;
        output(self.oxkeeper(&["generate", "man"])?.arg(directory.path()))?;
        read_all(directory.path(), files_below(directory.path())?)
    }

    /// The completion scripts, with paths below `share/`. Distributions differ in the directory
    /// for zsh.
    pub fn completions(&self, zsh_directory: &str) -> Outcome<Files> {
        let mut files = Files::new();
        for (shell, path) in [
            ("bash", "bash-completion/completions/oxkeeper".to_owned()),
            ("fish", "fish/vendor_completions.d/oxkeeper.fish".to_owned()),
            ("zsh", format!("zsh/{zsh_directory}/_oxkeeper")),
        ] {
            files.push((path, output(&mut self.oxkeeper(&["completions", shell])?)?.into_bytes()));
        }
        Ok(files)
    }

    /// The notices that every package must contain in addition to `LICENSE`.
    pub fn legal(&self) -> Outcome<Files> {
        Ok(vec![
            ("NOTICE".to_owned(), read(&root().join("NOTICE"))?),
            ("THIRD-PARTY-LICENSES.txt".to_owned(), self.notices.licenses.clone().into_bytes()),
            ("sbom.cdx.json".to_owned(), self.notices.sbom.clone().into_bytes()),
        ])
    }
}

/// The Prometheus alerting rules and the Grafana dashboard, for `share/oxkeeper/`.
pub fn monitoring() -> Outcome<Files> {
    let names = ["dashboard.json", "rules.yaml"].map(String::from);
    read_all(&root().join("deploy/helm/oxkeeper/files"), names)
}

/// The manual, with the specifications and the other pages that it links to.
pub fn manual() -> Outcome<Files> {
    let is_page = |file: &String| [".md", ".png", ".svg"].iter().any(|end| file.ends_with(end));
    let pages = files_below(&root().join("docs"))?.into_iter().filter(is_page);
    read_all(&root(), pages.map(|page| format!("docs/{page}")).chain(MANUAL.map(String::from)))
}

/// Reads these files of a directory.
pub fn read_all(directory: &Path, names: impl IntoIterator<Item = String>) -> Outcome<Files> {
    names.into_iter().map(|name| Ok((name.clone(), read(&directory.join(name))?))).collect()
}
