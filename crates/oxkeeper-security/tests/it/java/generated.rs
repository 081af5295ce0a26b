//! Generates a certificate chain and a trust store from a seed. The certificates are encoded here,
//! because `rcgen` writes only well-formed ones of version 3.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{KeyPair, PublicKeyData, SigningKey};
use rustls::pki_types::CertificateDer;

/// The size of the pool of keys. Each level of a chain has its own, and the last is a stranger's.
pub const KEYS: usize = 9;
const STRANGER: usize = KEYS - 1;
/// Java's TLS refuses a longer chain before it asks the trust manager.
const MAX_CHAIN_LENGTH: usize = 10;

const SEQUENCE: u8 = 0x30;
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;
const SERVER_AUTH: u8 = 1;
const CLIENT_AUTH: u8 = 2;

/// SplitMix64, so that a seed means the same case in every version of every library.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

/// A common name. The second spelling has capitals and another type of string, and is equal.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Name(usize, bool);

impl Name {
    pub fn is(self, other: Name) -> bool {
        self.0 == other.0
    }

    fn encode(self) -> Vec<u8> {
        let (tag, text) = if self.1 { (0x13, "NAME  ") } else { (0x0c, "name ") };
        let value = wrap(tag, format!("{text}{}", self.0).as_bytes());
        wrap(SEQUENCE, &wrap(0x31, &sequence(&[wrap(6, &[0x55, 4, 3]), value])))
    }
}

/// The contents of a certificate. Versions 1 and 2 leave out the extensions.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Draft {
    pub serial: u8,
    pub version: u8,
    pub subject: Name,
    pub issuer: Name,
    pub key: usize,
    signer: usize,
    /// The first and the last year, after 2000.
    years: (u8, u8),
    ca: Option<bool>,
    path_length: Option<u8>,
    key_usage: Option<u8>,
    purpose: Option<u8>,
    key_id: Option<usize>,
    issuer_key_id: Option<usize>,
    /// The issuer and the serial number of the issuer's certificate.
    issuer_serial: Option<(Name, u8)>,
    /// A critical policy, which `webpki` leaves to AWS-LC.
    has_policy: bool,
}

impl Draft {
    pub fn is_valid(&self) -> bool {
        self.years.0 < 25 && self.years.1 > 45
    }

    pub fn is_ca(&self) -> bool {
        let may_sign = self.key_usage.is_none_or(|usage| usage & KEY_CERT_SIGN != 0);
        self.version == 3 && self.ca == Some(true) && may_sign
    }

    pub fn may_be_anchor(&self) -> bool {
        self.version < 3 || self.is_ca()
    }

    pub fn has_signed(&self, other: &Draft) -> bool {
        self.key == other.signer && self.subject.is(other.issuer)
    }

    /// Returns whether both have the same subject and the same key.
    pub fn is_holder_of(&self, other: &Draft) -> bool {
        self.key == other.key && self.subject.is(other.subject)
    }

