//! The shell between commands: whose turn it is, and what was typed before.

use std::sync::Arc;

use oxkeeper_client::{Client, ErrorCode};

use crate::answer::{Answer, Presenter};
use crate::command::{self, Misuse, Parsed};
use crate::fail::{Done, Fail};
use crate::format::parent;
use crate::run::Run;
use crate::session::Session;
use crate::{Dialect, Settings, bulk, line, path};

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
        }
    }

    /// Number of the next command.
    pub fn number(&self) -> usize {
        self.history.len()
    }

    /// Runs a typed line and gives its exit code, or none if it changes nothing: it is blank, or `quit`.
    pub async fn line(&mut self, line: &str) -> Option<u8> {
        let line = line.trim();
        let words = match line::words(line, self.dialect) {
            Ok(words) if words.is_empty() => return None,
            Ok(words) => words,
            Err(wrong) => return Some(self.show.failed("", &wrong.into())),
        };
        self.history.push(line.to_owned());
        let code = self.words(&words).await;
        (!self.quit).then_some(code)
    }

    /// Runs a command that is split into words already and gives its exit code.
    pub async fn words(&mut self, words: &[String]) -> u8 {
        let Some((name, rest)) = words.split_first() else { return 0 };
        match self.run(name, rest).await {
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
            Some(chroot) if path == "/" && self.dialect == Dialect::Plain => Fail::Text(format!(
                "{chroot}, with which the connect string ends, does not exist\n  create it first, \
                 connected without it"
            )),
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
        let parsed = spec.parse(rest, self.dialect).map_err(|misuse| Fail::Misuse(spec, misuse))?;
        if let Some(note) = &parsed.note {
            self.show.note(note);
        }
        self.dispatch(&parsed).await
    }

    /// Commands on the shell itself need no server.
    async fn dispatch(&mut self, p: &Parsed) -> Done {
        match p.spec.name {
            "quit" => {
                self.quit = true;
                self.session.close().await;
                Ok(())
            }
            "close" if self.session.current().is_some() || self.dialect == Dialect::Plain => {
                self.session.close().await;
                Ok(())
            }
            "connect" => self.connect(p).await,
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
            return Err(Fail::Text(format!(
                "quotas stand above every chroot: connect without {chroot}"
            )));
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
            "create" => {
                run.create().await?;
                self.has_ephemerals |= p.has("e");
                Ok(())
            }
            "delete" => run.delete().await,
            "deleteall" => run.delete_all().await,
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
            "reconfig" => run.reconfig().await,
            "removewatches" => run.remove_watches().await,
            "set" => run.set().await,
            "setAcl" => run.set_acl().await,
            "setquota" => run.set_quota().await,
            "stat" => run.stat().await,
            "sync" => run.sync().await,
            "tree" => bulk::look::tree(&run).await,
            "watch" => bulk::watch::run(&run).await,
            "whoami" => run.who_am_i().await,
            other => Err(Fail::Text(format!("{other} cannot be used here"))),
        }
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
        }
        self.session.close().await;
        self.session.open().await.map(drop)
    }

    async fn redo(&mut self, p: &Parsed) -> Done {
        let Some(number) = p.args.first() else {
            return match self.dialect {
                Dialect::ZkCli => Ok(()),
                Dialect::Plain => Err(Fail::Misuse(p.spec, Misuse::TooFew)),
            };
        };
        let wanted = number.parse().ok().and_then(|at: usize| self.history.get(at));
        let Some(line) = wanted.cloned() else { return Err("Command index out of range".into()) };
        let words = line::words(&line, self.dialect)?;
        if words.first().is_some_and(|word| word.eq_ignore_ascii_case("redo")) {
            return Err("No redoing redos".into());
        }
        if let Some(last) = self.history.last_mut() {
            *last = line;
        }
        match Box::pin(self.words(&words)).await {
            0 => Ok(()),
            code => Err(Fail::Code(code)),
        }
    }
}
