use oxkeeper_admin::text::quote_literal;
use proptest::prelude::*;

use super::run::MAX_VALUE;
use super::*;
use crate::flags::{Flags, Launcher};

fn read_with(text: &str) -> (ScriptEnv, Vec<Finding>) {
    let mut env = ScriptEnv::default();
    env.values.insert("HOME".to_owned(), "home".to_owned());
    let findings = env.read("java.env", text);
    (env, findings)
}

impl ScriptEnv {
    fn properties(&self) -> Vec<String> {
        Flags::collect(self, Launcher::Image).properties()
    }
}

/// Returns the properties with which the server starts, or the reason why it does not.
fn start_with(env: &ScriptEnv, findings: Vec<Finding>) -> Result<Vec<String>, String> {
    let mut flags = Flags::collect(env, Launcher::Service { is_debian: true, is_kafka: false });
    flags.findings.extend(findings);
    flags.report().map(|()| flags.properties())
}

fn start(text: &str) -> Result<Vec<String>, String> {
    let (env, findings) = read_with(text);
    start_with(&env, findings)
}

fn read(text: &str) -> ScriptEnv {
    read_with(text).0
}

#[test]
fn simple_lines_of_a_shell_are_understood() {
    let env = read(
        "#!/bin/sh\n# A=1\nA=1\nexport B=\"two words\" # why\n  C='$A'\nD=$A${HOME}/x\nE=\"-D$A \
         \\\"q\\\"\"\nF=${NONE:-f}-${A:-b}\nG=a\\\nb\nH=\nI=x#y;J=1\nK=#c\n",
    );
    let expected = [
        ("A", "1"),
        ("B", "two words"),
        ("C", "$A"),
        ("D", "1home/x"),
        ("E", "-D1 \"q\""),
        ("F", "f-1"),
        ("G", "ab"),
        ("I", "x#y"),
        ("K", "#c"),
    ];
    for (name, value) in expected {
        assert_eq!(env.get(name).as_deref(), Some(value), "{name}");
    }
    assert_eq!(env.get("H"), None);
}

const SUPER: &str = "-Dzookeeper.DigestAuthenticationProvider.superDigest=super:abc=";

#[test]
fn a_quote_over_lines_and_an_appended_value_keep_the_super_user() {
    let lines = format!("SERVER_JVMFLAGS=\"-Xmx1g\n  {SUPER}\n  -Da=1\"\n");
    let (env, findings) = read_with(&lines);
    assert_eq!(env.properties(), [SUPER, "-Da=1"]);
    assert_eq!(findings, []);
    let appended = format!("export SERVER_JVMFLAGS='-Da=1'\nSERVER_JVMFLAGS+=\" {SUPER}\"\n");
    let (env, findings) = read_with(&appended);
    assert_eq!(env.properties(), ["-Da=1", SUPER]);
    assert_eq!(findings, []);
    assert_eq!(read(&lines.replace('\n', "\r\n")).properties(), [SUPER, "-Da=1"]);
}

#[test]
fn conditions_are_evaluated_as_by_a_shell() {
    for (text, expected) in [
        ("if [ \"$HOME\" = home ]; then\n  A=2\nfi", "2"),
        ("if [ \"x$X\" != x ]; then A=2; elif test -d /; then A=3; else A=4; fi", "3"),
        ("if false\nthen A=2; else if [[ -z $X ]]; then A=3; fi; fi", "3"),
        ("[ -n \"$X\" ] && A=2", "1"),
        ("[ -n $X ] && A=2", "2"),
        ("[ ! -f / ] && A=2 || A=3", "2"),
        ("! true && A=2 ||\n  A=3", "3"),
        ("[ \"$X\" = dev ] || return\nA=2", "1"),
        ("if [ -n \"$X\" ]; then exit 1; fi\nA=2", "2"),
        ("declare -x A=2", "2"),
        ("[ x$HOME != x -a \"x${PS1-}\" != x ] && A=2", "1"),
    ] {
        let (env, findings) = read_with(&format!("A=1\n{text}\n"));
        assert_eq!((env.get("A").as_deref(), findings), (Some(expected), Vec::new()), "{text}");
    }
}

