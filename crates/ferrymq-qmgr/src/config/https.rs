//! The settings of the console's listener.

use std::net::IpAddr;

use super::NodeConfig;

/// Checks `listen.https` and `listen.https_hosts`.
pub(super) fn check(config: &NodeConfig) -> Result<(), String> {
    let hosts = &config.listen.https_hosts;
    let is_name = |host: &str| {
        !host.is_empty()
            && host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
    };
    if let Some(host) = hosts
        .iter()
        .find(|host| !is_name(host) && host.parse::<IpAddr>().is_err())
    {
        return Err(format!(
            "listen.https_hosts: {host:?} must be a host name or an IP address, without scheme, port or wildcard"
        ));
    }
    match config.listen.https {
        None if !hosts.is_empty() => {
            Err("listen.https_hosts is set, but listen.https is not".to_owned())
        }
        Some(address) if config.tls.is_none() && !address.ip().is_loopback() => Err(format!(
            "listen.https is {address}, which needs [tls]: plain HTTP is allowed only on loopback"
        )),
        Some(_) | None => Ok(()),
    }
}
