use std::fs;

use super::*;

const ENFORCE: &str = "-Dzookeeper.enforce.auth.enabled=true";
const SKIP_ACL: &str = "-Dzookeeper.skipACL=yes";

const TARBALL: Launcher = Launcher::Service { is_debian: false, is_kafka: false };
const DEBIAN: Launcher = Launcher::Service { is_debian: true, is_kafka: false };

fn collect(variables: &[(&str, &str)], launcher: Launcher) -> Flags {
    Flags::collect(&ScriptEnv::of(variables), launcher)
}

fn error(flags: &Flags) -> String {
    flags.report().unwrap_err()
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

#[test]
fn a_service_applies_the_protection_in_every_variable() {
    for (variable, reader) in VARIABLES {
        let flags = collect(&[(variable, &format!("-Xmx1g {ENFORCE} -cp x"))], TARBALL);
        assert_eq!(flags.properties(), [ENFORCE], "{variable}");
        assert!(flags.findings.iter().all(|finding| !finding.grave), "{variable}");
        assert_eq!(flags.arguments.is_empty(), reader == Reader::Jvm, "{variable}");
    }
}

#[test]
fn later_variables_win_in_the_order_of_the_scripts_and_the_jvm() {
    let order =
        ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "SERVER_JVMFLAGS", "JVMFLAGS", "_JAVA_OPTIONS"];
    let kafka =
        ["JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS"];
    for (order, launcher) in [(order, TARBALL), (kafka, Launcher::Kafka)] {
        let values = order.map(|name| format!("-Dzookeeper.snapCount={name}"));
        let variables: Vec<_> = order.into_iter().zip(values.iter().map(String::as_str)).collect();
        let flags = collect(&variables, launcher);
        assert_eq!((flags.properties(), flags.findings), (values.to_vec(), Vec::new()));
    }
}

#[test]
fn a_flag_that_may_have_been_dormant_does_not_weaken_the_server() {
    assert_eq!(collect(&[("JAVA_OPTS", SKIP_ACL)], DEBIAN).findings, []);
    assert_eq!(collect(&[("KAFKA_OPTS", SKIP_ACL)], Launcher::Kafka).findings, []);
    for (variable, launcher) in
        [("JAVA_OPTS", TARBALL), ("KAFKA_OPTS", DEBIAN), ("JVMFLAGS", Launcher::Kafka)]
    {
        let flags = collect(&[(variable, SKIP_ACL)], launcher);
        assert!(flags.arguments.is_empty() && flags.applied.is_empty(), "{flags:?}");
        let [finding] = &flags.findings[..] else { panic!("{flags:?}") };
        let expected = format!("{variable} sets -Dzookeeper.skipACL,");
        assert!(!finding.grave && finding.text.contains(&expected), "{finding}");
    }
    let jmx = "-Dcom.sun.management.jmxremote.authenticate=false";
    assert_eq!(collect(&[("KAFKA_JMX_OPTS", jmx)], TARBALL).findings, []);
}

#[test]
fn a_flag_that_was_certainly_in_force_is_not_doubted() {
    let copied = collect(&[("JAVA_OPTS", SKIP_ACL), ("JVMFLAGS", SKIP_ACL)], TARBALL);
    assert_eq!((copied.arguments, copied.findings), (words(SKIP_ACL), Vec::new()));

    let off = "-Dzookeeper.enforce.auth.enabled=false";
    let overruled = collect(&[("JVMFLAGS", ENFORCE), ("KAFKA_OPTS", off)], TARBALL);
    assert_eq!((overruled.report(), overruled.arguments), (Ok(()), words(ENFORCE)));
    assert!(collect(&[("JVMFLAGS", off), ("KAFKA_OPTS", ENFORCE)], TARBALL).report().is_err());

    let mut env = ScriptEnv::of(&[("JAVA_OPTS", SKIP_ACL), ("INVOCATION_ID", "1")]);
    env.read("JAVA_OPTS=");
    let of_unit = Flags::collect(&env, DEBIAN);
    assert_eq!((of_unit.arguments, of_unit.findings), (words(SKIP_ACL), Vec::new()));
}

#[test]
fn an_image_ignores_the_variables_of_other_scripts_and_says_so() {
    let flags = collect(&[("KAFKA_OPTS", SKIP_ACL), ("JAVA_OPTS", "-Xmx1g")], Launcher::Image);
    let [finding] = &flags.findings[..] else { panic!("{flags:?}") };
    assert!(!finding.grave && finding.text.starts_with("KAFKA_OPTS is not applied"), "{finding}");
    assert!(flags.arguments.is_empty() && flags.applied.is_empty());
}

#[test]
fn two_scripts_that_disagree_stop_the_start() {
    let off = "-Dzookeeper.enforce.auth.enabled=false";
    let error = error(&collect(&[("JVMFLAGS", ENFORCE), ("JAVA_OPTS", off)], DEBIAN));
    assert!(
        error.contains("JVMFLAGS and JAVA_OPTS give -Dzookeeper.enforce.auth.enabled"),
        "{error}"
    );
    assert_eq!(collect(&[("JVMFLAGS", ENFORCE), ("JAVA_OPTS", ENFORCE)], DEBIAN).findings, []);
}

#[test]
fn flags_of_a_unit_survive_debians_empty_java_opts() {
    let mut env = ScriptEnv::of(&[("JAVA_OPTS", ENFORCE), ("JVMFLAGS", "-Djute.maxbuffer=9")]);
    env.read("JAVA_OPTS=\"\"\nJVMFLAGS=-Xmx1g\n");
    let flags = Flags::collect(&env, DEBIAN);
    assert_eq!(flags.arguments, [ENFORCE]);
    assert!(flags.findings[0].text.contains("JVMFLAGS, which a file overwrites, is not applied"));
    assert_eq!(Flags::collect(&env, Launcher::Image).arguments, ["-Djute.maxbuffer=9"]);
}

