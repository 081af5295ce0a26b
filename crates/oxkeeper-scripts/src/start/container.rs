//! Runs the server of a container that was made for another image.
//!
//! The module `detect` finds out which image that was. Each image has a module that turns its variables
//! into a `Layout`. The rest is the same for all: directories, `myid`, a configuration if there is
//! none, and the server. Source: `docs/spec/kubernetes.md` 4.4.

use std::os::unix::fs::{MetadataExt, lchown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{fs, io};

use oxkeeper_cli_common::{errln, output};
use oxkeeper_common::bounded;
use oxkeeper_config::properties::{self, Property};
use oxkeeper_security::secret::is_secret;
use rustix::fs::{Access, Mode, access};
use rustix::process::{geteuid, umask};

use super::detect::{Container, Kind, OWN_CONFIG};
use super::files::{self, Kept};
use super::identity::Host;
use super::variables::Variables;
use super::{
    CONFIG, DATA_DIR, bitnami, command, compose, confluent, data, fallbacks, official, supervised,
};
use crate::control;
use crate::environment::process_variables;
use crate::fatal::fatal;
use crate::flags::Launcher;
use crate::script_env::ScriptEnv;

const JAAS: &str = "zoo_jaas.conf";

/// A server as another image would run it.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// To whom the directories belong there.
    pub user: u32,
    /// The group with which that user runs.
    pub group: u32,
    /// The directory into which files are generated.
    pub conf_dir: PathBuf,
    /// The configuration file that counts instead of `zoo_cfg` if it exists.
    pub config: PathBuf,
    /// The start script of the image, which decides the variables with JVM flags.
    pub launcher: Launcher,
    /// The value of `JVMFLAGS`, if a file holds it.
    pub jvm_flags: Option<String>,
    pub data_dir: PathBuf,
    pub data_log_dir: Option<PathBuf>,
    pub myid: Number,
    /// The text of zoo.cfg, where there is none.
    pub zoo_cfg: String,
    /// Words `-Dname=value`, beyond those of `JVMFLAGS`.
    pub properties: Vec<String>,
    /// The text of the JAAS file.
    pub jaas: Option<String>,
    /// Variables that ask for protection or for members, each with the key that a zoo.cfg which is there must have for it.
    pub demands: Vec<(&'static str, &'static str)>,
    /// What to tell the operator at the start.
    pub warnings: Vec<String>,
}

/// Stands in [`Layout::demands`] for any key that names the members of an ensemble.
pub(crate) const MEMBERS: &str = "server.N";

/// The number of a server, for a directory that has no `myid`.
#[derive(Debug, Default)]
pub(crate) struct Number {
    /// The variable that tells it.
    pub variable: &'static str,
    /// What it says. Without it the host's name tells.
    pub asked: Option<String>,
    /// The image overwrites `myid`, so a file with another id stops the start instead of counting.
    pub must_agree: bool,
}

impl Number {
    pub fn of(variables: &Variables, variable: &'static str) -> Number {
        let asked = variables.get(variable).map(|id| id.trim().to_owned());
        Number { variable, asked, must_agree: false }
    }

    /// Returns the id that the variable asks for.
    fn asked(&self, here: &Host) -> Result<Option<String>, String> {
        // Confluent's chart sets the name of the pod, and computes the id in a shell command.
        let Some(asked) = self.asked.as_ref().filter(|asked| **asked != here.name) else {
            return Ok(None);
        };
        let id = asked.parse::<i64>();
        let id = id.map_err(|_| {
            format!(
                "{}: {asked:?} is not a server id. Set it to the N of a server.N entry",
                self.variable
            )
        })?;
        Ok(Some(id.to_string()))
    }

    /// For the host `here`, with this configuration.
    fn found(&self, entries: &[Property], here: &Host) -> Result<String, String> {
        self.asked(here)?.or_else(|| here.server_among(entries)).ok_or_else(|| {
            format!(
                "cannot determine the id of this server: the configuration does not have exactly \
                 one server.N entry for the host '{}'. Set {}",
                here.name, self.variable
            )
        })
    }
}

