//! Against servers of a few lines: they answer what a test wants, nonsense, or nothing.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::ensemble::State;

const SRVR: &str = "Zookeeper version: 3.9.5-, built on x\nConnections: 1\nOutstanding: 0\nZxid: 0x5\nMode: standalone\nNode count: 5\n";

/// Answers each connection by its first bytes, until the test ends. `None`: it never answers.
async fn server(answer: impl Fn(&str) -> Option<String> + Send + Sync + 'static) -> HostPort {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let answer = Arc::new(answer);
    tokio::spawn(async move {
        let silent = Mutex::new(Vec::new());
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut question = [0; 1024];
            let length = socket.read(&mut question).await.unwrap_or(0);
            match answer(&String::from_utf8_lossy(&question[..length])) {
                Some(text) => drop(socket.write_all(text.as_bytes()).await),
                None => silent.lock().unwrap().push(socket),
            }
        }
    });
    HostPort { host: "127.0.0.1".to_owned(), port }
}

fn inspector(server: &HostPort, admins: Vec<AdminAddress>) -> Arc<Inspector> {
    let connect = ConnectString { servers: vec![server.clone()], chroot: String::new() };
    let limit = Duration::from_millis(300);
    Arc::new(Inspector { connect, access: Access::default(), admins, limit })
}

fn word(question: &str) -> Option<String> {
    Some(match question {
        "srvr" => SRVR.to_owned(),
        "conf" => "clientPort=1\nserverId=0\n".to_owned(),
        "mntr" => "zk_watch_count\t7\n".to_owned(),
        word => format!("{word} is not executed because it is not in the whitelist.\n"),
    })
}

#[tokio::test]
async fn a_server_tells_by_words_what_it_is_allowed_to() {
    let address = server(word).await;
    let inspector = inspector(&address, vec![AdminAddress::Port(address.port)]);
    let found = inspector.look(&inspector.find().await).await;
    let one = &found.servers[0];
    assert_eq!((one.mode(), one.metrics.count("watch_count")), (Some(Mode::Standalone), Some(7)));
    assert_eq!(inspector.ask(one, &DUMP).await, Err(QueryError::NotWhitelisted("dump")));
}

#[tokio::test]
async fn an_admin_server_is_asked_first_and_tells_whose_it_is() {
    let address = server(word).await;
    let port = address.port;
    let admin = server(move |question| {
        let command = question.strip_prefix("GET /commands/")?.split(' ').next()?;
        let body = match command {
            "zabstate" => r#"{"voting":false,"zabstate":"","error":null}"#.to_owned(),
            "configuration" => format!(r#"{{"client_port":{port},"error":null}}"#),
            "monitor" => r#"{"watch_count":9,"error":null}"#.to_owned(),
            other => format!(r#"{{"command":"{other}","error":"Unknown command: {other}"}}"#),
        };
        Some(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
    });
    let admin = Admin::new("127.0.0.1", admin.await.port);
    let inspector = inspector(&address, vec![AdminAddress::At(admin.clone())]);
    let found = inspector.look(&inspector.find().await).await;
    let one = &found.servers[0];
    assert_eq!((&one.admin, one.metrics.count("watch_count")), (&Some(admin), Some(9)));
}

#[tokio::test]
async fn the_password_is_sent_only_to_an_admin_server_that_the_user_has_named() {
    for is_named in [false, true] {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = requests.clone();
        let at = server(move |request| {
            seen.lock().unwrap().push(request.to_owned());
            Some("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}".to_owned())
        });
        let admin = Admin::new("127.0.0.1", at.await.port);
        let admins = Vec::from_iter(is_named.then(|| AdminAddress::At(admin.clone())));
        let access = Access::default().with_auth("digest", "super:secret");
        let unauthorized = Arc::into_inner(inspector(&admin.at, admins)).unwrap();
        let limit = Duration::from_secs(10);
        let inspector = Arc::new(Inspector { access, limit, ..unauthorized });
        let mut servers = [Server { admin: Some(admin), ..Server::default() }];
        servers[0].summary.version = Some("3.9.5-oxkeeper".to_owned());

        crate::sessions::Ended::ask(&inspector, &servers).await;
        crate::activity::Sample::take(&inspector, &servers).await;
        let requests = requests.lock().unwrap();
        let has_password = requests.iter().map(|request| request.contains("super:secret"));
        assert_eq!(Vec::from_iter(has_password), [is_named; 2], "{requests:?}");
    }
}

#[tokio::test]
async fn who_never_answers_and_who_talks_nonsense_holds_nobody_up() {
    let start = std::time::Instant::now();
    let silent = server(|_| None).await;
    let found = inspector(&silent, vec![AdminAddress::Port(silent.port)]);
    let found = found.look(&found.find().await).await;
    assert_eq!(
        found.servers[0].unreachable,
        Some(Unreachable::Timeout(Duration::from_millis(300)))
    );
    let mad = server(|_| Some("\u{0}\u{1}[](){}\n\n=,Mode:Zxid: 0xq".to_owned())).await;
    let found = inspector(&mad, vec![AdminAddress::Port(mad.port)]);
    let found = found.look(&found.find().await).await;
    assert_eq!(State::of(&found.servers[0]), State::Unknown);
    assert!(start.elapsed() < Duration::from_secs(5));
}

#[tokio::test]
async fn a_port_that_closes_without_an_answer_is_not_a_server_without_clients() {
    let address = server(|_| Some(String::new())).await;
    let inspector = inspector(&address, vec![AdminAddress::Port(address.port)]);
    let found = inspector.look(&inspector.find().await).await;
    let connections = inspector.ask(&found.servers[0], &CONNECTIONS).await;
    assert_eq!(connections, Err(Unreachable::PlaintextRejected.into()));
}

#[tokio::test]
async fn many_outstanding_requests_are_a_backlog_only_if_they_are_not_answered() {
    for (step, backlog) in [(5000, None), (1, Some(2000))] {
        let sent = AtomicU64::new(0);
        let address = server(move |_| {
            let sent = sent.fetch_add(step, Ordering::Relaxed);
            Some(SRVR.replace("Outstanding: 0", &format!("Sent: {sent}\nOutstanding: 2000")))
        })
        .await;
        let hasty = Arc::into_inner(inspector(&address, Vec::new())).unwrap();
        let inspector = Arc::new(Inspector { limit: Duration::from_secs(20), ..hasty });
        let seen = inspector.look_at_client_ports(&inspector.find().await).await;
        assert_eq!(seen.servers[0].backlog(), backlog);
    }
}
