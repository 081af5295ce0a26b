//! Configuration files in the forms in which people save and type them.

use super::*;

/// The same text in every encoding and with every line ending that is accepted.
pub(super) fn forms(text: &str) -> Vec<Vec<u8>> {
    let mut forms = Vec::new();
    for ending in ["\n", "\r\n", "\r", " \t\r\n\r\n"] {
        for start in ["", "\u{feff}", "\u{feff}\n"] {
            let text = format!("{start}{text}").replace('\n', ending);
            if !start.is_empty() {
                forms.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
                forms.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
            }
            forms.push(text.into_bytes());
        }
    }
    forms
}

#[test]
fn every_form_of_zoo_cfg_the_dynamic_file_and_myid_gives_the_same_configuration() {
    let members = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
    let text = "clientPort=2181\ndataDir=@\ninitLimit=5\nsyncLimit=2\ndynamicConfigFile=@/members\n\
                ssl.keyStore.password=hush\n";
    let lab = Lab::new(text, Some("2\n"));
    fs::write(lab.data().join("members"), members).unwrap();
    let clean = usage::fingerprint(lab.load(&[]).unwrap().0);
    for path in [lab.file(), lab.data().join("members"), lab.data().join("myid")] {
        let original = fs::read_to_string(&path).unwrap();
        let mut forms = forms(&original);
        if !path.ends_with("myid") {
            forms.push([b"# gr\xf6\xdfe \x85 \xa0\n", original.as_bytes()].concat());
        }
        for form in forms {
            fs::write(&path, &form).unwrap();
            let (config, _) = lab.load(&[]).unwrap();
            assert!(config.text.contains("password=***") && !config.text.contains("hush"));
            assert_eq!(usage::fingerprint(config), clean, "{form:?}");
        }
        let utf32 = original.chars().flat_map(|c| u32::from(c).to_le_bytes());
        fs::write(&path, utf32.collect::<Vec<_>>()).unwrap();
        let error = lab.load(&[]).unwrap_err().to_string();
        assert!(error.contains(&format!("{}: line 1 has a NUL", path.display())), "{error}");
        assert!(error.contains("UTF-32"), "{error}");
        fs::write(&path, original).unwrap();
    }
    assert_fails(THREE, Some(" \n"), 2, &["myid: the file is empty"]);
}

#[test]
fn an_encoding_is_reported_only_if_apache_zookeeper_would_misread_it() {
    let warning = |bytes: &[u8]| encoding_warning("f", bytes).map(|warning| warning.text);
    assert_eq!(warning("\u{feff}# größe\r\na=1\r\n".as_bytes()), None);
    let text = warning("a=1\n\u{feff}sslQuorum=true".as_bytes()).unwrap();
    assert!(text.starts_with("f: a byte-order mark precedes the key sslQuorum"), "{text}");
    assert!(warning(b"\xff\xfea\0").unwrap().starts_with("f: the file is UTF-16"));
}

#[test]
fn lines_that_java_reads_in_a_surprising_way_cause_a_warning() {
    for (line, expected) in [
        ("dataLogDir=/x # ssd", "looks like a comment"),
        ("dataLogDir=/x#ssd", "looks like a comment"),
        ("dataLogDir=/x\t; ssd", "looks like a comment"),
        ("dataLogDir= # none", "looks like a comment"),
        ("ssl.keyStore.password=hush // old", "looks like a comment"),
        ("dataLogDir=\"/x\"", "includes its quotes"),
        ("ssl.keyStore.password='hush'", "includes its quotes"),
        (r"dataLogDir=/zk\temp", "backslash that is read as an escape"),
        (r"ssl.keyStore.password=hush\x", "backslash that is read as an escape"),
        ("dataLogDir=/x\\\nssl.keyStore.password=hush", "includes the next line"),
        ("dataLogDir=/größe", "read as ISO 8859-1"),
        ("dataLogDir=/x/${HOSTNAME}", "not expanded"),
        ("\u{a0}sslQuorum=true", "such as a no-break space"),
        ("enforce.auth.enabled=yes", "counts as false"),
        ("readonlymode.enabled=1", "counts as false"),
        ("admin.enableServer=False", "only the exact text false"),
        ("quorum.auth.serverRequireSASL=true", "did you mean quorum.auth.serverRequireSasl?"),
        ("ssl.clientauth=need\nsecureClientPort=2281", "did you mean ssl.clientAuth?"),
    ] {
        let (_, warnings) = load(&format!("{MINIMAL}{line}\n"));
        let is_expected = |warning: &&Warning| {
            warning.text.contains("zoo.cfg line 4: ") && warning.text.contains(expected)
        };
        let found: Vec<_> = warnings.iter().filter(is_expected).map(|found| found.level).collect();
        assert_eq!(found, [Level::Warn], "{line}: {warnings:#?}");
        assert!(!texts(&warnings).concat().contains("hush"), "{warnings:#?}");
    }
}

