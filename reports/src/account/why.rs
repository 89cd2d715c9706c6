//! Why a wait lasted: a graph that leads from the wait, through what it needed, to faults.

use crate::text::{counted, seconds};
use petgraph::graph::{DiGraph, NodeIndex};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::time::Duration;

/// The summary names at most this many faults.
const NAMED_FAULTS: usize = 2;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LinkKind {
    Wait,
    NoLeader,
    BelowMinimum,
    MemberAway,
    NoController,
    NoMajority,
    /// A disk, a link or a message was slow or failed.
    Hindered,
    /// The cluster worked again, but a client had not noticed.
    OldConnection,
    /// The wait was for a coordinator, or for another partition.
    Dependency,
    ClientAway,
    Rebalance,
    OpenTransaction,
    Fault,
    /// The run shows no cause for this time.
    Unknown,
}

/// One fact of the chain.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Link {
    pub kind: LinkKind,
    /// A clause without a period.
    pub text: String,
    pub from_ms: u64,
    pub to_ms: u64,
    /// The event that has ended it, as a clause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<String>,
    /// The setting of the timer behind that event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timer: Option<String>,
    /// The `[[step]]` of a fault, counted from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<usize>,
}

/// The first link is the wait. Each edge leads from a link to one of its causes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(into = "Vec<StoredLink>", try_from = "Vec<StoredLink>")]
pub struct Why(DiGraph<Link, ()>);

#[derive(PartialEq, Serialize, Deserialize)]
struct StoredLink {
    #[serde(flatten)]
    link: Link,
    /// Positions in the list.
    because: Vec<usize>,
}

impl Link {
    fn millis(&self) -> u64 {
        self.to_ms.saturating_sub(self.from_ms)
    }

    /// `It ended when …`, with its timer.
    fn ending(&self) -> Option<String> {
        let timer = self.timer.as_ref().map(|timer| format!(" ({timer})")).unwrap_or_default();
        Some(format!("It ended when {}{timer}.", self.end.as_ref()?))
    }

    /// The fact with its times and its end.
    #[must_use]
    pub fn sentence(&self) -> String {
        let [from, to] = [self.from_ms, self.to_ms].map(|ms| seconds(Duration::from_millis(ms)));
        match self.ending() {
            _ if self.kind == LinkKind::Fault => format!("at {from}, {}.", self.text),
            Some(ending) => format!("{} ({from} to {to}). {ending}", self.text),
            None => format!("{} ({from} to {to}).", self.text),
        }
    }
}

impl Why {
    const WAIT: usize = 0;

    pub(crate) fn new(wait: Link) -> Self {
        let mut graph = DiGraph::new();
        graph.add_node(wait);
        Why(graph)
    }

    /// Adds a cause of the link at `effect`, and returns its position. One fault can be behind several links.
    pub(crate) fn add(&mut self, effect: usize, cause: Link) -> usize {
        let known = self.0.node_indices().find(|node| cause.kind == LinkKind::Fault && self.0[*node] == cause);
        let node = known.unwrap_or_else(|| self.0.add_node(cause));
        self.0.update_edge(NodeIndex::new(effect), node, ());
        node.index()
    }

    #[must_use]
    pub fn wait(&self) -> &Link {
        self.link(Self::WAIT)
    }

    pub fn links(&self) -> impl Iterator<Item = &Link> {
        self.0.node_weights()
    }

    fn link(&self, position: usize) -> &Link {
        &self.0[NodeIndex::new(position)]
    }

    /// In the order in which they were added.
    fn causes(&self, position: usize) -> Vec<usize> {
        let mut causes: Vec<usize> = self.0.neighbors(NodeIndex::new(position)).map(NodeIndex::index).collect();
        causes.reverse();
        causes
    }

    fn unknown_millis(&self) -> u64 {
        let unknown = self.links().filter(|link| link.kind == LinkKind::Unknown);
        unknown.map(Link::millis).fold(0, u64::saturating_add)
    }

    /// Whether the run shows a cause for most of the wait.
    #[must_use]
    pub fn is_explained(&self) -> bool {
        self.unknown_millis() <= self.wait().millis() / 2
    }

    /// Each link with its depth, directly followed by its causes.
    #[must_use]
    pub fn outline(&self) -> Vec<(usize, &Link)> {
        let mut lines = Vec::new();
        let mut is_listed = vec![false; self.0.node_count()];
        let mut open = vec![(0, Self::WAIT)];
        while let Some((depth, position)) = open.pop() {
            lines.push((depth, self.link(position)));
            if !std::mem::replace(&mut is_listed[position], true) {
                open.extend(self.causes(position).into_iter().rev().map(|cause| (depth + 1, cause)));
            }
        }
        lines
    }

