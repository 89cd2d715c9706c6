//! Judges the text of a recorded history: detects its format, chooses a model, and runs the checks of that model.

use crate::verdict::{CheckResult, Verdict};
use checker_histories::readers::edn::Kind;
use checker_histories::readers::{Form, Operation, Operations, read_operations};
use checker_histories::{Conventions, Level, Model as General, RequirementKind, Requirements};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The system that a history comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Model {
    /// Kafka, with all checks of client operations.
    Kafka,
    /// Kafka, with only the checks that each partition is a linearizable log.
    Log,
    /// A register, a store or a list.
    General(General),
}

impl Model {
    pub const ALL: [Model; 6] = [
        Model::Kafka,
        Model::Log,
        Model::General(General::ALL[0]),
        Model::General(General::ALL[1]),
        Model::General(General::ALL[2]),
        Model::General(General::ALL[3]),
    ];

    /// The name on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Model::Kafka => "kafka",
            Model::Log => "log",
            Model::General(model) => model.name(),
        }
    }
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Model {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Model::ALL.into_iter().find(|model| model.name() == text);
        found.ok_or_else(|| {
            format!("unknown model `{text}`; expected one of {}", Model::ALL.map(Model::name).join(", "))
        })
    }
}

#[derive(Clone, Debug)]
pub struct Options {
    /// `None` chooses the model by the operations.
    pub model: Option<Model>,
    /// The maximum number of steps of a search. A check that needs more is inconclusive.
    pub budget: u64,
    /// The isolation level that transactions on lists are checked against.
    pub level: Level,
    pub conventions: Conventions,
}

impl Options {
    /// The default of `budget`. It takes a few seconds.
    pub const BUDGET: u64 = 100_000_000;
}

impl Default for Options {
    fn default() -> Self {
        Options { model: None, budget: Self::BUDGET, level: Level::default(), conventions: Conventions::default() }
    }
}

/// The result of judging a history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckedHistory {
    /// `None` if the history has no operations to choose a model by.
    pub model: Option<Model>,
    pub verdict: Verdict,
    /// The reasons, if the verdict is not a pass, or is better than that of the recorded run.
    pub reasons: Vec<String>,
    pub checks: Vec<CheckResult>,
    /// The number of operations.
    pub operations: usize,
    /// The longest delay of a reader. Only JSON lines have the times for it.
    pub lag: Option<crate::RealtimeLag>,
    /// When partitions of groups had no consumer. Also only for JSON lines.
    pub groups: Vec<crate::GroupGaps>,
    /// The rules, names and losses that the history was recorded with.
    pub context: crate::Context,
    /// The checks that were turned off in the run of the history, each with the reason.
    pub turned_off: BTreeMap<String, String>,
    /// What the verdict and the reasons follow from.
    pub requirements: Requirements,
}

impl CheckedHistory {
    fn of(model: Option<Model>, operations: usize, checks: Vec<CheckResult>) -> Self {
        let mut judged = CheckedHistory {
            model,
            verdict: Verdict::Inconclusive,
            reasons: Vec::new(),
            checks,
            operations,
            lag: None,
            groups: Vec::new(),
            context: crate::Context::default(),
            turned_off: BTreeMap::new(),
            requirements: Requirements::default(),
        };
        judged.conclude(Requirements::default());
        judged
    }

    /// Derives the verdict from the checks, and from the other requirements of the run that recorded the history.
    pub fn conclude(&mut self, mut requirements: Requirements) {
        requirements.add_checks(&self.checks);
        if self.operations == 0 {
            requirements.set(RequirementKind::Coverage.missing("cases", "the history has no operations"));
        }
        self.verdict = requirements.verdict();
        self.reasons = requirements.reasons();
        self.requirements = requirements;
    }
}

