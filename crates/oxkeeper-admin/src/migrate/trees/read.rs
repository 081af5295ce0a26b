//! Reads the prints of one side, with many requests in flight.

use std::collections::VecDeque;

use oxkeeper_client::{Client, Error, ErrorCode, Reply};
use oxkeeper_state::{State, Tree};

use super::{Asked, Print, Printer, Prints, Side, WINDOW};

impl Side {
    pub(super) async fn read(&self, printer: &Printer) -> Result<Prints, Error> {
        match self {
            Side::Live(client) => read_live(client, printer).await,
            Side::Still(state) => Ok(read_still(state, printer)),
        }
    }

    /// None: it is not there.
    pub(super) async fn look(
        &self,
        printer: &Printer,
        paths: &[String],
    ) -> Result<Vec<Option<Print>>, Error> {
        let client = match self {
            Side::Live(client) => client,
            Side::Still(state) => {
                let look = |path: &String| printer.still(state, path, state.tree.lookup(path)?);
                return Ok(paths.iter().map(look).collect());
            }
        };
        client.sync("/").await?;
        let mut prints = Vec::with_capacity(paths.len());
        for some in paths.chunks(WINDOW) {
            // All are sent before the first is waited for.
            let asked: Vec<_> = some.iter().map(|path| printer.ask(client, path)).collect();
            for (path, asked) in some.iter().zip(asked) {
                let found = printer.take(client, path, asked).await?;
                prints.push(found.map(|(print, _)| print));
            }
        }
        Ok(prints)
    }
}

enum Pending {
    Znode(String, Asked),
    Children(String, Reply<Vec<String>>),
}

async fn read_live(client: &Client, printer: &Printer) -> Result<Prints, Error> {
    client.sync("/").await?;
    let mut prints = Prints::new();
    let (mut todo, mut pending) = (vec!["/".to_owned()], VecDeque::new());
    loop {
        while pending.len() < WINDOW
            && let Some(path) = todo.pop()
        {
            let asked = printer.ask(client, &path);
            pending.push_back(Pending::Znode(path, asked));
        }
        match pending.pop_front() {
            None => return Ok(prints),
            Some(Pending::Znode(path, asked)) => {
                let Some((print, children)) = printer.take(client, &path, asked).await? else {
                    continue;
                };
                if printer.wants(&path) {
                    prints.push((path.as_str().into(), print));
                }
                if children > 0 {
                    let names = client.get_children(&path, false);
                    pending.push_back(Pending::Children(path, names));
                }
            }
            Some(Pending::Children(path, names)) => {
                let names = match names.await {
                    // Nothing below it can be compared.
                    Err(Error::Refused(ErrorCode::NoNode | ErrorCode::NoAuth)) => continue,
                    names => names?,
                };
                let above = path.trim_end_matches('/');
                todo.extend(names.iter().map(|name| format!("{above}/{name}")));
            }
        }
    }
}

fn read_still(state: &State, printer: &Printer) -> Prints {
    let mut prints = Prints::with_capacity(state.tree.len());
    let mut todo = vec![(Tree::ROOT, "/".to_owned())];
    while let Some((node, path)) = todo.pop() {
        let above = path.trim_end_matches('/');
        let children = state.tree.children(node);
        todo.extend(children.map(|(child, name)| (child, format!("{above}/{name}"))));
        if printer.wants(&path)
            && let Some(print) = printer.still(state, &path, node)
        {
            prints.push((path.into(), print));
        }
    }
    prints
}