/// Returns the layout of an image other than this one.
fn layout(container: &Container, kind: Kind) -> Option<Result<Layout, String>> {
    let mut variables = container.variables.clone();
    if container.is_for_compose() {
        compose::add_defaults(&mut variables);
    }
    let variables = &variables;
    let layout = match kind {
        Kind::Pod | Kind::Own => return None,
        Kind::Official => Ok(official::layout(variables)),
        Kind::Bitnami => bitnami::layout(variables),
        Kind::Confluent => {
            confluent::layout(variables, container.is_written_by_user(confluent::CONFIG))
        }
    };
    Some(layout.and_then(|mut layout| {
        layout.warnings.extend(container.warnings(kind)?);
        layout.directories().try_for_each(|dir| container.check_not_hidden(dir))?;
        Ok(layout)
    }))
}

/// `oxkeeper start` without a word: runs the server that this container was made for.
pub fn main() -> ExitCode {
    let container = Container::this();
    match container.kind() {
        Ok(kind) => run(&container, kind),
        Err(text) => fatal(&text, DATA_DIR),
    }
}

/// `oxkeeper start --write-config`: writes zoo.cfg and `myid`, as the entry point of the official
/// image does before it runs a command. A start reports what is wrong with the variables.
pub fn write_config() -> ExitCode {
    let container = Container::this();
    let kind = container.kind().ok().filter(|kind| *kind == Kind::Official);
    let Some(Ok(layout)) = kind.and_then(|kind| layout(&container, kind)) else {
        return ExitCode::SUCCESS;
    };
    if layout.config.exists() || data::check_alone(&layout.entries(), &container.variables).is_err()
    {
        return ExitCode::SUCCESS;
    }
    let write = |path: &Path, text: &str| {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        privately(|| files::write(path, text))?;
        if geteuid().is_root() { give(path, layout.user) } else { Ok(()) }
    };
    let (text, myid) = (layout.generated(), layout.data_dir.join("myid"));
    let id = layout.myid.asked(&Host::this()).ok().flatten().filter(|_| !myid.exists());
    let written = write(&layout.unedited(), &text)
        .and_then(|()| write(&layout.config, &text))
        .and_then(|()| id.map_or(Ok(()), |id| write(&myid, &format!("{id}\n"))));
    match written {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            errln!("warning: cannot write zoo.cfg and myid before the command runs: {error}");
            ExitCode::FAILURE
        }
    }
}

/// `/etc/confluent/docker/run`: runs the server of Confluent's image, unless the data is elsewhere.
pub(crate) fn as_confluent() -> ExitCode {
    let container = Container::this();
    match container.kind_called_as(Kind::Confluent) {
        Ok(kind) => run(&container, kind),
        Err(text) => fatal(&text, DATA_DIR),
    }
}

fn run(container: &Container, kind: Kind) -> ExitCode {
    if let Some(layout) = layout(container, kind) {
        return start(layout, &container.variables);
    }
    if kind == Kind::Own {
        let env = ScriptEnv::of_process();
        return supervised(|| command(Kept::at(OWN_CONFIG.into()), env, Launcher::Pod, &[]));
    }
    container.warnings(kind).iter().flatten().for_each(|warning| errln!("warning: {warning}"));
    let log_dir = container.nested_log_dir().map(|dir| format!("--data_log_dir={}", dir.display()));
    super::main(log_dir.as_slice())
}

/// `zkServer.sh start-foreground` in a container of another image. `None`: it has the configuration `file`, or is
/// no such container.
pub(crate) fn in_place_of(file: &Path) -> Option<ExitCode> {
    let container = Some(Container::this()).filter(Container::replaces_others)?;
    let layout = match container.kind() {
        Ok(kind) => layout(&container, kind)?,
        Err(text) => return Some(fatal(&text, DATA_DIR)),
    };
    // The script was pointed to a file of its own. The file of another image is left to `kind`.
    let is_other = |layout: &Layout| {
        file.exists() && file.parent() != Some(&layout.conf_dir) && !container.is_image_config(file)
    };
    // What cannot be honoured is told, whatever is there.
    match layout.as_ref().is_ok_and(is_other) {
        true => None,
        false => Some(start(layout, &container.variables)),
    }
}