    pub fn sign(&self, keys: &[KeyPair]) -> CertificateDer<'static> {
        let ecdsa_with_sha256 = sequence(&[wrap(6, &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2])]);
        let time = |year: u8| wrap(0x17, format!("{year}0101000000Z").as_bytes());
        let mut fields = vec![
            wrap(2, &[self.serial]),
            ecdsa_with_sha256.clone(),
            self.issuer.encode(),
            sequence(&[time(self.years.0), time(self.years.1)]),
            self.subject.encode(),
            keys[self.key].subject_public_key_info(),
        ];
        if self.version > 1 {
            fields.insert(0, wrap(0xa0, &wrap(2, &[self.version - 1])));
        }
        let extensions = self.extensions();
        if self.version == 3 && !extensions.is_empty() {
            fields.push(wrap(0xa3, &sequence(&extensions)));
        }
        let body = sequence(&fields);
        let signature = [vec![0], keys[self.signer].sign(&body).unwrap()].concat();
        sequence(&[body, ecdsa_with_sha256, wrap(3, &signature)]).into()
    }

    fn extensions(&self) -> Vec<Vec<u8>> {
        let yes = wrap(1, &[0xff]);
        let id = |tag, id: usize| wrap(tag, &[id as u8; 20]);
        let constraints = self.ca.map(|ca| {
            let length = self.path_length.map(|length| wrap(2, &[length])).unwrap_or_default();
            if ca { sequence(&[yes.clone(), length]) } else { sequence(&[]) }
        });
        let serial = self.issuer_serial.map(|(name, serial)| {
            [wrap(0xa1, &wrap(0xa4, &name.encode())), wrap(0x82, &[serial])].concat()
        });
        let authority: Vec<_> =
            self.issuer_key_id.map(|key| id(0x80, key)).into_iter().chain(serial).collect();
        let purpose = |last| sequence(&[wrap(6, &[0x2b, 6, 1, 5, 5, 7, 3, last])]);
        let policy = sequence(&[sequence(&[wrap(6, &[0x2a, 3, 4])])]);
        let all = [
            (19, true, constraints),
            (15, true, self.key_usage.map(|bits| wrap(3, &[bits.trailing_zeros() as u8, bits]))),
            (37, false, self.purpose.map(purpose)),
            (14, false, self.key_id.map(|key| id(4, key))),
            (35, false, (!authority.is_empty()).then(|| sequence(&authority))),
            (32, true, self.has_policy.then_some(policy)),
        ];
        let encode = |(number, critical, value): (u8, bool, Option<Vec<u8>>)| {
            let critical = if critical { yes.clone() } else { Vec::new() };
            Some(sequence(&[wrap(6, &[0x55, 29, number]), critical, wrap(4, &value?)]))
        };
        all.into_iter().filter_map(encode).collect()
    }
}

/// What a peer presents, and what the other side trusts.
pub struct Case {
    pub chain: Vec<Draft>,
    pub trusted: Vec<Draft>,
}

impl Case {
    pub fn generate(seed: u64) -> Case {
        let mut random = Random(seed);
        loop {
            let case = Generator { random: &mut random, serial: 0 }.case();
            if !case.is_ambiguous() {
                return case;
            }
        }
    }

    /// Returns whether a CA's subject and key are also trusted in a certificate that may not issue.
    /// Java's decision then depends on which of the two it happens to try first.
    fn is_ambiguous(&self) -> bool {
        let all = self.trusted.iter().chain(&self.chain);
        all.filter(|one| one.may_be_anchor()).any(|issuer| {
            self.trusted.iter().any(|one| !one.may_be_anchor() && one.is_holder_of(issuer))
        })
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.chain.iter().try_for_each(|one| writeln!(f, "  sent    {one:?}"))?;
        self.trusted.iter().try_for_each(|one| writeln!(f, "  trusted {one:?}"))
    }
}

struct Generator<'a> {
    random: &'a mut Random,
    serial: u8,
}

