//! The input of an application and what is expected of it, from the arguments and their files.

use crate::arguments::{ApplicationArgs, Expectation, InputFormat};
use bytes::Bytes;
use scenarios_application::{
    Comparison, Copies, Details, Feed, Goal, GoalInput, Guarantee, MAX_INPUT_MIB, MAX_RECORDS, MAX_TIME_LIMIT,
    ResultCheck, generated_records, is_of_kcat, read_json_records, read_records,
};
use scenarios_file::Scenario;
use scenarios_program::{Error, Result};
use std::io::Read;
use std::path::Path;

const DEFAULT_RECORDS: u32 = 300;
pub(super) const TOO_SLOW: &str = "at this --rate, the input takes 12h or more, which is the limit of a run";
/// Times of this century in seconds.
const SECONDS: std::ops::Range<i64> = 946_684_800..4_102_444_800;

type Record = ((Bytes, Bytes), Details);

/// The arguments that give another run the same copies, without quotes.
pub(crate) fn copy_flags(args: &ApplicationArgs) -> Vec<String> {
    let expectation = args.expectation().and_then(|expectation| clap::ValueEnum::to_possible_value(&expectation));
    let flags = [
        ("--copies", args.copies.as_ref().map(|(input, output)| format!("{input}:{output}"))),
        ("--rate", args.rate.map(|rate| rate.to_string())),
        ("--burst", args.burst.map(|count| count.to_string())),
        ("--input-format", is_json(args).then(|| "json".to_owned())),
        ("--expect", expectation.map(|value| value.get_name().to_owned())),
        ("--input", args.input.as_ref().map(|path| path.display().to_string())),
        ("--null-marker", args.null_marker.clone()),
        ("--quiet-time", args.quiet_time.map(|time| format!("{}ms", time.as_millis()))),
        ("--records", args.records.map(|count| count.to_string())),
    ];
    let words = |(flag, value): (&str, Option<String>)| match value {
        Some(value) if value.starts_with('-') => vec![format!("{flag}={value}")],
        Some(value) => vec![flag.to_owned(), value],
        None => Vec::new(),
    };
    let feeds = args.feed.iter().map(|(topic, file)| {
        ("--feed", Some(file.as_ref().map_or(topic.clone(), |file| format!("{topic}={}", file.display()))))
    });
    let groups = args.never_commits.iter().map(|group| ("--never-commits", Some(group.clone())));
    let switch = args.changes_values.then(|| "--changes-values".to_owned());
    feeds.chain(flags).chain(groups).flat_map(words).chain(switch).collect()
}

fn is_json(args: &ApplicationArgs) -> bool {
    args.input_format == Some(InputFormat::Json)
}

/// `is_system`: the application has services.
pub(crate) fn goal(args: &ApplicationArgs, has_user_check: bool, is_system: bool) -> Result<Goal> {
    let goal = Goal {
        check: requested_check(args)?,
        input: feed(args)?.map(GoalInput::Records),
        has_user_check,
        quiet_time: args.quiet_time,
        groups_without_commits: args.never_commits.clone(),
        ..Goal::default()
    };
    if args.input.is_some() && goal.feed().is_none() {
        return Err(Error::usage("in real time, --input needs --copies or --feed, and cannot be HTTP requests"));
    }
    if goal.quiet_time.is_some() && goal.feed().is_none() && !is_system {
        return Err(Error::usage("--quiet-time needs --copies, --feed or --system"));
    }
    if !goal.groups_without_commits.is_empty() && goal.feed().is_none() && !is_system {
        return Err(Error::usage("--never-commits needs --copies, --feed or --system"));
    }
    if goal.feeding_time() >= MAX_TIME_LIMIT {
        return Err(Error::usage(TOO_SLOW));
    }
    Ok(goal)
}

/// The topics after the colon of `--copies`.
fn outputs(args: &ApplicationArgs) -> Vec<String> {
    args.copies.iter().flat_map(|(_, outputs)| outputs.split(',')).map(str::to_owned).collect()
}

/// The check that `--copies` or `--expect` asks for.
fn requested_check(args: &ApplicationArgs) -> Result<Option<ResultCheck>> {
    if args.copies.is_none() && args.feed.is_empty() {
        return Ok(None);
    }
    let outputs = outputs(args);
    let guarantee = match args.expectation() {
        None => return Ok(None),
        Some(Expectation::SameResult) => {
            return Ok(Some(ResultCheck::Comparison(Comparison {
                is_same_result: true,
                topics: outputs,
                ..Comparison::default()
            })));
        }
        Some(Expectation::AtLeastOnce) => Guarantee::AtLeastOnce,
        Some(Expectation::ExactlyOnce) => Guarantee::ExactlyOnce,
    };
    if outputs.is_empty() {
        return Err(Error::usage("this --expect needs --copies; with --feed, use --check or `--expect same-result`"));
    }
    Ok(Some(ResultCheck::Copies(Copies { outputs, guarantee, changes_values: args.changes_values })))
}