fn start(layout: Result<Layout, String>, variables: &Variables) -> ExitCode {
    let layout = match layout {
        Ok(layout) => layout,
        Err(text) => return fatal(&text, 1),
    };
    match geteuid().is_root() {
        true => step_down(&layout),
        false => supervised(|| prepare(&layout, variables)),
    }
}

/// Gives the directories to their user and goes on as that one, as those images do.
fn step_down(layout: &Layout) -> ExitCode {
    let user = layout.user;
    for dir in layout.directories() {
        let given = fs::create_dir_all(dir).and_then(|()| give(dir, user));
        if let Err(error) = given {
            let text = format!(
                "cannot change the owner of {} to user {user}: {error}. Change the owner on the \
                 host, and run the container as that user",
                dir.display()
            );
            return fatal(&text, DATA_DIR);
        }
    }
    let mut words = std::env::args_os();
    let name = words.next().unwrap_or_default();
    let program = std::env::current_exe().map(Command::new);
    let become_user =
        |mut program: Command| program.arg0(name).args(words).gid(layout.group).uid(user).exec();
    let (Ok(error) | Err(error)) = program.map(become_user);
    fatal(&format!("cannot switch to user {user}: {error}. Run the container as that user"), 1)
}

/// Gives a directory and all that is in it to a user.
fn give(path: &Path, user: u32) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() {
        for entry in fs::read_dir(path)? {
            give(&entry?.path(), user)?;
        }
    }
    if found.uid() == user { Ok(()) } else { lchown(path, Some(user), None) }
}

impl Layout {
    fn directories(&self) -> impl Iterator<Item = &Path> {
        [Some(&self.data_dir), self.data_log_dir.as_ref()]
            .into_iter()
            .flatten()
            .map(PathBuf::as_path)
    }

    /// The text of the generated zoo.cfg, with its header.
    fn generated(&self) -> String {
        let header = files::GENERATED_ONCE;
        format!("{header} from the container's environment variables.\n{}", self.zoo_cfg)
    }

    /// The copy of the zoo.cfg that [`write_config`] has written.
    fn unedited(&self) -> PathBuf {
        self.conf_dir.join(".zoo.cfg.unedited")
    }

    /// Removes the zoo.cfg of [`write_config`] unless it was edited, because the command may have
    /// set further variables. If that fails, the file counts like any other.
    fn discard_unedited(&self) {
        let Ok(original) = bounded::read(self.unedited()) else { return };
        if bounded::read(&self.config).is_ok_and(|found| found == original) {
            let _ = fs::remove_file(&self.config);
        }
        let _ = fs::remove_file(self.unedited());
    }

    /// The configuration that counts.
    fn entries(&self) -> Vec<Property> {
        match self.config.exists() {
            true => control::with_members(control::read(&self.config)),
            false => properties::parse_file(self.zoo_cfg.as_bytes()).unwrap_or_default(),
        }
    }
}

/// Makes what the server needs, and the command that runs it; an error with its exit code.
fn prepare(layout: &Layout, variables: &Variables) -> Result<Command, (String, u8)> {
    layout.warnings.iter().for_each(|warning| errln!("warning: {warning}"));
    layout.discard_unedited();
    // The server checks this too, but by then a wrong file would be kept for every later start.
    if !layout.config.exists() {
        data::check_alone(&layout.entries(), variables).map_err(|text| (text, CONFIG))?;
    }
    for dir in layout.directories() {
        fs::create_dir_all(dir).map_err(|error| (unusable(dir, &error), DATA_DIR))?;
        for dir in [dir.to_owned(), dir.join("version-2")] {
            if dir.exists() {
                access(&dir, Access::WRITE_OK | Access::EXEC_OK)
                    .map_err(|error| (unusable(&dir, &error.into()), DATA_DIR))?;
            }
        }
    }
    keep_myid(layout, &Host::this())?;
    let (kept, jaas) = keep(layout)?;
    if let Some(warning) = &kept.warning {
        errln!("warning: {warning}");
    }
    let mut properties = layout.properties.clone();
    properties
        .extend(jaas.map(|path| format!("-Djava.security.auth.login.config={}", path.display())));
    let of_file = layout.jvm_flags.clone().map(|flags| ("JVMFLAGS".to_owned(), flags));
    let env = ScriptEnv::inheriting(process_variables().chain(of_file));
    command(kept, env, layout.launcher, &properties)
}