/// Statements that give `A` a value which only a shell knows.
const UNKNOWN: &[&str] = &[
    "if grep -q x /etc/a; then A=2; fi",
    "[ 1 -lt 2 ] && A=2",
    "case $X in\n  a) A=2;;\n  (b) A=3;;\nesac",
    "for x in 1 2; do A=$x; done",
    "for A\ndo\n :\ndone",
    "while false; do\nA=2\ndone < /dev/null",
    "f() {\n  A=2\n}",
    "f()\n{\nA=2\n}",
    "function f {\n  A=2\n}",
    "function f() { A=2; }",
    "{ A=2; }",
    "A=2 &",
    "A=(2 3)",
    "A=$(cat /etc/a)",
    "A=`cat /etc/a`",
    "A=\"x$((1 << 2))\"",
    "A=${HOME%/*}",
    "A=$1",
    "read -r A < /etc/a",
    "grep -q x /etc/a && unset A",
    "grep -q x /etc/a || return; A=2",
];

#[test]
fn a_value_that_only_a_shell_knows_stops_the_start_if_a_setting_depends_on_it() {
    for statement in UNKNOWN {
        for flags in
            ["-Djute.maxbuffer=$A", "-Dzookeeper.snapCount$A", "-Dzookeeper.$A=1", "$A", "@$A"]
        {
            let error = start(&format!("A=1\n{statement}\nJVMFLAGS=\"{flags}\"\n")).unwrap_err();
            assert!(error.contains("java.env line 2: only a shell"), "{statement}: {error}");
        }
        let harmless =
            format!("JVMFLAGS={SUPER}\nA=1\n{statement}\nJVMFLAGS+=\" -Xmx$A -Dhost=$A\"\n");
        assert_eq!(start(&harmless), Ok(vec![SUPER.to_owned()]), "{statement}");
    }
}

#[test]
fn a_setting_that_a_shell_may_add_or_drop_stops_the_start() {
    for change in ["JVMFLAGS=-Xmx1g", "JVMFLAGS+=\" -Djute.maxbuffer=9\"", "unset JVMFLAGS"] {
        let error =
            start(&format!("JVMFLAGS={SUPER}\ncase $X in a) {change};; esac\n")).unwrap_err();
        assert!(error.contains("java.env line 2: only a shell can compute -D"), "{error}");
        assert!(!error.contains("super:abc"), "a secret is shown: {error}");
    }
    let heap = format!("JVMFLAGS={SUPER}\ncase $X in a) JVMFLAGS=\"$JVMFLAGS -Xmx1g\";; esac\n");
    assert_eq!(start(&heap), Ok(vec![SUPER.to_owned()]));
    for any in [
        "eval \"$X\"",
        "export $(cat /etc/a)",
        ". \"$(dirname $0)/a\"",
        "for f in $(ls); do . $f; done",
        "for f in a/*/*; do . $f; done",
        "for f in a/*; do . $f; break; done",
    ] {
        assert!(start(any).unwrap_err().contains("java.env line 1: only a shell"), "{any}");
    }
}

#[test]
fn a_command_without_an_effect_on_variables_gives_a_warning() {
    for command in [
        "ulimit -n 4096",
        "A=2 java -version",
        "cat <<E\nA=2\nE",
        "f()\n{ return 1; }",
        "export -f f",
    ] {
        let (env, findings) = read_with(&format!("A=1\n{command}\nB=after\n"));
        assert_eq!((env.get("A"), env.get("B")), (Some("1".into()), Some("after".into())));
        let [finding] = &findings[..] else { panic!("{command}: {findings:?}") };
        assert!(!finding.grave && finding.text.starts_with("java.env line 2: not applied"));
    }
}

