//! Ctrl+C and SIGTERM, for commands that finish their work first.

use scenarios_program::Error;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

static RECEIVED: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// From now on, the first signal only stores its number in the returned value. A second one ends the process at once.
pub fn watch_signals() -> Arc<AtomicUsize> {
    static REGISTERED: std::sync::Once = std::sync::Once::new();
    REGISTERED.call_once(|| {
        let again = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM] {
            // The order matters: the first signal must not see its own flag.
            let _ = flag::register_conditional_shutdown(signal, 128 + signal, again.clone());
            let _ = flag::register(signal, again.clone());
            let _ = flag::register_usize(signal, RECEIVED.clone(), usize::try_from(signal).unwrap_or(0));
        }
    });
    RECEIVED.clone()
}

/// The error for the signal that has arrived since [`watch_signals`].
pub fn interruption() -> Option<Error> {
    let signal = u8::try_from(RECEIVED.load(Ordering::Relaxed)).unwrap_or(u8::MAX);
    (signal > 0).then_some(Error::Interrupted(signal))
}
