//! `--shard auto`: the shard of this job, from the variables of the engine that started it.

/// The number of shards, for engines that do not provide it.
const SHARDS: &str = "TRIAL_SHARDS";
const SLURM: &str = "SLURM_ARRAY_TASK_ID";

/// The variable with the index, the first index, and the variable with the number of jobs.
const ENGINES: &[(&str, u64, &str)] = &[
    (SLURM, 0, "SLURM_ARRAY_TASK_COUNT"),
    ("JOB_COMPLETION_INDEX", 0, SHARDS),
    ("CI_NODE_INDEX", 1, "CI_NODE_TOTAL"),
    ("BUILDKITE_PARALLEL_JOB", 0, "BUILDKITE_PARALLEL_JOB_COUNT"),
    ("HQ_TASK_ID", 0, SHARDS),
];

/// Returns the index, from 0, and the number of shards.
///
/// # Errors
/// The variables do not describe exactly one shard. A guess would run some seeds twice, and others never.
pub fn detect(variable: impl Fn(&str) -> Option<String>) -> Result<(u64, u64), String> {
    let text = |name: &str| variable(name).filter(|value| !value.is_empty());
    let number = |name: &str| {
        text(name)
            .map(|value| value.parse::<u64>().map_err(|_| format!("{name} is {value:?}; expected a number")))
            .transpose()
    };
    let mut found = Vec::new();
    for (name, first, total) in ENGINES {
        found.extend(number(name)?.map(|index| (*name, index, *first, *total)));
    }
    let (name, index, mut first, total) = match found[..] {
        [one] => one,
        [] => {
            let names: Vec<&str> = ENGINES.iter().map(|(name, ..)| *name).collect();
            return Err(format!("none of {} is set; use --shard I/N", names.join(", ")));
        }
        [(one, ..), (other, ..), ..] => return Err(format!("both {one} and {other} are set; use --shard I/N")),
    };
    let count =
        number(total)?.ok_or_else(|| format!("{name} is set, but not {total}; set it to the number of jobs"))?;
    if name == SLURM {
        first = number("SLURM_ARRAY_TASK_MIN")?.unwrap_or(first);
        let has_gaps =
            number("SLURM_ARRAY_TASK_MAX")?.is_some_and(|last| last.checked_sub(first) != count.checked_sub(1));
        if has_gaps || number("SLURM_ARRAY_TASK_STEP")?.is_some_and(|step| step > 1) {
            return Err("the indexes of this Slurm array have gaps; use a range such as --array=0-7".to_owned());
        }
    }
    let shard = index.checked_sub(first).filter(|shard| *shard < count);
    let shard =
        shard.ok_or_else(|| format!("{name} is {index}, but {total} is {count} and indexes start at {first}"))?;
    Ok((shard, count))
}
