//! The start that Apache ZooKeeper's scripts share (`zkEnv.sh`): finding the configuration and
//! reading the variables beside it. Source: `docs/spec/operations.md` 6.

use std::path::{Path, PathBuf};

use oxkeeper_cli_common::errln;

use crate::flags::{Flags, Launcher};
use crate::script_env::shell::{self, Purpose};
use crate::script_env::{Finding, ScriptEnv};
use crate::start::CONFLUENT_CONF_DIR;
use crate::start::files::is_same_file;

/// The configuration directory of Oxkeeper's Debian package and systemd unit.
pub const PACKAGE_CONF_DIR: &str = "/etc/oxkeeper";

/// Is `conf_dir` the configuration directory of Oxkeeper's package, or a link to it?
pub fn is_of_package(conf_dir: &Path) -> bool {
    is_same_file(conf_dir, Path::new(PACKAGE_CONF_DIR))
}

/// What every script knows after its beginning.
#[derive(Debug)]
pub struct Script {
    /// Directory of the configuration.
    pub conf_dir: PathBuf,
    /// Parent of the directory of the scripts.
    pub prefix: PathBuf,
    /// Variables.
    pub env: ScriptEnv,
    /// What has to be said about the files that set them, before a server is run with them.
    pub findings: Vec<Finding>,
}

impl Script {
    /// Returns the parent of the directory of the scripts.
    pub fn prefix() -> PathBuf {
        script_dir().parent().map_or_else(|| PathBuf::from("/"), Path::to_owned)
    }

    /// Takes `--config <dir>` from the front of `words`, finds the directory, and runs its
    /// environment files as the script `name` with the remaining words.
    pub fn begin(name: &str, words: &mut Vec<String>, purpose: Purpose) -> Result<Script, String> {
        Ok(Script::locate(words)?.run_files(name, words, purpose))
    }

    /// Like [`Script::begin`], but runs no file.
    pub fn locate(words: &mut Vec<String>) -> Result<Script, String> {
        let mut asked = None;
        if words.first().is_some_and(|word| word == "--config") {
            let dir = words
                .get(1)
                .ok_or("--config needs a value: the directory that contains zoo.cfg")?;
            asked = Some(PathBuf::from(dir));
            words.drain(..2);
        }
        Ok(Script::new(asked, ScriptEnv::of_process()))
    }

    /// Returns a script with the variables `env`, for `conf_dir` or else the default directory.
    pub fn new(conf_dir: Option<PathBuf>, mut env: ScriptEnv) -> Script {
        let prefix = Script::prefix();
        let conf_dir =
            conf_dir.or_else(|| env.get("ZOOCFGDIR").map(PathBuf::from)).unwrap_or_else(|| {
                default_conf_dir(&prefix, env.get("ZK_CONF_DIR"), Path::new(PACKAGE_CONF_DIR))
            });
        env.set_default("ZOOBINDIR", &script_dir().display().to_string());
        env.set_default("ZOOKEEPER_PREFIX", &prefix.display().to_string());
        Script { conf_dir, prefix, env, findings: Vec::new() }
    }

    /// Runs the environment files as the script `name` with the arguments `words`.
    pub fn run_files(mut self, name: &str, words: &[String], purpose: Purpose) -> Script {
        let mut arguments = vec![script_dir().join(name).display().to_string()];
        // To restart a server, Apache ZooKeeper's script calls itself with `start`.
        arguments.extend(words.iter().map(|it| if it == "restart" { "start" } else { it }.into()));
        self.findings = shell::run_files(&self.conf_dir, &arguments, purpose, &mut self.env);
        let named = self.env.shell.as_ref().and(self.env.get("ZOOCFGDIR")).map(PathBuf::from);
        if let Some(named) = named.filter(|named| !is_same_file(named, &self.conf_dir)) {
            self.conf_dir = named;
        }
        self
    }

    /// Runs the environment files as `zkServer.sh print-cmd` does, for a command that only inspects.
    pub fn inspect(self) -> Script {
        self.run_files("zkServer.sh", &["print-cmd".to_owned()], Purpose::Inspect)
    }

    /// Fails if an environment file was not applied, because it may name another configuration.
    pub fn require_files(&self) -> Result<(), String> {
        let error = self.findings.iter().find(|finding| finding.grave);
        error.map_or(Ok(()), |error| Err(error.text.clone()))
    }

    /// Prints a warning if an environment file was not applied, for a command that can go on.
    pub fn warn_of_files(&self) {
        if let Err(text) = self.require_files() {
            errln!("warning: {text}");
        }
    }

    /// Returns the configuration file: `name`, or that of `ZOOCFG`, or the one that the directory
    /// has. A name without a slash is in the directory of the configuration.
    pub fn config(&self, name: Option<&str>) -> PathBuf {
        match name.map(str::to_owned).or_else(|| self.env.get("ZOOCFG")) {
            Some(path) if path.contains('/') => PathBuf::from(path),
            Some(name) => self.conf_dir.join(name),
            None => config_in(&self.conf_dir).unwrap_or_else(|| self.conf_dir.join("zoo.cfg")),
        }
    }

