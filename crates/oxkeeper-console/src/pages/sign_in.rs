//! Signing in and out.

use std::time::Instant;

use hyper::StatusCode;
use tokio::task::spawn_blocking;

use crate::App;
use crate::auth::Users;
use crate::options::{Notice, SignIn};
use crate::request::{Answer, Outcome, Problem, Request};
use crate::routes;
use crate::view::{Block, Field, Form, Page, Panel, Span, Tone};

/// A request that needs a login and has none.
pub struct Visit {
    /// The page that was asked for; `None` if a form was sent.
    pub wanted: Option<String>,
    /// Whether the browser has sent the cookie of a login that has ended.
    pub has_cookie: bool,
    /// Whether a link on another site led here. Browsers then leave the cookie out.
    pub is_from_other_site: bool,
}

pub async fn health(_: Request) -> Outcome {
    Ok(Answer::Plain("ok\n"))
}

/// The page for a visitor who has not signed in.
pub fn required(app: &App, visit: &Visit) -> Page {
    let mut notices = Vec::new();
    if visit.has_cookie {
        let ended = "Your sign-in has expired, or the console was restarted.";
        notices.push(Block::notice(Tone::Warning, ended));
    }
    match &visit.wanted {
        None => notices.push(Block::notice(Tone::Warning, "Your form has changed nothing.")),
        Some(wanted) if visit.is_from_other_site => notices.push(Block::Paragraph(vec![
            Span::plain("If you have signed in already, "),
            Span::plain("continue to the page").to(local(wanted)),
            Span::plain("."),
        ])),
        Some(_) => {}
    }
    page(app, notices, "", visit.wanted.as_deref().unwrap_or_default())
}

pub async fn form(request: Request) -> Outcome {
    let token = request.get("token");
    if request.visitor.is_some() {
        return Ok(Answer::Redirect(String::new()));
    }
    if token.is_empty() || !matches!(request.app.options.sign_in, SignIn::Token) {
        return Ok(page(&request.app, Vec::new(), "", "").status(StatusCode::OK).into());
    }
    // Only the POST uses up the token, so a program that previews the link does not.
    let form = Form::post("login", "Open the console", Tone::Good).hidden("token", token);
    let panel = Panel::new("sign-in", "Sign-in link")
        .with(Block::paragraph("This link signs you in as an admin. It works once."))
        .with(Form { is_automatic: true, ..form });
    Ok(Page::narrow("Sign in", panel).into())
}

pub async fn submit(request: Request) -> Outcome {
    let (app, user, from) = (&request.app, request.get("user"), request.from);
    let result = match &app.options.sign_in {
        SignIn::Token => redeem(app, request.get("token")),
        SignIn::Users(file) => verify(&request, file.clone()).await,
        SignIn::Proxy { .. } => Err(refusal("The proxy signs you in.")),
    };
    let who = match app.options.sign_in {
        SignIn::Users(_) => format!("user={:?}", crate::view::format::shortened(user, 64)),
        _ => "method=link".to_owned(),
    };
    match result {
        Ok(value) => {
            app.log(&format!("{who} from={from} operation=sign-in result=\"ok\""));
            if let Some(link) = app.sign_in_link() {
                (app.options.notify)(Notice::Link(&link));
            }
            Ok(Answer::Cookie { value, then: local(request.get("next")) })
        }
        Err(problem) => {
            if problem.status != StatusCode::TOO_MANY_REQUESTS {
                app.log(&format!("{who} from={from} operation=sign-in result=\"refused\""));
            }
            let notice = Block::notice(Tone::Bad, &problem.message);
            Ok(page(app, vec![notice], user, request.get("next")).status(problem.status).into())
        }
    }
}

pub async fn sign_out(request: Request) -> Outcome {
    request.login().account.forget();
    request.app.logins.end(request.login());
    Ok(Answer::Cookie { value: String::new(), then: "login".to_owned() })
}

/// Returns `next` if it is the address of a page of the console, and otherwise that of Overview.
pub fn local(next: &str) -> String {
    let name = next.split('?').next().unwrap_or_default();
    let is_page = routes::find("GET", name).is_some_and(|route| route.role.is_some());
    let is_plain = next.bytes().all(|byte| byte.is_ascii_graphic());
    if is_page && is_plain { next.to_owned() } else { String::new() }
}

/// `token` may also be the whole link.
fn redeem(app: &App, token: &str) -> Result<String, Problem> {
    let token = token.rsplit("token=").next().unwrap_or_default().trim();
    app.logins.redeem(token).ok_or_else(|| {
        refusal("This link has been used, or is not from this console. Use the newest link.")
    })
}

async fn verify(request: &Request, file: std::path::PathBuf) -> Result<String, Problem> {
    let (app, name) = (&request.app, request.get("user").trim().to_owned());
    if !app.throttle.allows(request.from, &name, Instant::now()) {
        let message = "There have been too many failed attempts. Try again in five minutes.";
        return Err(Problem { status: StatusCode::TOO_MANY_REQUESTS, ..refusal(message) });
    }
    let _hashing = app.throttle.hashing.acquire().await;
    let password = request.get("password").to_owned();
    let verified = spawn_blocking(move || Ok(Users::read(&file)?.verify(&name, &password))).await;
    match verified.unwrap_or_else(|error| Err(error.to_string())) {
        Ok(Some(user)) => {
            app.throttle.forgive(request.from, &user.name);
            Ok(app.logins.admit(&user))
        }
        Ok(None) => Err(refusal("The user or the password is wrong.")),
        Err(error) => {
            app.log(&error);
            let message = "The console cannot read its user file. Its log has the reason.";
            Err(Problem { status: StatusCode::INTERNAL_SERVER_ERROR, ..refusal(message) })
        }
    }
}

fn refusal(message: &str) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "Sign in", message)
}

fn page(app: &App, notices: Vec<Block>, user: &str, next: &str) -> Page {
    let form = Form::post("login", "Sign in", Tone::Good).hidden("next", local(next));
    let panel = |title| Panel { blocks: notices, ..Panel::new("sign-in", title) };
    let panel = match app.options.sign_in {
        SignIn::Token => panel("Sign-in link")
            .with(Block::paragraph(
                "The console prints a sign-in link where it runs: in its terminal, or in its log. \
                 Each link works once, and the console then prints the next one.",
            ))
            .with(form.field(Field::text("token", "Link or token", ""))),
        SignIn::Users(_) => {
            panel("Your account").with(form.field(Field::user(user)).field(Field::password()))
        }
        SignIn::Proxy { .. } => panel("Sign in at the proxy").with(Block::paragraph(
            "This console is behind an authenticating proxy. The request lacks the user's name or \
             the proxy's secret, so open the console through the proxy.",
        )),
    };
    Page::narrow("Sign in", panel).status(StatusCode::UNAUTHORIZED)
}
