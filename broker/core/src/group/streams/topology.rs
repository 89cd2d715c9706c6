//! Checks a topology, and derives its tasks and the sizes of its internal topics from the source topics.

use crate::metadata::MetadataImage;
use broker_types::TopicName;
use broker_types::lean::{LeanMap, LeanSet};
use broker_wire::messages::streams::{InternalTopic, Status, Subtopology, Topology};
use std::sync::Arc;

const MAX_SUBTOPOLOGIES: usize = 1000;
/// Each mention counts.
const MAX_TOPICS: usize = 5000;
const MAX_TASKS: i64 = 100_000;
/// The names and settings of a topology. Its record then fits into a batch of the default size.
const MAX_TEXT_BYTES: usize = 512 << 10;

/// What a topology needs with the present metadata.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Layout {
    /// The number of partitions of each topic. Empty if they cannot be derived.
    pub(super) sizes: LeanMap<TopicName, i32>,
    /// For each subtopology, the number of its tasks and whether they have state. Empty if there is a problem.
    pub(super) tasks: LeanMap<Arc<str>, (i32, bool)>,
    pub(super) problem: Option<Status>,
}

/// Sorts what has no order, so that equal topologies compare as equal.
pub(super) fn normalized(mut topology: Topology) -> Topology {
    topology.subtopologies.sort_by(|a, b| a.id.cmp(&b.id));
    topology
}

fn internal(part: &Subtopology) -> impl Iterator<Item = &InternalTopic> {
    part.repartition_sources.iter().chain(&part.changelogs)
}

/// The groups of topics that need the same size. An entry is `None` if its position is invalid.
fn copartitioned(part: &Subtopology) -> impl Iterator<Item = Vec<Option<&TopicName>>> {
    part.copartitioned.iter().map(|group| {
        let sources = group.sources.iter().map(|index| part.sources.get(usize::try_from(*index).ok()?));
        let others = group
            .repartition_sources
            .iter()
            .map(|index| Some(&part.repartition_sources.get(usize::try_from(*index).ok()?)?.name));
        sources.chain(others).chain(group.source_patterns.iter().map(|_| None)).collect()
    })
}

/// Checks what does not depend on the metadata.
pub(super) fn check(topology: &Topology) -> Result<(), String> {
    let parts = &topology.subtopologies;
    let names = || parts.iter().flat_map(Subtopology::topics);
    let configs = parts
        .iter()
        .flat_map(internal)
        .flat_map(|topic| &topic.configs)
        .map(|config| config.key.len() + config.value.len() + 3);
    let bytes: usize =
        names().map(|name| name.as_str().len()).chain(parts.iter().map(|part| part.id.len())).chain(configs).sum();
    let mentions =
        names().count() + parts.iter().flat_map(copartitioned).map(|group| group.len().max(1)).sum::<usize>();
    if parts.len() > MAX_SUBTOPOLOGIES || mentions > MAX_TOPICS || bytes > MAX_TEXT_BYTES {
        return Err(format!(
            "A topology can have at most {MAX_SUBTOPOLOGIES} subtopologies, {MAX_TOPICS} topics and {MAX_TEXT_BYTES} bytes of text."
        ));
    }
    if let Some(name) = names().find(|name| name.is_internal() || !is_topic_name(name)) {
        return Err(format!("A topology cannot use a topic with the name `{name}`."));
    }
    let (mut ids, mut inputs) = (LeanSet::new(), LeanSet::new());
    for part in parts {
        let problem = match () {
            () if topology.epoch < 0 => "has a negative epoch",
            () if part.id.is_empty() || !ids.insert(&part.id) => "needs an id of its own",
            () if part.inputs().next().is_none() => "reads no topic",
            () if !part.inputs().all(|name| inputs.insert(name)) => "reads a topic that is read already",
            () if part.changelogs.iter().any(|topic| topic.partitions != 0) => {
                "sets the number of partitions of a changelog"
            }
            () if part.repartition_sources.iter().any(|topic| topic.partitions < 0) => {
                "has a negative number of partitions"
            }
            () if copartitioned(part).flatten().any(|name| name.is_none()) => {
                "copartitions a topic that it does not have"
            }
            () => continue,
        };
        return Err(format!("Subtopology `{}` {problem}.", part.id));
    }
    let mut sizes = parts.iter().flat_map(|part| &part.sources).map(|name| (name.clone(), 1)).collect();
    derive_repartitions(parts, &mut sizes);
    match inputs.into_iter().find(|name| !sizes.contains_key(*name)) {
        Some(name) => Err(format!("No source topic leads to the repartition topic `{name}`.")),
        None => Ok(()),
    }
}

