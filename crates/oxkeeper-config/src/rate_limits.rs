//! The setting `oxkeeper.rateLimits`, whose syntax `oxkeeper sessions --limit` shares.

use std::net::IpAddr;
use std::num::NonZeroU64;

use oxkeeper_api::rate::{Rate, Target};
use oxkeeper_host::units::parse_size;

use crate::settings::{Setting, Settings};
use crate::{Warning, WarningKind};

/// The name of the setting.
pub const KEY: &str = "oxkeeper.rateLimits";

/// Reads the limits, and reports a wrong value. A start then ignores the setting, and a reload fails.
pub(super) fn read(settings: &Settings) -> Vec<(Target, Rate)> {
    let Some(Setting { text, place }) = settings.process(KEY) else { return Vec::new() };
    parse(text).unwrap_or_else(|error| {
        let warning = Warning::error(format!("{place}: {error}"));
        settings.warn(Warning { kind: WarningKind::InvalidRateLimits, ..warning });
        Vec::new()
    })
}

fn parse(text: &str) -> Result<Vec<(Target, Rate)>, String> {
    let limit = |entry: &str| {
        let (target, rate) =
            (entry.rsplit_once('=')).ok_or("expected a client and a rate, as in `10.0.0.7=100`")?;
        Ok((parse_target(target.trim_end())?, parse_rate(rate.trim_start())?))
    };
    let entries = text.split(';').map(str::trim).filter(|entry| !entry.is_empty());
    let limits: Result<_, String> = entries.map(limit).collect();
    limits.map_err(|error| format!("{KEY} is invalid: {error}"))
}

/// Parses an IP address, or an identity such as `digest:app`.
pub fn parse_target(text: &str) -> Result<Target, String> {
    if let Ok(address) = text.strip_prefix("ip:").unwrap_or(text).parse::<IpAddr>() {
        return Ok(Target::Address(address.to_canonical()));
    }
    match text.split_once(':') {
        Some(("digest", user)) if user.contains(':') => {
            Err("name only the user of a digest, as in digest:app".to_owned())
        }
        Some(("digest" | "sasl" | "x509", name)) if !name.is_empty() => {
            Ok(Target::Identity(text.to_owned()))
        }
        _ => Err(format!(
            "{text:?} is neither an IP address nor an identity such as digest:app, sasl:app or \
             x509:CN=app"
        )),
    }
}

/// Parses requests per second (`100`), bytes per second (`1MiB`), both (`100,1MiB`), or `off`.
pub fn parse_rate(text: &str) -> Result<Rate, String> {
    let mut rate = Rate::default();
    for part in text.split(',').filter(|_| text != "off") {
        let part = part.strip_suffix("/s").unwrap_or(part);
        // A size needs its B, because `1k` could also mean a thousand requests.
        let (field, value) = match part.ends_with('B') {
            true => (&mut rate.bytes, parse_size(part).ok()),
            false => (&mut rate.requests, part.parse().ok()),
        };
        if value.and_then(NonZeroU64::new).is_none_or(|value| field.replace(value).is_some()) {
            return Err(format!(
                "{text:?} is not a rate above zero. Write requests per second (100), bytes per \
                 second (1MiB), both (100,1MiB), or off"
            ));
        }
    }
    Ok(rate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_parsed_strictly() {
        let limits = parse("::ffff:10.0.0.7=5; x509:CN=a b,O=c = 2/s,1KiB;").unwrap();
        let shown: Vec<_> = limits.iter().map(|(it, rate)| format!("{it} {rate}")).collect();
        assert_eq!(
            shown,
            ["10.0.0.7 5 requests/s", "x509:CN=a b,O=c 2 requests/s and 1024 bytes/s"]
        );
        for text in ["::1", "::1=0", "::1=1k", "::1=1,000", "a=1", "digest:a:b=1", "sasl:a=1B,1MB"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
