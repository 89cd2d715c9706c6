//! The list of all rare faults with each of their variants, and of all outcomes of the requests between nodes.
//!
//! With independent chances, most of them would be in no draw of a campaign.

use crate::swarm::grammar;
use crate::swarm::random::Dice;
use crate::swarm::safety::{Safety, VICTIM};
use crate::swarm::themes::{THEMES, Theme, choices};
use reports::FaultKind as K;
use scenarios_file::Scenario;
use std::sync::LazyLock;
use toml::Value;

/// For its sender, these look the same: the request had no effect, had its effect, or has it later.
const OUTCOMES: [K; 3] = [K::DropRequest, K::DropResponse, K::DelayRequest];
/// The share of a theme's draws with one of its corners, in percent.
const CHANCE: u64 = 60;

#[derive(Clone)]
pub(crate) struct Corner {
    pub theme: &'static Theme,
    pub kind: K,
    pub fields: Vec<(&'static str, Value)>,
}

pub(crate) static CORNERS: LazyLock<Vec<Corner>> = LazyLock::new(|| THEMES.iter().flat_map(of_theme).collect());

fn of_theme(theme: &'static Theme) -> Vec<Corner> {
    let mut all = Vec::new();
    for api in &theme.requests {
        let fields = vec![("api", api.as_str().into()), ("node", "all".into())];
        all.extend(OUTCOMES.map(|kind| Corner { theme, kind, fields: fields.clone() }));
    }

    for table in &theme.corners {
        let kinds = choices(&table["word"]).iter().filter_map(Value::as_str).map(grammar::fault_kind);
        let mut corners: Vec<_> = kinds.map(|kind| Corner { theme, kind, fields: Vec::new() }).collect();
        for (name, values) in table.iter().filter(|(name, _)| *name != "word") {
            let with = |corner: &Corner, value: &Value| Corner {
                fields: [&corner.fields[..], &[(name, value.clone())]].concat(),
                ..*corner
            };
            corners =
                corners.iter().flat_map(|corner| choices(values).iter().map(|value| with(corner, value))).collect();
        }
        all.extend(corners);
    }
    all
}

impl Corner {
    pub(crate) fn draw(theme: &Theme, dice: &mut Dice) -> Option<&'static Corner> {
        let own = CORNERS.iter().filter(|corner| corner.theme.name == theme.name);
        dice.pick(own).filter(|_| theme.has_victim || dice.percent(CHANCE))
    }

    pub(crate) fn add(&self, scenario: &mut Scenario, dice: &mut Dice, safety: Safety) {
        let run = scenario.run.duration.0.as_millis() as u64;
        let millis = |time: u64| Value::from(format!("{time}ms"));
        let mut steps = Vec::new();

        if OUTCOMES.contains(&self.kind) {
            // Some requests are only sent at the start. Several in a row also hit the retries.
            let (at, first, by) = (dice.of([0, 0, run / 4]), dice.of([1, 1, 2]), millis(dice.between(2500, 12_000)));
            let hits = (first..first + dice.of([1, 2, 4, 8])).map(|nth| vec![("nth", nth.into()), ("by", by.clone())]);
            steps.extend(hits.map(|more| (at, self.kind, [self.fields.clone(), more].concat())));
        } else {
            let lasts = millis(dice.between(run / 10, run / 3));
            let more = vec![("node", VICTIM.to_string().into()), ("for", lasts.clone()), ("down", lasts)];
            steps.push((dice.between(run / 5, run / 3), self.kind, [self.fields.clone(), more].concat()));
        }
        if self.theme.has_victim {
            let restart = (run * 2 / 3, K::Restart, vec![("node", VICTIM.to_string().into())]);
            steps.extend(dice.percent(40).then_some(restart));
            steps.push((run * 9 / 10, K::ElectLeader, vec![("partition", "orders-0".into())]));
        }

        for (at, kind, fields) in steps {
            super::add_fault(
                scenario,
                grammar::step(kind),
                &format!("required = false\nat = '{at}ms'"),
                &fields,
                dice,
                safety,
            );
        }
    }
}
