//! The JAAS file and the default Kerberos realm.

use super::*;

const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";
const NAMED: &str = "java.security.auth.login.config=@/jaas\n";

fn lab(settings: &str, jaas: impl AsRef<[u8]>) -> Lab {
    let lab = Lab::new(&format!("{MINIMAL}{settings}"), None);
    fs::write(lab.data().join("jaas"), jaas).unwrap();
    lab
}

#[test]
fn every_form_of_a_jaas_file_lets_clients_log_in() {
    for form in saved_files::forms(&format!("Server {{\n{MODULE}\nuser_bob=\"pw\";\n}};\n")) {
        assert!(lab(NAMED, form).load(&[]).unwrap().0.security.logins.is_some());
    }
}

#[test]
fn a_jaas_file_without_logins_for_clients_is_reported() {
    let section = |name: &str| format!("{name} {{ {MODULE} username=a password=b user_a=b; }};");
    let of_peers = section("QuorumServer") + &section("QuorumLearner");
    let peers = "quorum.auth.enableSasl=true\n";
    let both = format!(
        "{peers}authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
    );
    for (settings, jaas, level, expected) in [
        ("", String::new(), Level::Warn, "section named 'Server'"),
        ("", "Server { };".to_owned(), Level::Warn, "section named 'Server'"),
        ("", section("server"), Level::Warn, "sections are [\"server\"]"),
        ("", format!("Server {{ {MODULE} username=a; }};"), Level::Warn, "has no user_NAME"),
        (peers, of_peers.clone(), Level::Info, "section named 'Server'"),
        (&both, of_peers, Level::Warn, "section named 'Server'"),
    ] {
        let (_, warnings) = lab(&format!("{NAMED}{settings}"), &jaas).load(&[]).unwrap();
        let found = warnings.iter().find(|warning| warning.text.contains(expected));
        assert_eq!(found.map(|warning| warning.level), Some(level), "{jaas}: {warnings:#?}");
    }
}

#[test]
fn jaas_values_may_name_flags_keys_of_zoo_cfg_and_standard_properties() {
    let jaas = format!(
        "Server {{ {MODULE} user_a=\"${{pw}}\" user_b=\"${{zookeeper.mine}}\" user_c=\"${{user.dir}}\"; }};"
    );
    let lab = lab(&format!("{NAMED}mine=x\n"), jaas);
    assert!(lab.load(&["-Dpw=x"]).unwrap().0.security.logins.is_some());
    let error = lab.load(&[]).unwrap_err().to_string();
    assert!(error.contains("the value of 'user_a' names a property"), "{error}");
}

#[test]
fn the_jaas_file_in_the_home_directory_is_used_if_none_is_named() {
    let lab = lab("", format!("Server {{ {MODULE} user_a=b; }};"));
    fs::rename(lab.data().join("jaas"), lab.data().join(".java.login.config")).unwrap();
    let home = format!("-Duser.home={}", lab.data().display());
    assert!(lab.load(&[&home]).unwrap().0.security.logins.is_some());
}

#[test]
fn the_default_realm_of_the_properties_wins_if_a_kdc_is_named_too() {
    let settings =
        format!("{NAMED}java.security.krb5.conf=@/krb5\nkerberos.removeRealmFromPrincipal=true");
    let lab = lab(&settings, format!("Server {{ {MODULE} \"user_a@A\"=b; }};"));
    let (realm, kdc) = ("-Djava.security.krb5.realm=FLAG", "-Djava.security.krb5.kdc=kdc");
    for (krb5, flags, expected, warning) in [
        ("default_realm = \"FILE\"", &[][..], "FILE", None),
        ("default_realm = FILE", &[realm, kdc], "FLAG", None),
        ("default_realm = FILE", &[realm], "FILE", Some("set both")),
        ("dns_lookup_realm = true", &[], "", Some("there is no default Kerberos realm")),
    ] {
        fs::write(lab.data().join("krb5"), format!("[libdefaults]\n{krb5}\n")).unwrap();
        let (config, warnings) = lab.load(flags).unwrap();
        let logins = format!("{:?}", config.security.logins);
        assert!(logins.contains(&format!("default_realm: {expected:?}")), "{logins}");
        let found = texts(&warnings).into_iter().find(|text| text.contains("realm"));
        assert_eq!(found.is_some(), warning.is_some(), "{found:?}");
        assert!(found.unwrap_or_default().contains(warning.unwrap_or_default()), "{found:?}");
    }
}
