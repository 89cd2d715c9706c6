//! The settings of topics, brokers and groups.

use super::MetadataImage;
use broker_wire::records::metadata::{ConfigRecord, MetadataRecord};

impl MetadataImage {
    pub(super) fn replay_config(&mut self, r: &ConfigRecord) {
        let mut values = self.configs.get(&r.resource).cloned().unwrap_or_default();
        match &r.value {
            Some(value) => values.insert(r.key.clone(), value.clone()),
            None => values.remove(&r.key),
        };
        if values.is_empty() {
            self.configs.remove(&r.resource);
        } else {
            self.configs.insert(r.resource.clone(), values);
        }
    }

    pub(super) fn write_configs(&self, records: &mut Vec<MetadataRecord>) {
        for (resource, values) in &self.configs {
            for (key, value) in values {
                let (resource, key, value) = (resource.clone(), key.clone(), Some(value.clone()));
                records.push(MetadataRecord::Config(ConfigRecord { resource, key, value }));
            }
        }
    }
}