fn feed(args: &ApplicationArgs) -> Result<Option<Feed>> {
    let sources = match args.copies.clone() {
        Some((input, _)) => vec![(input, None)],
        None => args.feed.clone(),
    };
    let Some((input, _)) = sources.first().cloned() else { return Ok(None) };
    if args.input.is_some() && args.records.is_some() {
        return Err(Error::usage("--records cannot be used with a file of records; remove --input or --records"));
    }
    let files = sources.iter().filter(|(_, file)| file.is_some()).count();
    if files == sources.len() && (args.input.is_some() || args.records.is_some()) {
        return Err(Error::usage("--feed names a file; remove --input and --records"));
    }
    if files == 0 && args.input.is_none() && args.null_marker.is_some() {
        return Err(Error::usage("--null-marker needs --input"));
    }

    let mut all = Vec::new();
    for (topic, file) in &sources {
        let mut records = match file.as_ref().or(args.input.as_ref()) {
            None => plain(generated_records(args.records.unwrap_or(DEFAULT_RECORDS) as usize)),
            Some(path) => read_input(path, args)
                .and_then(|records| route(records, topic, &outputs(args)))
                .map_err(|why| Error::invalid_file(path, why))?,
        };
        if *topic != input {
            records.iter_mut().for_each(|(_, details)| _ = details.topic.get_or_insert_with(|| topic.clone()));
        }
        all.extend(records);
        if all.len() > MAX_RECORDS {
            return Err(Error::Usage(format!("the feeds have more than {MAX_RECORDS} records together")));
        }
    }

    let (records, mut details): (Vec<_>, Vec<_>) = all.into_iter().unzip();
    if details.iter().all(|one| *one == Details::default()) {
        details = Vec::new();
    }
    let has_free_key = !records.is_empty() && records.iter().all(|(key, _)| key != Feed::ABORTED);
    Ok(Some(Feed {
        input,
        records,
        details,
        has_aborted: args.expectation() == Some(Expectation::ExactlyOnce) && has_free_key,
        null_marker: args.null_marker.clone().map(Into::into),
        interval: args.rate.map(|rate| rate.interval()),
        burst: args.burst,
        is_json: is_json(args),
    }))
}

fn plain(records: Vec<(Bytes, Bytes)>) -> Vec<Record> {
    records.into_iter().map(|record| (record, Details::default())).collect()
}

pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take((MAX_INPUT_MIB << 20) + 1).read_to_end(&mut bytes));
    if read.map_err(|error| error.to_string())? as u64 > MAX_INPUT_MIB << 20 {
        return Err(format!("it has more than {MAX_INPUT_MIB} MiB"));
    }
    Ok(bytes)
}

fn read_input(path: &Path, args: &ApplicationArgs) -> Result<Vec<Record>, String> {
    let bytes = read_file(path)?;
    if is_json(args) {
        let records = read_json_records(&bytes)?;
        let is_in_seconds = |details: &&Details| details.timestamp.is_some_and(|time| SECONDS.contains(&time));
        if let Some(Details { line, .. }) = records.iter().map(|(_, details)| details).find(is_in_seconds) {
            eprintln!(
                "note: {}: the time in line {line} is in 1970; times are milliseconds, not seconds",
                path.display()
            );
        }
        return Ok(records);
    }

    let records = read_records(&bytes.into())?;
    if args.input_format.is_none() && is_of_kcat(&records[0].1) {
        let choice = "add `--input-format json` for its records, or `--input-format text` to send each line as a value";
        return Err(format!("it looks like the output of `kcat -J`; {choice}"));
    }
    Ok(plain(records))
}

/// A sample of one topic goes to the topic of its flag, whatever its name was. In any other file, the lines keep their topics.
fn route(mut records: Vec<Record>, topic: &str, outputs: &[String]) -> Result<Vec<Record>, String> {
    if records.iter().all(|(_, details)| details.topic == records[0].1.topic) {
        records.iter_mut().for_each(|(_, details)| details.topic = None);
    }

    let mut all = records.iter().map(|(_, details)| details);
    if let Some(details) = all.clone().find(|details| details.topic.as_ref().is_some_and(|name| outputs.contains(name)))
    {
        return Err(format!("line {}: its topic is an output of --copies", details.line));
    }
    if all.all(|details| details.topic.as_ref().is_some_and(|name| name != topic)) {
        return Err(format!("its lines have several topics, but none has `{topic}`"));
    }
    Ok(records)
}

/// Refuses a record for a partition that `--topic` or the scenario has left out.
pub(crate) fn check_partitions(scenario: &Scenario, feed: &Feed) -> Result<()> {
    for (index, Details { partition, line, .. }) in feed.details.iter().enumerate() {
        if let Some(partition) = *partition
            && let Some(topic) = scenario.topics.iter().find(|topic| topic.name == feed.topic(index))
            && u32::from(partition) >= topic.partitions
        {
            let name = &topic.name;
            let last = topic.partitions - 1;
            return Err(Error::InvalidFile(format!(
                "line {line} of the input has partition {partition}, but the last one of {name} is {last}"
            )));
        }
    }
    Ok(())
}