/// Judges a history.
///
/// # Errors
/// Reports the first invalid line, or that the model does not support the format.
pub fn check_recorded_history(text: &str, options: &Options) -> Result<CheckedHistory, String> {
    let Some(form) = Form::of(text)? else {
        return Ok(CheckedHistory::of(options.model, 0, Vec::new()));
    };
    if form == Form::JsonLines {
        options.conventions.validate(None)?;
        return judge_json(text, options);
    }
    let operations = read_operations(text, form)?;
    let model = options.model.or_else(|| model_of(&operations));
    if options.model.is_none() && only_reads_collections(&operations) {
        return Err(
            "the model is ambiguous, because the history only reads collections; if they are values of a register, \
                    pass --model register"
                .to_owned(),
        );
    }
    if matches!(model, Some(Model::Kafka | Model::Log)) {
        options.conventions.validate(None)?;
        if form == Form::JepsenJson {
            return Err(
                "JSON loses the types of the keys in Jepsen's Kafka operations; check history.edn instead".to_owned()
            );
        }
    }
    match model {
        None => match operations.iter().next() {
            None => Ok(CheckedHistory::of(None, 0, Vec::new())),
            Some(first) => Err(format!(
                "line {}: no model has the operation :{}; choose a model with --model",
                first.line(),
                first.name
            )),
        },
        Some(Model::General(general)) => {
            let checks = checker_histories::check_history(
                &operations,
                general,
                options.level,
                options.budget,
                &options.conventions,
            )?;
            Ok(CheckedHistory::of(model, operations.len(), checks))
        }
        Some(Model::Kafka) => Ok(CheckedHistory::of(
            model,
            operations.len(),
            crate::formats::jepsen_kafka::judge(&operations, crate::check_history)?,
        )),
        Some(Model::Log) => Ok(CheckedHistory::of(
            model,
            operations.len(),
            crate::formats::jepsen_kafka::judge(&operations, crate::check_plain_log)?,
        )),
    }
}

fn judge_json(text: &str, options: &Options) -> Result<CheckedHistory, String> {
    let (context, history) = crate::read_recording(text)?;
    let context = context.unwrap_or_else(|| crate::Context { allowed: crate::Allowed::NoLoss, ..Default::default() });
    let model = options.model.unwrap_or(Model::Kafka);
    let checks = match model {
        Model::Kafka => crate::check_history(&history, &context),
        Model::Log => crate::check_plain_log(&history, &context),
        _ => return Err(format!("JSON lines contain operations of Kafka; model {model} needs EDN or Jepsen's log")),
    };
    let (lag, groups) = (crate::realtime_lag(&history), crate::group_gaps(&history, &context));
    let mut judged = CheckedHistory { lag, groups, ..CheckedHistory::of(Some(model), history.ops.len(), checks) };
    if let Some(why) = &context.incomplete {
        judged.conclude([RequirementKind::Runs.missing(crate::FINAL_CHECKS, why)].into_iter().collect());
    }
    Ok(CheckedHistory { context, ..judged })
}

/// Returns the model of the first operation that belongs to only one.
fn model_of(operations: &Operations<'_>) -> Option<Model> {
    operations.iter().find_map(|operation| match is_kafka(&operation) {
        true => Some(Model::Kafka),
        false => General::of(&operation, operations).map(Model::General),
    })
}

/// Returns true for reads that may as well be from a set or a bank.
fn only_reads_collections(operations: &Operations<'_>) -> bool {
    operations.names().all(|name| name == "read")
        && operations.iter().any(|read| {
            read.asked().is_nil()
                && matches!(read.answered().kind, Kind::Map(_) | Kind::Set(_) | Kind::Vector(_) | Kind::List(_))
        })
}

fn is_kafka(operation: &Operation<'_>) -> bool {
    match operation.name {
        "send" | "poll" | "assign" | "subscribe" | "crash" => true,
        "txn" => {
            let steps = operation.asked().items().unwrap_or_default();
            let mut names = steps.iter().filter_map(|step| step.items()?.first()?.keyword());
            names.any(|name| matches!(name, "send" | "poll"))
        }
        _ => false,
    }
}
