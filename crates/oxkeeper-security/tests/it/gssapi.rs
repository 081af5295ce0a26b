//! Kerberos exchanges with a KDC of their own, on loopback and in a temporary folder.
//!
//! `cargo xtask test kerberos` runs them. It builds with the feature `gssapi` and puts the programs
//! of a KDC on the path.

use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_security::jaas::JaasFile;
use oxkeeper_security::kerberos::{Naming, Rules};
use oxkeeper_security::sasl::digest_md5::CLIENT_PORT;
use oxkeeper_security::sasl::{
    AuthorizedId, Client, Md5, Port, SaslClientSettings, SaslError, SaslServerSettings, Server,
};

const REALM: &str = "OXKEEPER.TEST";
const PRINCIPALS: [&str; 4] =
    ["alice", "zookeeper/one.test", "zookeeper/two.test", "eve/three.test"];
/// Set for the process that runs [`exchanges`]: the folder of its realm.
const FOLDER: &str = "OXKEEPER_TEST_REALM";

/// A KDC that ends with the test.
struct Kdc(Child);

impl Drop for Kdc {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

fn program(name: &str, folder: &Path) -> Command {
    let mut command = Command::new(name);
    command
        .env("KRB5_CONFIG", folder.join("krb5.conf"))
        .env("KRB5_KDC_PROFILE", folder.join("kdc.conf"))
        .env("KRB5RCACHEDIR", folder)
        .stdout(Stdio::null());
    command
}

fn run(command: &mut Command) {
    let output = command.stderr(Stdio::piped()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Makes a realm in `folder`, with a keytab of each principal's name, and starts its KDC.
fn start_kdc(folder: &Path) -> Kdc {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let shown = folder.display();
    let client = format!(
        "[libdefaults]\n default_realm = {REALM}\n dns_lookup_kdc = false\n dns_canonicalize_hostname = false\n\
         [realms]\n {REALM} = {{\n kdc = 127.0.0.1:{port}\n }}\n"
    );
    let kdc = format!(
        "[realms]\n {REALM} = {{\n database_name = {shown}/principal\n key_stash_file = {shown}/stash\n \
         acl_file = {shown}/acl\n kdc_listen = 127.0.0.1:{port}\n kdc_tcp_listen = 127.0.0.1:{port}\n }}\n\
         [logging]\n kdc = FILE:{shown}/log\n"
    );
    std::fs::write(folder.join("krb5.conf"), client).unwrap();
    std::fs::write(folder.join("kdc.conf"), kdc).unwrap();
    run(program("kdb5_util", folder).args(["create", "-s", "-P", "master"]));
    for principal in PRINCIPALS {
        let keytab = folder.join(principal.replace('/', "-"));
        let admin = |query: String| run(program("kadmin.local", folder).args(["-q", &query]));
        admin(format!("addprinc -randkey {principal}"));
        admin(format!("ktadd -k {} {principal}", keytab.display()));
    }
    let kdc = Kdc(program("krb5kdc", folder).arg("-n").stderr(Stdio::null()).spawn().unwrap());
    for _ in 0..100 {
        if TcpStream::connect(("127.0.0.1", port)).is_ok() {
            return kdc;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    panic!("the KDC does not listen; see {shown}/log");
}

#[test]
fn kerberos_proves_clients_and_servers() {
    let path = std::env::var_os("PATH").unwrap_or_default();
    if !std::env::split_paths(&path).any(|directory| directory.join("krb5kdc").exists()) {
        eprintln!("skipped: krb5kdc is not on the path; run `cargo xtask test kerberos`");
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let _kdc = start_kdc(folder.path());
    let cache = format!("FILE:{}", folder.path().join("cache").display());
    run(program("kinit", folder.path())
        .args(["-c", &cache, "-k", "-t"])
        .args([folder.path().join("alice"), "alice".into()]));
    // The library reads the environment, so the exchanges have a process of their own.
    let this = std::env::current_exe().unwrap();
    let output = program(this.to_str().unwrap(), folder.path())
        .args(["--exact", "gssapi::exchanges", "--ignored"])
        .env(FOLDER, folder.path())
        .stdout(Stdio::piped())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("1 passed"), "{text}");
}

/// Settings of a side that has the keytab of a principal, or other options.
fn section(options: &str) -> JaasFile {
    let folder = std::env::var(FOLDER).unwrap();
    let class = "com.sun.security.auth.module.Krb5LoginModule";
    let text = format!("S {{ {class} required {options}; }};").replace("FOLDER", &folder);
    JaasFile::parse(&text, |_| None).unwrap()
}

fn keytab(principal: &str) -> String {
    let file = principal.replace('/', "-");
    format!(
        "useKeyTab=true storeKey=true keyTab=\"FOLDER/{file}\" principal=\"{principal}@{REALM}\""
    )
}

fn server(principal: &str, port: Port) -> Arc<SaslServerSettings> {
    let file = section(&keytab(principal));
    let section = file.section("S").unwrap();
    Arc::new(SaslServerSettings::from_section(section, port, Md5::ForbiddenByFipsMode).unwrap())
}

fn client(options: &str) -> SaslClientSettings {
    let file = section(options);
    let section = file.section("S").unwrap();
    SaslClientSettings::from_section(section, CLIENT_PORT, Md5::ForbiddenByFipsMode).unwrap()
}

fn client_port() -> Port {
    let rules = Rules::parse("DEFAULT", REALM).unwrap();
    Port::Client(Naming { rules, remove_host: false, remove_realm: true })
}

/// Lets both sides speak to the end; the client asks for the service on host one.
fn log_in(
    server: &Arc<SaslServerSettings>,
    client: &SaslClientSettings,
) -> Result<AuthorizedId, SaslError> {
    let mut server = Server::new(server.clone(), &[0; 30])?;
    let mut client = Client::new(client, "zookeeper/one.test", &[0; 30])?;
    let mut token = client.step(b"")?.reply.unwrap();
    for _ in 0..5 {
        let answer = server.step(&token)?;
        if let Some(id) = answer.done {
            assert_eq!(answer.reply, None);
            assert_eq!(client.step(b""), Err(SaslError::Over));
            return Ok(id);
        }
        token = client.step(&answer.reply.unwrap())?.reply.unwrap();
    }
    panic!("five rounds are not enough");
}

#[test]
#[ignore = "run by kerberos_proves_clients_and_servers, with a KDC"]
fn exchanges() {
    let one = server("zookeeper/one.test", client_port());
    let id = |text: &str| Ok(AuthorizedId(text.to_owned()));
    assert_eq!(log_in(&one, &client(&keytab("alice"))), id("alice"));
    assert_eq!(log_in(&one, &client(&keytab("eve/three.test"))), id("eve/three.test"));
    let cached = client("useTicketCache=true ticketCache=\"FOLDER/cache\"");
    assert_eq!(log_in(&one, &cached), id("alice"));

    let members = server("zookeeper/one.test", Port::Quorum { hosts: vec!["two.test".to_owned()] });
    let two = format!("zookeeper/two.test@{REALM}");
    assert_eq!(log_in(&members, &client(&keytab("zookeeper/two.test"))), id(&two));
    let eve = format!("eve/three.test@{REALM}");
    assert_eq!(log_in(&members, &client(&keytab("eve/three.test"))), Err(SaslError::NoMember(eve)));

    let other = server("zookeeper/two.test", client_port());
    let error = log_in(&other, &client(&keytab("alice"))).unwrap_err().to_string();
    assert!(error.starts_with("Kerberos: "), "a ticket for another server: {error}");
    let missing = client("useKeyTab=true keyTab=\"/nowhere\" principal=\"alice\"");
    let error = log_in(&one, &missing).unwrap_err().to_string();
    assert!(error.contains("no credentials for alice, keytab /nowhere: "), "{error}");
    a_recorded_ticket_is_refused(&one);
}

fn a_recorded_ticket_is_refused(settings: &Arc<SaslServerSettings>) {
    let mut client =
        Client::new(&client(&keytab("alice")), "zookeeper/one.test", &[0; 30]).unwrap();
    let ticket = client.step(b"").unwrap().reply.unwrap();
    let server = || Server::new(settings.clone(), &[0; 30]).unwrap();
    server().step(&ticket).unwrap();
    let error = server().step(&ticket).unwrap_err().to_string();
    assert!(error.to_lowercase().contains("replay"), "{error}");
}
