//! What a user can change about the JVMs of Apache Kafka.

use clap::Args;
use serde::{Deserialize, Serialize};

/// The judge reads warnings and errors, so no level may hide them.
const LEVELS: [&str; 4] = ["WARN", "INFO", "DEBUG", "TRACE"];
pub(super) const ROOT_LOGGER: &str = "root";

#[derive(Args, Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tuning {
    /// Puts the classes of a jar or a folder before those of Apache Kafka. Can be repeated.
    #[arg(long = "patch", value_name = "JAR|DIR", requires = "kafka")]
    pub(super) patches: Vec<String>,
    /// Adds an option to the JVMs of Apache Kafka, such as -Xmx512m or -ea. Can be repeated.
    #[arg(long = "jvm-option", value_name = "OPTION", requires = "kafka", allow_hyphen_values = true)]
    #[arg(value_parser = parse_jvm_option)]
    pub(super) jvm_options: Vec<String>,
    /// Sets the level of one of Apache Kafka's loggers, or of all: WARN, INFO, DEBUG or TRACE. Can be repeated.
    #[arg(long = "kafka-log", value_name = "[LOGGER=]LEVEL", requires = "kafka", value_parser = parse_log_level)]
    pub(super) log_levels: Vec<(String, String)>,
}

fn parse_jvm_option(option: &str) -> Result<String, &'static str> {
    let begins = |starts: &[&str]| starts.iter().any(|start| option.starts_with(start));
    match () {
        () if !option.starts_with('-') || option.contains(" -") => Err("expected one option, such as -Xmx512m"),
        () if begins(&["-cp", "-classpath", "--class-path", "-Djava.class.path", "-jar"]) => {
            Err("use --patch to add classes")
        }
        () if begins(&["-Dlog4j", "-Dslf4j"]) => Err("the judge reads Kafka's log; use --kafka-log for its levels"),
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
        return Err("expected WARN, INFO, DEBUG or TRACE; the judge needs the warnings and errors");
    }
    Ok((logger.to_owned(), level))
}

impl Tuning {
    /// The arguments that give another command the same values.
    pub(super) fn flags(&self) -> Vec<String> {
        let patches = self.patches.iter().flat_map(|patch| ["--patch".to_owned(), super::as_value(patch)]);
        patches.chain(self.jvm_flags()).collect()
    }

    /// The same without the patches, which the hash of the jars covers wherever they are.
    pub(super) fn jvm_flags(&self) -> Vec<String> {
        let options = self.jvm_options.iter().map(|option| ("--jvm-option", option.clone()));
        let levels = self.log_levels.iter().map(|(logger, level)| ("--kafka-log", format!("{logger}={level}")));
        options.chain(levels).flat_map(|(flag, value)| [flag.to_owned(), value]).collect()
    }
}
