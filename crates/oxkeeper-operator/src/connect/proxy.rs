//! Chooses the proxy for an API server by the rules of kubectl.

use std::net::IpAddr;

use hyper::Uri;
use ipnet::IpNet;

/// Returns the proxy for `server`. The kubeconfig's `proxy_url` overrides all variables.
///
/// # Errors
///
/// Fails if the chosen proxy is invalid. The message omits its URL, which may have a password.
pub fn choose(
    server: &Uri,
    proxy_url: Option<String>,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, String> {
    if let Some(url) = proxy_url.filter(|url| !url.is_empty()) {
        return parse(&url, "proxy-url in the kubeconfig").map(Some);
    }
    let variable = |name: &str| {
        [name, &name.to_lowercase()].into_iter().filter_map(&environment).find(|it| !it.is_empty())
    };
    let is_plain = server.scheme_str() == Some("http");
    let (name, default_port) = if is_plain { ("HTTP_PROXY", 80) } else { ("HTTPS_PROXY", 443) };
    let host = server.host().unwrap_or_default().to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);
    let exemptions = variable("NO_PROXY").unwrap_or_default().to_lowercase();
    let is_direct = host == "localhost"
        || address(&host).is_some_and(|it| it.is_loopback())
        || exemptions.split(',').any(|entry| exempts(entry.trim(), &host, port));
    variable(name).filter(|_| !is_direct).map(|url| parse(&url, name)).transpose()
}

fn parse(url: &str, origin: &str) -> Result<Uri, String> {
    let invalid = || format!("{origin} is not the URL of an http, https or socks5 proxy");
    let url = if url.contains("://") { url.to_owned() } else { format!("http://{url}") };
    let url: Uri = url.parse().map_err(|_| invalid())?;
    match (url.scheme_str(), url.authority()) {
        (Some("socks5" | "socks5h"), Some(host)) if host.port().is_none() => {
            format!("socks5://{host}:1080").parse().map_err(|_| invalid())
        }
        (Some("http" | "https" | "socks5" | "socks5h"), _) => Ok(url),
        _ => Err(invalid()),
    }
}

fn address(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok().map(|it: IpAddr| it.to_canonical())
}

/// Whether one entry of `NO_PROXY` covers a server. A malformed entry covers nothing.
fn exempts(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    if let Ok(network) = entry.parse::<IpNet>() {
        return address(host).is_some_and(|it| network.contains(&it));
    }
    let name = match entry.rsplit_once(':').filter(|_| address(entry).is_none()) {
        Some((name, only)) if only.parse() == Ok(port) => name,
        Some(_) => return false,
        None => entry,
    };
    match name.strip_prefix("*.").or(name.strip_prefix('.')) {
        _ if address(host).is_some() => address(host) == address(name),
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(server: &str, url: &str, variables: &[(&str, &str)]) -> Result<String, String> {
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.into());
        let proxy = choose(&server.parse().unwrap(), Some(url.into()), variable)?;
        Ok(proxy.map(|it| it.to_string()).unwrap_or_default())
    }

    #[test]
    fn loopback_and_exempted_servers_are_reached_directly() {
        for (host, exemptions, is_direct) in [
            ("localhost:6443", "", true),
            ("127.0.0.2", "", true),
            ("[::1]:6443", "", true),
            ("api.corp.example", "", false),
            ("api.corp.example", "other,*", true),
            ("api.corp.example", "<local>,, Corp.Example ,", true),
            ("api.corp.example", "*.corp.example:443", true),
            ("api.corp.example", "orp.example,.api.corp.example,corp.example:80", false),
            ("192.0.2.7:6443", "192.0.2.0/24", true),
            ("192.0.2.7:6443", "192.0.2.7:6443", true),
            ("192.0.2.7:6443", "192.0.2.8/29,2.7,192.0.2.7:443", false),
            ("[2001:db8::7]", "2001:db8::7", true),
            ("[2001:db8::7]", "[2001:db8::7]:443", true),
            ("[2001:db8::7]", "2001:db8::/32", true),
        ] {
            let variables = [("https_proxy", "proxy:3128"), ("no_proxy", exemptions)];
            let proxy = chosen(&format!("https://{host}"), "", &variables).unwrap();
            let expected = if is_direct { "" } else { "http://proxy:3128/" };
            assert_eq!(proxy, expected, "{host} with {exemptions}");
        }
    }

    #[test]
    fn the_kubeconfig_comes_first_and_then_the_variable_of_the_scheme() {
        let all = [("HTTPS_PROXY", "a"), ("https_proxy", "b"), ("http_proxy", "c")];
        assert_eq!(chosen("https://api", "", &all).unwrap(), "http://a/");
        assert_eq!(chosen("http://api", "", &all).unwrap(), "http://c/");
        let own = chosen("https://localhost", "socks5://d", &[all[0], ("NO_PROXY", "*")]);
        assert_eq!(own.unwrap(), "socks5://d:1080/");
    }

    #[test]
    fn an_invalid_proxy_fails_only_if_it_is_needed_and_shows_no_password() {
        let variables = [("HTTPS_PROXY", "ftp://ann:hunter2@proxy")];
        assert!(chosen("https://localhost", "", &variables).is_ok());
        let error = chosen("https://api", "", &variables).unwrap_err();
        assert!(error.contains("HTTPS_PROXY") && !error.contains("hunter2"), "{error}");
    }
}