#[test]
fn an_unquoted_list_of_flags_counts_only_if_systemd_has_passed_it_on() {
    let flags = format!("-Xmx1g {SUPER}");
    assert!(
        start(&format!("JAVA_OPTS={flags}\n")).unwrap_err().contains("superDigest in JAVA_OPTS")
    );
    let mut env = ScriptEnv::of(&[("JAVA_OPTS", &flags)]);
    let findings = env.read("environment", &format!("JAVA_OPTS={flags}\n"));
    assert_eq!(start_with(&env, findings), Ok(vec![SUPER.to_owned()]));
}

/// Starts with these files in the configuration directory; `defaults` is `/etc/default/zookeeper`.
fn start_in(files: &[(&str, &[u8])]) -> Result<Vec<String>, String> {
    let dir = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, bytes)| fs::write(dir.path().join(name), bytes).unwrap());
    let mut env = ScriptEnv::default();
    let findings = read_files_with(dir.path(), &dir.path().join("defaults"), &mut env);
    assert_eq!(env.get("ZOOCFG"), None);
    start_with(&env, findings)
}

#[test]
fn debians_two_files_are_read_in_the_order_of_its_service() {
    let environment = format!("ZOOCFG={DEBIAN_CONFIG}\nJAVA_OPTS=-Da=1\n");
    let defaults = ("defaults", &b"JAVA_OPTS=\"$JAVA_OPTS -Db=2\"\n"[..]);
    let found = start_in(&[("environment", environment.as_bytes()), defaults]);
    assert_eq!(found.unwrap(), ["-Da=1", "-Db=2"]);
    assert_eq!(start_in(&[defaults]), Ok(Vec::new()), "the file belongs to another installation");
}

#[test]
fn sourced_files_are_read_and_come_to_an_end() {
    let guarded = b"[ -r $ZOOCFGDIR/none ] && . $ZOOCFGDIR/none\nsource \"$ZOOCFGDIR/more\"\nJVMFLAGS+=' -Db=2'";
    let found = start_in(&[("java.env", guarded), ("more", b"JVMFLAGS=-Da=1\nreturn\nJVMFLAGS=")]);
    assert_eq!(found.unwrap(), ["-Da=1", "-Db=2"]);
    let twice = b". $ZOOCFGDIR/java.env\n. $ZOOCFGDIR/java.env\n";
    assert!(start_in(&[("java.env", twice)]).unwrap_err().contains("files are sourced"));
}

#[test]
fn every_form_in_which_a_file_is_saved_gives_the_same_flags_or_names_the_cause() {
    let clean = format!("JVMFLAGS=\"-Da=1 \\\n  {SUPER}\"\n");
    let windows = clean.replace('\n', "\r\n");
    let utf16 =
        |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    let forms: [Vec<u8>; 8] = [
        format!("\u{feff}{clean}").into(),
        format!("\u{feff}{windows}").into(),
        clean.replace('\n', "\r").into(),
        format!("\n \t\n{}", clean.trim_end()).into(),
        utf16(&format!("\u{feff}{windows}"), u16::to_le_bytes),
        utf16(&format!("\u{feff}{clean}"), u16::to_be_bytes),
        [b"# Gr\xf6\xdfe\nA=1 # caf\xe9\n", clean.as_bytes()].concat(),
        // In Shift JIS, the second byte of a character may be a backslash.
        [b"# \x95\x5c\n", clean.as_bytes()].concat(),
    ];
    for name in ["java.env", "zookeeper-env.sh", "environment"] {
        for form in &forms {
            assert_eq!(start_in(&[(name, form)]).unwrap(), ["-Da=1", SUPER], "{name}: {form:?}");
        }
        let utf32: Vec<u8> = clean.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
        assert!(start_in(&[(name, &utf32)]).unwrap_err().contains("UTF-32"));
        let latin1 = b"JVMFLAGS=-Dzookeeper.ssl.keyStore.password=caf\xe9\n";
        assert!(start_in(&[(name, latin1)]).unwrap_err().contains("not valid UTF-8"));
    }
}

