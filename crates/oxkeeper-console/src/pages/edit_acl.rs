//! Edits an ACL in two steps: a review of the difference, and the write.

use oxkeeper_client::{Acl, Error, ErrorCode, perms};
use oxkeeper_common::escape::is_unsafe;
use oxkeeper_live_tree::acl::{entry_text, parse_typed};
use oxkeeper_proto::lockdown::has_marker;

use super::write::{Basis, WRITE_LIMIT, conflict, difference, done, finish, form_page};
use crate::request::{Answer, Outcome, Problem, Request};
use crate::view::{Block, Field, Form, Panel, Tone};
use crate::znodes::{REPLY_LIMIT, Session, explain};

/// Maximum length of the text of an ACL, in bytes. Parsing takes many times that in memory.
const MAX_ACL_BYTES: usize = 256 << 10;
/// The start of an escaped character in the text of an ACL.
const ESCAPE: &str = r"\u{";

pub async fn form(request: Request) -> Outcome {
    let path = request.path()?;
    let session = request.login().account.session(&request).await?;
    let (acl, basis) = read(&request, &session, path).await?;
    Ok(form_page(
        "Edit the ACL of",
        path,
        None,
        vec![editor("Editor", path, basis, &acl_text(&acl))],
    )
    .into())
}

/// Shows the review for the editor's form, and writes for the review's form.
pub async fn submit(request: Request) -> Outcome {
    let (path, basis, text) = (request.path()?, Basis::of_form(&request)?, request.get("acl"));
    let page = |problem, panels| Answer::from(form_page("Edit the ACL of", path, problem, panels));
    let attempt = async {
        let new = parse_acl(text)?;
        let session = request.login().account.session(&request).await?;
        let (mut old, mut now) = read(&request, &session, path).await?;
        let is_reviewed = request.get("step") == "save";
        if is_reviewed && now == basis {
            let written =
                session.client.set_acl(path, &new, basis.version).within(WRITE_LIMIT).await;
            let is_conflict = written == Err(Error::Refused(ErrorCode::BadVersion));
            match finish(&request, "set-acl", path, written) {
                Ok(_) => {
                    // The new ACL may not let this session read it.
                    let stored = read(&request, &session, path).await;
                    let is_locked = !has_marker(&new) && stored.is_ok_and(|it| has_marker(&it.0));
                    return Ok(done(if is_locked { "locked-acl" } else { "acl" }, path));
                }
                Err(_) if is_conflict => (old, now) = read(&request, &session, path).await?,
                Err(problem) => return Err(problem),
            }
        } else if is_reviewed {
            request.audit("set-acl", path, "refused: the version has changed");
        }
        let problem = (now != basis).then(|| {
            conflict("Nothing was saved. The review compares your ACL with the current one.")
        });
        let panels =
            vec![review(&session, path, now, &old, &new), editor("Keep editing", path, now, text)];
        Ok(page(problem, panels))
    };
    Ok(attempt
        .await
        .unwrap_or_else(|problem| page(Some(problem), vec![editor("Editor", path, basis, text)])))
}

async fn read(
    request: &Request,
    session: &Session,
    path: &str,
) -> Result<(Vec<Acl>, Basis), Problem> {
    let (_, read) = tokio::join!(
        session.client.sync(path).within(REPLY_LIMIT),
        session.client.get_acl(path).within(REPLY_LIMIT)
    );
    let (acl, stat) = read.map_err(|error| explain(request, path, &error))?;
    Ok((acl, Basis::new(stat.aversion, &stat)))
}

fn editor(title: &str, path: &str, basis: Basis, text: &str) -> Panel {
    let form = basis.add_to(Form::post("acl", "Review the change", Tone::Good), path);
    Panel::new("editor", title).with(form.field(acl_field(text)))
}

fn review(session: &Session, path: &str, basis: Basis, old: &[Acl], new: &[Acl]) -> Panel {
    let mut panel = Panel::new("review", "Review").with(difference(&acl_text(old), &acl_text(new)));
    // The scheme `auth` stands for the author's own identities.
    let keeps = |permission| match new
        .iter()
        .any(|it| it.id.scheme == "auth" && it.perms & permission != 0)
    {
        true => Some(true),
        false => session.is_granted(new, permission),
    };
    let warning = match (keeps(perms::ADMIN), keeps(perms::READ)) {
        (Some(false), _) => Some(
            "This ACL would lock you out: it gives none of your identities the permission admin, so \
             you could not change it back.",
        ),
        (_, Some(false)) => Some("This ACL would keep you from reading the znode."),
        (None, _) => Some(
            "The server does not list your identities. Check that you keep the permission admin.",
        ),
        _ => None,
    };
    panel.blocks.extend(warning.map(|warning| Block::notice(Tone::Warning, warning)));
    let form = Form::post("acl", "Save", if warning.is_some() { Tone::Bad } else { Tone::Good });
    panel.with(basis.add_to(form, path).hidden("step", "save").hidden("acl", acl_text(new)))
}

pub fn acl_field(text: &str) -> Field {
    Field::area("acl", "ACL", text).hint(
        "One entry in each line, as scheme:id:permissions, such as world:anyone:r or sasl:kafka:cdrwa. \
         auth::cdrwa stands for your own digest, SASL and x509 identities. With the inheritance \
         marker ip:0.0.0.3: as one line, new open children get this ACL.",
    )
}

pub fn acl_text(acl: &[Acl]) -> String {
    acl.iter().map(|entry| escape(&entry_text(entry)) + "\n").collect()
}

/// Writes control and bidirectional characters as `\u{a}`. An id may contain a line break or a
/// comma, which would otherwise begin another entry.
/// The backslashes of x509 names stay as they are.
fn escape(entry: &str) -> String {
    let mut escaped = String::new();
    for (at, c) in entry.char_indices() {
        let ends_entry = c == ',' && !entry.starts_with("x509:");
        match is_unsafe(c) || ends_entry || entry[at..].starts_with(ESCAPE) {
            true => escaped.extend(c.escape_unicode()),
            false => escaped.push(c),
        }
    }
    escaped
}

/// The reverse of [`escape`].
fn unescape(line: &str) -> String {
    let mut pieces = line.split(ESCAPE);
    let mut entry = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let decoded = piece.split_once('}').and_then(|(digits, rest)| {
            Some(format!("{}{rest}", char::from_u32(u32::from_str_radix(digits, 16).ok()?)?))
        });
        entry += &decoded.unwrap_or_else(|| format!("{ESCAPE}{piece}"));
    }
    entry
}

pub fn parse_acl(text: &str) -> Result<Vec<Acl>, Problem> {
    if text.len() > MAX_ACL_BYTES {
        return Err(Problem::bad_request(format!("The ACL is longer than {MAX_ACL_BYTES} bytes.")));
    }
    let mut acl = parse_typed(text).map_err(|why| Problem::bad_request(format!("{why}.")))?;
    if acl.is_empty() {
        return Err(Problem::bad_request("An ACL needs at least one entry."));
    }
    for Acl { id, .. } in &mut acl {
        (id.scheme, id.id) = (unescape(&id.scheme).into(), unescape(&id.id).into());
    }
    Ok(acl)
}
