//! What a user can change about the JVMs of Apache Kafka.

use clap::Args;
use scenarios_apache::ROOT_LOGGER;
use scenarios_file::Tuning;

/// The judge reads warnings and errors, so no level may hide them.
const LEVELS: [&str; 4] = ["WARN", "INFO", "DEBUG", "TRACE"];

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct TuningArgs {
    /// The Apache Kafka version that `upgrade` steps install. --patch applies to this version, and --swarm and `hunt`
    /// then generate upgrades too.
    #[arg(long, value_name = "VERSION|DIR", requires = "kafka")]
    pub(crate) upgrade_to: Option<String>,
    /// Patches Apache Kafka by putting this jar or folder first on the class path. Can be repeated.
    #[arg(long = "patch", value_name = "JAR|DIR", requires = "kafka")]
    patches: Vec<String>,
    /// Lists the lines and branches that changed since this Apache Kafka version and that no run covered. Default: the
    /// --baseline version.
    #[arg(long, value_name = "VERSION|DIR", requires = "kafka", conflicts_with = "no_agent")]
    pub(crate) changes_since: Option<String>,
    /// Disables trial's Java agent. No thread delays are injected, and fewer checks apply to Apache Kafka.
    #[arg(long)]
    pub(crate) no_agent: bool,
    /// Lets the agent report each branch of Apache Kafka. `verify` keeps them, to choose the scenarios for a patch.
    #[arg(long, requires = "kafka", hide = true)]
    pub(crate) record_branches: bool,
    /// Turns on a mutant of Apache Kafka that `trial mutants` lists, such as `UnifiedLog.java:1270:1:jumps`. With
    /// `none`, the run has the mutants' instrumentation, but no mutant.
    #[arg(long, value_name = "NAME", requires = "kafka", conflicts_with = "no_agent")]
    pub(crate) mutant: Option<String>,
    /// Adds an option to the JVMs of Apache Kafka, such as -Xmx512m or -ea. Can be repeated.
    #[arg(long = "jvm-option", value_name = "OPTION", requires = "kafka", allow_hyphen_values = true)]
    #[arg(value_parser = parse_jvm_option)]
    jvm_options: Vec<String>,
    /// Sets the level of one Apache Kafka logger, or of all loggers: WARN, INFO, DEBUG or TRACE. Can be repeated.
    #[arg(long = "kafka-log", value_name = "[LOGGER=]LEVEL", requires = "kafka", value_parser = parse_log_level)]
    log_levels: Vec<(String, String)>,
}

impl From<TuningArgs> for Tuning {
    fn from(args: TuningArgs) -> Self {
        Tuning {
            upgrade_to: args.upgrade_to,
            patches: args.patches,
            changes_since: args.changes_since,
            no_agent: args.no_agent,
            record_branches: args.record_branches,
            mutant: args.mutant,
            tested: None,
            jvm_options: args.jvm_options,
            log_levels: args.log_levels,
        }
    }
}

fn parse_jvm_option(option: &str) -> Result<String, &'static str> {
    let begins = |starts: &[&str]| starts.iter().any(|start| option.starts_with(start));
    match () {
        () if !option.starts_with('-') || option.contains(" -") => Err("expected one option, such as -Xmx512m"),
        () if begins(&["-cp", "-classpath", "--class-path", "-Djava.class.path", "-jar"]) => {
            Err("use --patch to add classes")
        }
        () if begins(&["-Dlog4j", "-Dslf4j"]) => Err("the checker reads Kafka's log; use --kafka-log for its levels"),
        () => Ok(option.to_owned()),
    }
}

fn parse_log_level(text: &str) -> Result<(String, String), &'static str> {
    let (logger, level) = text.split_once('=').unwrap_or((ROOT_LOGGER, text));
    let (logger, level) = (logger.trim(), level.trim().to_ascii_uppercase());
    if logger.is_empty() || !logger.chars().all(|one| one.is_ascii_alphanumeric() || "._$-".contains(one)) {
        return Err("expected the name of a package or a class, as in kafka.cluster=DEBUG");
    }
    if !LEVELS.contains(&level.as_str()) {
        return Err("expected WARN, INFO, DEBUG or TRACE; the checker needs the warnings and errors");
    }
    Ok((logger.to_owned(), level))
}
