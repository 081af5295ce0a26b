use std::process::Command;

use oxkeeper_admin::text::quote_literal;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::shell::Purpose;
use super::*;
use crate::flags::{Flags, Launcher, direct};

const SUPER: &str = "-Dzookeeper.DigestAuthenticationProvider.superDigest=super:abc=";
const ENFORCE: &str = "-Dzookeeper.enforce.auth.enabled=true";

impl ScriptEnv {
    pub fn of(pairs: &[(&str, &str)]) -> ScriptEnv {
        ScriptEnv::inheriting(pairs.iter().map(|it| (it.0.to_owned(), it.1.to_owned())))
    }

    /// Applies the literal assignments in `text`.
    pub fn read(&mut self, text: &str) {
        for statement in literal::parse(text, Syntax::Shell).unwrap() {
            self.apply(statement);
        }
    }
}

/// The properties with which the server starts, or the reason why it does not.
type Start = Result<Vec<String>, String>;

fn start(env: &ScriptEnv, findings: Vec<Finding>) -> Start {
    let mut flags = Flags::collect(env, Launcher::Service { is_debian: true, is_kafka: false });
    flags.findings.extend(findings);
    flags.report().map(|()| flags.properties())
}

fn directory_with(name: &str, bytes: impl AsRef<[u8]>) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(name), bytes).unwrap();
    dir
}

fn start_without_shell(name: &str, bytes: impl AsRef<[u8]>) -> Start {
    let mut env = ScriptEnv::default();
    let findings = read_files(directory_with(name, bytes).path(), &mut env);
    assert_eq!(env.get("ZOOCFG"), None);
    start(&env, findings)
}

fn start_in_bash(name: &str, bytes: impl AsRef<[u8]>, variables: &[(&str, &str)]) -> Start {
    let (dir, mut env) = (directory_with(name, bytes), ScriptEnv::of(variables));
    let findings = shell::run_files(dir.path(), &["test".to_owned()], Purpose::Inspect, &mut env);
    start(&env, findings)
}

#[test]
fn ordinary_files_mean_the_same_with_and_without_bash() {
    let debian = format!(
        "ZOOMAIN=org.apache.zookeeper.server.quorum.QuorumPeerMain\nZOOCFGDIR=/etc/zookeeper/conf\n\
         ZOOCFG={DEBIAN_CONFIG}\nZOO_LOG4J_PROP=INFO,ROLLINGFILE\nJAVA_OPTS=\"-Da=1 {SUPER}\"\n\n\
         # For `zkCli.sh`, which isn't the server\nCLASSPATH=\"/etc/zookeeper/conf:/a.jar\"\n"
    );
    for (name, text) in [
        ("environment", debian),
        ("java.env", format!("export JVMFLAGS=\" -Xmx1024m -Xms1024m -Da=1 {SUPER}\"\n")),
        ("java.env", format!("#!/bin/sh\n\n  JVMFLAGS='-Da=1 {SUPER}'\t# $why\nexport JVMFLAGS")),
        ("zookeeper-env.sh", format!("A=\nSERVER_JVMFLAGS=\"-Xmx1g \\\n  -Da=1\n  {SUPER}\"\n")),
    ] {
        assert_eq!(start_without_shell(name, &text).unwrap(), ["-Da=1", SUPER], "{text}");
        assert_eq!(start_in_bash(name, &text, &[]).unwrap(), ["-Da=1", SUPER], "{text}");
    }
}

#[test]
fn without_a_shell_any_other_statement_is_refused_with_its_line() {
    for (statement, cause) in [
        ("A=\"$A secret\"", "Write out the value"),
        ("A=$(secret)", "Write out the value"),
        ("A=`secret`", "Write out the value"),
        ("A+=secret", "Write the whole value"),
        ("A=-Da -Dsecret", "into quotes"),
        ("A=1; B=secret", "on its own line"),
        ("export A=1 B=secret", "on its own line"),
        ("A=~/secret", "into quotes"),
        ("A=(secret)", "into quotes"),
        ("A = secret", "blanks around the ="),
        ("source /secret", "is a command"),
        (". /secret", "is a command"),
        ("if true; then\nA=secret\nfi", "is a command"),
        ("ulimit -n 4096", "is a command"),
        ("export -n A", "is a command"),
        ("export A secret", "one NAME=value"),
        ("A=\"secret\nB=2", "not closed"),
        ("A='secret\nB=2", "not closed"),
    ] {
        let error = start_without_shell("java.env", format!("B='\n'\n{statement}\n")).unwrap_err();
        assert!(error.contains("java.env line 3 is not a literal"), "{statement}: {error}");
        assert!(error.contains(cause) && !error.contains("secret"), "{statement}: {error}");
    }
    let error = start_without_shell("zookeeper-env.sh", "export ZOOCFGDIR=/a").unwrap_err();
    assert!(error.contains("zookeeper-env.sh line 1 changes ZOOCFGDIR"), "{error}");
}

