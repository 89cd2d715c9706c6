//! The end of a loader that has panicked.

use super::calls;
use core::fmt::Write;

struct StandardError;

impl Write for StandardError {
    fn write_str(&mut self, text: &str) -> core::fmt::Result {
        calls::write_all(2, text.as_bytes()).map_err(|_| core::fmt::Error)
    }
}

/// The world reports the text as the cause of the guest's end.
pub fn report_panic(info: &core::panic::PanicInfo<'_>) -> ! {
    let _ = write!(StandardError, "{}", info.message());
    if let Some(place) = info.location() {
        let _ = write!(StandardError, " (loader, {}:{})", place.file().rsplit('/').next().unwrap_or(""), place.line());
    }
    calls::exit(2)
}
