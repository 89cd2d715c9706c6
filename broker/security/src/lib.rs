//! TLS and SASL, for both ends of a connection. A [`Gate`] admits connections to a listener, and a [`Connector`] opens them.
//!
//! Both work above the streams of `broker-env`. SASL therefore runs in a simulated world, too. TLS takes its keys from the
//! operating system, so it repeats there only with [`Gate::with_provider`]. All cryptography is that of rustls and ring.

#![warn(missing_docs)]

mod certificates;
mod connector;
mod gate;
mod jaas;
mod limits;
mod mechanism;
mod principal;
mod renewal;
mod sasl;
mod scram;
mod settings;
mod stores;
mod stream;
mod test_listener;
mod tls;
mod trust;

pub use certificates::TestCertificates;
pub use connector::Connector;
pub use gate::{Admitted, Credentials, Gate, Refused, Session};
pub use mechanism::Mechanism;
pub use scram::ScramKeys;
pub use settings::{ClientSettings, ListenerSettings, Protocol, SettingError};
pub use test_listener::{TestListener, TestUser};

/// Gives untrusted bytes to all parsers of this crate. None may panic.
pub fn fuzz(bytes: &[u8]) {
    sasl::fuzz(bytes);
    stores::fuzz(bytes);
    let _ = (principal::subject(bytes), principal::former_subject(bytes));
    trust::fuzz(bytes);
    limits::fuzz(bytes);
    if let Ok(text) = str::from_utf8(bytes) {
        let _ = jaas::options(text);
        let _ = principal::Rules::parse(text).map(|rules| rules.name_of("CN=alice,O=example"));
    }
}
