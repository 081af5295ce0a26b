//! Detects the DNS domain of the Kubernetes cluster in which the operator runs.

use std::sync::LazyLock;

use oxkeeper_common::bounded;

/// Returns the domain, or an empty string outside a pod.
pub fn detect() -> String {
    static SETTINGS: LazyLock<String> =
        LazyLock::new(|| bounded::read_to_string("/etc/resolv.conf").unwrap_or_default());
    parse(&SETTINGS).unwrap_or_default().to_owned()
}

/// The kubelet lists `NAMESPACE.svc.DOMAIN`, `svc.DOMAIN` and `DOMAIN`, and then the node's own.
fn parse(settings: &str) -> Option<&str> {
    let searched = settings.lines().rev().find_map(|line| line.strip_prefix("search"))?;
    let mut domains = searched.split_whitespace().filter_map(|word| word.strip_prefix("svc."));
    domains.find(|it| !it.starts_with("svc.")).map(|it| it.trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_namespace_and_the_domains_of_the_node_do_not_mislead() {
        for settings in [
            "search a.svc.corp.example svc.corp.example corp.example svc.lan",
            "# svc.old\nsearch svc.svc.corp.example. svc.corp.example. corp.example.",
        ] {
            assert_eq!(super::parse(settings), Some("corp.example"));
        }
        assert_eq!(super::parse("nameserver 127.0.0.1"), None);
    }
}