/// Writes `myid` if there is none. One that is there counts, as in those images.
fn keep_myid(layout: &Layout, here: &Host) -> Result<(), (String, u8)> {
    let path = layout.data_dir.join("myid");
    if let Some(found) = data::read_myid(&layout.data_dir).map_err(|text| (text, DATA_DIR))? {
        let asked = layout.myid.asked(here).unwrap_or_else(|_| layout.myid.asked.clone());
        let Some(asked) = asked.filter(|asked| *asked != found) else { return Ok(()) };
        let (variable, path) = (layout.myid.variable, path.display());
        if layout.myid.must_agree {
            let text = format!(
                "{path} says that the data belongs to server {found}, but {variable} is {asked}. \
                 Attach the right volume, or correct the variable or the file"
            );
            return Err((text, CONFIG));
        }
        errln!("warning: {variable}={asked} is ignored, because {path} already has the id {found}");
        return Ok(());
    }
    let found = layout.myid.found(&layout.entries(), here).map_err(|text| (text, CONFIG))?;
    files::write(&path, &format!("{found}\n")).map_err(|error| (unusable(&path, &error), DATA_DIR))
}

/// Keeps the configuration, and where the JAAS file is.
fn keep(layout: &Layout) -> Result<(Kept, Option<PathBuf>), (String, u8)> {
    let found = layout.config.clone();
    let is_there = found.exists();
    let mut generated = Vec::new();
    if is_there {
        must_protect(layout, &found)?;
        errln!(
            "Using config: {}. The file exists, so it is not generated from the environment \
             variables",
            found.display()
        );
    } else {
        output::print_to_stderr(&without_secrets(&layout.zoo_cfg));
        generated.push(("zoo.cfg", layout.generated()));
    }
    generated.extend(layout.jaas.iter().map(|jaas| (JAAS, jaas.clone())));
    if generated.is_empty() {
        return Ok((Kept::at(found), None));
    }
    let private = format!("oxkeeper-{}", geteuid().as_raw());
    // There are passwords in them.
    let kept = privately(|| files::keep(&layout.conf_dir, &fallbacks(), &private, &generated));
    let kept = kept.map_err(files::unwritable)?;
    if kept.in_memory && layout.jaas.is_some() {
        let text = "cannot write the JAAS file with the users' passwords, because no directory is \
                    writable. Mount a writable directory at /tmp";
        return Err((text.to_owned(), 1));
    }
    let jaas = layout.jaas.as_ref().map(|_| kept.zoo_cfg.with_file_name(JAAS));
    Ok((if is_there { Kept::at(found) } else { kept }, jaas))
}

/// Runs `create` with a umask that keeps new files from other users.
fn privately<T>(create: impl FnOnce() -> T) -> T {
    // All threads share the umask, so one of them must not restore it while another still creates.
    static UMASK: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let _held = UMASK.lock();
    let before = umask(Mode::RWXG | Mode::RWXO);
    let created = create();
    umask(before);
    created
}

/// Fails if variables ask for protection or for members, and the configuration that counts has none.
fn must_protect(layout: &Layout, file: &Path) -> Result<(), (String, u8)> {
    let entries = control::try_read(file).map_err(|text| (text, CONFIG))?;
    let missing = |(_, key): &&(&str, &str)| {
        if *key == MEMBERS {
            let names_members =
                |key: &str| key.starts_with("server.") || key == "dynamicConfigFile";
            return !entries.iter().any(|entry| names_members(&entry.key));
        }
        control::value(&entries, key).is_none_or(|value| value.eq_ignore_ascii_case("false"))
    };
    match layout.demands.iter().find(missing) {
        None => Ok(()),
        Some((variable, key)) => {
            let file = file.display();
            let text = format!(
                "{variable} is set, but the existing file {file} takes precedence over the \
                 variables and does not set {key}. Add {key} to the file, or unset {variable}"
            );
            Err((text, CONFIG))
        }
    }
}

