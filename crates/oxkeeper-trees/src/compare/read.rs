//! Reads the prints of one side, with many requests in flight.

use oxkeeper_client::{Client, Error};
use oxkeeper_state::{State, Tree};

use super::{Print, Printer, Prints, Side, WINDOW};
use crate::keeper::unless_refused;
use crate::path::join;
use crate::pipeline::{Visit, Walk, pipelined};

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
        let requests = (0..paths.len()).map(|at| (at, printer.ask(client, &paths[at])));
        for (at, asked) in pipelined(WINDOW, requests) {
            prints.push(printer.take(client, &paths[at], asked).await?.map(|(print, _)| print));
        }
        Ok(prints)
    }
}

async fn read_live(client: &Client, printer: &Printer) -> Result<Prints, Error> {
    client.sync("/").await?;
    let mut prints = Prints::new();
    let mut walk = Walk::new(WINDOW, vec!["/".to_owned()]);
    while let Some(visit) = walk.next(|path| printer.ask(client, path)) {
        match visit {
            Visit::First(path, asked) => {
                let Some((print, children)) = printer.take(client, &path, asked).await? else {
                    continue;
                };
                if printer.wants(&path) {
                    prints.push((path.as_str().into(), print));
                }
                if children > 0 {
                    walk.follow_up((client.get_children(&path, false), path), 0, children);
                }
            }
            Visit::FollowUp((names, path)) => {
                let names = unless_refused(names.await)?.unwrap_or_default();
                walk.todo.extend(names.iter().map(|name| join(&path, name)));
            }
        }
    }
    Ok(prints)
}

fn read_still(state: &State, printer: &Printer) -> Prints {
    let mut prints = Prints::with_capacity(state.tree.len());
    let mut todo = vec![(Tree::ROOT, "/".to_owned())];
    while let Some((node, path)) = todo.pop() {
        let children = state.tree.children(node);
        todo.extend(children.map(|(child, name)| (child, join(&path, name))));
        if printer.wants(&path)
            && let Some(print) = printer.still(state, &path, node)
        {
            prints.push((path.into(), print));
        }
    }
    prints
}
