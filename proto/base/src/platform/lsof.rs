//! Finds the user of a TCP socket in the output of `lsof -nP -FpufnT`. On macOS, `peer_user` relies on this to learn
//! who is at the other end of a loopback connection.
//!
//! Each line is one field, named by its first letter: `p` starts a process, `u` is its user, `f` starts one of its
//! files, `n` has the two ends of a socket and `TST=` its state. No field contains text that a process can choose.

use std::net::SocketAddr;

/// Finds the open socket at `peer` that is connected to `own`. Returns `own_user` if only processes of that user hold
/// the socket, and otherwise `None`.
///
/// lsof names the user who holds a socket, not the user who created it. Any user can pass a socket to a set-user-ID
/// program of root, so root is never returned.
pub(super) fn find_user(listing: &str, peer: SocketAddr, own: SocketAddr, own_user: u32) -> Option<u32> {
    let wanted = Some([peer, own].map(canonical));
    let mut user = None;
    let mut ends = None;
    let mut holders = Vec::new();
    for line in listing.lines() {
        match line.split_at_checked(1)? {
            ("p", _) => (user, ends) = (None, None),
            ("u", number) => user = number.parse::<u32>().ok(),
            ("f", _) => ends = None,
            ("n", name) => ends = parse_ends(name),
            ("T", "ST=ESTABLISHED") if ends == wanted => holders.push(user),
            _ => {}
        }
    }
    let is_own = !holders.is_empty() && holders.iter().all(|it| *it == Some(own_user));
    (is_own && own_user != 0).then_some(own_user)
}

/// Reads `LOCAL->REMOTE`.
fn parse_ends(name: &str) -> Option<[SocketAddr; 2]> {
    let (local, remote) = name.split_once("->")?;
    Some([local.parse().ok()?, remote.parse().ok()?].map(canonical))
}

/// Converts an IPv4-mapped IPv6 address to plain IPv4, because a program can reach an IPv4 address through an IPv6
/// socket.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "127.0.0.1:7480";
    const PEER: &str = "127.0.0.1:60676";
    const OUTGOING: &str = "127.0.0.1:60676->127.0.0.1:7480";

    /// One process with one socket, as lsof prints it.
    fn process(user: u32, name: &str, state: &str) -> String {
        format!("p1155\nu{user}\nf4\nn{name}\nTST={state}\nTQR=0\nTQS=0\n")
    }

    fn open(user: u32, name: &str) -> String {
        process(user, name, "ESTABLISHED")
    }

    fn user(listing: &str, peer: &str, own: &str, own_user: u32) -> Option<u32> {
        let [peer, own] = [peer, own].map(|it| it.parse().expect("an address"));
        find_user(listing, peer, own, own_user)
    }

    #[test]
    fn finds_the_own_user_at_the_other_end() {
        for (name, peer, own) in [
            (OUTGOING, PEER, OWN),
            ("[::1]:56076->[::1]:7480", "[::1]:56076", "[::1]:7480"),
            ("[::ffff:127.0.0.1]:60676->[::ffff:127.0.0.1]:7480", PEER, OWN),
        ] {
            assert_eq!(user(&open(501, name), peer, own, 501), Some(501), "{name}");
        }
    }

    #[test]
    fn the_accepted_end_and_other_connections_do_not_count() {
        for name in [
            "127.0.0.1:7480->127.0.0.1:60676",
            "127.0.0.2:60676->127.0.0.1:7480",
            "127.0.0.1:60676->127.0.0.1:7481",
            "[::1]:60676->[::1]:7480",
            PEER,
        ] {
            assert_eq!(user(&open(501, name), PEER, OWN, 501), None, "{name}");
        }
    }

    #[test]
    fn refuses_a_socket_that_another_user_or_root_holds() {
        let shared = open(501, OUTGOING) + &open(502, OUTGOING);
        for listing in [shared, open(502, OUTGOING), open(0, OUTGOING)] {
            assert_eq!(user(&listing, PEER, OWN, 501), None, "{listing}");
        }
        assert_eq!(user(&open(0, OUTGOING), PEER, OWN, 0), None);
    }

    #[test]
    fn refuses_a_closed_socket_and_incomplete_output() {
        for listing in [
            String::new(),
            process(501, OUTGOING, "FIN_WAIT_2"),
            // The user of one process and the ends of one file must not carry over to the next.
            format!("p1\nu501\np2\nf4\nn{OUTGOING}\nTST=ESTABLISHED\n"),
            format!("p1\nu501\nf4\nn{OUTGOING}\nf5\nTST=ESTABLISHED\n"),
        ] {
            assert_eq!(user(&listing, PEER, OWN, 501), None, "{listing}");
        }
    }
}
