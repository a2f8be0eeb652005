//! Waits for the signals that stop the process.

use tokio::signal::unix::{SignalKind, signal};

/// Installs handlers for SIGTERM and SIGINT, and returns a future for the name of the next signal. Until this call, these signals kill the
/// process. So call it before the process reports that it is ready.
///
/// # Errors
/// Fails if the signal handlers cannot be installed.
pub fn listen_for_sigterm_or_sigint() -> std::io::Result<impl Future<Output = &'static str>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => "SIGTERM",
            _ = interrupt.recv() => "SIGINT",
        }
    })
}