#[test]
fn every_form_in_which_a_file_is_saved_gives_the_same_flags_or_names_the_cause() {
    let clean = format!("JVMFLAGS=\"-Da=1 \\\n  {SUPER}\"\n");
    let windows = clean.replace('\n', "\r\n");
    let utf16 =
        |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    // Each form has the cause for which Bash does not get it.
    let forms: [(Vec<u8>, &str); 8] = [
        (format!("\u{feff}{clean}").into(), "a byte-order mark"),
        (windows.clone().into(), "a carriage return"),
        (clean.replace('\n', "\r").into(), "a carriage return"),
        (utf16(&format!("\u{feff}{windows}"), u16::to_le_bytes), "a NUL character"),
        (utf16(&format!("\u{feff}{clean}"), u16::to_be_bytes), "a NUL character"),
        (format!("\n \t\n{}", clean.trim_end()).into(), ""),
        ([b"# Gr\xf6\xdfe\nA=1 # caf\xe9\n", clean.as_bytes()].concat(), ""),
        // In Shift JIS, the second byte of a character may be a backslash.
        ([b"# \x95\x5c\n", clean.as_bytes()].concat(), ""),
    ];
    for name in ["java.env", "zookeeper-env.sh", "environment"] {
        for (form, cause) in &forms {
            assert_eq!(start_without_shell(name, form).unwrap(), ["-Da=1", SUPER], "{form:?}");
            match start_in_bash(name, form, &[]) {
                Ok(found) => assert!(cause.is_empty() && found == ["-Da=1", SUPER], "{form:?}"),
                Err(error) => {
                    let expected = format!("{name} line 1 has {cause}");
                    assert!(!cause.is_empty() && error.contains(&expected), "{error}");
                }
            }
        }
        let latin1 = b"JVMFLAGS=-Dzookeeper.ssl.keyStore.password=caf\xe9\n";
        assert!(start_without_shell(name, latin1).unwrap_err().contains("UTF-8"));
        assert!(start_in_bash(name, latin1, &[]).unwrap_err().contains("UTF-8"));
    }
}

#[test]
fn a_file_that_fails_in_bash_stops_the_start() {
    let lost = "java.env line 2 fails in Bash, which loses -Dzookeeper.enforce.auth.enabled.";
    for (statement, cause) in [
        ("A=\"".to_owned(), "java.env: line 2: "),
        ("exit 0".to_owned(), "java.env line 2 ends the shell"),
        ("set -u; A=$NONE".to_owned(), "java.env ends the shell"),
        (format!("JVMFLAGS=-Xmx1g {ENFORCE}"), lost),
        (format!("export JVMFLAGS=-Xmx1g {ENFORCE}"), lost),
        (format!("JVMFLAGS = \"{ENFORCE}\""), lost),
    ] {
        let error = start_in_bash("java.env", format!("\n{statement}\nB=1\n"), &[]).unwrap_err();
        assert!(error.contains(cause), "{statement}: {error}");
    }
    let harmless = format!("JVMFLAGS={ENFORCE}\n(exit 1)\nno-such-command\n[ -f /none ] && A=1\n");
    assert_eq!(start_in_bash("java.env", harmless, &[]).unwrap(), [ENFORCE]);
}

#[test]
fn an_unquoted_list_of_flags_counts_if_systemd_has_passed_it_on() {
    let flags = format!("-Xmx1g {SUPER}");
    let found =
        start_in_bash("environment", format!("JAVA_OPTS={flags}\n"), &[("JAVA_OPTS", &flags)]);
    assert_eq!(found.unwrap(), [SUPER]);
}

#[test]
fn a_file_that_cannot_be_read_is_reported_and_a_missing_one_is_not() {
    let dir = directory_with("zookeeper-env.sh", "A=1");
    assert_eq!(read_files(dir.path(), &mut ScriptEnv::default()), []);
    fs::create_dir(dir.path().join("java.env")).unwrap();
    let (mut literal, mut of_bash) = (ScriptEnv::default(), ScriptEnv::default());
    let findings = read_files(dir.path(), &mut literal);
    assert!(findings.len() == 1 && findings[0].grave, "{findings:?}");
    assert_eq!(shell::run_files(dir.path(), &[], Purpose::Inspect, &mut of_bash), findings);
    assert_eq!((literal.value("A"), of_bash.value("A")), ("1", "1"));
}

