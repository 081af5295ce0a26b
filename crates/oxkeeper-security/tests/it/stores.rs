//! Key stores and trust stores that keytool and openssl made (`vectors/make.sh`), and broken ones.

use std::fs;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use oxkeeper_security::store::{StoreError, StoreKind, anchors, identities, identity};
use proptest::prelude::*;
use sha1::{Digest, Sha1};

const PASSWORD: &str = "changeit";

fn store(name: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/stores");
    fs::read(folder.join(name)).unwrap()
}

fn kind(name: &str) -> StoreKind {
    StoreKind::of("", name).unwrap()
}

#[test]
fn every_way_to_write_a_key_gives_the_same_key_and_chain() {
    let plain = identity(&store("pkcs8.pem"), StoreKind::Pem, "").unwrap();
    assert_eq!(plain.chain.len(), 2, "the certificate and its issuer");
    for name in [
        "keytool.jks",
        "keytool.p12",
        "keytool-legacy.p12",
        "openssl.p12",
        "openssl-legacy.p12",
        "pkcs8.pem",
        "pkcs8-aes.pem",
        "pkcs8-3des.pem",
        "pkcs8-des.pem",
    ] {
        let read = identity(&store(name), kind(name), PASSWORD)
            .unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(read.chain, plain.chain, "{name}");
        assert_eq!(read.key.secret_der(), plain.key.secret_der(), "{name}");
    }
    let sec1 = identity(&store("sec1.pem"), StoreKind::Pem, "").unwrap();
    assert_eq!(sec1.chain, plain.chain);
    identity(&store("pkcs1.pem"), StoreKind::Pem, "").unwrap();
}

#[test]
fn a_store_may_hold_several_keys() {
    assert_eq!(identities(&store("two-keys.jks"), StoreKind::Jks, PASSWORD).unwrap().len(), 2);
    let unrelated_key = rcgen::KeyPair::generate().unwrap().serialize_pem().into_bytes();
    let pem = [store("pkcs8.pem"), unrelated_key].concat();
    assert_eq!(identities(&pem, StoreKind::Pem, "").unwrap().len(), 1);
    let error = identities(&store("mismatch.pem"), StoreKind::Pem, "").unwrap_err();
    assert_eq!(error, StoreError::Mismatch("CN=plain".into()));
}

#[test]
fn a_pem_file_gives_the_same_result_however_it_was_saved() {
    let clean = String::from_utf8(store("pkcs8.pem")).unwrap();
    let expected = identity(clean.as_bytes(), StoreKind::Pem, "").unwrap();
    let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    };
    let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
    let (first, second) = clean.split_at(clean.rfind("-----BEGIN").unwrap());
    let commented: String = second.lines().map(|line| format!("# {line}\n")).collect();
    let replaced = |from: &str, to: &str| clean.replace(from, to).into_bytes();
    for (form, bytes) in [
        ("byte-order mark and CRLF", windows.clone().into_bytes()),
        ("a byte-order mark before each block", replaced("-----BEGIN", "\u{feff}-----BEGIN")),
        ("UTF-16LE", utf16(&windows, u16::to_le_bytes)),
        ("UTF-16BE without a mark", utf16(&clean, u16::to_be_bytes)),
        ("UTF-16 appended to UTF-8", [first.into(), utf16(second, u16::to_le_bytes)].concat()),
        ("a comment in Latin-1", [b"Z\xfcrich\n", clean.as_bytes()].concat()),
        ("CR", replaced("\n", "\r")),
        ("blank lines", replaced("\n", "\n\n")),
        ("indented", replaced("\n", " \n  ")),
        ("no newline between blocks", replaced("\n-----BEGIN", "-----BEGIN")),
        ("one line", replaced("\n", "")),
        ("lower-case labels", replaced("BEGIN CERTIFICATE", "begin certificate")),
        ("four dashes", replaced("-----", "----")),
        ("a label that does not fit the key", replaced("PRIVATE KEY", "RSA PRIVATE KEY")),
        ("a block that is commented out", (commented + &clean).into_bytes()),
    ] {
        let read = identity(&bytes, StoreKind::Pem, "").unwrap_or_else(|e| panic!("{form}: {e}"));
        assert_eq!((&read.chain, &read.key), (&expected.chain, &expected.key), "{form}");
        assert_eq!(anchors(&bytes, StoreKind::Pem, "").unwrap(), expected.chain, "{form}");
    }
}

#[test]
fn the_trust_settings_after_a_trusted_certificate_are_ignored() {
    let expected = anchors(&store("pkcs8.pem"), StoreKind::Pem, "").unwrap().remove(1);
    let with_alias = STANDARD.encode([&expected[..], b"\x30\x04\x0c\x02ca"].concat());
    let pem = format!(
        "-----BEGIN TRUSTED CERTIFICATE-----\n{with_alias}\n-----END TRUSTED CERTIFICATE-----\n"
    );
    assert_eq!(anchors(pem.as_bytes(), StoreKind::Pem, "").unwrap(), [expected]);
}

