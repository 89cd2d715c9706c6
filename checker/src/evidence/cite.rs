//! Keeps the values that go into the lines of a proof, as its [`Facts`].
//!
//! A check writes its lines inside [`proof`]. Each function that turns a node, a partition or a time into text also cites it here, so
//! the facts cannot differ from the lines, and no check has to list them a second time. Outside a proof, citing does nothing.

use broker_types::ErrorCode;
use checker_histories::{Facts, Proof, Subject, SubjectKind, Symptom};
use std::cell::RefCell;
use std::fmt::Display;

/// Begins the last line of a violation that is grouped with others.
pub const GROUPED_AS: &str = "grouped as: ";

thread_local! {
    /// The facts of the proof that this thread is writing.
    static OPEN: RefCell<Option<Facts>> = const { RefCell::new(None) };
}

/// Returns the proof that `write` makes, with all that it has cited. A proof that already has facts keeps them.
pub fn proof<P: Into<Proof>>(write: impl FnOnce() -> P) -> Proof {
    let (mut proof, cited) = during(|| write().into());
    if *proof.facts == Facts::default() {
        *proof.facts = cited;
    }
    proof.facts.nodes.extend(proof.by.clone());
    proof
}

/// Returns what `work` cites, for a comparison that writes some lines before there is a proof. That proof begins with [`resume`].
pub(crate) fn during<T>(work: impl FnOnce() -> T) -> (T, Facts) {
    let outer = OPEN.replace(Some(Facts::default()));
    let result = work();
    (result, OPEN.replace(outer).unwrap_or_default())
}

pub(crate) fn resume(cited: Facts) {
    with(|facts| *facts = cited);
}

pub fn with(change: impl FnOnce(&mut Facts)) {
    OPEN.with_borrow_mut(|open| open.as_mut().map(change));
}

pub fn node(name: String) -> String {
    with(|facts| _ = facts.nodes.insert(name.clone()));
    name
}

pub fn partition(name: String) -> String {
    with(|facts| {
        if !facts.partitions.contains(&name) {
            facts.partitions.push(name.clone());
        }
    });
    name
}

pub(crate) fn group<T: Display>(name: T) -> T {
    with(|facts| _ = facts.groups.insert(name.to_string()));
    name
}

pub(crate) fn transactional_id<T: Display>(name: T) -> T {
    with(|facts| _ = facts.transactional_ids.insert(name.to_string()));
    name
}

pub(crate) fn error(code: ErrorCode) -> &'static str {
    error_name(code.name())
}

/// Histories store errors by their names.
pub fn error_name(name: &str) -> &str {
    with(|facts| _ = facts.errors.insert(name.to_owned()));
    name
}

pub fn quote(line: &str) -> &str {
    with(|facts| facts.quoted.push(line.to_owned()));
    line
}

pub(crate) fn symptom(symptom: Symptom) {
    with(|facts| facts.symptom = Some(symptom));
}

/// Returns the last line of the evidence.
pub fn grouped_as(name: &str) -> String {
    with(|facts| facts.grouped_as = Some(name.to_owned()));
    format!("{GROUPED_AS}{name}")
}

pub fn subject(kind: SubjectKind, name: &str) -> Subject {
    with(|facts| facts.subject_kind = Some(kind));
    let name = if kind == SubjectKind::Group { group(name) } else { transactional_id(name) };
    Subject { log: format!("{} {name}", kind.noun()), offset: None }
}
