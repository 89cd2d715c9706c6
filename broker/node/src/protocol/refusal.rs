//! The text of the controller's refusals on the wire.

use broker_core::controller::Refusal;
use broker_wire::messages::StrBytes;
use broker_wire::messages::convert::{shortened, text};

pub(super) fn message(refusal: &Refusal) -> Option<StrBytes> {
    (!refusal.message.is_empty()).then(|| text(shortened(&refusal.message)))
}