fn without_secrets(zoo_cfg: &str) -> String {
    let hidden = |line: &str| match line.split_once('=') {
        Some((key, _)) if is_secret(key) => format!("{key}=…\n"),
        _ => format!("{line}\n"),
    };
    zoo_cfg.lines().map(hidden).collect()
}

/// What to do about a directory or file that this user cannot write.
fn unusable(path: &Path, error: &io::Error) -> String {
    let owner =
        path.ancestors().find_map(|path| fs::metadata(path).ok()).map_or(0, |found| found.uid());
    let (path, user) = (path.display(), geteuid().as_raw());
    let text = format!(
        "cannot write {path}: {error}. It belongs to user {owner}, but the container runs as user \
         {user}. "
    );
    let own = match owner {
        0 => String::new(),
        _ => format!("as user {owner} (Compose: `user: \"{owner}\"`), or "),
    };
    text + &format!(
        "Run the container {own}as root (`user: root`). As root, it changes the owner of its data \
         directories and then switches to an unprivileged user"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prepare(layout: &Layout) -> Result<Command, (String, u8)> {
        super::prepare(layout, &Variables::default())
    }

    fn layout(dir: &Path) -> Layout {
        Layout {
            conf_dir: dir.join("conf"),
            config: dir.join("conf/zoo.cfg"),
            data_dir: dir.join("data"),
            myid: Number::of(&Variables::of(&[("ZOO_MY_ID", "2")]), "ZOO_MY_ID"),
            zoo_cfg: "tickTime=7\n".to_owned(),
            ..Layout::default()
        }
    }

    #[test]
    fn what_is_there_counts_and_what_is_missing_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let layout = layout(dir.path());
        prepare(&layout).unwrap();
        let read = |path: &str| fs::read_to_string(dir.path().join(path)).unwrap();
        assert!(
            files::is_generated(&layout.config) && read("conf/zoo.cfg").ends_with("\ntickTime=7\n")
        );
        assert_eq!(read("data/myid"), "2\n");
        fs::write(dir.path().join("conf/zoo.cfg"), "tickTime=8\n").unwrap();
        fs::write(dir.path().join("data/myid"), "3").unwrap();
        prepare(&layout).unwrap();
        assert_eq!(
            (read("conf/zoo.cfg").as_str(), read("data/myid").as_str()),
            ("tickTime=8\n", "3")
        );
    }

    #[test]
    fn a_configuration_that_is_there_without_the_protection_that_was_asked_for_stops_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let mut layout = layout(dir.path());
        layout.demands = vec![("ZOO_TLS_QUORUM_ENABLE", "sslQuorum")];
        fs::create_dir(&layout.conf_dir).unwrap();
        let file = layout.conf_dir.join("zoo.cfg");
        for (text, is_right) in
            [("tickTime=1", false), ("sslQuorum=false", false), ("sslQuorum=true", true)]
        {
            fs::write(&file, text).unwrap();
            let found = prepare(&layout);
            assert_eq!(found.is_ok(), is_right, "{text}");
            assert!(found.map_or_else(|(text, _)| text.contains("sslQuorum"), |_| true));
        }
    }

    #[test]
    fn a_mounted_configuration_without_the_members_that_were_asked_for_stops_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let mut layout = layout(dir.path());
        layout.demands = vec![("ZOOKEEPER_SERVERS", MEMBERS)];
        fs::create_dir(&layout.conf_dir).unwrap();
        for (text, starts) in [("tickTime=1", false), ("server.7=a:1:2", true)] {
            fs::write(layout.conf_dir.join("zoo.cfg"), text).unwrap();
            assert_eq!(prepare(&layout).is_ok(), starts, "{text}");
        }
    }

    #[test]
    fn the_data_of_a_member_needs_members_or_a_configuration_that_the_user_wrote() {
        let dir = tempfile::tempdir().unwrap();
        let mut layout = layout(dir.path());
        layout.zoo_cfg = properties::line("dataDir", &layout.data_dir.display().to_string());
        fs::create_dir_all(layout.data_dir.join("version-2")).unwrap();
        fs::write(layout.data_dir.join("version-2/currentEpoch"), "4").unwrap();
        let (text, code) = prepare(&layout).unwrap_err();
        assert!(text.contains("belonged to a member") && code == CONFIG, "{text}");
        assert!(!layout.config.exists(), "the file would outlast a correction of the variables");
        fs::create_dir(&layout.conf_dir).unwrap();
        fs::write(&layout.config, &layout.zoo_cfg).unwrap();
        prepare(&layout).unwrap();
    }

    #[test]
    fn a_myid_that_contradicts_confluents_variable_stops_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let mut layout = layout(dir.path());
        layout.myid.must_agree = true;
        fs::create_dir(&layout.data_dir).unwrap();
        for (myid, agrees) in
            [(&b"\xff\xfe2\0\r\0\n\0"[..], true), (b"\n02\n", true), (b"3\n", false)]
        {
            fs::write(layout.data_dir.join("myid"), myid).unwrap();
            assert_eq!(prepare(&layout).is_ok(), agrees, "{myid:?}");
        }
    }

    #[test]
    fn passwords_are_for_the_server_alone() {
        let dir = tempfile::tempdir().unwrap();
        let mut layout = layout(dir.path());
        layout.jaas = Some("Server {};\n".to_owned());
        let command = prepare(&layout).unwrap();
        let jaas = layout.conf_dir.join(JAAS);
        let word = format!("-Djava.security.auth.login.config={}", jaas.display());
        assert!(command.get_args().any(|found| found == word.as_str()), "{command:?}");
        assert_eq!(fs::metadata(jaas).unwrap().mode() & 0o077, 0);
        assert_eq!(
            without_secrets("a=1\nssl.keyStore.password=x\n"),
            "a=1\nssl.keyStore.password=…\n"
        );
    }

    #[test]
    fn the_number_is_that_of_the_directory_then_that_of_the_variable_then_that_of_the_host_name() {
        let servers = "server.5=zk-0.hs:2888:3888 server.6=zk-1.hs:2888:3888";
        let number =
            |kept: Option<&str>, asked: &[(&str, &str)], name: &str, file: Option<&str>| {
                let dir = tempfile::tempdir().unwrap();
                let place = dir.path().display().to_string();
                let places =
                    [("ZOO_DATA_DIR", &*place), ("ZOO_CONF_DIR", &place), ("ZOO_SERVERS", servers)];
                let variables: Vec<_> = places.iter().chain(asked).copied().collect();
                for (name, text) in [("myid", kept), ("zoo.cfg", file)] {
                    text.inspect(|text| fs::write(dir.path().join(name), text).unwrap());
                }
                let here = Host { name: name.to_owned(), domain: String::new() };
                keep_myid(&official::layout(&Variables::of(&variables)), &here)?;
                Ok(fs::read_to_string(dir.path().join("myid")).unwrap().trim().to_owned())
            };
        let asked = [("ZOO_MY_ID", "3")];
        assert_eq!(number(Some("2\n"), &asked, "zk-1", None), Ok("2".to_owned()));
        assert_eq!(number(None, &asked, "zk-1", None), Ok("3".to_owned()));
        assert_eq!(number(None, &[], "zk-1", None), Ok("6".to_owned()));
        let mounted = "server.8=zk-0:2888:3888\nserver.9=zk-1:2888:3888\n";
        assert_eq!(number(None, &[], "zk-1", Some(mounted)), Ok("9".to_owned()));
        let (text, _) = number(None, &[], "4f5e6a7b8c9d", None).unwrap_err();
        assert!(text.ends_with("host '4f5e6a7b8c9d'. Set ZOO_MY_ID"), "{text}");
    }
}
