//! The visitor's login, and the ZooKeeper credentials with which it reads znodes.

use hyper::StatusCode;
use oxkeeper_client::Id;
use oxkeeper_security::secret::Secret;

use super::sign_in::local;
use crate::options::SignIn;
use crate::request::{Answer, Outcome, Problem, Request};
use crate::view::format::{duration, now_ms};
use crate::view::{Block, Cell, Field, Form, Page, Panel, Span, Tone};
use crate::znodes::Credentials;

pub async fn show(request: Request) -> Outcome {
    Ok(page(&request, None).await.into())
}

pub async fn submit(request: Request) -> Outcome {
    let account = &request.login().account;
    let (user, password) = (request.get("user").to_owned(), Secret::new(request.get("password")));
    let result = match request.get("scheme") {
        "none" => {
            account.forget();
            Ok(())
        }
        _ if user.is_empty() => Err(Problem::bad_request("Enter a user name.")),
        "digest" => account.enter(&request, Credentials::Digest { user, password }).await,
        "sasl" => account.enter(&request, Credentials::Sasl { user, password }).await,
        _ => Err(Problem::bad_request("The scheme must be digest or sasl.")),
    };
    Ok(match (result, local(request.get("next"))) {
        (Ok(()), next) if next.is_empty() => Answer::Redirect("account".to_owned()),
        (Ok(()), next) => Answer::Redirect(next),
        (Err(problem), _) => page(&request, Some(problem)).await.into(),
    })
}

/// Lists the answer to `whoAmI`.
pub fn identities(ids: Option<&[Id]>) -> Cell {
    let Some(ids) = ids else { return Cell::unknown().note("The server does not answer whoAmI.") };
    let names: Vec<_> = ids
        .iter()
        .map(|id| {
            if id.id.is_empty() {
                id.scheme.to_string()
            } else {
                format!("{}:{}", id.scheme, id.id)
            }
        })
        .collect();
    Span::code(names.join(", ")).into()
}

async fn page(request: &Request, refusal: Option<Problem>) -> Page {
    let (login, options) = (request.login(), &request.app.options);
    let session = login.account.session(request).await;
    let credentials = login.account.credentials();
    let described = match &credentials {
        Credentials::None => "None".to_owned(),
        Credentials::Own => "Those of the console's command line".to_owned(),
        Credentials::Digest { user, .. } => format!("Digest, as {user}"),
        Credentials::Sasl { user, .. } => format!("SASL, as {user}"),
    };
    let ids = match &session {
        Ok(session) => identities(session.identities.as_deref()),
        Err(problem) => Cell::unknown().note(&problem.message),
    };
    let mut current = Panel::new("identity", "Access to znodes")
        .source(now_ms(), "oxkeeper shell whoami")
        .with(Block::facts([("Credentials", described.into()), ("Identities", ids)]))
        .with(Block::footnote(
            "The servers check ACLs against these identities. Every user of this console shares \
             its ip and x509 identities.",
        ));
    if login.account.has_expired() {
        current
            .push(Block::notice(Tone::Warning, "Your credentials have expired. Enter them again."));
    }
    if matches!(credentials, Credentials::Digest { .. } | Credentials::Sasl { .. }) {
        current.push(
            Form::post("account", "Forget my credentials", Tone::Neutral).hidden("scheme", "none"),
        );
    }

    let mut enter = Panel::new("credentials", "Use your own ZooKeeper credentials");
    enter.blocks.extend(refusal.as_ref().map(|problem| Block::notice(Tone::Bad, &problem.message)));
    let schemes = [("digest", "Digest (addauth digest)"), ("sasl", "SASL (DIGEST-MD5)")];
    let kept = format!(
        "It stays in the console's memory until it has not been used for {}. Servers accept any \
         digest password; a wrong one shows only when an ACL denies access.",
        duration(options.credentials_timeout.as_millis())
    );
    enter.push(
        Form::post("account", "Use these credentials", Tone::Good)
            .hidden("next", local(request.get("next")))
            .field(Field::choice("scheme", "Scheme", request.get("scheme"), schemes))
            .field(Field::user(request.get("user")))
            .field(Field::password().hint(kept)),
    );

    let facts = [("User", login.user.as_str().into()), ("Role", login.role.to_string().into())];
    let mut console = Panel::new("login", "Access to the console").with(Block::facts(facts));
    if !matches!(options.sign_in, SignIn::Proxy { .. }) {
        console.push(Form::post("logout", "Sign out", Tone::Neutral));
    }
    let status = refusal.map_or(StatusCode::OK, |problem| problem.status);
    Page::new("Account").status(status).stack(6, [enter]).stack(6, [current, console])
}
