//! Finds out from outside whether a broker has applied the committed metadata.

use super::round::Round;
use crate::client::ask;
use broker_types::ErrorCode;
use broker_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use broker_wire::messages::convert::text;
use broker_wire::messages::describe_client_quotas_request::ComponentData;
use broker_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use std::time::Duration;

impl Round<'_> {
    /// Gives a client that never connects a new quota, and waits until the round's broker describes it. A broker applies metadata in
    /// order, so it then has all earlier changes too. `None` if that takes longer than the script may.
    pub(super) async fn await_applied(&mut self) -> Option<()> {
        let (kind, name) = (text("client-id"), Some(text(self.topic.as_str())));
        let unique = self.caller.scene.recorder.value().0 as f64;

        let entity = EntityData::default().with_entity_type(kind.clone()).with_entity_name(name.clone());
        let quota = OpData::default().with_key(text("producer_byte_rate")).with_value(unique);
        let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![quota]);
        let result = ask!(self, AlterClientQuotas, AlterClientQuotasRequest::default().with_entries(vec![entry]))
            .entries
            .pop()?;
        self.expect_code("AlterClientQuotas", result.error_code, ErrorCode::None)?;

        let filter = ComponentData::default().with_entity_type(kind).with_match(name);
        let query = DescribeClientQuotasRequest::default().with_components(vec![filter]);
        loop {
            self.caller.env.sleep(Duration::from_millis(100)).await;
            let entries = ask!(self, DescribeClientQuotas, query.clone()).entries?;
            if entries.iter().flat_map(|entry| &entry.values).any(|quota| quota.value == unique) {
                return Some(());
            }
        }
    }
}
