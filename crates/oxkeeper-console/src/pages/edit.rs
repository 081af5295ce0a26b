//! Creates a znode, and edits its data in two steps: a review of the difference, and the write.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use oxkeeper_client::{Acl, CreateMode, Error, ErrorCode};
use oxkeeper_live_tree::acl::hides_digest;
use oxkeeper_live_tree::path::parent;

use super::edit_acl::{acl_field, acl_text, parse_acl};
use super::write::{Basis, WRITE_LIMIT, conflict, data_difference, done, finish, form_page};
use crate::request::{Answer, Outcome, Parameters, Problem, Request};
use crate::view::format::{count, shortened};
use crate::view::{Block, Field, Form, Page, Panel, Tone, href};
use crate::znodes::value::Format;
use crate::znodes::{REPLY_LIMIT, explain};

/// Maximum number of characters of a refused path that its form shows again.
const MAX_REFUSED_PATH: usize = 4096;

/// The contents of the editor.
struct Draft {
    format: Format,
    text: String,
    /// Whether empty text means null instead of empty data.
    is_null: bool,
}

impl Draft {
    fn of_data(data: Option<&[u8]>) -> Draft {
        let (format, text) = Format::encode(data.unwrap_or_default());
        Draft { format, text, is_null: data.is_none() }
    }

    fn of_form(form: &Parameters) -> Result<Draft, Problem> {
        let format = Format::of_name(form.get("format"));
        Ok(Draft {
            format: format.ok_or_else(|| Problem::bad_request("The form names no format."))?,
            text: form.get("data").to_owned(),
            is_null: !form.get("null").is_empty(),
        })
    }

    fn data(&self) -> Result<Option<Vec<u8>>, Problem> {
        let data = self.format.decode(&self.text).map_err(Problem::bad_request)?;
        Ok(Some(data).filter(|data| !(data.is_empty() && self.is_null)))
    }

    fn add_to(&self, form: Form) -> Form {
        let formats = Format::ALL.map(|(_, name, label)| (name, label));
        form.field(Field::data(&self.text))
            .field(Field::choice("format", "Format", self.format.name(), formats))
            .field(Field::checkbox("null", "Store null if the data is empty", self.is_null))
    }
}

pub async fn form(request: Request) -> Outcome {
    let path = request.path()?;
    let (data, basis) = read(&request, path).await?;
    let panel = editor("Editor", path, basis, &Draft::of_data(data.as_deref()));
    Ok(form_page("Edit", path, None, vec![panel]).into())
}

/// Shows the review for the editor's form, and writes for the review's form.
pub async fn submit(request: Request) -> Outcome {
    let (path, basis) = (request.path()?, Basis::of_form(&request)?);
    let mut draft = Draft::of_form(&request.parameters)?;
    let is_reviewed = request.get("step") == "save";
    if is_reviewed {
        draft = Draft::of_data(draft.data()?.as_deref());
    }
    let attempt = async {
        let new = draft.data()?;
        let (mut old, mut now) = read(&request, path).await?;
        if is_reviewed && now == basis {
            let session = request.login().account.session(&request).await?;
            let written = session
                .client
                .set_data(path, new.as_deref(), basis.version)
                .within(WRITE_LIMIT)
                .await;
            let is_conflict = written == Err(Error::Refused(ErrorCode::BadVersion));
            match finish(&request, "edit", path, written) {
                Ok(_) => return Ok(done("edit", path)),
                Err(_) if is_conflict => (old, now) = read(&request, path).await?,
                Err(problem) => return Err(problem),
            }
        } else if is_reviewed {
            request.audit("edit", path, "refused: the version has changed");
        }
        let problem = (now != basis).then(|| {
            conflict("Nothing was saved. The review compares your text with the current data.")
        });
        let panels = vec![
            review(path, now, old.as_deref(), new.as_deref()),
            editor("Keep editing", path, now, &draft),
        ];
        Ok::<Answer, Problem>(form_page("Edit", path, problem, panels).into())
    };
    let keep_text = |problem| {
        form_page("Edit", path, Some(problem), vec![editor("Editor", path, basis, &draft)])
    };
    Ok(attempt.await.unwrap_or_else(|problem| keep_text(problem).into()))
}

async fn read(request: &Request, path: &str) -> Result<(Option<Vec<u8>>, Basis), Problem> {
    let session = request.login().account.session(request).await?;
    // Without the sync, a member that lags could show an old value in the review.
    let (_, read) = tokio::join!(
        session.client.sync(path).within(REPLY_LIMIT),
        session.client.get_data(path, false).within(REPLY_LIMIT)
    );
    let (data, stat) = read.map_err(|error| explain(request, path, &error))?;
    Ok((data, Basis::new(stat.version, &stat)))
}

