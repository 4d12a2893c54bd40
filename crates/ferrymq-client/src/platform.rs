//! The calls that differ between Unix and other platforms.

use std::ffi::OsString;

#[cfg(unix)]
pub(crate) fn host_name() -> Option<OsString> {
    nix::unistd::gethostname().ok()
}

#[cfg(not(unix))]
pub(crate) fn host_name() -> Option<OsString> {
    std::env::var_os("COMPUTERNAME")
}

/// The path of a `file:` URL, from its decoded bytes.
#[cfg(unix)]
pub(crate) fn path_from_bytes(bytes: Vec<u8>) -> OsString {
    std::os::unix::ffi::OsStringExt::from_vec(bytes)
}

/// The path of a `file:` URL, from its decoded bytes. `/C:/mq` is `C:/mq`.
#[cfg(not(unix))]
pub(crate) fn path_from_bytes(bytes: Vec<u8>) -> OsString {
    let has_drive = matches!(bytes[..], [b'/', _, b':', ..]);
    let path = String::from_utf8_lossy(&bytes[usize::from(has_drive)..]);
    path.into_owned().into()
}
