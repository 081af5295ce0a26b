use super::*;
use crate::jaas::JaasFile;
use crate::kerberos::Naming;
use crate::sasl::digest_md5::{CLIENT_PORT, QUORUM_PORT, Service};
use crate::secret::Secret;

const FILE: &str = r#"
Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="bobpw" user_super="old"; };
Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="bob" password="bobpw"; };
Super { org.apache.zookeeper.server.auth.DigestLoginModule required username="super" password="new"; };
Nobody { org.apache.zookeeper.server.auth.DigestLoginModule required; };
Kerberos { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true; };
Kafka { org.apache.kafka.common.security.plain.PlainLoginModule required
        username="admin" password="pw" user_admin="pw"; };
Other { com.example.PlainLoginModule required; };
"#;

fn server(port: Port) -> SaslServerSettings {
    let file = JaasFile::parse(FILE, |_| None).unwrap();
    SaslServerSettings::from_section(file.section("Server").unwrap(), port, Md5::Allowed).unwrap()
}

fn client(section: &str, service: Service) -> Result<SaslClientSettings, SettingsError> {
    let file = JaasFile::parse(FILE, |_| None).unwrap();
    SaslClientSettings::from_section(file.section(section).unwrap(), service, Md5::Allowed)
}

fn quorum_port() -> Port {
    Port::Quorum { hosts: Vec::new() }
}

/// Lets both sides speak to the end: what the acceptor and the connector come to know.
fn log_in(
    server: SaslServerSettings,
    client: &SaslClientSettings,
) -> Result<(AuthorizedId, AuthorizedId), SaslError> {
    let mut server = Server::new(Arc::new(server), &[1; 30])?;
    let mut client = Client::new(client, "", &[2; 30])?;
    let mut token = client.step(b"")?.reply;
    let mut granted = None;
    loop {
        let answer = server.step(&token.unwrap())?;
        granted = granted.or(answer.done);
        let next = client.step(&answer.reply.unwrap())?;
        if let Some(own) = next.done {
            assert_eq!(server.step(b""), Err(SaslError::Over));
            assert_eq!(client.step(b""), Err(SaslError::Over));
            return Ok((granted.unwrap(), own));
        }
        token = next.reply;
    }
}

#[test]
fn a_user_of_the_section_comes_in_under_its_name() {
    let bob = AuthorizedId("bob".to_owned());
    let both = Ok((bob.clone(), bob));
    let client_port = Port::Client(Naming::default());
    assert_eq!(log_in(server(client_port.clone()), &client("Client", CLIENT_PORT).unwrap()), both);
    assert_eq!(log_in(server(quorum_port()), &client("Client", QUORUM_PORT).unwrap()), both);
    let stranger = log_in(server(client_port), &client("Client", QUORUM_PORT).unwrap());
    assert!(matches!(stranger, Err(SaslError::DigestMd5(DigestError::Unexpected { .. }))));
}

#[test]
fn passwords_are_taken_from_the_options_of_any_module() {
    let file = JaasFile::parse(FILE, |_| None).unwrap();
    let server = |name| {
        SaslServerSettings::from_section(file.section(name).unwrap(), quorum_port(), Md5::Allowed)
    };
    let ids = log_in(server("Kafka").unwrap(), &client("Kafka", QUORUM_PORT).unwrap());
    assert_eq!(ids.unwrap().0, AuthorizedId("admin".to_owned()));
    assert!(log_in(server("Kafka").unwrap(), &client("Client", QUORUM_PORT).unwrap()).is_err());
    assert!(matches!(server("Other"), Err(SettingsError::UnknownModule { .. })));
}

#[test]
fn the_super_password_replaces_that_of_the_section() {
    let settings = server(quorum_port());
    let client = client("Super", QUORUM_PORT).unwrap();
    assert!(log_in(settings.clone(), &client).is_err());
    assert!(log_in(settings.with_super_password(Secret::new("new")), &client).is_ok());
}

#[test]
fn an_exchange_that_failed_is_over() {
    let mut server = Server::new(Arc::new(server(quorum_port())), &[1; 30]).unwrap();
    server.step(b"ignored").unwrap();
    assert_eq!(server.step(b"nonsense"), Err(DigestError::Malformed { at: 0 }.into()));
    assert_eq!(server.step(b""), Err(SaslError::Over));
}

#[test]
fn a_client_that_asks_to_be_another_is_itself_and_a_server_is_refused() {
    let ask = |port: Port| port.authorize_user("bob".to_owned(), "super".to_owned());
    assert_eq!(ask(Port::Client(Naming::default())), Ok(AuthorizedId("bob".to_owned())));
    let refused = SaslError::ActsAsAnother { user: "bob".to_owned(), wanted: "super".to_owned() };
    assert_eq!(ask(quorum_port()), Err(refused));
}

/// Apache's servers did not look at principals without a host at all: whoever had one could join.
#[test]
fn cve_2023_44981_a_principal_joins_the_ensemble_only_from_a_members_host() {
    let port = Port::Quorum { hosts: vec!["one".to_owned()] };
    let join = |name: &str| port.authorize_principal(name.to_owned(), name.to_owned());
    assert_eq!(join("zk/one@R"), Ok(AuthorizedId("zk/one@R".to_owned())));
    assert_eq!(join("zk/two@R"), Err(SaslError::NoMember("zk/two@R".to_owned())));
    assert_eq!(join("one@R"), Err(SaslError::NoMember("one@R".to_owned())));
}

#[test]
fn sections_by_which_nobody_can_log_in_say_what_to_do() {
    let error = |section| client(section, CLIENT_PORT).unwrap_err().to_string();
    assert_eq!(
        error("Nobody"),
        "JAAS section 'Nobody': the credentials are incomplete. Add username=\"...\" and password=\"...\""
    );
    assert!(error("Other").contains("com.example.PlainLoginModule is a Java class"));
    #[cfg(not(feature = "gssapi"))]
    assert!(error("Kerberos").contains("cargo build --release -p oxkeeper --features gssapi"));
}

#[test]
fn fips_mode_refuses_passwords_and_names_the_way_out() {
    let file = JaasFile::parse(FILE, |_| None).unwrap();
    let section = file.section("Server").unwrap();
    let settings =
        SaslServerSettings::from_section(section, quorum_port(), Md5::ForbiddenByFipsMode);
    let error = settings.unwrap_err().to_string();
    assert!(error.contains("'Server'") && error.contains("set fips-mode=false"), "{error}");
}

#[test]
fn super_users_are_those_that_the_settings_name() {
    let settings = [
        ("superUser", "alice"),
        ("superUser.2", "bob@R"),
        ("superUsers", "eve"),
        ("superUser.3", ""),
    ];
    let is_super = |id: &str| is_super_user(&AuthorizedId(id.to_owned()), settings);
    assert!(is_super("alice") && is_super("bob@R"));
    assert!(!is_super("eve") && !is_super("") && !is_super("bob"));
}
