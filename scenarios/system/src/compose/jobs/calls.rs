//! What the calls of Kafka's tools do to the topics of a cluster.

use crate::error::JobError;
use crate::limits::MAX_PARTITIONS;
use scenarios_file::CreatedTopic;

/// Tools that only wait or report, and the scripts that start a broker.
const WITHOUT_EFFECT: &str = "cub dub ub nc ncat ping hostname kafka-broker-api-versions kafka-log-dirs \
    kafka-get-offsets kafka-storage kafka-server-start start-kafka run configure ensure launch setup entrypoint";
/// Tools that only report with one of these arguments.
const QUERIES: [(&str, &[&str]); 7] = [
    ("kafka-topics", &["--list", "--describe", "--version"]),
    ("kafka-configs", &["--describe"]),
    ("kafka-acls", &["--list"]),
    ("kafka-consumer-groups", &["--list", "--describe"]),
    ("kafka-cluster", &["cluster-id"]),
    ("kafka-metadata-quorum", &["describe"]),
    ("rpk", &["list", "describe", "info", "health", "status", "metadata", "version", "start"]),
];
/// Flags that take no value.
const SWITCHES: &str = "--create --alter --delete --if-not-exists --if-exists --force -v --verbose";
/// Flags that say how a tool reaches the cluster, and those that choose what it does.
const WITHOUT_SETTING: &str = "--bootstrap-server --zookeeper --command-config --brokers -X --user --password \
    --sasl-mechanism --entity-type --entity-name --topic";

/// In the order of their creation.
#[derive(Clone, Default)]
pub(super) struct Topics {
    pub(super) all: Vec<CreatedTopic>,
}

/// The arguments of a call.
#[derive(Default)]
struct Arguments<'a> {
    /// A switch has an empty value.
    flags: Vec<(&'a str, &'a str)>,
    words: Vec<&'a str>,
}

fn is_among(names: &str, name: &str) -> bool {
    names.split_whitespace().any(|known| known == name)
}

impl<'a> Arguments<'a> {
    fn parse(all: &'a [String]) -> Self {
        let mut arguments = Arguments::default();
        let mut rest = all.iter().map(String::as_str);
        while let Some(word) = rest.next() {
            match word.split_once('=') {
                _ if !word.starts_with('-') => arguments.words.push(word),
                _ if is_among(SWITCHES, word) => arguments.flags.push((word, "")),
                Some(flag) => arguments.flags.push(flag),
                None => arguments.flags.push((word, rest.next().unwrap_or_default())),
            }
        }
        arguments
    }

    fn value(&self, wanted: &str) -> Option<&'a str> {
        self.flags.iter().find(|(flag, _)| *flag == wanted).map(|(_, value)| *value)
    }

    fn has(&self, switch: &str) -> bool {
        self.value(switch).is_some()
    }

    fn configure(&self, topic: &mut CreatedTopic) -> Result<(), JobError> {
        for &(flag, value) in &self.flags {
            match flag {
                "--partitions" | "-p" => topic.partitions = count(value, MAX_PARTITIONS)?,
                "--replication-factor" | "--replicas" | "-r" => topic.replicas = count(value, u32::MAX)?,
                "--replica-assignment" => {
                    topic.partitions = count(&value.split(',').count().to_string(), MAX_PARTITIONS)?;
                    topic.replicas = value.split(',').next().map(|first| first.split(':').count() as u32);
                }
                "--config" | "--topic-config" | "-c" | "--set" | "-s" => set(topic, value)?,
                "--add-config" => {
                    settings(value).try_for_each(|setting| set(topic, &setting.replace(['[', ']'], "")))?;
                }
                _ if is_among(WITHOUT_SETTING, flag) || is_among(SWITCHES, flag) => {}
                _ => return Err(JobError::UnknownFlag(flag.to_string())),
            }
        }
        Ok(())
    }
}

/// Splits `a=1,b=[x,y]` at the commas outside brackets.
fn settings(list: &str) -> impl Iterator<Item = &str> {
    let mut is_inside = false;
    list.split(move |char| {
        is_inside = char == '[' || is_inside && char != ']';
        char == ',' && !is_inside
    })
}

