//! The format of the tables in `/proc/net`.

use std::net::{IpAddr, SocketAddr};

/// Parses an address such as `0100007F:2384`, whose 32-bit words are in the host's byte order.
#[must_use]
pub fn parse_proc_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..host.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(host.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }
    let host = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(SocketAddr::new(host.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_both_families_are_parsed() {
        let cases = [
            ("0100007F:2384", "127.0.0.1:9092"),
            ("00000000000000000000000001000000:0050", "[::1]:80"),
            ("0000000000000000FFFF00000100007F:0050", "127.0.0.1:80"),
        ];
        for (text, address) in cases {
            assert_eq!(parse_proc_address(text), Some(address.parse().unwrap()));
        }
        assert_eq!(parse_proc_address("local_address"), None);
    }
}