#[test]
fn a_file_that_cannot_be_read_to_its_end_is_applied_up_to_there_and_told() {
    for rest in [
        "B=\"-Dsuper",
        "B='x",
        "if true; then\nB=super",
        "B=${X",
        "B=$(x\nsuper",
        "fi\nB=super",
        "}\nB=super",
        "B=1;; B=super",
        "; B=super",
        "cat <<E\nB=super\n",
    ] {
        let (env, findings) = read_with(&format!("A=1\n\n{rest}"));
        assert_eq!(env.get("A").as_deref(), Some("1"), "{rest}");
        assert_eq!(env.get("B"), None, "{rest}");
        let last = findings.last().unwrap();
        assert!(last.text.starts_with("java.env line 3: the rest of the file"), "{last}");
        assert_eq!(last.grave, rest.contains("-D"), "{last}");
    }
    let (env, findings) = read_with("A=1\nreturn\nA=2\n");
    assert_eq!((env.get("A").as_deref(), findings.len()), (Some("1"), 0));
}

#[test]
fn expansions_are_those_of_a_shell() {
    let env = read(
        "A=a\nE=\nB=${E:-$A}-${E-x}-${N-y}-${A:+z}-${N:+z}-${E+w}\n: \"${C:=c d}\" ${A:=q}\n\
         D=\"\\$A \\x \\\\ ${N:-\"in } side\"}\"\nF=\\\n~/f:~:x~\nG=a\\ b$A'$A'\"$A\"\n\
         readonly H=h I\nexport A J=j\nunset E A\nK=[$A]\n",
    );
    let expected = [
        ("B", "a--y-z--w"),
        ("C", "c d"),
        ("D", "$A \\x \\ in } side"),
        ("F", "home/f:home:x~"),
        ("G", "a ba$Aa"),
        ("H", "h"),
        ("J", "j"),
        ("K", "[]"),
    ];
    for (name, value) in expected {
        assert_eq!(env.get(name).as_deref(), Some(value), "{name}");
    }
}

#[test]
fn a_value_does_not_grow_without_end() {
    let text = format!("A=0123456789\n{}", "A=$A$A\n".repeat(40));
    let (env, findings) = read_with(&text);
    assert!(env.marked("A").len() <= MAX_VALUE && env.get("A").is_none());
    assert!(findings[0].text.contains("not applied"), "{findings:?}");
    let chain = format!("{}A=2\n", "true && ".repeat(10_000));
    assert_eq!(read(&chain).get("A"), None);
    let deep = format!("A={}{}\n", "${B:-".repeat(1000), "}".repeat(1000));
    assert!(read_with(&deep).1[0].text.contains("nested too deeply"));
}

#[test]
fn a_file_that_cannot_be_read_is_told_and_a_missing_one_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let mut env = ScriptEnv::default();
    assert_eq!(read_files(dir.path(), &mut env), []);
    fs::create_dir(dir.path().join("java.env")).unwrap();
    fs::write(dir.path().join("zookeeper-env.sh"), b"A=\"\xff\"\nB=$ZOOCFGDIR/x").unwrap();
    let findings = read_files(dir.path(), &mut env);
    assert!(findings.len() == 1 && findings[0].grave, "{findings:?}");
    assert_eq!(env.get("B"), Some(format!("{}/x", dir.path().display())));
}