fn editor(title: &str, path: &str, basis: Basis, draft: &Draft) -> Panel {
    let form = basis.add_to(Form::post("edit", "Review the change", Tone::Good), path);
    Panel::new("editor", title).with(draft.add_to(form))
}

/// The difference, and a form that carries exactly the reviewed bytes.
fn review(path: &str, basis: Basis, old: Option<&[u8]>, new: Option<&[u8]>) -> Panel {
    let describe =
        |data: Option<&[u8]>| data.map_or("null".to_owned(), |it| count(it.len() as u64, "byte"));
    let summary = match old == new {
        true => "The data stays the same. Saving still raises its version, and fires watches."
            .to_owned(),
        false => format!(
            "Version {} has {}. The new data has {}.",
            basis.version,
            describe(old),
            describe(new)
        ),
    };
    let [old_bytes, new_bytes] = [old, new].map(Option::unwrap_or_default);
    let lines = data_difference(old_bytes, new_bytes);
    let form = basis
        .add_to(Form::post("edit", "Save", Tone::Good), path)
        .hidden("step", "save")
        .hidden("format", Format::Base64.name())
        .hidden("data", STANDARD.encode(new_bytes))
        .hidden("null", if new.is_none() { "yes" } else { "" });
    Panel::new("review", "Review").with(Block::paragraph(&summary)).with(lines).with(form)
}

pub async fn create_form(request: Request) -> Outcome {
    let path = request.path()?;
    let session = request.login().account.session(&request).await?;
    // Without the inheritance marker, an open default would expose a znode in a closed subtree.
    let inherited = session.client.get_acl(parent(path)).within(REPLY_LIMIT).await;
    let acl = match inherited {
        Ok((acl, _)) if acl.is_empty() => acl_text(&Acl::open_unsafe()),
        Ok((acl, _)) if !acl.iter().any(hides_digest) => acl_text(&acl),
        _ => "auth::cdrwa".to_owned(),
    };
    Ok(creator(path, &Draft::of_data(Some(&[])), &acl, None).into())
}

pub async fn create(request: Request) -> Outcome {
    let (path, draft, acl) =
        (request.path()?, Draft::of_form(&request.parameters)?, request.get("acl"));
    let attempt = async {
        let (data, acl) = (draft.data()?, parse_acl(acl)?);
        let session = request.login().account.session(&request).await?;
        let reply = session.client.create(path, data.as_deref(), &acl, CreateMode::Persistent);
        let created = reply.within(WRITE_LIMIT).await;
        let lacks_parent = created == Err(Error::Refused(ErrorCode::NoNode));
        finish(&request, "create", path, created).map_err(|problem| match lacks_parent {
            true => {
                Problem { message: format!("Create the parent {} first.", parent(path)), ..problem }
            }
            false => problem,
        })
    };
    Ok(match attempt.await {
        Ok(_) => done("create", path),
        Err(problem) => creator(path, &draft, acl, Some(problem)).into(),
    })
}

/// Shows the form of [`create`] again, after the gate has refused its path.
pub fn refuse_creation(request: &Request, problem: Problem) -> Outcome {
    let Ok(draft) = Draft::of_form(&request.parameters) else { return Err(problem) };
    let path = shortened(request.get("path"), MAX_REFUSED_PATH);
    Ok(creator(&path, &draft, request.get("acl"), Some(problem)).into())
}

/// Adds the data and the ACL of a form that was refused for its login or token, so that the user
/// can copy them. The page does not offer to send them again.
pub fn with_typed_text(mut page: Page, form: &Parameters) -> Page {
    let data = match Draft::of_form(form).and_then(|draft| draft.data()) {
        Ok(data) => Draft::of_data(data.as_deref()).text,
        Err(_) => form.get("data").to_owned(),
    };
    let texts = [
        ("typed-data", "The data that you sent", &*data),
        ("typed-acl", "The ACL that you sent", form.get("acl")),
    ];
    if let Some((_, panels)) = page.stacks.last_mut() {
        let typed = texts.into_iter().filter(|(_, _, text)| !text.is_empty());
        panels.extend(typed.map(|(id, title, text)| Panel::new(id, title).with(Block::code(text))));
    }
    page
}

fn creator(path: &str, draft: &Draft, acl: &str, problem: Option<Problem>) -> Page {
    let form = Form::post("create", "Create", Tone::Good)
        .cancel(href("data", &[("path", parent(path))]))
        .field(Field::text("path", "Path", path));
    let panel =
        Panel::new("editor", "New persistent znode").with(draft.add_to(form).field(acl_field(acl)));
    form_page("Create a znode in", parent(path), problem, vec![panel])
}