#[test]
fn debians_defaults_give_a_warning_where_they_do_not_apply() {
    let dir = directory_with("defaults", format!("#JAVA_OPTS={SUPER}\nJAVA_OPTS=\"$A {ENFORCE}\""));
    let defaults = dir.path().join("defaults");
    let warning =
        |flags| unused_defaults(dir.path(), &defaults, &ScriptEnv::of(&[("JVMFLAGS", flags)]));
    assert!(warning("").is_some_and(|finding| !finding.grave));
    assert_eq!(warning(ENFORCE), None);
}

#[test]
fn the_environment_file_of_the_unit_counts_with_and_without_systemd() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let read = |text: &str, of_systemd: Option<&str>| {
        fs::write(file.path(), text).unwrap();
        let of_unit = of_systemd.map(|flags| [("INVOCATION_ID", "1"), ("SERVER_JVMFLAGS", flags)]);
        let mut env = ScriptEnv::of(of_unit.as_ref().map_or(&[], |it| it));
        let findings = Vec::from_iter(read_unit_environment(file.path(), &mut env).err());
        start(&env, findings)
    };
    for (text, of_systemd) in [
        ("SERVER_JVMFLAGS='-Da=1 -Db=x$y'\r\n", "-Da=1 -Db=x$y"),
        ("; A comment.\nSERVER_JVMFLAGS=-Da=1 \\\n  -Db=x\\$y \n", "-Da=1   -Db=x$y"),
        ("SERVER_JVMFLAGS='-Da=1 -Db=x$y' # -Dc=3\n", "-Da=1 -Db=x$y# -Dc=3"),
    ] {
        assert_eq!(read(text, None).unwrap(), ["-Da=1", "-Db=x$y"], "{text}");
        assert_eq!(read(text, Some(of_systemd)).unwrap(), ["-Da=1", "-Db=x$y"], "{text}");
    }
    assert_eq!(read("SERVER_JVMFLAGS=-Da=1", Some("-Da=2")).unwrap(), ["-Da=2"]);
    // systemd expands no variable, so it would lose the first flag.
    let appended = "SERVER_JVMFLAGS=-Da=1\nSERVER_JVMFLAGS=\"$SERVER_JVMFLAGS -Db=2\"\n";
    for of_systemd in [None, Some("$SERVER_JVMFLAGS -Db=2")] {
        assert!(read(appended, of_systemd).unwrap_err().contains("line 2 is not a literal"));
    }
}

#[test]
fn the_server_finds_a_protecting_flag_anywhere_in_the_text() {
    let options = directory_with("options", ENFORCE);
    let errors = |text: &str| {
        let config = directory_with("java.env", format!("# {ENFORCE}\n{text}\n"));
        let config = config.path().join("zoo.cfg");
        let found = direct::not_applied(&ScriptEnv::default(), Some(&config), &[], &[]);
        Vec::from_iter(found.into_iter().filter(|it| it.grave).map(|it| it.text))
    };
    for (text, place) in [
        (format!("JVMFLAGS={ENFORCE}"), "java.env line 2"),
        (format!("case $1 in a) add '{ENFORCE}';; esac"), "java.env line 2"),
        (format!("A=\"-Dpassword=a #b \\\n{ENFORCE}\""), "java.env line 3"),
        (format!("A=${{B:-{ENFORCE}}}"), "java.env line 2"),
        ("A=-Dzookeeper.enforce.auth.enabled=$(cat /a)".to_owned(), "java.env line 2"),
        (format!("CLIENT_JVMFLAGS={ENFORCE}\nJVMFLAGS=$CLIENT_JVMFLAGS"), "java.env line 2"),
        (format!("CLIENT_JVMFLAGS=-Da=1; JVMFLAGS={ENFORCE}"), "java.env line 2"),
        (format!("export CLIENT_JVMFLAGS=-Da=1 JVMFLAGS={ENFORCE}"), "java.env line 2"),
        (format!("JVMFLAGS=@{}/options", options.path().display()), "/options"),
        ("JVMFLAGS=@$A/options".to_owned(), "java.env line 2 reads another file"),
        ("[ -f /a ] && . /a".to_owned(), "java.env line 2 reads another file"),
        ("if true; then source /a; fi".to_owned(), "java.env line 2 reads another file"),
    ] {
        let found = errors(&text);
        assert!(matches!(&found[..], [error] if error.contains(place)), "{text}: {found:?}");
    }
    for text in [
        format!("JVMFLAGS=\"-Xmx1g -Djute.maxbuffer=9\" # {ENFORCE}; source /a"),
        "export CLIENT_JVMFLAGS=\"$CLIENT_JVMFLAGS\n -Djava.security.auth.login.config=/a\"".into(),
        "CLIENT_JVMFLAGS=-Djava.security.auth.login.config=/a".into(),
        "A=\"zookeeper/${HOST}@EXAMPLE.COM $@\"".into(),
    ] {
        assert_eq!(errors(&text), [""; 0], "{text}");
    }
}

