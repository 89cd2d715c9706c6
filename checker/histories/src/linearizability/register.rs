//! A register with read, write and compare-and-set. Its initial value is nil by default.

use crate::Outcome;
use crate::linearizability::objects::{ByKey, Object};
use crate::linearizability::search::{Model, State};
use crate::readers::edn::{Kind, Value};
use crate::readers::{Operation, Operations};
use std::collections::BTreeMap;

/// One operation. Values are numbers from [`Values`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    Read(u32),
    Write(u32),
    Swap {
        from: u32,
        to: u32,
    },
    /// A compare-and-set that found a value other than `from`.
    Refused {
        from: u32,
        to: u32,
    },
}

/// The operations on one register.
pub struct Register {
    pub accesses: Vec<Access>,
    /// The text of each value. Value 0 is the initial one.
    pub values: std::rc::Rc<Vec<String>>,
}

/// Assigns numbers to values.
#[derive(Default)]
pub struct Values {
    numbers: BTreeMap<String, u32>,
    names: Vec<String>,
}

impl Values {
    pub fn new() -> Self {
        let mut values = Values::default();
        values.number("nil".to_owned());
        values
    }

    pub fn number(&mut self, name: String) -> u32 {
        let next = self.names.len() as u32;
        *self.numbers.entry(name).or_insert_with_key(|name| {
            self.names.push(name.clone());
            next
        })
    }

    pub fn into_names(self) -> std::rc::Rc<Vec<String>> {
        std::rc::Rc::new(self.names)
    }
}

/// Converts an operation. Returns `None` for a write without an effect and for a read without a result.
///
/// # Errors
/// Fails if this is not an operation of a register, or if its return contradicts its invocation.
pub fn access(operation: &Operation<'_>, with_cas: bool, values: &mut Values) -> Result<Option<Access>, String> {
    let asked = operation.asked();
    let answered =
        operation.completion.as_ref().filter(|_| operation.outcome == Outcome::Ok).map(|_| operation.answered());
    match operation.name {
        "read" => Ok(answered.map(|value| Access::Read(values.number(value.to_string())))),
        "write" => {
            check_echo(operation, asked, answered)?;
            let value = values.number(asked.to_string());
            Ok((operation.outcome != Outcome::Fail).then_some(Access::Write(value)))
        }
        "cas" if with_cas => {
            let Some([from, to]) = asked.items() else {
                return Err(format!("line {}: :cas takes [from to], not `{asked}`", operation.line()));
            };
            check_echo(operation, asked, answered)?;
            let (from, to) = (values.number(from.to_string()), values.number(to.to_string()));
            // `:fail` only means that the operation had no effect. The comparison may never have run.
            Ok((operation.outcome != Outcome::Fail).then_some(Access::Swap { from, to }))
        }
        "cas" => Err(format!("line {}: model register does not have :cas; use model cas-register", operation.line())),
        other => {
            Err(format!("line {}: unknown operation :{other}; a register has :read, :write and :cas", operation.line()))
        }
    }
}

/// Fails if a write returned another value than it was invoked with.
fn check_echo(operation: &Operation<'_>, asked: &Value<'_>, answered: Option<&Value<'_>>) -> Result<(), String> {
    match answered {
        Some(answered) if answered.kind != Kind::Nil && answered != asked => {
            let (name, line) = (operation.name, operation.completion.as_ref().map_or(0, |map| map.line));
            Err(format!(
                "line {line}: :{name} returned {answered}, but was invoked with {asked} in line {}",
                operation.line()
            ))
        }
        _ => Ok(()),
    }
}

impl Register {
    /// Returns the first value that was read, if it is not the initial one and no operation was invoked to write it before.
    pub(crate) fn unwritten_first_value(&self) -> Option<&str> {
        let (at, value) = self.accesses.iter().enumerate().find_map(|(at, access)| match access {
            Access::Read(value) => Some((at, *value)),
            _ => None,
        })?;
        let writes = |access: &Access| matches!(access, Access::Write(to) | Access::Swap { to, .. } if *to == value);
        (value != 0 && !self.accesses[..at].iter().any(writes)).then(|| self.values[value as usize].as_str())
    }
}

impl Model for Register {
    fn initial(&self) -> State {
        0
    }

    fn step(&self, state: State, op: usize) -> Option<State> {
        match self.accesses[op] {
            Access::Read(value) => (u64::from(value) == state).then_some(state),
            Access::Write(value) => Some(u64::from(value)),
            Access::Swap { from, to } => (u64::from(from) == state).then_some(u64::from(to)),
            Access::Refused { from, .. } => (u64::from(from) != state).then_some(state),
        }
    }

    fn only_reads(&self, op: usize) -> bool {
        matches!(self.accesses[op], Access::Read(_) | Access::Refused { .. })
    }

    fn observes_state(&self, op: usize) -> bool {
        !matches!(self.accesses[op], Access::Write(_))
    }

    fn equality_class(&self, op: usize) -> u64 {
        match self.accesses[op] {
            Access::Read(_) | Access::Refused { .. } => 0,
            Access::Write(value) => u64::from(value) << 32 | u64::from(u32::MAX),
            Access::Swap { from, to } => u64::from(to) << 32 | u64::from(from),
        }
    }

    fn is_promising(&self, _: State) -> bool {
        true
    }

    fn may_observe(&self, op: usize, writer: usize) -> bool {
        let (Access::Write(written) | Access::Swap { to: written, .. }) = self.accesses[writer] else { return false };
        match self.accesses[op] {
            Access::Write(_) => false,
            Access::Read(value) | Access::Swap { from: value, .. } => value == written,
            Access::Refused { from, .. } => from != written,
        }
    }

    fn overwrites(&self, op: usize) -> bool {
        !self.only_reads(op)
    }

    fn describe(&self, op: usize) -> String {
        let value = |number: u32| &self.values[number as usize];
        match self.accesses[op] {
            Access::Read(found) => format!("read → {}", value(found)),
            Access::Write(written) => format!("write {}", value(written)),
            Access::Swap { from, to } => format!("cas {} → {}", value(from), value(to)),
            Access::Refused { from, to } => format!("cas {} → {} refused", value(from), value(to)),
        }
    }
}

/// Groups the operations of a history by key; each key is a register.
///
/// # Errors
/// Reports the first operation that a register does not have.
pub fn registers(operations: &Operations<'_>, with_cas: bool) -> Result<Vec<Object<Register>>, String> {
    registers_from("nil", operations, with_cas)
}

/// [`registers`] whose first value has the text `initial`.
pub(crate) fn registers_from(
    initial: &str,
    operations: &Operations<'_>,
    with_cas: bool,
) -> Result<Vec<Object<Register>>, String> {
    let mut values = Values::default();
    values.number(initial.to_owned());
    let mut by_key = ByKey::default();
    for operation in operations.iter() {
        if let Some(access) = access(&operation, with_cas, &mut values)? {
            by_key.add(&operation, access);
        }
    }
    let values = values.into_names();
    Ok(by_key.objects(|accesses| Register { accesses, values: values.clone() }))
}
