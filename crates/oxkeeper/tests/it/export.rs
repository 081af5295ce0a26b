//! `shell import` reads the output of `snapshot export`, if that is complete.

use std::fs;
use std::process::Command;

use oxkeeper_testkit::TestServer;

/// An export of `/app` by a release that wrote neither a version nor an end marker.
const UNVERSIONED: &str = include_str!("export/unversioned.jsonl");

/// Returns the standard output of a command, or its standard error if it fails.
fn run(words: &[&str]) -> Result<String, String> {
    let output = Command::new(env!("CARGO_BIN_EXE_oxkeeper")).args(words).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    if output.status.success() { Ok(out) } else { Err(err) }
}

#[test]
fn old_and_complete_exports_are_imported_and_others_write_nothing() {
    let server = TestServer::start_with(&[("extendedTypesEnabled", "true")]).unwrap();
    let (at, file) = (server.connect_string(), server.directory().join("export"));
    let import = |text: &str, top| {
        fs::write(&file, text).unwrap();
        run(&["shell", "--connect", &at, "import", file.to_str().unwrap(), top])
    };
    assert!(import(UNVERSIONED, "/app").unwrap().starts_with("4 znodes created"));
    let data = server.directory();
    let export = |top| run(&["snapshot", "export", data.to_str().unwrap(), "--path", top]).unwrap();
    let whole = export("/app");
    assert!(whole.lines().all(|line| line.starts_with(r#"{"path":"/app"#)), "{whole}");

    for (line_end, _) in whole.trim_end().match_indices('\n') {
        for length in [line_end - 1, line_end + 1] {
            let error = import(&whole[..length], "/copy").unwrap_err();
            assert!(error.contains("no end marker"), "{error}");
        }
    }
    let newer = whole.replace(r#""format_version":1"#, r#""format_version":2"#);
    assert!(import(&newer, "/copy").unwrap_err().contains("format version 2"));
    assert!(import(&whole, "/copy").unwrap().starts_with("4 znodes created"));
    assert!(import(&export("/app/ttl"), "/leaf").unwrap().starts_with("1 znode created"));
}
