//! Asks the kernel which user owns the other end of a loopback connection.
//!
//! Source: Linux, `sock_diag(7)`. Unlike `/proc/net/tcp`, a query for one socket does not scan all others.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd as _;

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use nix::unistd::Uid;

// As in the C headers, with the widths of their fields.
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
const NLM_F_REQUEST: u16 = 1;
const NLMSG_ERROR: u16 = 2;
const SOCK_DIAG_BY_FAMILY: u16 = 20;

/// Bytes of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_LENGTH: u32 = 72;

// Offsets in the reply, which is `nlmsghdr` and then `inet_diag_msg` or an error number.
const TYPE: usize = 4;
const ERROR: usize = 16;
const PORTS: usize = 20;
const USER: usize = 80;
const INODE: usize = 84;

/// Whether the socket at `peer` that is connected to `local` is open, and belongs to the user of this process.
pub(crate) fn is_own_user(peer: SocketAddr, local: SocketAddr) -> nix::Result<bool> {
    let [from, to] = [peer, local].map(|it| it.ip().to_canonical());
    let family = if from.is_ipv4() { AF_INET } else { AF_INET6 };
    let ports = [peer.port().to_be_bytes(), local.port().to_be_bytes()].concat();
    let request: [&[u8]; 11] = [
        &REQUEST_LENGTH.to_ne_bytes(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        // The sequence number and the sender.
        &[0; 8],
        &[family, IPPROTO_TCP, 0, 0],
        // Any state.
        &[0xff; 4],
        &ports,
        &padded(from),
        &padded(to),
        // Any interface, and no cookie.
        &[0; 4],
        &[0xff; 8],
    ];
    let kernel = socket(
        AddressFamily::Netlink,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK,
        SockProtocol::NetlinkSockDiag,
    )?;
    // The kernel has queued its reply when `send` returns.
    send(kernel.as_raw_fd(), &request.concat(), MsgFlags::empty())?;
    let mut reply = [0; 512];
    recv(kernel.as_raw_fd(), &mut reply, MsgFlags::empty())?;
    let has = |offset: usize, bytes: &[u8]| reply[offset..].starts_with(bytes);
    if let Some(code) = reply[ERROR..]
        .first_chunk()
        .filter(|_| has(TYPE, &NLMSG_ERROR.to_ne_bytes()))
    {
        // A peer that has already left is no fault.
        let error = Errno::from_raw(i32::from_ne_bytes(*code).saturating_neg());
        return if error == Errno::ENOENT {
            Ok(false)
        } else {
            Err(error)
        };
    }
    // Without a connected socket, the kernel may describe a listener. A closed one has no inode, and may be shown as root's.
    Ok(has(TYPE, &SOCK_DIAG_BY_FAMILY.to_ne_bytes())
        && has(PORTS, &ports)
        && !has(INODE, &[0; 4])
        && has(USER, &Uid::effective().as_raw().to_ne_bytes()))
}

fn padded(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => [&address.octets()[..], &[0; 12]].concat(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_an_open_connection_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let local = listener.local_addr().unwrap();
        let client = TcpStream::connect(local).unwrap();
        let (_accepted, peer) = listener.accept().unwrap();
        assert_eq!(is_own_user(peer, local), Ok(true));
        drop(client);
        assert_eq!(is_own_user(peer, local), Ok(false));
        let unconnected = SocketAddr::new(local.ip(), 1);
        assert_eq!(is_own_user(local, unconnected), Ok(false));
    }
}