    /// From the wait on, each time the first of the causes that lasted about longest. It ends before the faults.
    fn main_chain(&self) -> Vec<usize> {
        let next = |position: &usize| {
            let is_state = |cause: &usize| !matches!(self.link(*cause).kind, LinkKind::Fault | LinkKind::Unknown);
            self.causes(*position)
                .into_iter()
                .filter(is_state)
                .min_by_key(|cause| Reverse(self.link(*cause).millis() / 500))
        };
        std::iter::successors(Some(Self::WAIT), next).skip(1).collect()
    }

    /// The main chain, its faults and the end of the wait, for the first screen.
    #[must_use]
    pub fn summary(&self) -> String {
        let chain = self.main_chain();
        if chain.is_empty() {
            return "The run shows no cause.".to_owned();
        }
        let clauses: Vec<&str> = chain.iter().map(|position| self.link(*position).text.as_str()).collect();
        let mut sentences = vec![format!("Why: {}.", clauses.join("; "))];

        sentences.extend(self.faults_behind(&chain));
        sentences.extend(self.wait().ending());
        if self.unknown_millis() > 0 {
            let time = seconds(Duration::from_millis(self.unknown_millis()));
            sentences.push(format!("For {time} of it, the run shows no cause."));
        }
        sentences.join(" ")
    }

    /// Names the faults of a chain, and counts all others.
    fn faults_behind(&self, chain: &[usize]) -> Option<String> {
        let mut named = Vec::new();
        for link in chain.iter().flat_map(|position| self.causes(*position)).map(|cause| self.link(cause)) {
            if link.kind == LinkKind::Fault && named.len() < NAMED_FAULTS && !named.contains(&link) {
                named.push(link);
            }
        }
        if named.is_empty() {
            return None;
        }

        let more = self.links().filter(|link| link.kind == LinkKind::Fault).count() - named.len();
        let phrase = |link: &&Link| format!("{} ({})", link.text, seconds(Duration::from_millis(link.from_ms)));
        let mut phrases: Vec<String> = named.iter().map(phrase).collect();
        phrases.extend((more > 0).then(|| counted(more as u64, "more fault")));
        Some(format!("Cause: {}.", phrases.join("; ")))
    }

    fn stored(&self) -> Vec<StoredLink> {
        let positions = 0..self.0.node_count();
        positions.map(|at| StoredLink { link: self.link(at).clone(), because: self.causes(at) }).collect()
    }
}

impl PartialEq for Why {
    fn eq(&self, other: &Self) -> bool {
        self.stored() == other.stored()
    }
}

impl Eq for Why {}

impl From<Why> for Vec<StoredLink> {
    fn from(why: Why) -> Self {
        why.stored()
    }
}

impl TryFrom<Vec<StoredLink>> for Why {
    type Error = &'static str;

    fn try_from(links: Vec<StoredLink>) -> Result<Self, Self::Error> {
        let mut graph = DiGraph::new();
        let nodes: Vec<_> = links.iter().map(|stored| graph.add_node(stored.link.clone())).collect();
        for (effect, stored) in nodes.iter().zip(&links) {
            for cause in &stored.because {
                graph.add_edge(*effect, *nodes.get(*cause).ok_or("a cause of a wait is missing")?, ());
            }
        }

        if nodes.is_empty() || petgraph::algo::toposort(&graph, None).is_err() {
            return Err("the causes of a wait are empty, or form a cycle");
        }
        Ok(Why(graph))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn link(kind: &str, to_ms: u64, because: &[usize]) -> Value {
        json!({ "kind": kind, "text": kind, "from_ms": 0, "to_ms": to_ms, "because": because })
    }

    #[test]
    fn the_summary_follows_the_longest_cause_and_admits_what_is_unknown() {
        let stored = json!([
            link("wait", 9000, &[1, 2, 4]),
            link("no_leader", 2000, &[3]),
            link("member_away", 5000, &[3]),
            link("fault", 0, &[]),
            link("unknown", 2000, &[]),
        ]);
        let why: Why = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(why.summary(), "Why: member_away. Cause: fault (0.0 s). For 2.0 s of it, the run shows no cause.");
        assert_eq!(json!(why), stored);
    }

    #[test]
    fn a_damaged_graph_is_refused() {
        for stored in [json!([]), json!([link("wait", 1, &[0])]), json!([link("wait", 1, &[1])])] {
            assert!(serde_json::from_value::<Why>(stored).is_err());
        }
    }
}