#[test]
fn flags_that_depend_on_the_state_of_a_shell_stop_the_start() {
    let set = "SERVER_JVMFLAGS=-Dzookeeper.enforce.auth.enabled=true";
    for text in [
        format!("if [ \"$UID\" = 0 ]; then {set}; fi"),
        format!("[ -n \"$BASH_VERSION\" ] && {set}"),
        "[ -f \"$PWD/x.sh\" ] && . \"$PWD/x.sh\"".to_owned(),
        "cd /etc/zookeeper\n[ -f ./x.sh ] && . ./x.sh".to_owned(),
        "printf -v SERVER_JVMFLAGS %s -Dzookeeper.enforce.auth.enabled=true".to_owned(),
    ] {
        assert!(start(&text).is_err(), "{text}");
    }
    assert_eq!(start("cd /tmp\nLOGS=$PWD\nSERVER_JVMFLAGS=-Da=1").unwrap(), ["-Da=1"]);
}

#[test]
fn a_file_that_moves_the_configuration_directory_stops_the_start() {
    let error = start_in(&[("zookeeper-env.sh", b"export ZOOCFGDIR=/elsewhere")]).unwrap_err();
    assert!(error.contains("changes ZOOCFGDIR"), "{error}");
    assert!(start_in(&[("zookeeper-env.sh", b"export ZOOCFGDIR=$ZOOCFGDIR/.")]).is_ok());
}

#[test]
fn the_environment_file_of_the_unit_counts_with_and_without_systemd() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), "SERVER_JVMFLAGS=\"-Da=1 -Db=x$y\"\n").unwrap();
    let properties = |variables: &[(&str, &str)]| {
        let mut env = ScriptEnv::of(variables);
        assert_eq!(read_unit_environment(file.path(), &mut env), []);
        env.properties()
    };
    assert_eq!(properties(&[]), ["-Da=1", "-Db=x"]);
    let of_systemd = [("INVOCATION_ID", "1"), ("SERVER_JVMFLAGS", "-Da=1 -Db=x$y")];
    assert_eq!(properties(&of_systemd), ["-Da=1", "-Db=x$y"]);
}

/// Ways in which the `/etc/profile` of distributions sources the scripts in `DIR`.
const PROFILES: [&str; 3] = [
    "if [ -d DIR ]; then\n  for i in DIR/*.sh; do\n    if [ -r $i ]; then . $i; fi\n  done\nfi",
    r"for i in $(run-parts --list --regex '^[a-z]*\.sh$' DIR); do . $i; done",
    r#"for i in "DIR"/*.sh DIR/sh.local; do
         if [ -r "$i" ]; then
           if [ "${-#*i}" != "$-" ]; then . "$i"; else . "$i" >/dev/null 2>&1; fi
         fi
       done"#,
];

/// Evaluates `. etc/profile` and then `rest`, with these scripts in `etc/profile.d`.
fn with_profile(profile: &str, scripts: &[&str], rest: &str) -> (ScriptEnv, Vec<Finding>) {
    let root = tempfile::tempdir().unwrap();
    let (file, dir) = (root.path().join("etc/profile"), root.path().join("etc/profile.d"));
    fs::create_dir_all(&dir).unwrap();
    let profile = profile.replace("DIR", dir.to_str().unwrap());
    fs::write(&file, format!("[ \"$(id -u)\" -eq 0 ] && PATH=/sbin\n{profile}\n")).unwrap();
    for (number, text) in scripts.iter().enumerate() {
        fs::write(dir.join(format!("{number:02}.sh")), text).unwrap();
    }
    read_with(&format!(". {}\n{rest}\n", file.display()))
}

#[test]
fn the_profile_of_the_system_is_applied_with_its_scripts() {
    for profile in PROFILES {
        let (env, findings) = with_profile(profile, &[], "JVMFLAGS=-Da=1");
        assert!(findings.iter().all(|finding| !finding.grave), "{findings:?}");
        assert_eq!(env.properties(), ["-Da=1"]);

        let mut scripts = vec!["alias ll='ls -l'"; 40];
        scripts.extend(["export ZK=/zk", "export JVMFLAGS=-Da=$ZK"]);
        let (env, findings) = with_profile(profile, &scripts, "JVMFLAGS+=' -Db=2'");
        assert_eq!(findings, [], "{profile}");
        assert_eq!(env.properties(), ["-Da=/zk", "-Db=2"], "{profile}");
    }
}

