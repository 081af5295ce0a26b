//! The state of the shell between commands (session, working directory, history), and the
//! dispatch of each command.

use std::pin::Pin;
use std::sync::Arc;

use oxkeeper_client::{Client, ErrorCode};
use oxkeeper_live_tree::path::{self, parent};
use serde_json::json;

use crate::answer::{Answer, Presenter};
use crate::command::{self, Misuse, Parsed};
use crate::fail::{Done, Fail};
use crate::run::Run;
use crate::session::Session;
use crate::{Dialect, Settings, bulk, confirm, line};

/// Lines that `history` shows.
const HISTORY: usize = 11;

/// The shell between commands.
pub struct Shell {
    /// Its session.
    pub session: Session,
    dialect: Dialect,
    show: Arc<dyn Presenter>,
    history: Vec<String>,
    /// Was `quit` typed?
    pub quit: bool,
    /// Has a command made something that ends with the session?
    pub has_ephemerals: bool,
    /// Whether a person types the commands.
    pub is_interactive: bool,
    /// Whether the only command came from the arguments of the process.
    pub is_single_command: bool,
    /// Whether `--yes` has answered every request for confirmation.
    pub assumes_yes: bool,
    /// The znode that `cd` has selected, if any.
    directory: Option<String>,
}

impl Shell {
    /// A shell without a session.
    pub fn new(settings: Settings, dialect: Dialect, show: Arc<dyn Presenter>) -> Shell {
        Shell {
            session: Session::new(settings, dialect, show.clone()),
            dialect,
            show,
            history: Vec::new(),
            quit: false,
            has_ephemerals: false,
            is_interactive: false,
            is_single_command: false,
            assumes_yes: false,
            directory: None,
        }
    }

    /// Returns the working directory.
    pub fn directory(&self) -> &str {
        self.directory.as_deref().unwrap_or("/")
    }

    /// Number of the next command.
    pub fn number(&self) -> usize {
        self.history.len()
    }

    /// Runs a typed line and gives its exit code, or none if it changes nothing: it is blank, or `quit`.
    pub async fn line(&mut self, line: &str) -> Option<u8> {
        let line = line.trim();
        self.show.select_json(None);
        let words = match line::words(line, self.dialect) {
            Ok(words) if words.is_empty() => return None,
            Ok(words) => words,
            Err(wrong) => {
                return Some(self.show.failed("", &wrong.into()));
            }
        };
        self.history.push(line.to_owned());
        let code = self.words(&words).await;
        (!self.quit).then_some(code)
    }

    /// Runs a command that is split into words already and gives its exit code.
    pub async fn words(&mut self, words: &[String]) -> u8 {
        self.boxed_words(words).await
    }

