const _: fn() = || { let _: _ = broker_security::ClientSettings::from_properties(any::<&BTreeMap<_, _>>()); };
const _: fn() = || { if let &broker_security::TestListener { properties: ref it, .. } = any() { let _: std::collections::BTreeMap<_, _> = *it; } };
const _: fn() = || { if let &broker_security::TestListener { files: ref it, .. } = any() { let _: std::collections::BTreeMap<_, _> = *it; } };
