//! The arguments of the steps in which an operator changes a stopped node.

use crate::grammar::fields::action_body::Body;
use crate::grammar::values::quantity::SimDuration;
use crate::grammar::values::target::Target;
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct DamageFile {
    /// The target node.
    pub node: Target,
    /// What happens to the file: `zero` overwrites its start or end with zeros, `cut` truncates it, and `remove`
    /// deletes it. `add` creates an unrelated file in the log directory.
    pub how: FileDamage,
    /// The end of the file's path; one `*` matches any text: `orders-0/*.log`. The seed chooses among the matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The time until an operator applies the repair that the node asks for, if any. Default: at a `heal = {}` or the
    /// end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FileDamage {
    Zero,
    Cut,
    Remove,
    Add,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct Reconfigure {
    /// The target node.
    pub node: Target,
    /// The change to the node's `server.properties`: a new first entry in `log.dirs`, the removal of the last entry,
    /// other ports, other credentials, or an empty object store.
    pub change: NodeChange,
    /// The time until an operator applies the repair that the node asks for, if any. Default: at a `heal = {}` or the
    /// end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum NodeChange {
    NewFirstDirectory,
    DropDirectory,
    Address,
    Password,
    Store,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct LimitFiles {
    /// The target node.
    pub node: Target,
    /// The maximum number of open files and connections.
    #[schemars(range(min = 64, max = 1_048_576))]
    pub limit: u32,
}

impl Body<'_, '_> {
    pub(crate) fn how(&mut self) -> Option<FileDamage> {
        use FileDamage::*;
        self.fields.need("how", "add `how = \"remove\"`")?.choice(&[
            ("zero", Zero),
            ("cut", Cut),
            ("remove", Remove),
            ("add", Add),
        ])
    }

    pub(crate) fn file(&mut self) -> Option<Option<String>> {
        self.fields.get("file").map_or(Some(None), |value| value.text().map(|text| Some(text.to_owned())))
    }

    pub(crate) fn change(&mut self) -> Option<NodeChange> {
        use NodeChange::*;
        let all = [
            ("new-first-directory", NewFirstDirectory),
            ("drop-directory", DropDirectory),
            ("address", Address),
            ("password", Password),
            ("store", Store),
        ];
        self.fields.need("change", "add `change = \"address\"`")?.choice(&all)
    }

    pub(crate) fn limit(&mut self) -> Option<u32> {
        self.fields.need("limit", "add `limit = 256`")?.integer(64..=1_048_576)
    }
}