    /// Without the box, each caller's unit of compilation gets its own copy of all commands.
    #[inline(never)]
    fn boxed_words<'a>(
        &'a mut self,
        words: &'a [String],
    ) -> Pin<Box<dyn Future<Output = u8> + 'a>> {
        Box::pin(self.run_words(words))
    }

    async fn run_words(&mut self, words: &[String]) -> u8 {
        let Some((name, rest)) = words.split_first() else { return 0 };
        self.show.select_json(command::asks_for_json(rest).then_some(true));
        let done = self.run(name, rest).await;
        self.show.end_progress();
        match done {
            Ok(()) => 0,
            Err(fail) => self.show.failed(name, &self.without_chroot(fail)),
        }
    }

    /// The znode that the connect string ends with; of most, none.
    fn chroot(&self) -> Option<&str> {
        Some(path::chroot(&self.session.settings.server)).filter(|path| !path.is_empty())
    }

    /// If `/` is missing, it is the chroot: nobody sees that in the path.
    fn without_chroot(&self, fail: Fail) -> Fail {
        let path = match &fail {
            Fail::Refused(_, path) if fail.is(ErrorCode::NoNode) => path,
            Fail::NoParent(path) => parent(path),
            _ => return fail,
        };
        match self.chroot() {
            Some(chroot) if path == "/" && self.dialect == Dialect::Plain => Fail::advice(
                format!("the chroot {chroot} in the connect string does not exist"),
                format!(
                    "Connect without the chroot, and run `{}`.",
                    crate::line::suggestion("create -p", chroot)
                ),
            ),
            _ => fail,
        }
    }

    async fn run(&mut self, name: &str, rest: &[String]) -> Done {
        let Some(spec) = command::find(name, self.dialect) else {
            return Err(Fail::NoCommand(name.to_owned()));
        };
        if self.dialect == Dialect::Plain && rest.first().is_some_and(|word| word == "--help") {
            return Box::pin(self.run("help", &[name.to_owned()])).await;
        }
        let mut parsed =
            spec.parse(rest, self.dialect).map_err(|misuse| Fail::Misuse(spec, misuse))?;
        match parsed.value("o") {
            None => {}
            Some(format @ ("json" | "text")) => self.show.select_json(Some(format == "json")),
            Some(other) => {
                let what = format!("unknown output format '{other}'");
                return Err(Fail::advice(what, "Use -o json or -o text."));
            }
        }
        if let Some(note) = &parsed.note {
            self.show.note(note);
        }
        // In a script without `cd`, a path that lacks its slash is more likely a mistake.
        if self.is_interactive || self.directory.is_some() || spec.name == "cd" {
            parsed.resolve_paths(self.directory());
        }
        // In a script, `deleteall /app/$name` with an empty variable must remain an error.
        let is_listing = matches!(spec.name, "ls" | "tree" | "du" | "find");
        if self.dialect == Dialect::Plain && (self.is_interactive || is_listing) {
            parsed.remove_trailing_slashes();
        }
        self.dispatch(&parsed).await
    }

    /// Commands on the shell itself need no server.
    async fn dispatch(&mut self, p: &Parsed) -> Done {
        match p.spec.name {
            "quit" | "exit" => {
                self.quit = true;
                self.session.close().await;
                Ok(())
            }
            "close" if self.session.current().is_some() || self.dialect == Dialect::Plain => {
                self.session.close().await;
                Ok(())
            }
            "connect" => self.connect(p).await,
            "cd" => self.change_directory(p).await,
            "pwd" => {
                let directory = self.directory();
                self.show.show(p, Answer::Row(json!({"path": directory}), directory.to_owned()))
            }
            "redo" => self.redo(p).await,
            "history" => {
                let from = self.history.len().saturating_sub(HISTORY);
                let lines = self.history.iter().map(String::as_str).enumerate().skip(from);
                self.show.show(p, Answer::History(lines.collect()))
            }
            "printwatches" => match p.args.first() {
                None => self.show.show(p, Answer::Watches(self.show.is_on())),
                Some(word) => {
                    self.show.switch(word == "on");
                    Ok(())
                }
            },
            "version" => {
                let version = self.session.settings.version.clone();
                self.show.show(p, Answer::Remark(version))
            }
            "help" => self.show.show(p, Answer::Help),
            _ => self.znodes(p).await,
        }
    }

    /// Everything else does.
    async fn znodes(&mut self, p: &Parsed) -> Done {
        let is_quota = p.spec.name.ends_with("quota") && self.dialect == Dialect::Plain;
        if let Some(chroot) = self.chroot().filter(|_| is_quota) {
            return Err(Fail::advice(
                format!("{} does not work below a chroot", p.spec.name),
                format!("Connect without {chroot}, and give the full path of the znode."),
            ));
        }
        let client = self.session.client().await?;
        let run = self.with(client, p);
        match p.spec.name {
            "addWatch" => run.add_watch().await,
            "addauth" => {
                run.add_auth().await?;
                if self.dialect == Dialect::Plain {
                    // The next session proves it too.
                    let access = self.session.settings.access.clone();
                    let proof = p.args.get(1).map_or("", String::as_str);
                    self.session.settings.access = access.with_auth(p.path(), proof);
                }
                Ok(())
            }
            "close" => {
                self.session.close().await;
                Ok(())
            }
            "config" => run.config().await,
            "cp" => bulk::copy::run(&run, &self.session.settings).await,
            "create" => {
                run.create().await?;
                self.has_ephemerals |= p.has("e");
                Ok(())
            }
            "delete" => run.delete().await,
            "deleteall" => {
                self.confirm_deletion(p).await?;
                run.delete_all().await
            }
            "delquota" => run.delete_quota().await,
            "diff" => bulk::diff::run(&run, &self.session.settings).await,
            "du" => bulk::look::du(&run).await,
            "export" => bulk::export::run(&run).await,
            "find" => bulk::look::find(&run).await,
            "get" => run.get().await,
            "getAcl" => run.get_acl().await,
            "getAllChildrenNumber" => run.count().await,
            "getEphemerals" => run.ephemerals().await,
            "import" => bulk::import::run(&run).await,
            "listquota" => run.list_quota().await,
            "ls" => run.ls().await,
            "prune" => bulk::prune::run(&run, &self.session.settings, self.is_single_command).await,
            "reconfig" => run.reconfig().await,
            "removewatches" => run.remove_watches().await,
            "set" => run.set().await,
            "setAcl" => run.set_acl(&self.session.settings, self.assumes_yes).await,
            "setquota" => run.set_quota(&self.session.settings).await,
            "stat" => run.stat().await,
            "sync" => run.sync().await,
            "tree" => bulk::look::tree(&run).await,
            "watch" => bulk::watch::run(&run).await,
            "whoami" => run.who_am_i().await,
            other => Err(Fail::Text(format!("the command {other} is not available in this shell"))),
        }
    }

    /// Asks before `deleteall` empties the whole tree, and fails if nobody can answer. Relative
    /// paths are resolved by now, and every other spelling of the root is an invalid path.
    async fn confirm_deletion(&self, p: &Parsed) -> Done {
        let is_confirmed = self.assumes_yes || p.has("y") || self.dialect == Dialect::ZkCli;
        if is_confirmed || p.path() != "/" {
            return Ok(());
        }
        if !confirm::is_possible() {
            return Err(Fail::advice(
                "nothing was deleted, because deleting all znodes below / needs consent",
                "If you mean it, use `deleteall -y /`.",
            ));
        }
        let server = &self.session.settings.server;
        let question = format!("Delete ALL znodes below / on {server}? This cannot be undone.");
        match confirm::ask(&question).await {
            true => Ok(()),
            false => Err(Fail::advice(
                "nothing was deleted, because you did not confirm",
                "Answer y, or skip the question with `deleteall -y /`.",
            )),
        }
    }

    async fn change_directory(&mut self, p: &Parsed) -> Done {
        let directory = path::without_trailing_slash(p.path());
        let client = self.session.client().await?;
        self.with(client, p).existing(directory, false).await?;
        self.directory = Some(directory.to_owned());
        Ok(())
    }

    fn with<'a>(&'a self, client: Client, p: &'a Parsed) -> Run<'a> {
        let settings = &self.session.settings;
        // The reference waits for as long as a connection lives.
        let patience = (self.dialect == Dialect::Plain).then_some(settings.timeout);
        Run {
            client,
            chroot: path::chroot(&settings.server),
            dialect: self.dialect,
            limit: settings.request_timeout.or(patience),
            patience,
            show: self.show.clone(),
            p,
        }
    }

    async fn connect(&mut self, p: &Parsed) -> Done {
        if let Some(server) = p.args.first() {
            match self.dialect {
                Dialect::Plain => self.session.settings.turn_to(server)?,
                Dialect::ZkCli => self.session.settings.server.clone_from(server),
            }
            self.directory = None;
        }
        self.session.close().await;
        self.session.open().await.map(drop)
    }

    async fn redo(&mut self, p: &Parsed) -> Done {
        let Some(number) = p.args.first() else {
            return match self.dialect {
                Dialect::ZkCli => Ok(()),
                Dialect::Plain => Err(Fail::Misuse(p.spec, Misuse::TooFew(0))),
            };
        };
        let wanted = number.parse().ok().and_then(|at: usize| self.history.get(at));
        let Some(line) = wanted.cloned() else {
            return Err(Fail::from("Command index out of range").reworded(
                format!("the history has no command number {number}"),
                "Run `history` to see the numbers.",
            ));
        };
        let words = line::words(&line, self.dialect)?;
        if words.first().is_some_and(|word| word.eq_ignore_ascii_case("redo")) {
            return Err(Fail::from("No redoing redos").reworded(
                format!("command number {number} is itself a redo"),
                "Run `history`, and choose another command.",
            ));
        }
        if let Some(last) = self.history.last_mut() {
            *last = line;
        }
        match self.boxed_words(&words).await {
            0 => Ok(()),
            code => Err(Fail::Code(code)),
        }
    }
}
