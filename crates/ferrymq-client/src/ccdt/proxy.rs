//! The proxy for a table's URL. `clients/ccdt-vectors.json` specifies the choice for all clients.

use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

use crate::address::is_loopback;

/// The first that names an HTTP or HTTPS proxy applies, whatever the URL's scheme.
const VARIABLES: [&str; 6] = [
    "ALL_PROXY",
    "all_proxy",
    "HTTPS_PROXY",
    "https_proxy",
    "HTTP_PROXY",
    "http_proxy",
];

/// The proxy for `uri` and its redirects. It carries the exceptions of `NO_PROXY`, which apply to each request.
pub(super) fn for_url(uri: &Uri, variable: impl Fn(&str) -> Option<String>) -> Option<Proxy> {
    if is_loopback(uri.host()?.trim_matches(['[', ']'])) {
        return None;
    }
    let named = VARIABLES
        .iter()
        .filter_map(|name| Proxy::new(&variable(name)?).ok())
        .find(|proxy| matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https))?;
    let mut proxy = Proxy::builder(named.protocol())
        .host(named.host())
        .port(named.port())
        .force_tunnel(true);
    if let Some(user) = named.username() {
        proxy = proxy
            .username(user)
            .password(named.password().unwrap_or_default());
    }
    let exceptions = variable("NO_PROXY").or_else(|| variable("no_proxy"));
    let exceptions = exceptions.as_deref().unwrap_or_default().split(',');
    for host in exceptions.map(str::trim).filter(|host| !host.is_empty()) {
        // A domain includes its subdomains.
        for pattern in [host, &format!(".{host}")] {
            proxy = proxy.no_proxy(pattern);
        }
        // `10.1.` means `10.1.*`.
        if host.ends_with('.') {
            proxy = proxy.no_proxy(&format!("{host}*"));
        }
    }
    for loopback in ["localhost", "127.0.0.1", "[::1]"] {
        proxy = proxy.no_proxy(loopback);
    }
    proxy.build().ok()
}