impl Generator<'_> {
    fn case(&mut self) -> Case {
        let depth = self.random.pick(&[0, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3, 3, 4, 6, 7]);
        let repeats = self.random.pick(&[0, 0, 40, 100]);
        // The root comes first, and the peer's certificate last.
        let mut line: Vec<Draft> = Vec::new();
        for level in 0..=depth {
            let repeated = level > 0 && self.random.percent(repeats);
            let subject = match (repeated, self.random.percent(80)) {
                (true, true) => line[level - 1].subject,
                (true, false) => self.random.pick(&line).subject,
                (false, _) => Name(level, false),
            };
            let key = if self.random.percent(3) { self.random.below(level + 1) } else { level };
            // Long chains have fewer faults in each certificate, or none of them would be valid.
            let faults = if depth > 4 { 1 } else { 5 };
            line.push(self.draft(subject, key, line.last().copied(), level < depth, faults));
        }

        let mut chain: Vec<_> = line.iter().rev().copied().collect();
        if depth > 0 && self.random.percent(55) {
            chain.pop();
        }
        if chain.len() > 1 && self.random.percent(6) {
            chain.remove(1 + self.random.below(chain.len() - 1));
        }
        for _ in 0..self.random.pick(&[0, 0, 0, 0, 1, 1, 2, 3]) {
            let stray = self.stray(&line);
            chain.insert(1 + self.random.below(chain.len()), stray);
        }
        if self.random.percent(25) {
            for at in 2..chain.len() {
                chain.swap(at, 1 + self.random.below(at));
            }
        }
        chain.truncate(MAX_CHAIN_LENGTH);

        let mut trusted = vec![match self.random.below(10) {
            0 => self.random.pick(&line),
            1 => self.reissue(&line, 0),
            2 => self.stray(&line),
            _ => line[0],
        }];
        for _ in 0..self.random.pick(&[0, 0, 0, 1, 1, 2]) {
            let stray = self.stray(&line);
            trusted.insert(self.random.below(trusted.len() + 1), stray);
        }
        Case { chain, trusted }
    }

    /// Returns a certificate that does not belong where it is put.
    fn stray(&mut self, line: &[Draft]) -> Draft {
        let level = self.random.below(line.len());
        let (subject, other) = (line[level].subject, self.random.pick(line));
        match self.random.below(7) {
            0 => line[level],
            1 | 2 => self.reissue(line, level),
            3 => self.draft(subject, line[level].key, Some(other), true, 10),
            4 => self.draft(subject, STRANGER, Some(other), true, 10),
            5 => self.draft(subject, STRANGER, None, true, 10),
            _ => self.draft(Name(STRANGER, false), STRANGER, None, true, 10),
        }
    }

    /// Returns another certificate with the subject, the key and the issuer of that at `level`.
    fn reissue(&mut self, line: &[Draft], level: usize) -> Draft {
        let issuer = level.checked_sub(1).map(|above| line[above]);
        self.draft(line[level].subject, line[level].key, issuer, true, 15)
    }

    /// Returns a certificate, which is self-signed without an issuer. `faults` is the chance of
    /// each unusual property in percent.
    fn draft(
        &mut self,
        subject: Name,
        key: usize,
        issuer: Option<Draft>,
        issues: bool,
        faults: usize,
    ) -> Draft {
        self.serial += 1;
        let random = &mut *self.random;
        let is_old = random.percent(if issues && issuer.is_some() { 3 * faults } else { 35 });
        let mut issuer_name = issuer.map_or(subject, |issuer| issuer.subject);
        issuer_name.1 ^= random.percent(faults);
        let signer = issuer.map_or(key, |issuer| issuer.key);
        let key_id = |random: &mut Random, key| {
            random.percent(55).then(|| if random.percent(2 * faults) { KEYS } else { key })
        };
        let usual_usage = if issues { KEY_CERT_SIGN } else { DIGITAL_SIGNATURE };
        let any_usage = [KEY_CERT_SIGN, DIGITAL_SIGNATURE, KEY_CERT_SIGN | DIGITAL_SIGNATURE];
        Draft {
            serial: self.serial,
            version: if is_old { random.pick(&[1, 1, 1, 2]) } else { 3 },
            subject,
            issuer: issuer_name,
            key,
            signer: if random.percent(faults.div_ceil(2)) { STRANGER } else { signer },
            years: if random.percent(faults) {
                random.pick(&[(20, 21), (20, 21), (47, 48)])
            } else {
                random.pick(&[(20, 48), (20, 48), (20, 48), (20, 49), (19, 48)])
            },
            ca: if issues && !random.percent(2 * faults) {
                Some(true)
            } else {
                random.pick(&[None, Some(false), Some(true)])
            },
            path_length: random.percent(4 * faults).then(|| random.pick(&[0, 0, 1, 2])),
            key_usage: random.percent(40).then(|| {
                if random.percent(3 * faults) { random.pick(&any_usage) } else { usual_usage }
            }),
            purpose: random.percent(15).then(|| random.pick(&[SERVER_AUTH, CLIENT_AUTH])),
            key_id: key_id(random, key),
            issuer_key_id: key_id(random, signer),
            issuer_serial: (issuer.filter(|_| random.percent(20)))
                .map(|issuer| (issuer.issuer, issuer.serial)),
            has_policy: random.percent(12),
        }
    }
}

pub fn pem(der: &[u8]) -> String {
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der))
}

fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
    wrap(SEQUENCE, &elements.concat())
}

fn wrap(tag: u8, content: &[u8]) -> Vec<u8> {
    let header = match u16::try_from(content.len()).unwrap().to_be_bytes() {
        [0, length @ ..0x80] => vec![tag, length],
        [0, length] => vec![tag, 0x81, length],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&header, content].concat()
}