fn set(topic: &mut CreatedTopic, setting: &str) -> Result<(), JobError> {
    let (key, value) = setting.split_once('=').ok_or(JobError::SettingWithoutValue)?;
    topic
        .set(key.trim(), value.trim())
        .map_err(|cause| JobError::UnsupportedSetting { topic: topic.name.clone(), cause })
}

/// `None` for -1, which stands for the cluster's default.
fn count(text: &str, most: u32) -> Result<Option<u32>, JobError> {
    match text.parse() {
        _ if text == "-1" => Ok(None),
        Ok(count) if (1..=most).contains(&count) => Ok(Some(count)),
        _ => Err(JobError::InvalidCount(text.to_owned())),
    }
}

impl Topics {
    /// Applies a call, which begins with the name of its program.
    ///
    /// # Errors
    /// Why the effect of the call is unknown, as a clause.
    pub(super) fn apply(&mut self, call: &[String]) -> Result<(), JobError> {
        let Some((program, words)) = call.split_first() else { return Ok(()) };
        let program = program.trim_end_matches(".sh");
        let arguments = Arguments::parse(words);
        let of_entity =
            arguments.value("--entity-name").filter(|_name| arguments.value("--entity-type") == Some("topics"));
        let is_query = |(tool, queries): &(&str, &[&str])| {
            *tool == program && words.iter().any(|word| queries.contains(&word.as_str()))
        };

        match (program, arguments.value("--topic").or(of_entity), &arguments.words[..]) {
            ("kafka-topics", Some(name), _) if arguments.has("--create") => {
                self.create(name, |new| arguments.configure(new))
            }
            ("kafka-topics" | "kafka-configs", Some(name), _) if arguments.has("--alter") => {
                self.alter(name, &arguments)
            }
            ("kafka-topics", Some(name), _) if arguments.has("--delete") => {
                self.all.retain(|topic| topic.name != name);
                Ok(())
            }
            ("rpk", _, ["topic", "create", names @ ..]) => {
                names.iter().try_for_each(|name| self.create(name, |new| arguments.configure(new)))
            }
            ("rpk", _, ["topic", "alter-config", names @ ..]) => {
                names.iter().try_for_each(|name| self.alter(name, &arguments))
            }
            _ if is_among(WITHOUT_EFFECT, program) || QUERIES.iter().any(is_query) => Ok(()),
            _ => Err(JobError::OtherProgram(program.to_string())),
        }
    }

    /// Adds the entries of `KAFKA_CREATE_TOPICS`, such as `stock:3:1:compact`.
    pub(super) fn add_listed(&mut self, list: &str, separator: &str) -> Result<(), JobError> {
        for entry in list.split(separator).map(str::trim).filter(|entry| !entry.is_empty()) {
            let [name, partitions, replicas, ref policy @ ..] = Vec::from_iter(entry.splitn(4, ':'))[..] else {
                return Err(JobError::InvalidTopicList);
            };
            self.create(name, |topic| {
                topic.partitions = count(partitions, MAX_PARTITIONS)?;
                topic.replicas = count(replicas, u32::MAX)?;
                policy.iter().try_for_each(|policy| set(topic, &format!("cleanup.policy={policy}")))
            })?;
        }
        Ok(())
    }

    /// As in Kafka, a topic that exists stays as it is.
    fn create(
        &mut self,
        name: &str,
        configure: impl Fn(&mut CreatedTopic) -> Result<(), JobError>,
    ) -> Result<(), JobError> {
        let is_allowed = |char: char| char.is_ascii_alphanumeric() || "._-".contains(char);
        if !(1..=249).contains(&name.len()) || !name.chars().all(is_allowed) || name.starts_with("__consumer_") {
            return Err(JobError::InvalidTopicName(name.to_owned()));
        }
        let mut topic = CreatedTopic::new(name);
        configure(&mut topic)?;
        if self.all.iter().all(|known| known.name != name) {
            self.all.push(topic);
        }
        Ok(())
    }

    fn alter(&mut self, name: &str, arguments: &Arguments<'_>) -> Result<(), JobError> {
        let topic = self.all.iter_mut().find(|topic| topic.name == name);
        arguments.configure(topic.ok_or_else(|| JobError::UnknownTopic(name.to_owned()))?)
    }
}
