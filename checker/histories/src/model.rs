//! What a history can be judged as.

use crate::levels::Level;
use crate::linearizability::{kv, objects, register};
use crate::list_append;
use crate::readers::edn::Reader;
use crate::readers::{Operation, Operations, independent};
use crate::requirements::verdict;
use crate::verdict::CheckResult;

/// The object that a history's operations are about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Model {
    /// A register: `:read`, `:write`.
    Register,
    /// A register with compare-and-set, `:cas [from to]`.
    CasRegister,
    /// A store of strings by key: `:get`, `:put`, `:append`.
    Kv,
    /// Transactions that append to lists and read them.
    ListAppend,
}

impl Model {
    pub const ALL: [Model; 4] = [Model::Register, Model::CasRegister, Model::Kv, Model::ListAppend];

    /// The name on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Model::Register => "register",
            Model::CasRegister => "cas-register",
            Model::Kv => "kv",
            Model::ListAppend => "list-append",
        }
    }

    /// The model that `operation`, one of `operations`, belongs to; `None` when it may belong to several, or to none.
    #[must_use]
    pub fn of(operation: &Operation<'_>, operations: &Operations<'_>) -> Option<Self> {
        let has_cas = || operations.names().any(|name| name == "cas");
        let steps = operation.asked().items().unwrap_or_default();
        let mut steps = steps.iter().filter_map(|step| step.items()?.first()?.keyword());
        match operation.name {
            // Some tests name a transaction after its steps, for example `:read` if it has only reads.
            name if name != "cas" && steps.any(|step| matches!(step, "append" | "r" | "w")) => Some(Model::ListAppend),
            "get" | "put" | "append" => Some(Model::Kv),
            "read" | "write" | "cas" => Some(if has_cas() { Model::CasRegister } else { Model::Register }),
            _ => None,
        }
    }
}

/// What a test assumes, but does not write into its history.
#[derive(Clone, Default, Debug)]
pub struct Conventions {
    /// Whether the values of registers and stores are `[key value]`. `None` detects it.
    pub independent: Option<bool>,
    /// The first value of each register, in EDN. `None` is nil.
    pub initial: Option<String>,
}

impl Conventions {
    /// # Errors
    /// Fails if a convention is set that `model` does not have. `None` is a model of another crate.
    pub fn validate(&self, model: Option<Model>) -> Result<(), String> {
        let is_register = matches!(model, Some(Model::Register | Model::CasRegister));
        if self.initial.is_some() && !is_register {
            return Err("--initial applies only to the models register and cas-register".to_owned());
        }
        if self.independent == Some(true) && !is_register && model != Some(Model::Kv) {
            return Err("--independent applies only to the models register, cas-register and kv".to_owned());
        }
        Ok(())
    }

    /// The initial value, printed as the values of the history are.
    fn initial_text(&self) -> Result<String, String> {
        let text = self.initial.as_deref().unwrap_or("nil");
        let mut reader = Reader::new(text);
        match (reader.next(), reader.next()) {
            (Some(Ok(value)), None) => Ok(value.to_string()),
            _ => Err(format!("--initial takes one EDN value, such as 0 or \"a\", not `{text}`")),
        }
    }
}

/// Judges a history as `model`. `level` is the isolation that transactions are held to; `budget` is the largest number of
/// steps that a search may take before its result is unknown.
///
/// # Errors
/// Reports the line of the first operation that the model does not have. Also fails if the verdict depends on a
/// convention that is neither given nor evident.
pub fn check_history(
    operations: &Operations<'_>,
    model: Model,
    level: Level,
    budget: u64,
    conventions: &Conventions,
) -> Result<Vec<CheckResult>, String> {
    conventions.validate(Some(model))?;
    let initial = conventions.initial_text()?;
    let check = |operations: &Operations<'_>| run_checks(operations, model, level, budget, &initial);
    if model == Model::ListAppend {
        return check(operations);
    }
    let by_key = || check(&operations.with_independent_keys()?);
    match conventions.independent.or_else(|| independent::detect(operations)) {
        Some(true) => by_key(),
        Some(false) => check(operations),
        None => match (check(operations)?, by_key()) {
            (whole, Ok(split)) if verdict(&whole).0 != verdict(&split).0 => Err(
                "the model is ambiguous, because all values are pairs; pass --independent if they are [key value], or \
                 --independent=false if they are values of one object"
                    .to_owned(),
            ),
            (whole, _) => Ok(whole),
        },
    }
}

fn run_checks(
    operations: &Operations<'_>,
    model: Model,
    level: Level,
    budget: u64,
    initial: &str,
) -> Result<Vec<CheckResult>, String> {
    match model {
        Model::Register | Model::CasRegister => {
            let registers = register::registers_from(initial, operations, model == Model::CasRegister)?;
            let mut check = objects::check(
                "linearizable-register",
                "Every operation takes effect at one instant between its invocation and its return: a read gives what was \
                 written last, and a compare-and-set succeeds only when it finds what it expects.",
                &registers,
                budget,
            );
            if let Some(violation) = check.violations.first_mut()
                && let Some(value) = registers.first().and_then(|register| register.model.unwritten_first_value())
            {
                violation
                    .evidence
                    .push(format!("registers start with {initial}; if yours start with {value}, set --initial"));
            }
            Ok(vec![check])
        }
        Model::Kv => {
            let check = objects::check(
                "linearizable-kv",
                "Every operation takes effect at one instant between its invocation and its return: a get gives what the \
                 puts and appends to its key have made of it.",
                &kv::keys(operations)?,
                budget,
            );
            Ok(vec![check])
        }
        Model::ListAppend => list_append::judge(operations, level, budget),
    }
}
