//! Finds out what a file of `--input` contains, if no flag names its topic.

use super::input_records::read_file;
use crate::arguments::{ApplicationArgs, InputFormat};
use scenarios_application::simulated::Application;
use scenarios_application::{Requests, looks_like_record, read_json_records};
use scenarios_file::Scenario;
use scenarios_program::{Error, Result};
use scenarios_runner::phases::Options;
use scenarios_spec::{ClientSpec, RunSpec};
use std::path::Path;
use std::time::Duration;

/// How long an application gets to subscribe.
const SUBSCRIBING: Duration = Duration::from_secs(30);

pub(super) enum InputKind {
    Requests(Requests),
    /// With the topic that the file names, if any.
    Records(InputFormat, Option<String>),
}

pub(super) fn of_file(path: &Path, args: &ApplicationArgs) -> Result<InputKind> {
    let invalid = |why: String| Error::invalid_file(path, why);
    if path.exists() && !path.is_file() {
        return Err(invalid("it is not a regular file, so it can be read only once; add --feed TOPIC".to_owned()));
    }
    let bytes = read_file(path).map_err(invalid)?;
    if args.input_format == Some(InputFormat::Text) {
        return Ok(InputKind::Records(InputFormat::Text, None));
    }

    let count = args.records.map(|count| count as usize);
    if let Some(requests) = Requests::read(&bytes, count, args.rate.map(|rate| rate.interval())).map_err(invalid)? {
        let of_records = [("--burst", args.burst.is_some()), ("--null-marker", args.null_marker.is_some())];
        return match crate::arguments::first_given(of_records) {
            Some(flag) => Err(Error::Usage(format!("{flag} does not apply to HTTP requests"))),
            None => Ok(InputKind::Requests(requests)),
        };
    }

    // A later line that is invalid must be an error, and not turn the whole file into text.
    let first = bytes.trim_ascii_start().split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
    match read_json_records(&bytes) {
        Ok(records) => Ok(InputKind::Records(InputFormat::Json, records[0].1.topic.clone())),
        Err(why) if args.input_format.is_some() || read_json_records(first).is_ok() => Err(invalid(why)),
        Err(why) if looks_like_record(first) => {
            Err(invalid(format!("{why}. To send each line as a value, add `--input-format text`")))
        }
        Err(_) => Ok(InputKind::Records(InputFormat::Text, None)),
    }
}

/// Reads a file of requests only for its credentials, which the folder of a run refers to.
pub(crate) fn learn_secrets(path: Option<&Path>) -> Result<()> {
    let Some(path) = path else { return Ok(()) };
    let requests = read_file(path).and_then(|bytes| Requests::read(&bytes, None, None));
    let requests = requests.map_err(|why| Error::invalid_file(path, why))?;
    requests.map(drop).ok_or_else(|| Error::usage("the folder of a run has its records; remove --input"))
}

/// Runs the application without input. It has nothing to write then, so it asks only for the topics that it reads.
pub(super) fn subscribed_topic(mut application: Application, mut scenario: Scenario) -> Result<String> {
    application.options.time_limit = if application.deployment.file.is_some() { 10 * SUBSCRIBING } else { SUBSCRIBING };
    application.add_defaults(&mut scenario);
    let spec = RunSpec { clients: ClientSpec::Simulated(application.into()), ..RunSpec::new("", scenario, 0) };
    let run = spec.try_run(&Options { without_observations: true, ..Options::default() }, &|_| {});
    let mut run = run.map_err(Error::Machine)?;

    run.topics
        .retain(|name| !name.starts_with('_') && !name.ends_with("-repartition") && !name.ends_with("-changelog"));
    let why = match &run.topics[..] {
        [topic] => {
            eprintln!("note: the input goes to {}, which the application reads", broker_types::OneLine(topic));
            return Ok(topic.clone());
        }
        [] => {
            let failure = reports::failure(&run.report).or(run.report.reasons.first().cloned());
            format!("the application asked for no topic{}", failure.map(|why| format!(" ({why})")).unwrap_or_default())
        }
        topics => format!("the application asked for {}", reports::text::list(topics)),
    };
    Err(Error::Usage(format!("the topic of --input is unknown; add --feed TOPIC: {}", broker_types::OneLine(&why))))
}
