//! Legality and splitting of znode paths, and the requests for pages that they can carry.
#![no_main]

use libfuzzer_sys::fuzz_target;
use oxkeeper_proto::Reader;
use oxkeeper_proto::extensions::{PageEnd, PageRequest};
use oxkeeper_state::path;

fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    path::is_protected(&text);
    if let Some(page) = PageRequest::of(&format!("/zookeeper/\u{1}page/1/{text}")) {
        assert_eq!(PageRequest::of(&page.to_path()), Some(page));
    }
    if let Some(end) = PageEnd::read(&mut Reader::new(data)) {
        let mut again = Vec::new();
        end.encode(&mut again);
        assert_eq!(PageEnd::read(&mut Reader::new(&again)), Some(end));
    }
    let (valid, parent) = (path::is_valid(&text), path::parent(&text));
    let split = path::split(&text);
    if valid && text != "/" {
        let (above, name) = split.expect("a legal path below the root has a parent and a name");
        assert!(path::is_valid(above) && !name.is_empty());
        assert_eq!(parent, Some(above));
        assert!(!path::has_nul(&text));
    }
});