#[test]
fn a_broken_certificate_in_a_pem_file_is_not_dropped_silently() {
    let clean = String::from_utf8(store("pkcs8.pem")).unwrap();
    for broken in [
        clean.replacen("-----END CERTIFICATE-----", "", 1),
        clean.replacen("-----END CERTIFICATE-----", "!\n-----END CERTIFICATE-----", 1),
        clean[..clean.len() - 100].to_owned(),
    ] {
        let error = anchors(broken.as_bytes(), StoreKind::Pem, "").unwrap_err();
        assert!(matches!(error, StoreError::Damaged(_)), "{error}");
    }
}

/// Splits DER into the tag and the content of each element.
fn elements(mut der: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut found = Vec::new();
    while let Some((&[tag, first], rest)) = der.split_first_chunk() {
        let (digits, rest) = rest.split_at_checked(usize::from(first.saturating_sub(0x80)))?;
        let long = digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit));
        let content;
        (content, der) = rest.split_at_checked(if first < 0x80 { first.into() } else { long })?;
        found.push((tag, content));
    }
    der.is_empty().then_some(found)
}

/// Encodes an element with indefinite lengths and segmented strings. `layers` is the number of
/// nested octet strings whose content is encoded in the same way.
fn ber((tag, content): (u8, &[u8]), layers: usize) -> Vec<u8> {
    let children = |layers| {
        let children = elements(content)?.into_iter().flat_map(|child| ber(child, layers));
        Some(children.collect::<Vec<u8>>())
    };
    let short = |tag: u8, content: &[u8]| [&[tag, 0x81, content.len() as u8], content].concat();
    let content = match tag {
        0x30 | 0x31 | 0xa0 => children(layers).unwrap(),
        0x04 | 0x80 => {
            let is_layer = tag == 0x04 && layers > 0 && content.starts_with(&[0x30, 0x82]);
            let content = if is_layer { children(layers - 1).unwrap() } else { content.to_vec() };
            content.chunks(100).flat_map(|segment| short(0x04, segment)).collect()
        }
        _ => return short(tag, content),
    };
    [&[tag | 0x20, 0x80], &content[..], &[0, 0]].concat()
}

#[test]
fn a_pkcs12_store_may_be_in_ber() {
    for name in ["keytool.p12", "openssl-legacy.p12"] {
        let der = store(name);
        let expected = identity(&der, StoreKind::Pkcs12, PASSWORD).unwrap();
        let outer = elements(&der).unwrap()[0];
        // Encoding the inner layers changes the bytes that the MAC covers, so it is left out.
        let fields = elements(outer.1).unwrap().into_iter().take(2).flat_map(|one| ber(one, 2));
        let all_layers = [0x30, 0x80].into_iter().chain(fields).chain([0, 0]).collect();
        for bytes in [ber(outer, 0), all_layers] {
            let read = identity(&bytes, StoreKind::Pkcs12, PASSWORD).unwrap();
            assert_eq!((&read.chain, &read.key), (&expected.chain, &expected.key), "{name}");
            let error = identity(&bytes, StoreKind::Pkcs12, "wrong").unwrap_err();
            assert_eq!(error, StoreError::Password, "{name}");
        }
    }
}

#[test]
fn a_change_to_the_contents_of_a_pkcs12_store_is_noticed() {
    let mut changed = store("openssl.p12");
    let middle = changed.len() / 2;
    changed[middle] ^= 1;
    assert_eq!(identity(&changed, StoreKind::Pkcs12, PASSWORD).unwrap_err(), StoreError::Password);
}

#[test]
fn a_file_named_jks_may_hold_pkcs12_and_the_other_way_round() {
    identity(&store("keytool.p12"), StoreKind::Jks, PASSWORD).unwrap();
    identity(&store("keytool.jks"), StoreKind::Pkcs12, PASSWORD).unwrap();
}

#[test]
fn trust_stores_hold_what_was_imported() {
    let all = anchors(&store("trust.jks"), StoreKind::Jks, PASSWORD).unwrap();
    assert_eq!(all.len(), 2);
    let mut other = anchors(&store("trust.p12"), StoreKind::Pkcs12, PASSWORD).unwrap();
    other.sort_by_key(|certificate| all.iter().position(|one| one == certificate));
    assert_eq!(other, all);
    let pem = anchors(&store("pkcs8.pem"), StoreKind::Pem, "").unwrap();
    assert!(all.contains(&pem[1]), "of a PEM file every certificate is trusted");
}

