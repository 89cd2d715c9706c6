//! The part of a machine that no replay can restore.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cpu {
    pub model: String,
    pub features: BTreeSet<String>,
}

impl Cpu {
    pub fn local() -> Self {
        let all = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let model = all.lines().find_map(|line| Some(line.strip_prefix("model name")?.split_once(':')?.1.trim()));
        let features = sim_guest::cpu_features().into_iter().map(str::to_owned).collect();
        Cpu { model: model.unwrap_or("unknown").to_owned(), features }
    }
}
