//! Addresses written in numbers; an IPv6 one may carry a zone, the interface on which it holds
//! (RFC 4007 11): `fe80::1%eth0`, `fe80::1%2`.

use std::ffi::CString;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};

/// `host` as an address, if it is one. The error names a zone that is no interface of this machine.
pub(super) fn parse(host: &str, port: u16) -> Option<io::Result<SocketAddr>> {
    let Some((ip, zone)) = with_zone(host) else {
        return host.parse().ok().map(|ip: IpAddr| Ok(SocketAddr::new(ip, port)));
    };
    Some(scope_id(zone).map(|scope| SocketAddrV6::new(ip, port, 0, scope).into()))
}

/// Is it the address that stands for all of a machine's?
pub(super) fn is_unspecified(host: &str) -> bool {
    match with_zone(host) {
        Some((ip, _)) => ip.is_unspecified(),
        None => host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()),
    }
}

fn with_zone(host: &str) -> Option<(Ipv6Addr, &str)> {
    let (ip, zone) = host.split_once('%')?;
    Some((ip.parse().ok()?, zone))
}

/// The index of an interface that is named, or given by its index.
#[allow(unsafe_code)]
fn scope_id(zone: &str) -> io::Result<u32> {
    let found = match zone.parse::<u32>() {
        Ok(0) => Some(0),
        Ok(index) => {
            let mut name = [0; libc::IF_NAMESIZE];
            // SAFETY: The function writes at most `IF_NAMESIZE` bytes to the buffer.
            let name = unsafe { libc::if_indextoname(index, name.as_mut_ptr()) };
            (!name.is_null()).then_some(index)
        }
        Err(_) => CString::new(zone).ok().and_then(|name| {
            // SAFETY: The name ends with a zero byte, and outlives the call.
            let index = unsafe { libc::if_nametoindex(name.as_ptr()) };
            (index != 0).then_some(index)
        }),
    };
    found.ok_or_else(|| {
        let text = format!("this machine has no network interface \"{zone}\"");
        io::Error::new(io::ErrorKind::NotFound, text)
    })
}
