//! Gives the runner's proxy a listening socket inside the otherwise empty network of a sandbox.
//!
//! Before the command starts, `redlatch-runner listen` runs inside the sandbox. Its standard input is a Unix socket
//! whose other end the runner holds. It opens the listening socket, hands the descriptor over through that Unix
//! socket, and exits. So no process has to relay bytes, and no other account of the host can reach the proxy.
//!
//! That program is the executable that has opened the sandbox. So each such executable must call `listen_if_asked`.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::world;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};

use crate::proxy::{ADDRESS, Proxy};

/// Where this process's executable is mounted in a sandbox with a proxy.
pub(super) const PROGRAM: &str = "/redlatch-runner";
/// The argument that makes that program call `listen`.
pub(super) const COMMAND: &str = "listen";

/// Opens the proxy's socket and returns the exit code, if a sandbox has started this process for that.
pub fn listen_if_asked() -> Option<std::process::ExitCode> {
    std::env::args_os().eq([PROGRAM, COMMAND]).then(|| match listen() {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => Failure::new(ExitCode::Error, format!("cannot open the proxy's socket: {error}")).report(),
    })
}

/// Opens the listening socket, and sends it to the runner. Runs inside the sandbox.
fn listen() -> io::Result<()> {
    let listener = std::net::TcpListener::bind(ADDRESS)?;
    let sockets = [listener.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&sockets));
    sendmsg(io::stdin(), &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}

/// Waits for the listening socket. `None` if the sandbox has ended without sending it.
fn receive(handover_socket: &UnixStream) -> io::Result<Option<std::net::TcpListener>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    // Set close-on-exec, so that no other sandbox inherits the socket. Other systems than Linux have no sandboxes.
    #[cfg(target_os = "linux")]
    let flags = RecvFlags::CMSG_CLOEXEC;
    #[cfg(not(target_os = "linux"))]
    let flags = RecvFlags::empty();
    rustix::io::retry_on_intr(|| recvmsg(handover_socket, &mut [IoSliceMut::new(&mut [0])], &mut control, flags))?;
    Ok(match control.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(mut sockets)) => sockets.next().map(Into::into),
        _ => None,
    })
}

/// Serves the sandbox that has the other end of `handover_socket`, until the future is dropped.
pub(super) async fn serve(proxy: &Arc<Proxy>, handover_socket: UnixStream) -> io::Result<!> {
    let Some(listener) = world::blocking(move || receive(&handover_socket)).await? else {
        return std::future::pending().await;
    };
    listener.set_nonblocking(true)?;
    proxy.serve(tokio::net::TcpListener::from_std(listener)?).await
}