#[test]
fn lines_that_mean_what_they_say_cause_no_warning() {
    for line in [
        r"dataLogDir=/gr\u00f6\u00dfe/a \#1/b\\c\:d  ",
        "ssl.keyStore.password=#a#b!c;d//e\"",
        "snapCount=#ff",
        "4lw.commands.whitelist=srvr, \\\n  mntr",
        "server.4=zk4:2888:3888:observer ;2181",
        "# größe \\",
    ] {
        let (_, warnings) = Lab::new(&format!("{THREE}{line}\n"), Some("1")).load(&[]).unwrap();
        assert!(!texts(&warnings).concat().contains("the value of"), "{line}: {warnings:#?}");
    }
}

#[test]
fn an_error_about_a_surprising_line_names_the_surprise() {
    let parts = ["line 4: ", "The value of clientPort includes what looks like a comment"];
    assert_fails(&format!("{MINIMAL}clientPort=2181 # usual\n"), None, 2, &parts);
    let parts = ["line 9: ", "The value of server.4 includes its quotes"];
    assert_fails(&format!("{THREE}server.4=\"a:1:2\"\n"), Some("1"), 2, &parts);
}

#[test]
fn an_error_about_a_missing_key_names_its_misspelling() {
    for key in ["DATADIR", "\u{a0}\u{a0}dataDir"] {
        let parts = ["dataDir is not set", "Line 2 has the unknown key"];
        assert_fails(&format!("clientPort=2181\n{key}=@\n"), None, 2, &parts);
    }
}

#[test]
fn an_empty_dynamic_file_does_not_make_a_member_standalone() {
    let lab = Lab::new(&format!("{MINIMAL}dynamicConfigFile=@/members\n"), Some("1"));
    fs::write(lab.data().join("members"), "\n").unwrap();
    assert!(texts(&lab.load(&[]).unwrap().1).concat().contains("members names no server"));
    fs::create_dir(lab.data().join("version-2")).unwrap();
    fs::write(lab.data().join("version-2/currentEpoch"), "3").unwrap();
    let error = lab.load(&[]).unwrap_err().to_string();
    assert!(error.contains("names no server, but the data directory belongs to"), "{error}");
}

#[test]
fn the_server_does_not_start_empty_beside_the_directory_that_was_meant() {
    for key in ["dataDir", "dataLogDir"] {
        for (written, meant) in [
            ("@/d # ssd", "d"),
            ("\"@/d\"", "d"),
            ("'@/d' # ssd", "d"),
            ("@/d\u{a0}", "d"),
            ("@/größe", "größe"),
            ("@\\d", "d"),
            ("@/d\\\nsnapCount=9", "d"),
        ] {
            let lab = Lab::new(&format!("{MINIMAL}{key}={written}\n"), None);
            let add_data = |directory: &Path| {
                fs::create_dir_all(directory.join("version-2")).unwrap();
                fs::write(directory.join("version-2/log.1"), "").unwrap();
            };
            let as_java_reads_it = lab.load(&[]).unwrap().0.data.log_dir;
            add_data(&lab.data().join(meant));
            let error = lab.load(&[]).unwrap_err().to_string();
            assert!(error.contains(&format!("line 4: {key} names the directory")), "{error}");
            // Data that Apache ZooKeeper has written under the surprising name stays in use.
            if as_java_reads_it.is_absolute() {
                add_data(&as_java_reads_it);
                assert_eq!(lab.load(&[]).unwrap().0.data.log_dir, as_java_reads_it);
            }
        }
    }
}
