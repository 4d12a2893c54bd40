//! The settings of the console's listener.

use std::net::IpAddr;

use super::NodeConfig;

/// Checks `listen.https`, `listen.https_hosts` and `listen.https_prefix`.
pub(super) fn check(config: &NodeConfig) -> Result<(), String> {
    check_prefix(config)?;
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

fn check_prefix(config: &NodeConfig) -> Result<(), String> {
    let prefix = &config.listen.https_prefix;
    let mut segments = prefix.strip_suffix('/').unwrap_or(prefix).split('/');
    let is_segment = |segment: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        !matches!(segment, "" | "." | "..") && segment.bytes().all(is_allowed)
    };
    if segments.next() != Some("") || !segments.clone().all(is_segment) {
        return Err(format!(
            "listen.https_prefix: {prefix:?} must be a path such as \"/mq\", of letters, digits and -._~"
        ));
    }
    match segments.next() {
        Some(own @ ("console" | "api" | "ibmmq")) => Err(format!(
            "listen.https_prefix must not start with /{own}, which is one of the node's own paths"
        )),
        Some(_) if config.listen.https.is_none() => {
            Err("listen.https_prefix is set, but listen.https is not".to_owned())
        }
        Some(_) | None => Ok(()),
    }
}