/// Lines that assign `A` and `B`, from pieces that fit and pieces that do not. No piece is a program
/// or a redirection, so Bash can do no harm with a text that is wrongly accepted.
fn file() -> impl Strategy<Value = String> {
    const STARTS: &[&str] = &["A=", "B=", "export A=", " export\tB=", "export B", "#", "", "A+="];
    const QUOTED: &[&str] =
        &["\"q \\$\\z\\\"\\\n\"", "'$B \\\n'", "\"#'\"", "\\ ", "\\\n", "-Dq=z"];
    const OTHERS: &[&str] = &[
        " ", "\"", "'", "\\", "#", " #", "$B", "`", "~", ":", "{q,z}", "}", "[q]", "*", "!", ";",
        "(", "=", "ü",
    ];
    let piece = prop_oneof![3 => prop::sample::select(QUOTED), 1 => prop::sample::select(OTHERS)];
    let line = (prop::sample::select(STARTS), prop::collection::vec(piece, 0..4));
    let line = line.prop_map(|(start, pieces)| format!("{start}{}", pieces.concat()));
    prop::collection::vec(line, 1..4).prop_map(|lines| lines.join("\n"))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 500,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn an_accepted_file_means_what_it_means_to_bash(
        text in file().prop_filter("refused", |text| literal::parse(text, Syntax::Shell).is_ok()),
    ) {
        let mut env = ScriptEnv::default();
        env.read(&text);
        let shown = |name| format!("{}\0{}\0", env.value(name), env.is_exported(name));
        let script = r#"eval "$1"; for it in A B; do
            case $(declare -p $it 2>&-) in "declare -x"*) x=true ;; *) x=false ;; esac
            printf '%s\0' "${!it}" $x
        done"#;
        let dir = tempfile::tempdir().unwrap();
        let mut bash = Command::new("/bin/bash");
        bash.env_clear().current_dir(&dir).args(["--norc", "-c", script, "test", &text]);
        let output = bash.output().unwrap();
        prop_assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        prop_assert_eq!(String::from_utf8_lossy(&output.stdout), shown("A") + &shown("B"));
    }

    #[test]
    fn a_refusal_names_a_line_of_the_file(text in prop_oneof![file(), "(?s).{0,80}"]) {
        for syntax in [Syntax::Shell, Syntax::Systemd] {
            if let Err((line, _)) = literal::parse(&text, syntax) {
                prop_assert!((1..=text.lines().count()).contains(&line));
            }
        }
        flags::search::missing(&text, &ScriptEnv::default());
    }

    #[test]
    fn a_quoted_value_is_read_back(value in "(?s).{0,80}") {
        let mut env = ScriptEnv::default();
        env.read(&format!("A={}\n", quote_literal(&value)));
        prop_assert_eq!(env.value("A"), value);
    }
}

#[test]
fn a_statement_that_bash_drops_stops_the_start_and_is_not_quoted() {
    let broken = directory_with("other.sh", format!("if then\nJVMFLAGS={ENFORCE}\n"));
    for (text, place) in [
        (format!("JVMFLAGS=\"-Dlog=${{a.b}} {SUPER}\""), "java.env line 1"),
        (format!("\nJVMFLAGS=\"-Xmx$((2*0.5))m {SUPER}\""), "java.env line 2"),
        (format!("A={SUPER}\nJVMFLAGS=-Xmx1g $A"), "java.env line 2"),
        (format!("A={SUPER}\nexport JVMFLAGS=-Xmx1g $A"), "java.env line 2"),
        (format!("declare -x JVMFLAGS=-Xmx1g {SUPER}"), "java.env line 1"),
        (format!("JVMFLAGS=-Xmx1g {SUPER} && export JVMFLAGS"), "java.env line 1"),
        (format!("f() {{\nJVMFLAGS=-Xmx1g {SUPER}\n:\n}}\nf"), "java.env line 2"),
        (format!(". {}/other.sh\n:", broken.path().display()), "other.sh line 1"),
    ] {
        let error = start_in_bash("java.env", &text, &[]).unwrap_err();
        assert!(error.contains(place) && !error.contains("super:abc"), "{text}: {error}");
    }
    let harmless = format!("JVMFLAGS=\"-Dhost=$(no-such-command) {ENFORCE}\"\n. /no/such/file");
    assert!(start_in_bash("java.env", harmless, &[]).unwrap().concat().contains("enforce.auth"));
}
