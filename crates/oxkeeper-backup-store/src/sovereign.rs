//! The host names of clouds that are separate from the public ones, such as those in China.

/// The prefixes of AWS regions outside `amazonaws.com`, with their domains.
const AWS_PARTITIONS: [(&str, &str); 6] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("us-isof-", "csp.hci.ic.gov"),
    ("eu-isoe-", "cloud.adc-e.uk"),
];

/// The storage suffixes of Azure's national clouds, with the services that issue their tokens.
const AZURE_CLOUDS: [(&str, &str); 3] = [
    ("core.chinacloudapi.cn", "https://login.chinacloudapi.cn"),
    ("core.chinacloudapi.cn", "https://login.partner.microsoftonline.cn"),
    ("core.usgovcloudapi.net", "https://login.microsoftonline.us"),
];

/// Returns the domain of an AWS region, unless it is `amazonaws.com`.
pub(crate) fn aws_domain(region: &str) -> Option<&'static str> {
    AWS_PARTITIONS.iter().find(|(prefix, _)| region.starts_with(prefix)).map(|(_, domain)| *domain)
}

/// Returns the storage suffix of the national Azure cloud whose tokens `authority` issues.
pub(crate) fn azure_suffix(authority: &str) -> Option<&'static str> {
    let authority = authority.trim_end_matches('/');
    AZURE_CLOUDS.iter().find(|(_, known)| *known == authority).map(|(suffix, _)| *suffix)
}

/// Returns the service that issues tokens for `endpoint`, if that is in a national Azure cloud.
pub(crate) fn azure_authority(endpoint: &str) -> Option<&'static str> {
    let cloud = AZURE_CLOUDS.iter().find(|(suffix, _)| is_in_domain(endpoint, suffix));
    cloud.map(|(_, authority)| *authority)
}

/// Whether the host of the URL `endpoint` is below `domain`.
pub(crate) fn is_in_domain(endpoint: &str, domain: &str) -> bool {
    url::Url::parse(endpoint)
        .is_ok_and(|url| url.host_str().is_some_and(|host| host.ends_with(&format!(".{domain}"))))
}