fn is_topic_name(name: &TopicName) -> bool {
    crate::controller::check_name(name).is_ok()
}

fn task_count(part: &Subtopology, sizes: &LeanMap<TopicName, i32>) -> Option<i32> {
    part.inputs().filter_map(|name| sizes.get(name)).copied().max()
}

/// A repartition topic without a size gets one partition for each task that writes to it.
fn derive_repartitions(parts: &[Subtopology], sizes: &mut LeanMap<TopicName, i32>) {
    let fixed = parts.iter().flat_map(|part| &part.repartition_sources).filter(|topic| topic.partitions > 0);
    sizes.extend(fixed.map(|topic| (topic.name.clone(), topic.partitions)));
    let readers: LeanMap<_, _> =
        (0..).zip(parts).flat_map(|(index, part)| part.inputs().map(move |name| (name, index))).collect();
    // The largest size reaches each topic first.
    let mut next: LeanSet<(i32, usize)> =
        (0..).zip(parts).filter_map(|(index, part)| Some((task_count(part, sizes)?, index))).collect();
    while let Some((size, index)) = next.pop_last() {
        for sink in &parts[index].repartition_sinks {
            if !sizes.contains_key(sink) {
                sizes.insert(sink.clone(), size);
                next.extend(readers.get(sink).map(|reader| (size, *reader)));
            }
        }
    }
}

fn listed<'a>(names: impl Iterator<Item = &'a TopicName>) -> String {
    names.map(TopicName::as_str).collect::<Vec<_>>().join(", ")
}

fn wrongly_partitioned<T>(detail: &str) -> Result<T, Status> {
    Err(Status::new(Status::INCORRECTLY_PARTITIONED_TOPICS, detail))
}

fn sizes(
    parts: &[Subtopology],
    existing: &dyn Fn(&TopicName) -> Option<i32>,
) -> Result<LeanMap<TopicName, i32>, Status> {
    let sources = || parts.iter().flat_map(|part| &part.sources);
    let missing = listed(sources().filter(|name| existing(name).is_none()));
    if !missing.is_empty() {
        return Err(Status::new(Status::MISSING_SOURCE_TOPICS, &format!("Source topics are missing: {missing}.")));
    }
    let mut sizes = sources().filter_map(|name| Some((name.clone(), existing(name)?))).collect();
    derive_repartitions(parts, &mut sizes);
    for part in parts {
        let flexible: LeanSet<_> =
            part.repartition_sources.iter().filter(|topic| topic.partitions == 0).map(|topic| &topic.name).collect();
        for group in copartitioned(part) {
            let names = || group.iter().flatten().copied();
            let given: LeanSet<_> =
                names().filter(|name| !flexible.contains(name)).filter_map(|name| sizes.get(name)).collect();
            if given.len() > 1 {
                return wrongly_partitioned(&format!(
                    "These topics need the same number of partitions: {}.",
                    listed(names())
                ));
            }
            let size = given.first().copied().or_else(|| names().filter_map(|name| sizes.get(name)).max()).copied();
            sizes.extend(names().filter_map(|name| Some((name.clone(), size?))));
        }
    }
    for part in parts {
        let tasks = task_count(part, &sizes).unwrap_or(0);
        for changelog in &part.changelogs {
            sizes.entry(changelog.name.clone()).and_modify(|size| *size = tasks.max(*size)).or_insert(tasks);
        }
    }
    if parts.iter().filter_map(|part| task_count(part, &sizes)).map(i64::from).sum::<i64>() > MAX_TASKS {
        return wrongly_partitioned(&format!("A topology can have at most {MAX_TASKS} tasks."));
    }
    for InternalTopic { name, .. } in parts.iter().flat_map(internal) {
        if let Some((found, needed)) = existing(name).zip(sizes.get(name)).filter(|(found, needed)| found != *needed) {
            return wrongly_partitioned(&format!(
                "Topic {name} has {found} partitions, but the topology needs {needed}."
            ));
        }
    }
    Ok(sizes)
}

impl Layout {
    pub(super) fn new(topology: &Topology, image: &MetadataImage) -> Self {
        Self::with(&topology.subtopologies, &|name| image.topic_by_name(name)?.partitions.len().try_into().ok())
    }

