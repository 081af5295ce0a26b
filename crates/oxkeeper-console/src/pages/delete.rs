//! Deletes a znode, or a subtree after the user has seen its size and typed its path.

use hyper::StatusCode;
use oxkeeper_client::{Client, Error, ErrorCode, Stat};
use oxkeeper_live_tree::delete;
use oxkeeper_live_tree::link::Link;
use oxkeeper_live_tree::path::parent;
use oxkeeper_live_tree::walk::{Options, Walk};

use super::data::shell;
use super::write::{Basis, WRITE_LIMIT, conflict, done, finish, form_page};
use crate::request::{Outcome, Problem, Request};
use crate::view::format::{count, grouped};
use crate::view::{Block, Field, Form, Panel, Tone};
use crate::znodes::{REPLY_LIMIT, explain, is_unknown_outcome};

/// Maximum number of descendants that the console deletes.
const MAX_DESCENDANTS: u64 = 100_000;

pub async fn form(request: Request) -> Outcome {
    show(&request, None).await
}

pub async fn submit(request: Request) -> Outcome {
    let (path, basis) = (target(&request)?, Basis::of_form(&request)?);
    let confirmed: u64 = request.required("descendants")?;
    if confirmed > 0 && request.get("confirm") != path {
        let problem = Problem::bad_request("The typed path differs, so nothing was deleted.");
        return show(&request, Some(problem)).await;
    }
    let session = request.login().account.session(&request).await?;
    let client = &session.client;
    let changed = || {
        request.audit("delete", path, "refused: the znode or its subtree has changed");
        conflict("Nothing was deleted. Check the znode, and the count below.")
    };
    let (stat, descendants) = measure(&request, client, path).await?;
    if Basis::new(stat.version, &stat) != basis || descendants > confirmed {
        return show(&request, Some(changed())).await;
    }
    if descendants > 0 {
        let link = Link { reply_limit: Some(WRITE_LIMIT), ..Link::new(client) };
        let unlisted = |(at, error): (String, Error)| untouched(explain(&request, &at, &error));
        let (mut walk, mut below) = (Walk::new(&link, path, Options::PATHS), Vec::new());
        while let Some(znode) = walk.next().await.map_err(unlisted)? {
            walk.refused.pop().map_or(Ok(()), |refused| Err(unlisted(refused)))?;
            below.extend((znode.level > 0).then_some(znode.path));
            if below.len() as u64 > confirmed {
                return show(&request, Some(changed())).await;
            }
        }
        // A server checks the permission before it looks for children. If the top may not be
        // deleted, this attempt finds that out while its descendants still exist.
        let attempt = client.delete(path, basis.version).within(WRITE_LIMIT).await;
        if attempt != Err(Error::Refused(ErrorCode::NotEmpty)) {
            let is_refused = attempt.as_ref().is_err_and(|error| !is_unknown_outcome(error));
            finish(&request, "delete-recursively", path, attempt)
                .map_err(|problem| if is_refused { untouched(problem) } else { problem })?;
            return Ok(done("delete", parent(path)));
        }
        // Like every other write of the console, these are not repeated.
        let failed = delete::listed(&link.without_repeats(), below).await;
        if let Some((at, error)) = failed.map_or_else(Some, |refused| refused.into_iter().next()) {
            request.audit("delete-recursively", path, "incomplete");
            finish(&request, "delete", &at, Err(error)).map_err(partly)?;
        }
    }
    let deleted = client.delete(path, basis.version).within(WRITE_LIMIT).await;
    match descendants {
        0 => finish(&request, "delete", path, deleted)?,
        _ => finish(&request, "delete-recursively", path, deleted).map_err(partly)?,
    }
    Ok(done("delete", parent(path)))
}

fn untouched(problem: Problem) -> Problem {
    Problem { message: format!("{} Nothing was deleted.", problem.message), ..problem }
}

fn partly(problem: Problem) -> Problem {
    let message = format!("{} Other znodes of the subtree may have been deleted.", problem.message);
    Problem { message, ..problem }
}

/// The gate has already refused `/zookeeper` and its descendants.
fn target(request: &Request) -> Result<&str, Problem> {
    match request.path()? {
        "/" => Err(Problem::new(
            StatusCode::FORBIDDEN,
            "This change is not allowed",
            "The root cannot be deleted.",
        )),
        path => Ok(path),
    }
}

/// Returns the znode's stat and the number of its descendants.
async fn measure(request: &Request, client: &Client, path: &str) -> Result<(Stat, u64), Problem> {
    let explained = |error| explain(request, path, &error);
    let (_, stat) = tokio::join!(
        client.sync(path).within(REPLY_LIMIT),
        client.exists(path, false).within(REPLY_LIMIT)
    );
    let stat =
        stat.and_then(|stat| stat.ok_or(Error::Refused(ErrorCode::NoNode))).map_err(explained)?;
    let descendants = match u64::from(stat.num_children.unsigned_abs()) {
        children @ (0 | MAX_DESCENDANTS..) => children,
        _ => client
            .get_all_children_number(path)
            .within(REPLY_LIMIT)
            .await
            .map_err(explained)?
            .unsigned_abs()
            .into(),
    };
    if descendants >= MAX_DESCENDANTS {
        let message = format!(
            "{path} has at least {} descendants. Delete them with `{}`, which shows its progress.",
            grouped(descendants),
            shell("deleteall", path)
        );
        return Err(Problem::new(StatusCode::FORBIDDEN, "This subtree is too large", message));
    }
    Ok((stat, descendants))
}

async fn show(request: &Request, problem: Option<Problem>) -> Outcome {
    let path = target(request)?;
    let session = request.login().account.session(request).await?;
    let (stat, descendants) = measure(request, &session.client, path).await?;
    let button = format!("Delete {}", count(descendants + 1, "znode"));
    let form =
        Basis::new(stat.version, &stat).add_to(Form::post("delete", button, Tone::Bad), path);
    let mut form = form.hidden("descendants", descendants);
    let mut warning = "This deletes the znode and its data.".to_owned();
    if descendants > 0 {
        warning = format!(
            "This deletes the znode and {} below it, one by one.",
            count(descendants, "znode")
        );
        form = form.field(Field::text("confirm", "To confirm, type the path", "").hint(path));
    }
    if stat.ephemeral_owner != 0 {
        warning += " It is ephemeral: if it stands for a lock, its owner may keep working as the \
                    holder while another client gets the lock.";
    }
    warning += " Only a backup can undo it.";
    let panel =
        Panel::new("confirm", "Confirm").with(Block::notice(Tone::Warning, &warning)).with(form);
    Ok(form_page("Delete", path, problem, vec![panel]).into())
}
