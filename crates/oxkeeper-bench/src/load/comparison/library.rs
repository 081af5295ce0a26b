//! Both ways of a comparison through the client library, as an application would write them.

use std::io;
use std::time::Duration;

use oxkeeper_client::keeper::{Feature, ListOptions};
use oxkeeper_client::{ANY_VERSION, Client, ConnectString, HostPort, Settings};

use super::Check;
use crate::load::Plan;

/// A session of the client library.
pub struct Library(Client);

impl Library {
    /// Opens a session at the first server of `plan`.
    pub async fn open(plan: &Plan) -> io::Result<Library> {
        let target = &plan.servers[0];
        let server = HostPort { host: target.host.clone(), port: target.address.port() };
        let settings = Settings {
            // The paths of a plan include the chroot.
            connect: ConnectString { servers: vec![server], chroot: String::new() },
            session_timeout: Duration::from_millis(plan.session_timeout_ms.unsigned_abs().into()),
            read_only: false,
            access: plan.access.clone(),
            resume: None,
        };
        Client::connect(settings).await.map(Library).map_err(io::Error::other)
    }

    /// Ends the session.
    pub async fn close(&self) {
        self.0.close().await;
    }

    /// Returns whether the server offers `feature`.
    pub async fn offers(&self, feature: Feature) -> io::Result<bool> {
        Ok(self.0.features().await.map_err(io::Error::other)?.has(feature))
    }

    /// Waits until the server has applied all earlier writes.
    pub async fn sync(&self, path: &str) -> io::Result<()> {
        self.0.sync(path).await.map_err(io::Error::other)
    }

    /// Returns whether the znode exists.
    pub async fn exists(&self, path: &str) -> io::Result<bool> {
        Ok(self.0.exists(path, false).await.map_err(io::Error::other)?.is_some())
    }

    /// Passes each child of `root` with its data to `check`.
    pub async fn read(&self, root: &str, is_extended: bool, check: &mut Check) -> io::Result<()> {
        if is_extended {
            let options = ListOptions { data: true, ..ListOptions::default() };
            let children = self.0.list_with_data(root, options).await.map_err(io::Error::other)?;
            children.iter().for_each(|child| check.child(&child.name, child.data));
            return Ok(());
        }
        let names = self.0.get_children(root, false).await.map_err(io::Error::other)?;
        let get = |name: &String| self.0.get_data(&format!("{root}/{name}"), false);
        let replies: Vec<_> = names.iter().map(get).collect();
        for (name, reply) in names.iter().zip(replies) {
            check.child(name, reply.await.map_err(io::Error::other)?.0.as_deref());
        }
        Ok(())
    }

    /// Deletes `root` and its `children`, which must be leaves.
    pub async fn remove(&self, root: &str, is_extended: bool, children: u64) -> io::Result<()> {
        if is_extended {
            let removal = self.0.remove_recursive(root, children as u32 + 1);
            return removal.await.map_err(io::Error::other);
        }
        let names = self.0.get_children(root, false).await.map_err(io::Error::other)?;
        let paths = names.iter().map(|name| format!("{root}/{name}")).chain([root.to_owned()]);
        let replies: Vec<_> = paths.map(|path| self.0.delete(&path, ANY_VERSION)).collect();
        for reply in replies {
            reply.await.map_err(io::Error::other)?;
        }
        Ok(())
    }
}