#[test]
fn a_variable_of_the_jvm_reaches_the_server_by_its_environment() {
    let mut env = ScriptEnv::default();
    env.read("export JAVA_TOOL_OPTIONS=\"-Da='b c' -Dd=\\\"it's\\\"\"\n");
    let flags = Flags::collect(&env, TARBALL);
    let value = &BTreeMap::from_iter(flags.environment)["JAVA_TOOL_OPTIONS"];
    assert_eq!(java::split_quoted(value).unwrap(), ["-Da=b c", "-Dd=it's"]);
    env.read(&format!("_JAVA_OPTIONS={SKIP_ACL}\n"));
    assert!(
        error(&Flags::collect(&env, TARBALL)).contains("_JAVA_OPTIONS sets"),
        "it is not exported"
    );
}

#[test]
fn a_flag_behind_a_stray_character_stops_the_start() {
    for value in
        ["\"-Dzookeeper.a=b\"", "\u{201c}-Djute.maxbuffer=9\u{201d}", "\u{2013}Dzookeeper.a=b"]
    {
        assert!(
            error(&collect(&[("JVMFLAGS", value)], TARBALL)).contains("not a JVM flag"),
            "{value}"
        );
    }
    assert_eq!(
        collect(&[("JAVA_OPTS", "\"-Dzookeeper.a=b c\"")], DEBIAN).arguments,
        ["-Dzookeeper.a=b c"]
    );
    assert!(error(&collect(&[("JAVA_TOOL_OPTIONS", "-Da='b")], TARBALL)).contains("not closed"));
}

#[test]
fn options_files_are_read_as_java_reads_them_and_stay_off_the_command_line() {
    let dir = tempfile::tempdir().unwrap();
    let (args, vm) = (dir.path().join("args"), dir.path().join("vm"));
    let text = format!(
        "# -Dno=1\n\"-Da=a b\\tc\" -Db=\"x\\\n    y\" -Dc=c:\\x -Dd=\"open\n-De='a\"b' # -Dno=2\n\
         -XX:VMOptionsFile={}\n-Dg=last",
        vm.display()
    );
    fs::write(&args, text).unwrap();
    fs::write(&vm, "-Xmx1g\r\n\r\n\"-Df=a #b\"\r\n").unwrap();
    let word = format!("@{}", args.display());
    let flags = collect(&[("JVMFLAGS", &word)], TARBALL);
    let expected =
        ["-Da=a b\tc", "-Db=xy", "-Dc=c:\\x", "-Dd=open", "-De=a\"b", "-Df=a #b", "-Dg=last"];
    assert_eq!(flags.properties(), expected);
    assert_eq!(flags.arguments, [word.as_str()]);
    for (text, cause) in [("-Da=b#c", "has a # outside quotes"), (&word, "names another file")] {
        fs::write(&args, text).unwrap();
        assert!(error(&collect(&[("JVMFLAGS", &word)], TARBALL)).contains(cause), "{text}");
    }
    fs::remove_file(&args).unwrap();
    assert!(error(&collect(&[("JVMFLAGS", &word)], TARBALL)).contains("which JVMFLAGS names"));
}

#[test]
fn the_server_reads_the_variables_of_the_jvm_around_its_command_line() {
    let env = ScriptEnv::of(&[
        ("_JAVA_OPTIONS", "-Da=4"),
        ("JDK_JAVA_OPTIONS", "--add-opens java.base/a=b -Da=2"),
        ("JAVA_TOOL_OPTIONS", "-Da=1 -Djdk.tls.server.protocols=TLSv1.3"),
    ]);
    let flags = direct::options(&words("-Da=3 zoo.cfg"), &env).unwrap();
    let expected = "-Da=1 -Djdk.tls.server.protocols=TLSv1.3 -Da=2 -Da=3 zoo.cfg -Da=4";
    assert_eq!(flags.arguments, words(expected));
    assert!(flags.findings[0].text.starts_with("not applied: -Djdk.tls.server.protocols."));
}

#[test]
fn the_server_names_the_variables_of_scripts_and_stops_if_protection_would_be_lost() {
    let not_applied = |flag: &str, given: &str, config: &str| {
        let env = ScriptEnv::of(&[("SERVER_JVMFLAGS", flag)]);
        let entries = oxkeeper_config::properties::parse_file(config.as_bytes()).unwrap();
        let applied = direct::options(&words(given), &env).unwrap().applied;
        let found = direct::not_applied(&env, None, &entries, &applied);
        assert!(found.iter().all(|finding| finding.text.starts_with("SERVER_JVMFLAGS is not")));
        found.iter().map(|finding| finding.grave).collect::<Vec<_>>()
    };
    assert_eq!(not_applied(ENFORCE, "zoo.cfg", ""), [true]);
    assert_eq!(not_applied("-Djava.security.auth.login.config=/j", "zoo.cfg", ""), [true]);
    assert_eq!(not_applied(SKIP_ACL, "zoo.cfg", ""), [false]);
    assert_eq!(not_applied("-Djute.maxbuffer=9", "zoo.cfg", ""), [false]);
    assert!(not_applied("-Xmx1g -Dzookeeper.log.dir=/l", "zoo.cfg", "").is_empty());
    assert!(not_applied(ENFORCE, ENFORCE, "").is_empty());
    assert!(not_applied(ENFORCE, "zoo.cfg", "enforce.auth.enabled=true").is_empty());
}
