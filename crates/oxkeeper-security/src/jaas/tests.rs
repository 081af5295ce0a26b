use super::*;

const FILE: &str = r#"
/* One section per purpose. */
Server {
  org.apache.zookeeper.server.auth.DigestLoginModule required // passwords
  user_super="a\"b\\c\101\u"
  user_bob=bob-pw.2;
};
"Client" {
  com.sun.security.auth.module.Krb5LoginModule REQUIRED useKeyTab=true
    keyTab="${home}/zk.keytab" principal="zk/${host}@EXAMPLE.COM";
  com.example.Other optional;
};
Empty { };
"#;

fn property(name: &str) -> Option<String> {
    match name {
        "home" => Some("/etc/zk".to_owned()),
        "host" => Some("one.example.com".to_owned()),
        "empty" => Some(String::new()),
        _ => None,
    }
}

fn parse(text: &str) -> Result<JaasFile, JaasError> {
    JaasFile::parse(text, property)
}

/// The value of the only option of a section.
fn value_of(written: &str) -> Result<String, Problem> {
    let file =
        parse(&format!("S {{ M required key={written}; }};")).map_err(|error| error.problem)?;
    Ok(file.section("S").unwrap().modules[0].option("key").unwrap().to_owned())
}

fn error(text: &str) -> String {
    parse(text).unwrap_err().to_string()
}

#[test]
fn sections_modules_and_options_are_read() {
    let file = parse(FILE).unwrap();
    let server = &file.section("Server").unwrap().modules[0];
    assert_eq!(server.class, "org.apache.zookeeper.server.auth.DigestLoginModule");
    assert_eq!(server.option("user_super"), Some("a\"b\\cAu"));
    assert_eq!(server.option("user_bob"), Some("bob-pw.2"));
    let client = file.section("Client").unwrap();
    assert_eq!(client.modules.len(), 2);
    assert!(client.modules[0].is_on("useKeyTab") && !client.modules[0].is_on("useTicketCache"));
    assert_eq!(client.modules[0].option("principal"), Some("zk/one.example.com@EXAMPLE.COM"));
    assert_eq!(client.modules[1].flag, Flag::Optional);
}

#[test]
fn a_section_without_modules_counts_as_none() {
    let file = parse(FILE).unwrap();
    assert!(file.section("Empty").is_none() && file.section("server").is_none());
}

#[test]
fn passwords_are_not_shown() {
    let file =
        parse("S { M required user_a=hidden trustStorePassword=hidden username=shown; };").unwrap();
    let shown = format!("{file:?}");
    assert!(shown.contains("shown") && !shown.contains("hidden"), "{shown}");
}

#[test]
fn errors_tell_the_place_but_no_text() {
    for (text, expected) in [
        (
            "Server {\n  M needed\n};",
            "line 2, column 5: the login module class must be followed by",
        ),
        (
            "S { M required\n\tpassword \"pw\";\n};",
            "line 2, column 11: expected '=' after the option name, but found text",
        ),
        (
            "S { M required user_a=\"pw; \n};",
            "line 2, column 1: expected an option or the ';' that ends the login module, but found '}'",
        ),
        (
            "S { M required;\r\n}",
            "line 2, column 2: expected the ';' that ends a section, but found the end",
        ),
        ("S { }; S { };", "line 1, column 8: the section 'S' is defined twice"),
        (
            "S { M required a=\"${no}pw\"; };",
            "line 1, column 18: the value of 'a' names a property, as ${property}, that",
        ),
        ("{", "line 1, column 1: expected a section name, but found '{'"),
    ] {
        let error = error(text);
        assert!(error.starts_with(expected) && !error.contains("pw"), "{error}");
    }
}

#[test]
fn what_java_takes_for_something_else_needs_quotes() {
    for written in ["/etc/zk.keytab", "a@b", "12", "-x", "'x'", "#x"] {
        assert!(matches!(value_of(written), Err(Problem::NeedsQuotes(_))), "{written}");
        assert_eq!(value_of(&format!("\"{written}\"")), Ok(written.to_owned()));
    }
}

#[test]
fn a_line_ends_a_quoted_value() {
    assert_eq!(value_of("\"open\n"), Ok("open".to_owned()));
}

#[test]
fn properties_are_filled_in_as_java_does() {
    for (written, value) in [
        ("a${home}${/}${host}", "a/etc/zk/one.example.com"),
        ("${{home}}${host}", "${{home}}one.example.com"),
        ("${host", "${host"),
        ("$host$", "$host$"),
        ("${{host}", "${{host}"),
        ("", ""),
    ] {
        assert_eq!(value_of(&format!("\"{written}\"")), Ok(value.to_owned()));
    }
    assert_eq!(value_of("\"${empty}\""), Err(Problem::EmptyValue("key".to_owned())));
}