#[test]
fn statements_of_a_profile_that_need_a_shell_give_one_warning() {
    let scripts = ["eval $(locale-check C.UTF-8)", ". \"$(dirname $0)/x\"", "complete -D 'x"];
    let (env, findings) = with_profile(PROFILES[0], &scripts, "JVMFLAGS=-Da=1");
    let [finding] = &findings[..] else { panic!("{findings:?}") };
    assert!(finding.text.contains("00.sh line 1, ") && finding.text.contains("02.sh line 1."));
    assert_eq!(start_with(&env, findings).unwrap(), ["-Da=1"]);
    let (_, findings) = with_profile(PROFILES[0], &["ulimit -n 65536"], "");
    assert!(findings[0].text.contains("\"ulimit\""), "{findings:?}");
}

#[test]
fn a_setting_in_a_profile_that_needs_a_shell_stops_the_start() {
    let literal = format!("JVMFLAGS={SUPER}");
    for (profile, script, rest) in [
        (PROFILES[0], "JVMFLAGS=$(cat /etc/flags)", ""),
        (PROFILES[0], "eval \"JVMFLAGS=$X\"", ""),
        (PROFILES[0], "ZK=$(pwd)", "JVMFLAGS=-Dzookeeper.ssl.keyStore.location=$ZK/k"),
        (PROFILES[0], "", "eval $X"),
        ("ls DIR | while read i; do . $i; done", &literal, ""),
    ] {
        let (env, findings) = with_profile(profile, &[script], rest);
        assert!(start_with(&env, findings).unwrap_err().contains("only a shell"), "{script}");
    }
}

#[test]
fn nested_loops_come_to_an_end() {
    let text = "for i in a b c d e f g h; do ".repeat(12) + "false && . x" + &"; done".repeat(12);
    assert!(start(&text).unwrap_err().contains("loops are too long"));
}

/// Pieces of which scripts are made, fitting and not.
fn script() -> impl Strategy<Value = String> {
    const PARTS: &[&str] = &[
        "A=",
        "B+=",
        "x",
        "\n",
        " ",
        "\"",
        "'",
        "`",
        "$",
        "${",
        "}",
        "$(",
        "(",
        ")",
        "A",
        ":-",
        "if ",
        "then ",
        "fi",
        "case ",
        " in ",
        "esac",
        "for ",
        "for A in x x; do . /dev/null; ",
        "do ",
        "done",
        "{ ",
        ";",
        ";;",
        "&&",
        "|",
        "<<E\n",
        "\nE\n",
        "\\",
        "#",
        "export ",
        "~",
        "ü",
        "\0",
        "function ",
    ];
    prop::collection::vec(prop::sample::select(PARTS), 0..60).prop_map(|parts| parts.concat())
}

proptest! {
    #[test]
    fn no_script_panics_and_every_value_is_bounded(text in prop_oneof![script(), ".{0,200}"]) {
        let (env, _) = read_with(&text);
        prop_assert!(env.values.values().all(|value| value.len() <= MAX_VALUE));
    }

    #[test]
    fn nothing_inside_an_unknown_block_gets_a_known_value(text in script()) {
        // Whatever the text closes or leaves open.
        for (open, close) in [("if x; then\n", "\nfi"), ("f() {\n", "\n}"), ("(\n", "\n)")] {
            let closes = ["fi", "}", ")"].iter().any(|end| text.contains(end));
            let (env, _) = read_with(&format!("{open}{text}{close}\n"));
            prop_assert!(closes || env.get("A").or(env.get("B")).is_none(), "{:?}", env.values);
        }
    }

    #[test]
    fn a_quoted_value_is_read_back(value in "[^\r]{0,80}") {
        let (env, findings) = read_with(&format!("A={}\n", quote_literal(&value)));
        prop_assert_eq!(env.values.get("A"), Some(&value));
        prop_assert_eq!(findings, []);
    }
}
