//! Rules for certificates that the path validators leave to their caller.

use x509_parser::extensions::{GeneralName, GeneralSubtree, ParsedExtension};
use x509_parser::oid_registry::{
    OID_X509_EXT_CERT_TYPE, OID_X509_EXT_EXTENDED_KEY_USAGE, OID_X509_EXT_KEY_USAGE,
    OID_X509_EXT_NAME_CONSTRAINTS,
};
use x509_parser::prelude::FromDer;
use x509_parser::public_key::RSAPublicKey;
use x509_parser::signature_algorithm::RsaSsaPssParams;

use super::{Certificate, name};
use crate::rsa_pss;

/// RSA keys with fewer bits can be broken.
const MIN_RSA_BITS: usize = 2048;
/// The extended key usages "server gated cryptography", which Java accepts instead of `serverAuth`.
const SERVER_GATED: [&str; 2] = ["1.3.6.1.4.1.311.10.3.3", "2.16.840.1.113730.4.1"];

impl Certificate<'_> {
    /// Returns whether the holder may sign handshakes as a server, or as a client. A missing
    /// extension allows everything. Source: OpenJDK's `EndEntityChecker`.
    pub(crate) fn is_good_for(&self, server: bool) -> bool {
        let may_sign = match self.extension(&OID_X509_EXT_KEY_USAGE) {
            None => true,
            Some(ParsedExtension::KeyUsage(usage)) => usage.digital_signature(),
            Some(_) => false,
        };
        let role = match self.extension(&OID_X509_EXT_EXTENDED_KEY_USAGE) {
            None => true,
            Some(ParsedExtension::ExtendedKeyUsage(usage)) => {
                let gated =
                    usage.other.iter().any(|id| SERVER_GATED.contains(&&*id.to_id_string()));
                usage.any || if server { usage.server_auth || gated } else { usage.client_auth }
            }
            Some(_) => false,
        };
        let netscape_role = match self.extension(&OID_X509_EXT_CERT_TYPE) {
            None => true,
            Some(ParsedExtension::NSCertType(kind)) if server => kind.ssl_server(),
            Some(ParsedExtension::NSCertType(kind)) => kind.ssl_client(),
            Some(_) => false,
        };
        may_sign && role && netscape_role
    }

    /// Returns whether it restricts the names or policies of the certificates below it.
    pub(crate) fn has_constraints(&self) -> bool {
        const NAME_CONSTRAINTS: &str = "2.5.29.30";
        const POLICY_CONSTRAINTS: &str = "2.5.29.36";
        let mut ids = self.0.extensions().iter().map(|extension| extension.oid.to_id_string());
        ids.any(|id| id == NAME_CONSTRAINTS || id == POLICY_CONSTRAINTS)
    }

    /// Returns whether the path length constraint allows these authorities below this one. AWS-LC
    /// counts one too few if the peer's certificate has the subject of its issuer.
    pub(crate) fn allows_intermediates(&self, below: &[&Certificate<'_>]) -> bool {
        let counted = below.iter().filter(|one| !one.has_issuer_name_of(one));
        let constraints = self.0.basic_constraints().ok().flatten();
        let limit = constraints.and_then(|constraints| constraints.value.path_len_constraint);
        limit.is_none_or(|limit| counted.count() <= limit as usize)
    }

    /// Returns whether a critical policy has a qualifier, such as a link to a practice statement.
    /// Java refuses such a certificate.
    pub(crate) fn has_critical_policy_qualifier(&self) -> bool {
        let mut critical = self.0.extensions().iter().filter(|extension| extension.critical);
        critical.any(|extension| match extension.parsed_extension() {
            ParsedExtension::CertificatePolicies(policies) => {
                policies.iter().any(|policy| policy.policy_qualifiers.is_some())
            }
            _ => false,
        })
    }

    /// Returns whether the DNS name constraints of this authority allow a common name without dots.
    ///
    /// The common name of `leaf` counts as its host name if it has no DNS name. AWS-LC applies the
    /// constraints only to a common name with dots, and Java applies them to both kinds.
    pub(crate) fn allows_short_name_of(&self, leaf: &Certificate<'_>) -> bool {
        let Some(ParsedExtension::NameConstraints(constraints)) =
            self.extension(&OID_X509_EXT_NAME_CONSTRAINTS)
        else {
            return true;
        };
        let is_label = |name: &String| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let is_dns = |name: &GeneralName<'_>| matches!(name, GeneralName::DNSName(_));
        let label = name::common_name(leaf.raw_subject()).filter(is_label);
        let Some(label) = label.filter(|_| !leaf.alternative_names().iter().any(is_dns)) else {
            return true;
        };
        let matches = |subtrees: &Option<Vec<GeneralSubtree<'_>>>| -> Vec<bool> {
            let matches = |subtree: &GeneralSubtree<'_>| match subtree.base {
                GeneralName::DNSName(base) => {
                    Some(base.is_empty() || base.eq_ignore_ascii_case(&label))
                }
                _ => None,
            };
            subtrees.iter().flatten().filter_map(matches).collect()
        };
        let permitted = matches(&constraints.permitted_subtrees);
        (permitted.is_empty() || permitted.contains(&true))
            && !matches(&constraints.excluded_subtrees).contains(&true)
    }

    /// Returns whether it is signed with SHA-2 or Ed25519. Signatures with SHA-1 can be forged.
    pub(crate) fn has_strong_signature(&self) -> bool {
        let algorithm = &self.0.signature_algorithm;
        let id = algorithm.algorithm.to_id_string();
        if id == rsa_pss::OBJECT_ID {
            let parameters = algorithm.parameters.as_ref().map(RsaSsaPssParams::try_from);
            return parameters.and_then(Result::ok).is_some_and(|parameters| {
                parameters.hash_algorithm_oid().to_id_string().starts_with("2.16.840.1.101.3.4.2.")
            });
        }
        let rsa = id.strip_prefix("1.2.840.113549.1.1.");
        let is_ecdsa_with_sha2 = id.starts_with("1.2.840.10045.4.3.");
        matches!(rsa, Some("11" | "12" | "13" | "14")) || is_ecdsa_with_sha2 || id == "1.3.101.112"
    }

    /// Returns whether it is signed with SHA-224 and either ECDSA or RSA with PKCS#1 padding.
    pub(crate) fn has_sha224_signature(&self) -> bool {
        let id = self.0.signature_algorithm.algorithm.to_id_string();
        matches!(id.as_str(), "1.2.840.10045.4.3.1" | "1.2.840.113549.1.1.14")
    }

    /// Returns whether its key is RSA with at least 2048 bits, P-256, P-384, P-521 or Ed25519.
    pub(crate) fn has_strong_key(&self) -> bool {
        let key = &self.0.subject_pki;
        match key.algorithm.algorithm.to_id_string().as_str() {
            "1.2.840.113549.1.1.1" | rsa_pss::OBJECT_ID => {
                RSAPublicKey::from_der(&key.subject_public_key.data).is_ok_and(|(_, key)| {
                    let mut digits = key.modulus.iter().skip_while(|byte| **byte == 0);
                    let first_bits = digits.next().map_or(0, |first| first.ilog2() as usize + 1);
                    first_bits + 8 * digits.count() >= MIN_RSA_BITS
                })
            }
            "1.2.840.10045.2.1" => {
                let curve = key.algorithm.parameters.as_ref().and_then(|id| id.as_oid().ok());
                let curve = curve.map(|id| id.to_id_string()).unwrap_or_default();
                matches!(curve.as_str(), "1.2.840.10045.3.1.7" | "1.3.132.0.34" | "1.3.132.0.35")
            }
            "1.3.101.112" => true,
            _ => false,
        }
    }
}
