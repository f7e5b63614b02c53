//! The listener of a person's own console. It accepts connections only from the operating system's user who runs the
//! console, and from root.
//!
//! ```text
//!   connection ─▶ which user has the other end? ─▶ same user or root: served
//!                                               └─▶ other or unknown: closed
//! ```
//!
//! Browsers send a cookie to every port of `localhost`. So another user who serves a page there could receive the
//! console's cookie. This listener keeps that user from using the cookie.

use std::io;
use std::net::SocketAddr;

use axum::serve::Listener;
use redlatch_base::platform;
use redlatch_terminal::output::note;
use rustix::process::geteuid;
use tokio::net::{TcpListener, TcpStream};

/// Listens on this computer, and closes each connection of another user before it is read.
#[derive(Debug)]
pub(super) struct SameUserListener {
    tcp: TcpListener,
    has_warned: bool,
}

impl SameUserListener {
    pub(super) fn new(tcp: TcpListener) -> SameUserListener {
        SameUserListener { tcp, has_warned: false }
    }

    /// Warns in the terminal about the first refused connection only, because another user could cause any number of
    /// them.
    fn warn(&mut self, user: Option<u32>) {
        if self.has_warned {
            return;
        }
        self.has_warned = true;
        let whose = match user {
            Some(user) => format!("of another user of this computer (uid {user})"),
            None => "whose user is unknown".to_owned(),
        };
        note(&format!("refused a connection {whose}: run the console and the browser as the same user"));
    }
}

impl Listener for SameUserListener {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            let (stream, peer) = Listener::accept(&mut self.tcp).await;
            let user = match stream.local_addr() {
                Ok(local) => platform::peer_user(peer, local).await,
                Err(_) => None,
            };
            if user.is_some_and(|it| is_trusted(it, geteuid().as_raw())) {
                return (stream, peer);
            }
            self.warn(user);
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }
}

/// Whether a user may use the console of the user `own`. Root can act as every user anyway.
fn is_trusted(user: u32, own: u32) -> bool {
    user == own || user == 0
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use redlatch_base::world;

    use super::*;

    #[test]
    fn trusts_only_the_same_user_and_root() {
        assert!(is_trusted(1000, 1000) && is_trusted(0, 1000));
        assert!(!is_trusted(1001, 1000) && !is_trusted(1000, 0));
    }

    #[tokio::test]
    async fn accepts_a_connection_of_the_same_user() {
        let tcp = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let mut listener = SameUserListener::new(tcp);
        let address = listener.local_addr().expect("bound");
        let client = TcpStream::connect(address).await.expect("connected");
        let accepted = world::timeout(Duration::from_secs(10), listener.accept()).await;
        let (_, peer) = accepted.expect("accepted");
        assert_eq!(peer, client.local_addr().expect("bound"));
    }
}