    /// Follows a `cd` in the environment files, and returns the path of `config` from there.
    ///
    /// The directory stays as it is if a setting has a relative path that exists in it, because the
    /// server could otherwise start without its data.
    pub fn enter_directory(&mut self, config: PathBuf) -> std::io::Result<PathBuf> {
        let target = self.env.shell.as_ref().and_then(|shell| shell.directory.clone());
        let Some(target) = target else { return Ok(config) };
        let (entries, flags) = (crate::control::read(&config), self.flags(&config));
        let of_flags = flags.applied.iter().filter_map(|flag| flag.setting());
        let mut settings = entries.iter().map(|it| (&*it.key, &*it.value)).chain(of_flags);
        let is_here = |path: &Path| path.exists() && !is_same_file(path, &target.join(path));
        if let Some((key, _)) = settings.find(|(_, value)| is_here(Path::new(value))) {
            self.findings.push(Finding::warning(format!(
                "the change of directory to {} is not applied, because {key} is a relative path \
                 that exists in the current directory. Use an absolute path",
                target.display()
            )));
            return Ok(config);
        }
        self.conf_dir = std::path::absolute(&self.conf_dir)?;
        let config = if config.exists() { std::path::absolute(config)? } else { config };
        std::env::set_current_dir(target)?;
        Ok(config)
    }

    /// Returns the JVM flags for a server with the configuration file `config`.
    pub fn flags(&self, config: &Path) -> Flags {
        let mut flags = Flags::collect(&self.env, Launcher::of_service(&self.conf_dir, config));
        flags.findings.splice(0..0, self.findings.iter().cloned());
        flags
    }
}

/// Returns the configuration file in `dir`, under Apache ZooKeeper's name for it or Kafka's.
fn config_in(dir: &Path) -> Option<PathBuf> {
    ["zoo.cfg", "zookeeper.properties"]
        .iter()
        .map(|name| dir.join(name))
        .find(|path| path.is_file())
}

/// Returns the default configuration directory: the one that zkGenConfig.sh wrote, the one next to
/// the scripts, that of a container image, or `package`. A directory that has a configuration file
/// comes before one that has none, but `package` never replaces a directory next to the scripts:
/// an unpacked tarball that has no zoo.cfg yet must not act on the installed server.
fn default_conf_dir(prefix: &Path, generated: Option<String>, package: &Path) -> PathBuf {
    let own = [
        generated.map(PathBuf::from),
        Some(prefix.join("conf")),
        Some(prefix.join("etc/zookeeper")),
    ];
    let of_images = [
        PathBuf::from("/opt/zookeeper/conf"),
        PathBuf::from("/conf"),
        PathBuf::from("/opt/bitnami/zookeeper/conf"),
        // `start-zookeeper --reconfig=true` keeps the configuration on the data volume.
        PathBuf::from("/var/lib/zookeeper/data/conf"),
    ];
    let own = || own.iter().flatten();
    let candidates = || own().chain(&of_images);
    // A host may have Kafka's sample file in this directory, so it counts in the image only.
    let confluent = PathBuf::from(CONFLUENT_CONF_DIR);
    let in_image = Path::new("/conf").is_dir().then_some(&confluent);
    let found = candidates().chain(in_image).find(|dir| config_in(dir).is_some());
    let package = package.to_owned();
    found
        .or_else(|| own().chain([&package]).chain(&of_images).find(|dir| dir.is_dir()))
        .cloned()
        .unwrap_or_else(|| prefix.join("conf"))
}

/// The directory of the script as it was called: of the link, not of the program behind it.
fn script_dir() -> PathBuf {
    let called = std::env::args_os().next().map(PathBuf::from).unwrap_or_default();
    let found = match called.components().count() {
        0 | 1 => std::env::var_os("PATH").and_then(|path| {
            let mut dirs = std::env::split_paths(&path);
            dirs.find(|dir| dir.join(&called).is_file())
        }),
        _ => called.parent().map(Path::to_owned),
    };
    let dir = found.or_else(|| Some(std::env::current_exe().ok()?.parent()?.to_owned()));
    let dir = dir.unwrap_or_else(|| PathBuf::from("/usr/bin"));
    std::path::absolute(&dir).unwrap_or(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    use std::fs;

    #[test]
    fn a_configuration_file_is_a_name_in_the_directory_or_a_path() {
        let script = Script {
            conf_dir: "/c".into(),
            prefix: "/".into(),
            env: ScriptEnv::of(&[("ZOOCFG", "other.cfg")]),
            findings: Vec::new(),
        };
        assert_eq!(script.config(None), PathBuf::from("/c/other.cfg"));
        assert_eq!(script.config(Some("x.cfg")), PathBuf::from("/c/x.cfg"));
        assert_eq!(script.config(Some("./x.cfg")), PathBuf::from("./x.cfg"));
    }

    #[test]
    fn the_directory_of_an_image_is_found_beside_its_scripts() {
        let dir = tempfile::tempdir().unwrap();
        let absent = dir.path().join("absent");
        let default_conf_dir = |prefix, generated| default_conf_dir(prefix, generated, &absent);
        assert_eq!(default_conf_dir(dir.path(), None).file_name().unwrap(), "conf");
        fs::create_dir_all(dir.path().join("etc/zookeeper")).unwrap();
        assert_eq!(default_conf_dir(dir.path(), None), dir.path().join("etc/zookeeper"));
        fs::create_dir(dir.path().join("conf")).unwrap();
        assert_eq!(default_conf_dir(dir.path(), None), dir.path().join("conf"));
        let generated = dir.path().display().to_string();
        assert_eq!(default_conf_dir(dir.path(), Some(generated)), dir.path());
    }

    #[test]
    fn the_directory_of_the_package_is_used_unless_the_scripts_have_their_own() {
        let (prefix, package) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (prefix, package) = (prefix.path(), package.path());
        fs::write(package.join("zoo.cfg"), "").unwrap();
        assert_eq!(default_conf_dir(prefix, None, package), package);
        fs::create_dir(prefix.join("conf")).unwrap();
        assert_eq!(default_conf_dir(prefix, None, package), prefix.join("conf"));
    }
}