#[test]
fn what_is_wrong_with_a_store_is_said() {
    let cut = |name: &str| store(name)[..400].to_vec();
    let cases: [(&str, Vec<u8>, &str, StoreError); 19] = [
        ("jks", store("keytool.jks"), "wrong", StoreError::Password),
        ("p12", store("keytool.p12"), "wrong", StoreError::Password),
        ("p12", store("openssl-legacy.p12"), "", StoreError::Password),
        ("pem", store("pkcs8-aes.pem"), "wrong", StoreError::Password),
        ("pem", store("pkcs8-3des.pem"), "wrong", StoreError::Password),
        ("pem", store("pkcs8-aes.pem"), "", StoreError::PasswordNeeded),
        ("pem", store("pkcs8-des.pem"), "wrong", StoreError::Password),
        ("pem", store("old-encryption.pem"), PASSWORD, StoreError::OldEncryption),
        ("jks", cut("keytool.jks"), PASSWORD, StoreError::Cut),
        ("p12", cut("keytool.p12"), PASSWORD, StoreError::Cut),
        ("jks", Vec::new(), PASSWORD, StoreError::Empty),
        ("pem", Vec::new(), PASSWORD, StoreError::Empty),
        ("pem", store("rsa-1024.pem"), "", StoreError::KeyKind),
        ("jks", store("trust.jks"), PASSWORD, StoreError::NoKey),
        ("jks", store("key-password.jks"), PASSWORD, StoreError::KeyPassword("host".into())),
        (
            "jks",
            store("two-keys.jks"),
            PASSWORD,
            StoreError::SeveralKeys(vec!["other".into(), "host".into()]),
        ),
        ("pem", store("mismatch.pem"), "", StoreError::Mismatch("CN=plain".into())),
        ("jks", vec![0xce; 100], PASSWORD, StoreError::Jceks),
        (
            "pem",
            b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n".to_vec(),
            "",
            StoreError::NoCertificate,
        ),
    ];
    for (name, bytes, password, expected) in cases {
        let kind = kind(&format!("store.{name}"));
        assert_eq!(identity(&bytes, kind, password).unwrap_err(), expected);
    }
    for (name, expected) in
        [("keytool.jks", StoreError::NoAnchor), ("unmarked.p12", StoreError::NoAnchor)]
    {
        assert_eq!(anchors(&store(name), kind(name), PASSWORD).unwrap_err(), expected, "{name}");
    }
}

#[test]
fn the_setting_wins_over_the_name_of_the_file() {
    assert_eq!(StoreKind::of("pkcs12", "store.jks"), Ok(StoreKind::Pkcs12));
    assert_eq!(StoreKind::of("", "/a.b/store.pem"), Ok(StoreKind::Pem));
    assert_eq!(StoreKind::of("", "store.bcfks"), Err(StoreError::Bcfks));
    assert_eq!(StoreKind::of("", "store.JKS"), Err(StoreError::UnknownName));
    assert_eq!(StoreKind::of("", "/a.jks/store"), Err(StoreError::UnknownName));
    assert_eq!(StoreKind::of("DKS", "store.jks"), Err(StoreError::UnknownKind("DKS".into())));
}

#[test]
fn a_store_that_is_cut_or_changed_anywhere_is_refused() {
    for name in ["keytool.jks", "keytool.p12"] {
        let whole = store(name);
        for end in 0..whole.len() {
            assert!(identity(&whole[..end], kind(name), PASSWORD).is_err(), "{name} cut at {end}");
        }
    }
    let whole = store("keytool.jks");
    for at in 0..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        assert!(identity(&changed, StoreKind::Jks, PASSWORD).is_err(), "changed at {at}");
    }
}

/// A trust store as Java writes it, of either version.
fn jks(version: u32, certificates: &[Vec<u8>], password: &str) -> Vec<u8> {
    let mut bytes = vec![0xfe, 0xed, 0xfe, 0xed];
    bytes.extend([version, certificates.len() as u32].map(u32::to_be_bytes).concat());
    for (at, certificate) in certificates.iter().enumerate() {
        let alias = format!("ca-{at}");
        bytes.extend([0, 0, 0, 2, 0, alias.len() as u8]);
        bytes.extend(alias.as_bytes());
        bytes.extend([0; 8]);
        if version == 2 {
            bytes.extend(b"\0\x05X.509");
        }
        bytes.extend((certificate.len() as u32).to_be_bytes());
        bytes.extend(certificate);
    }
    let password: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let seal = Sha1::new()
        .chain_update(password)
        .chain_update(b"Mighty Aphrodite")
        .chain_update(&bytes)
        .finalize();
    bytes.extend(seal);
    bytes
}

proptest! {
    #[test]
    fn what_was_written_as_jks_is_read(
        version in 1_u32..=2,
        certificates in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..50), 1..5),
        password in "\\PC{0,12}",
    ) {
        let read = anchors(&jks(version, &certificates, &password), StoreKind::Jks, &password).unwrap();
        let read: Vec<Vec<u8>> = read.iter().map(|certificate| certificate.to_vec()).collect();
        prop_assert_eq!(read, certificates);
    }

    #[test]
    fn no_bytes_make_a_reader_fail_otherwise_than_by_an_error(
        start in prop::sample::select(vec![&[][..], &[0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2], &[0x30, 0x82], b"-----BEGIN "]),
        rest in prop::collection::vec(any::<u8>(), 0..300),
    ) {
        let bytes = [start, &rest].concat();
        for kind in [StoreKind::Jks, StoreKind::Pem] {
            prop_assert!(identity(&bytes, kind, PASSWORD).is_err());
            prop_assert!(anchors(&bytes, kind, PASSWORD).is_err());
        }
    }
}
