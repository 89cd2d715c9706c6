//! Checks objects one by one: a history of several objects is linearizable if each object is.

use super::picture::{Bar, draw};
use super::search::{Answer, Budget, Model, Span, search};
use super::shrink::{search_part, shrink};
use crate::facts::Facts;
use crate::readers::Operation;
use crate::readers::edn::Value;
use crate::verdict::Proof;
use crate::verdict::{CheckOutcome, CheckResult};
use std::collections::BTreeMap;

/// One object and its operations.
pub struct Object<M> {
    /// `key "0"`; empty if there is only one object.
    pub name: String,
    pub model: M,
    pub spans: Vec<Span>,
    /// The client and the number of each operation.
    pub ids: Vec<(i64, u32)>,
    pub labels: Labels,
    /// The names of clients. Others are shown with their number.
    pub clients: BTreeMap<i64, String>,
    /// What its name stands for.
    pub facts: Box<Facts>,
}

/// The words for clients and for the numbers of operations.
#[derive(Clone, Copy)]
pub struct Labels {
    client: &'static str,
    number: &'static str,
}

impl Labels {
    /// For EDN and Jepsen's logs: the process and the line of the invocation.
    pub const PROCESS_AND_LINE: Labels = Labels { client: "process", number: "line" };
    /// For histories of this repository's own clients.
    pub const SESSION_AND_OPERATION: Labels = Labels { client: "session", number: "operation" };
}

impl<M> Object<M> {
    /// An object without operations.
    pub fn new(name: String, labels: Labels, model: M) -> Self {
        Object {
            name,
            model,
            spans: Vec::new(),
            ids: Vec::new(),
            labels,
            clients: BTreeMap::new(),
            facts: Box::default(),
        }
    }
}

/// Operations grouped by the `:key` of their invocation.
pub struct ByKey<'a, T>(BTreeMap<Option<Value<'a>>, Accesses<T>>);

/// The operations of one key, with their times and ids.
type Accesses<T> = (Vec<T>, Vec<Span>, Vec<(i64, u32)>);

impl<T> Default for ByKey<'_, T> {
    fn default() -> Self {
        ByKey(BTreeMap::new())
    }
}

impl<'a, T> ByKey<'a, T> {
    /// Adds an operation. Operations must be added in the order of their invocations.
    pub fn add(&mut self, operation: &Operation<'a>, access: T) {
        let key = operation.call.get("key").cloned();
        let (accesses, spans, ids) = self.0.entry(key).or_default();
        accesses.push(access);
        spans.push(Span { invoked: u64::from(operation.invoked), returned: operation.effect_ends() });
        ids.push((operation.process, operation.line()));
    }

    /// Returns one object per key.
    pub fn objects<M>(self, model: impl Fn(Vec<T>) -> M) -> Vec<Object<M>> {
        let objects = self.0.into_iter().map(|(key, (accesses, spans, ids))| Object {
            name: key.map_or_else(String::new, |key| format!("key {key}")),
            model: model(accesses),
            spans,
            ids,
            labels: Labels::PROCESS_AND_LINE,
            clients: BTreeMap::new(),
            facts: Box::default(),
        });
        objects.collect()
    }
}

/// The number of steps for making counterexamples smaller, for all objects together.
const SHRINKING: u64 = 10_000_000;

/// The number of objects whose counterexample is made smaller.
const SHRUNK: u64 = 3;

/// Searches each object for a linearization. `budget` is the number of steps for all objects together.
pub fn check<M: Model>(id: &str, guarantee: &str, objects: &[Object<M>], budget: u64) -> CheckResult {
    let mut result = CheckResult::new(id);
    let (mut budget, mut shrinking) = (Budget { steps: budget }, Budget { steps: SHRINKING });
    for object in objects {
        let is_checked = |op: &usize| object.spans[*op].returned != u64::MAX && object.model.observes_state(*op);
        result.opportunity((0..object.spans.len()).filter(is_checked).count() as u64);
        match search(&object.model, &object.spans, &mut budget) {
            Answer::Linearizable(_) => {}
            Answer::Unknown if result.outcome == CheckOutcome::Violation => {}
            Answer::Unknown => result.outcome = CheckOutcome::Unknown,
            Answer::Impossible { stuck, .. } => {
                let evidence = match result.violations_in_all {
                    0..SHRUNK => counterexample(object, stuck, &mut shrinking),
                    _ => vec![format!(
                        "{}no order explains the operations up to {}",
                        object.prefix(),
                        object.describe(stuck)
                    )],
                };
                result.violate(guarantee, Proof { facts: object.facts.clone(), ..evidence.into() }, None);
            }
        }
    }
    result
}

impl<M: Model> Object<M> {
    fn prefix(&self) -> String {
        if self.name.is_empty() { String::new() } else { format!("{}: ", self.name) }
    }

    fn client(&self, id: i64) -> String {
        self.clients.get(&id).cloned().unwrap_or_else(|| format!("{} {id}", self.labels.client))
    }

    /// `process 3, read → 2 (line 17)`.
    fn describe(&self, op: u32) -> String {
        let ((client, number), labels) = (self.ids[op as usize], self.labels);
        format!("{}, {} ({} {number})", self.client(client), self.model.describe(op as usize), labels.number)
    }
}

/// Describes a small counterexample as a list and as a picture.
fn counterexample<M: Model>(object: &Object<M>, stuck: u32, shrinking: &mut Budget) -> Vec<String> {
    let ops = shrink(&object.model, &object.spans, stuck, shrinking);
    let mut budget = Budget { steps: SHRINKING };
    let found = search_part(&object.model, &object.spans, &ops, &mut budget);
    let (stuck, longest) = match found {
        Answer::Impossible { stuck, longest } => (stuck, longest),
        _ => (stuck, Vec::new()),
    };
    let (few, all) = (ops.len(), object.spans.len());
    let mut lines = vec![format!("{}no order explains these {few} of {all} operations:", object.prefix())];
    let bars: Vec<Bar> = ops
        .iter()
        .map(|op| Bar {
            row: object.client(object.ids[*op as usize].0),
            label: object.model.describe(*op as usize),
            invoked: object.spans[*op as usize].invoked,
            returned: object.spans[*op as usize].returned,
        })
        .collect();
    let digits = few.to_string().len();
    lines.extend(
        (1..)
            .zip(&ops)
            .take(LISTED)
            .map(|(number, op): (usize, _)| format!("  #{number:<digits$}  {}", object.describe(*op))),
    );
    if few > LISTED {
        lines.push(format!("  … and {} more", few - LISTED));
    }
    lines.extend(draw(&bars).into_iter().flatten().map(|row| format!("  {row}")));
    let number = |op: &u32| ops.iter().position(|other| other == op).map_or(0, |at| at + 1);
    let order: Vec<String> = longest.iter().map(|op| format!("#{}", number(op))).collect();
    lines.push(match order.len() {
        0 => format!("#{} cannot be the first operation", number(&stuck)),
        _ => format!("the longest valid order is {}; #{} fits nowhere in it", order.join(" "), number(&stuck)),
    });
    lines
}

/// The maximum number of operations listed for one counterexample.
const LISTED: usize = 40;
