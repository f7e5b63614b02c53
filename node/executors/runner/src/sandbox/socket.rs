//! Gives the runner one listening socket in the empty network of a sandbox.
//!
//! Before the command starts, `redlatch-runner listen` runs inside. It opens the socket, sends it through its standard
//! input, and exits. So no process relays bytes, and no other account of the host can reach the proxy.

use std::convert::Infallible;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use redlatch_base::world;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};

use crate::proxy::{ADDRESS, Proxy};

/// The argument that makes the runner's program call [`listen`].
pub(crate) const COMMAND: &str = "listen";

/// Runs in the sandbox.
pub(crate) fn listen() -> io::Result<()> {
    let listener = std::net::TcpListener::bind(ADDRESS)?;
    let sockets = [listener.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&sockets));
    sendmsg(io::stdin(), &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}

/// `None` if the sandbox has ended before it has sent a socket.
fn receive(channel: &UnixStream) -> io::Result<Option<std::net::TcpListener>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    // No other sandbox may inherit the socket. Only Linux has sandboxes.
    #[cfg(target_os = "linux")]
    let flags = RecvFlags::CMSG_CLOEXEC;
    #[cfg(not(target_os = "linux"))]
    let flags = RecvFlags::empty();
    rustix::io::retry_on_intr(|| recvmsg(channel, &mut [IoSliceMut::new(&mut [0])], &mut control, flags))?;
    Ok(match control.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(mut sockets)) => sockets.next().map(Into::into),
        _ => None,
    })
}

/// Serves the sandbox that has the other end of the channel, until the future is dropped.
pub(super) async fn serve(proxy: &Arc<Proxy>, channel: UnixStream) -> io::Result<Infallible> {
    let Some(listener) = world::blocking(move || receive(&channel)).await? else {
        return std::future::pending().await;
    };
    listener.set_nonblocking(true)?;
    Ok(proxy.serve(tokio::net::TcpListener::from_std(listener)?).await)
}
