//! Notifies the process's supervisor by the systemd protocol (sd_notify(3)).
//!
//! Without `NOTIFY_SOCKET` in the environment there is no supervisor, and nothing is sent. A process must also run
//! while its supervisor is unreachable, so callers may ignore errors.

use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::{platform, world};

/// A notification to the supervisor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notification {
    /// Start-up is complete.
    Ready,
    /// Shutdown has begun.
    Stopping,
    /// The process is alive. Due every [`watchdog_interval`].
    Watchdog,
}

impl Notification {
    const fn text(self) -> &'static str {
        match self {
            Notification::Ready => "READY=1",
            Notification::Stopping => "STOPPING=1",
            Notification::Watchdog => "WATCHDOG=1",
        }
    }
}

/// Notifies the supervisor, if there is one.
///
/// # Errors
/// If the supervisor's socket cannot be written to.
pub fn notify(notification: Notification) -> io::Result<()> {
    match std::env::var("NOTIFY_SOCKET") {
        Ok(socket) => send_to(&socket, notification),
        Err(_) => Ok(()),
    }
}

/// Sends to `socket`: a path, or `@` and the name of an abstract socket.
fn send_to(socket: &str, notification: Notification) -> io::Result<()> {
    let address = match socket.strip_prefix('@') {
        Some(name) => platform::abstract_socket(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(notification.text().as_bytes(), &address).map(drop)
}

/// Returns how often to send [`Notification::Watchdog`]: half the supervisor's timeout, or `None` if it has no watchdog.
pub fn watchdog_interval() -> Option<Duration> {
    let timeout_us: u64 = std::env::var("WATCHDOG_USEC").ok()?.parse().ok()?;
    (timeout_us > 0).then(|| Duration::from_micros(timeout_us / 2))
}

/// Feeds the supervisor's watchdog forever. Returns at once if there is none.
pub async fn feed_watchdog() {
    let Some(interval) = watchdog_interval() else {
        return;
    };
    loop {
        notify(Notification::Watchdog).ignore("the process also works without a supervisor");
        world::sleep(interval).await;
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn sends_each_notification_in_systemd_form() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("notify");
        let supervisor = UnixDatagram::bind(&path).expect("the socket must be bound");
        let mut received = [0; 32];
        for (notification, text) in [
            (Notification::Ready, "READY=1"),
            (Notification::Watchdog, "WATCHDOG=1"),
            (Notification::Stopping, "STOPPING=1"),
        ] {
            send_to(path.to_str().expect("text"), notification).expect("the send must succeed");
            let len = supervisor.recv(&mut received).expect("a message must arrive");
            assert_eq!(&received[..len], text.as_bytes());
        }
    }

    #[test]
    fn succeeds_without_a_supervisor_and_fails_if_its_socket_is_missing() {
        assert!(std::env::var_os("NOTIFY_SOCKET").is_some() || notify(Notification::Ready).is_ok());
        assert!(send_to("/nowhere/notify", Notification::Ready).is_err());
    }
}