    fn with(parts: &[Subtopology], existing: &dyn Fn(&TopicName) -> Option<i32>) -> Self {
        let sizes = match sizes(parts, existing) {
            Ok(sizes) => sizes,
            Err(problem) => return Layout { problem: Some(problem), ..Layout::default() },
        };
        let missing =
            listed(parts.iter().flat_map(internal).map(|topic| &topic.name).filter(|name| existing(name).is_none()));
        let problem = (!missing.is_empty())
            .then(|| Status::new(Status::MISSING_INTERNAL_TOPICS, &format!("Internal topics are missing: {missing}.")));
        let ready = parts.iter().filter(|_| problem.is_none());
        let tasks = ready
            .map(|part| (part.id.clone(), (task_count(part, &sizes).unwrap_or(0), !part.changelogs.is_empty())))
            .collect();
        Layout { sizes, tasks, problem }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_wire::messages::streams::CopartitionGroup;

    /// `a` is repartitioned into `r`, which is joined with `b` into a store with the changelog `c`.
    fn join() -> Vec<Subtopology> {
        let topic = |name: &str| {
            vec![InternalTopic { name: name.into(), partitions: 0, replication_factor: -1, configs: Vec::new() }]
        };
        let part = |id: &str| Subtopology { id: id.into(), sources: vec![id.into()], ..Default::default() };
        let copartitioned =
            vec![CopartitionGroup { sources: vec![0], source_patterns: Vec::new(), repartition_sources: vec![0] }];
        vec![
            Subtopology { repartition_sinks: vec!["r".into()], ..part("a") },
            Subtopology { repartition_sources: topic("r"), changelogs: topic("c"), copartitioned, ..part("b") },
        ]
    }

    /// The status, and the sizes of a, b, c and r.
    fn derived(parts: &[Subtopology], existing: &[(&str, i32)]) -> (Option<i8>, Vec<i32>) {
        let layout = Layout::with(parts, &|name| {
            existing.iter().find(|(known, _)| *known == name.as_str()).map(|(_, size)| *size)
        });
        (layout.problem.map(|status| status.code), layout.sizes.into_values().collect())
    }

    #[test]
    fn internal_topics_get_the_size_of_what_they_are_joined_with() {
        let (mut parts, sources) = (join(), [("a", 6), ("b", 2)]);
        assert_eq!(derived(&parts, &sources[..1]).0, Some(Status::MISSING_SOURCE_TOPICS));
        assert_eq!(derived(&parts, &sources), (Some(Status::MISSING_INTERNAL_TOPICS), vec![6, 2, 2, 2]));
        assert_eq!(derived(&parts, &[("a", 6), ("b", 2), ("c", 2), ("r", 2)]).0, None);
        assert_eq!(derived(&parts, &[("a", 6), ("b", 2), ("c", 3)]).0, Some(Status::INCORRECTLY_PARTITIONED_TOPICS));
        parts[1].repartition_sources[0].partitions = 5;
        assert_eq!(derived(&parts, &sources).0, Some(Status::INCORRECTLY_PARTITIONED_TOPICS));
        (parts[1].repartition_sources[0].partitions, parts[1].copartitioned) = (0, Vec::new());
        assert_eq!(derived(&parts, &sources).1, [6, 2, 6, 6]);
        assert_eq!(derived(&parts, &[("a", 50_001), ("b", 2)]).0, Some(Status::INCORRECTLY_PARTITIONED_TOPICS));
    }

    #[test]
    fn an_invalid_topology_is_refused_with_its_cause() {
        let problem = |change: fn(&mut Vec<Subtopology>)| {
            let mut subtopologies = join();
            change(&mut subtopologies);
            check(&Topology { epoch: 0, subtopologies }).err().unwrap_or_default()
        };
        assert_eq!(problem(|_| {}), "");
        assert!(problem(|parts| parts[0].repartition_sinks.clear()).contains("No source topic leads"));
        assert!(problem(|parts| parts[1].id = "a".into()).contains("id of its own"));
        assert!(problem(|parts| parts[0].sources.clear()).contains("reads no topic"));
        assert!(problem(|parts| parts[1].changelogs[0].partitions = 1).contains("changelog"));
        assert!(problem(|parts| parts[1].copartitioned[0].sources = vec![-1]).contains("copartitions"));
        assert!(problem(|parts| parts[0].sources = vec!["a b".into()]).contains("`a b`"));
        assert!(problem(|parts| *parts = vec![parts[0].clone(); 1001]).contains("at most"));
    }
}
