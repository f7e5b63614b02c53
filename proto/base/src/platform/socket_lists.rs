//! Finds the user of a TCP socket in the lists that Linux keeps in `/proc/net`.

use std::net::{IpAddr, SocketAddr};

/// The system's lists of TCP connections.
const LISTS: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];
/// How often to read the lists before giving up. If a list changes while it is read, a connection can be missing.
const READ_ATTEMPTS: usize = 3;
/// The state code of an open connection. Other states are ignored, because the system lists an end as owned by root
/// once its program has closed it.
const ESTABLISHED: &str = "01";

/// The user who owns the end `peer` of a connection to `own`. `None` if the system does not list it.
pub(crate) async fn peer_user(peer: SocketAddr, own: SocketAddr) -> Option<u32> {
    for _ in 0..READ_ATTEMPTS {
        for path in LISTS {
            // A computer without IPv6 has no second list.
            let list = tokio::fs::read_to_string(path).await.unwrap_or_default();
            if let Some(user) = find_user(&list, peer, own) {
                return Some(user);
            }
        }
    }
    None
}

/// Finds the user of the open socket at `peer` that is connected to `own`.
fn find_user(list: &str, peer: SocketAddr, own: SocketAddr) -> Option<u32> {
    let ends = [peer, own].map(|end| Some(SocketAddr::new(end.ip().to_canonical(), end.port())));
    list.lines().find_map(|line| {
        // The columns: number, local address, remote address, state, queues, timer, retransmissions, user.
        let words: Vec<&str> = line.split_whitespace().take(8).collect();
        let [_, from, to, state, _, _, _, user] = words[..] else {
            return None;
        };
        let is_found = state == ESTABLISHED && [parse_address(from), parse_address(to)] == ends;
        if is_found { user.parse().ok() } else { None }
    })
}

/// Reads `ADDRESS:PORT` in hexadecimal. The system prints each four bytes of the address as one little-endian number.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let mut bytes = hex::decode(ip).ok()?;
    for number in bytes.as_chunks_mut::<4>().0 {
        number.reverse();
    }
    let ip = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes.as_slice()).ok()?),
    };
    // Convert an IPv4-mapped address to plain IPv4, because a program can reach an IPv4 address through an IPv6 socket.
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines as Linux prints them, with other users and ports. The console listens on port 7480 (1D38).
    const TCP: &str = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   1: 0100007F:1D38 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 2584386 1 0 100 0 0 10 0
   2: 0100007F:1D38 0100007F:ED04 01 00000000:00000000 00:00000000 00000000  1000        0 2584388 1 0 20 0 0 10 -1
   3: 0100007F:ED04 0100007F:1D38 01 00000000:00000000 00:00000000 00000000  1001        0 2584387 2 0 20 0 0 10 -1
   4: 0100007F:ED05 0100007F:1D38 05 00000000:00000000 03:0000176F 00000000     0        0 0 3 0
";
    const TCP6: &str = "\
  sl  local_address                         remote_address                        st tx_queue rx_queue tr tm->when \
retrnsmt   uid  timeout inode
   2: 00000000000000000000000001000000:DB0C 00000000000000000000000001000000:1D38 01 00000000:00000001 00:00000000 \
00000000  1002        0 2584392 3 0 20 0 1 10 -1
   3: 0000000000000000FFFF00000100007F:ED14 0000000000000000FFFF00000100007F:1D38 01 00000000:00000000 00:00000000 \
00000000  1003        0 2584394 2 0 20 0 0 10 -1
";

    fn user(list: &str, peer: &str, own: &str) -> Option<u32> {
        let [peer, own] = [peer, own].map(|it| it.parse().expect("an address"));
        find_user(list, peer, own)
    }

    #[test]
    fn finds_the_user_at_the_other_end() {
        let own = "127.0.0.1:7480";
        assert_eq!(user(TCP, "127.0.0.1:60676", own), Some(1001));
        assert_eq!(user(TCP6, "[::1]:56076", "[::1]:7480"), Some(1002));
        assert_eq!(user(TCP6, "127.0.0.1:60692", own), Some(1003));
        for unknown in ["127.0.0.1:60678", "127.0.0.2:60676", "[::1]:60676"] {
            assert_eq!(user(TCP, unknown, own), None, "{unknown}");
        }
        assert_eq!(user(TCP, "127.0.0.1:60676", "127.0.0.1:7481"), None);
        assert_eq!(user("", "127.0.0.1:60676", own), None);
    }

    #[test]
    fn a_closed_socket_does_not_count_as_one_of_root() {
        assert_eq!(user(TCP, "127.0.0.1:60677", "127.0.0.1:7480"), None);
    }
}
