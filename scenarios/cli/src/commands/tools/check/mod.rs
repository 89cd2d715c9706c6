//! `trial check`.

mod input;

use crate::arguments::{Common, Format};
use crate::inputs::run_folder::{PAGE, RESULTS, folder_of};
use checker::{CheckedHistory, Conventions, Model, Options, Requirements, Verdict, check_recorded_history};
use clap::Args;
use reports::Checked;
use scenarios_file::Bytes;
use scenarios_program::{Error, Result};
use std::path::{Path, PathBuf};

pub(crate) use scenarios_spec::folder::HISTORY;

#[derive(Args, Debug, Clone)]
#[command(after_help = CHECK_HELP)]
pub(crate) struct CheckArgs {
    /// History files, or folders written by `trial run` or Jepsen.
    #[arg(required = true, value_name = "HISTORY")]
    histories: Vec<PathBuf>,
    /// The data model to check the histories against. Default: detected for each history.
    #[arg(long, value_parser = models(), env = "TRIAL_MODEL")]
    model: Option<checker::Model>,
    /// The isolation level required of list-append transactions: read-committed, snapshot-isolation, serializable, ...
    #[arg(long, default_value_t, env = "TRIAL_LEVEL")]
    level: checker::Level,
    /// The maximum number of search steps for each history. A history that needs more is inconclusive.
    #[arg(long, value_name = "STEPS", default_value_t = checker::Options::BUDGET, env = "TRIAL_BUDGET")]
    budget: u64,
    /// Whether values are `[key value]`, with one register for each key. Default: detected for each history.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    independent: Option<bool>,
    /// The initial value of each register, in EDN. Default: nil.
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    initial: Option<String>,
    /// The maximum size of each history. A history is checked in memory.
    #[arg(long, value_name = "SIZE", default_value = "1GiB", env = "TRIAL_MAX_SIZE")]
    max_size: scenarios_file::Bytes,
}

fn models() -> impl clap::builder::TypedValueParser<Value = checker::Model> {
    use clap::builder::TypedValueParser;
    clap::builder::PossibleValuesParser::new(checker::Model::ALL.map(checker::Model::name))
        .try_map(|name| name.parse::<checker::Model>())
}

const CHECK_HELP: &str = "Models:
  kafka         what clients of Kafka see: lost writes, duplicates, order, stale reads, ...
  log           each partition as one linearizable log
  register      :read and :write; the first value is nil, or --initial
  cas-register  the same with :cas [from to]
  kv            :get, :put and :append of strings by key; a missing key has an empty string
  list-append   transactions that append to lists and read them

Formats, detected by content:
  JSON lines    one operation per line, as `trial run` writes them (history.jsonl)
  EDN           {:process 0, :type :invoke, :f :append, :key \"0\", :value \"x\"}, then :ok, :fail or :info
  Jepsen's log  INFO  jepsen.util - 4<TAB>:invoke<TAB>:cas<TAB>[2 4]
  history.txt   4<TAB>:invoke<TAB>:cas<TAB>[2 4]
  JSON          the maps of EDN as objects, in an array (elle-cli) or one per line

Examples:
  trial check target/trial/leader-crash-000000000000002a/     the history of a run
  trial check etcd_*.log --model cas-register                 Jepsen's logs
  trial check history.edn --format json | jq '.[].verdict'

All histories are checked, and the worst result determines the exit code. From worst to best:
14 (invalid history; the message names the line), 10 (a guarantee was violated),
11 (inconclusive: the history is empty or needs more search steps), 0 (pass).";

pub(crate) fn check(args: &CheckArgs, common: &Common) -> Result<Requirements> {
    let conventions = Conventions { independent: args.independent, initial: args.initial.clone() };
    let options = Options { model: args.model, budget: args.budget, level: args.level, conventions };
    check_all(&args.histories, &options, args.max_size, common)
}

/// Checks and prints each history, also after an invalid one.
pub(super) fn check_all(paths: &[PathBuf], options: &Options, limit: Bytes, common: &Common) -> Result<Requirements> {
    let colored = common.is_colored();
    let mut histories = Vec::with_capacity(paths.len());
    let mut errors = Vec::new();
    for path in paths {
        // Any other file may be a history.
        let folder = if path.ends_with(PAGE) { &folder_of(path) } else { path };
        let judged = judge(folder, options, limit);
        let checked = Checked { history: path.display().to_string(), judged };
        if common.format == Format::Text {
            print(&checked, common, colored, histories.is_empty());
        }
        if let Err(error) = &checked.judged {
            errors.push(Error::invalid_file(path, error));
        }
        histories.push(checked);
    }
    if common.format == Format::Json {
        outln!("{:#}", reports::check_json(&histories));
    }
    Error::if_any(errors)?;
    let judged = histories.into_iter().filter_map(|checked| checked.judged.ok());
    Ok(judged.flat_map(|judged| judged.requirements).collect())
}

/// Judges a history. For the folder of a run, adds the results that its history cannot repeat.
fn judge(path: &Path, options: &Options, limit: Bytes) -> Result<CheckedHistory, String> {
    let mut judged = check_recorded_history(&input::history(path, limit)?, options)?;
    let results = path.join(RESULTS);
    if results.exists() && options.model.is_none_or(|model| model == Model::Kafka) {
        let json = input::text(&results, limit);
        json.and_then(|json| reports::add_recorded_run(&mut judged, &json))
            .map_err(|error| format!("{RESULTS}: {error}; name {HISTORY} to check only the history"))?;
    }
    Ok(judged)
}

fn print(checked: &Checked, common: &Common, colored: bool, is_first: bool) {
    let text = reports::terminal::render_checked(checked, colored, common.verbose);
    let is_plain = checked.judged.as_ref().is_ok_and(|judged| {
        judged.verdict == Verdict::Pass
            && judged.reasons.is_empty()
            && judged.turned_off.is_empty()
            && judged.checks.iter().all(|check| check.allowed.is_empty() && check.not_judged.is_empty())
    });
    if common.quiet || (is_plain && !common.verbose) {
        outln!("{}", text.lines().next().unwrap_or_default());
        return;
    }
    if !is_first {
        outln!();
    }
    out!("{text}");
}
