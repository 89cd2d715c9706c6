//! Ctrl+C, for commands that finish their work first.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

/// Contains the number of the first SIGINT or SIGTERM, or 0. A second signal ends the process at once.
pub(crate) fn signals() -> Arc<AtomicUsize> {
    let received = Arc::new(AtomicUsize::new(0));
    let again = Arc::new(std::sync::atomic::AtomicBool::new(false));
    for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
        // The order matters: the first signal must not see its own flag.
        let _ = signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, again.clone());
        let _ = signal_hook::flag::register(signal, again.clone());
        let number = usize::try_from(signal).unwrap_or(0);
        let _ = signal_hook::flag::register_usize(signal, received.clone(), number);
    }
    received
}
