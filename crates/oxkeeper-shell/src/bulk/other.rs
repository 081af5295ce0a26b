//! An argument that names a subtree on the same servers, or on others.

use oxkeeper_client::Client;
use oxkeeper_live_tree::path::{chroot, graft, split_connect_string};

use crate::Settings;
use crate::fail::Fail;
use crate::run::Run;
use crate::session::{client_settings, connected};

/// A subtree, and the session in which it is reached.
pub struct Place {
    /// The path of its top in that session.
    pub top: String,
    /// The settings of the session.
    pub settings: Settings,
    /// The session, unless it is the shell's own.
    other: Option<Client>,
}

impl Place {
    /// Interprets `word`, and opens a session if it names servers or a context.
    pub async fn of(run: &Run<'_>, word: &str, settings: &Settings) -> Result<Place, Fail> {
        let ((servers, path), mut settings) = (split_connect_string(word), settings.clone());
        if matches!(servers, "" | "." | "..") {
            return Ok(Place { top: word.to_owned(), settings, other: None });
        }
        settings.turn_to(servers)?;
        let client = Client::open(client_settings(&settings)?, |_| ());
        match connected(&client, &settings, run.show.as_ref()).await {
            // As in a connect string, the path may be missing or end with a slash.
            Ok(()) => Ok(Place { top: graft(path, "/"), settings, other: Some(client) }),
            Err(Fail::Advice(what, _)) => Err(Fail::advice(
                what,
                format!(
                    "{} takes '{servers}' for servers or a context. A path on the same servers \
                     must start with / or ./",
                    run.p.spec.name
                ),
            )),
            Err(fail) => Err(fail),
        }
    }

    /// The same command in this session.
    pub fn run<'a>(&'a self, run: &'a Run<'_>) -> Run<'a> {
        run.on(self.other.as_ref().unwrap_or(&run.client).clone(), chroot(&self.settings.server))
    }

    /// Closes the session, unless it is the shell's own.
    pub async fn close(&self) {
        if let Some(client) = &self.other {
            client.close().await;
        }
    }
}
