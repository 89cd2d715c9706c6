//! A graph of transactions. An edge says that one transaction comes before another, and why.
//!
//! The graph does not change after it is built. No function recurses, so long histories need no deep stack.

use crate::Outcome;
use crate::readers::Operation;
use std::collections::VecDeque;
use std::fmt;
use std::ops::BitOr;

/// A set of reasons why one transaction comes before another. The constants are sorted from strongest to weakest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Kinds(u8);

impl Kinds {
    pub const NONE: Kinds = Kinds(0);
    /// Write-write: the second overwrote a value of the first.
    pub const WW: Kinds = Kinds(1);
    /// Write-read: the second read a value of the first.
    pub const WR: Kinds = Kinds(2);
    /// Read-write: the second overwrote a value that the first had read.
    pub const RW: Kinds = Kinds(4);
    /// The same process ran both, one after the other.
    pub const PROCESS: Kinds = Kinds(8);
    /// The second was invoked after the first had returned.
    pub const REALTIME: Kinds = Kinds(16);

    pub fn has(self, other: Kinds) -> bool {
        self.0 & other.0 != 0
    }

    /// The union, for constants.
    pub const fn and(self, other: Kinds) -> Kinds {
        Kinds(self.0 | other.0)
    }

    /// Returns the strongest reason alone.
    pub fn strongest(self) -> Kinds {
        Kinds(self.0 & self.0.wrapping_neg())
    }
}

impl BitOr for Kinds {
    type Output = Kinds;

    fn bitor(self, other: Kinds) -> Kinds {
        self.and(other)
    }
}

impl fmt::Debug for Kinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = [
            (Kinds::WW, "ww"),
            (Kinds::WR, "wr"),
            (Kinds::RW, "rw"),
            (Kinds::PROCESS, "process"),
            (Kinds::REALTIME, "realtime"),
        ];
        let names: Vec<&str> = names.iter().filter(|(kind, _)| self.has(*kind)).map(|(_, name)| *name).collect();
        f.write_str(&names.join("+"))
    }
}

/// `from` comes before `to`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Edge {
    pub from: u32,
    pub to: u32,
    pub kinds: Kinds,
}

#[derive(Clone, Debug)]
pub struct DependencyGraph {
    /// The index in `targets` of each node's first edge, and the number of edges at the end.
    starts: Vec<u32>,
    /// The target and the reasons of each edge, sorted by target for each node.
    targets: Vec<(u32, Kinds)>,
}

/// Strongly connected components. Edges between components lead from a higher number to a lower one.
pub struct Components {
    /// The component of each node.
    pub of: Vec<u32>,
    pub count: u32,
}

impl DependencyGraph {
    /// Builds a graph with nodes from 0 to `nodes`. Parallel edges are merged; edges from a node to itself are ignored.
    pub fn new(nodes: usize, edges: &[Edge]) -> Self {
        assert!(nodes < UNSEEN as usize && edges.len() < UNSEEN as usize, "a graph of 4 billion nodes or edges");
        let mut starts = vec![0u32; nodes + 1];
        for edge in edges {
            starts[edge.from as usize + 1] += 1;
        }
        for node in 0..nodes {
            starts[node + 1] += starts[node];
        }
        let mut next = starts.clone();
        let mut targets = vec![(0u32, Kinds::NONE); edges.len()];
        for edge in edges {
            let target = &mut next[edge.from as usize];
            targets[*target as usize] = (edge.to, edge.kinds);
            *target += 1;
        }
        drop(next);
        // Sort and merge in place. The merged edges never reach those that are still to be merged.
        let mut end = 0;
        for node in 0..nodes {
            let unmerged = starts[node] as usize..starts[node + 1] as usize;
            targets[unmerged.clone()].sort_unstable_by_key(|(to, _)| *to);
            let first = end;
            starts[node] = first as u32;
            for at in unmerged {
                let (to, kinds) = targets[at];
                if to as usize == node {
                    continue;
                }
                match targets[first..end].last_mut() {
                    Some(last) if last.0 == to => last.1 = last.1 | kinds,
                    _ => {
                        targets[end] = (to, kinds);
                        end += 1;
                    }
                }
            }
        }
        starts[nodes] = end as u32;
        targets.truncate(end);
        DependencyGraph { starts, targets }
    }

    pub fn nodes(&self) -> usize {
        self.starts.len() - 1
    }

    fn range(&self, node: u32) -> std::ops::Range<usize> {
        self.starts[node as usize] as usize..self.starts[node as usize + 1] as usize
    }

    /// The direct successors of `node`, in ascending order, with the reasons.
    pub fn after(&self, node: u32) -> impl Iterator<Item = (u32, Kinds)> {
        self.targets[self.range(node)].iter().copied()
    }

    /// The reasons of the edge between two nodes; empty if there is no edge.
    pub fn between(&self, from: u32, to: u32) -> Kinds {
        let after = &self.targets[self.range(from)];
        after.binary_search_by_key(&to, |(to, _)| *to).map_or(Kinds::NONE, |at| after[at].1)
    }

    pub fn edges(&self) -> impl Iterator<Item = Edge> {
        (0..self.nodes() as u32).flat_map(|from| self.after(from).map(move |(to, kinds)| Edge { from, to, kinds }))
    }

    /// Returns the same graph with only the strongest reason for each edge.
    pub fn strongest(&self) -> Self {
        let targets = self.targets.iter().map(|(to, kinds)| (*to, kinds.strongest())).collect();
        DependencyGraph { starts: self.starts.clone(), targets }
    }

    /// Returns the subgraph of `nodes`, renumbered in the given order. `number` is scratch space with one entry per node of the
    /// whole graph; all entries are [`UNSEEN`] before and after.
    pub fn within(&self, nodes: &[u32], number: &mut [u32]) -> Self {
        for (at, node) in nodes.iter().enumerate() {
            number[*node as usize] = at as u32;
        }
        let mut edges = Vec::new();
        for (from, node) in nodes.iter().enumerate() {
            for (to, kinds) in self.after(*node).filter(|(to, _)| number[*to as usize] != UNSEEN) {
                edges.push(Edge { from: from as u32, to: number[to as usize], kinds });
            }
        }
        for node in nodes {
            number[*node as usize] = UNSEEN;
        }
        DependencyGraph::new(nodes.len(), &edges)
    }

    /// Finds the strongly connected components over edges of `kinds`, by Tarjan's algorithm with an explicit stack.
    ///
    /// petgraph's `tarjan_scc` recurses. Its `kosaraju_scc` needs a copy of the graph, and is several times slower.
    pub fn components(&self, kinds: Kinds) -> Components {
        let nodes = self.nodes();
        let mut components = Components { of: vec![UNSEEN; nodes], count: 0 };
        // For each node, when it was first seen, and the earliest node that it can reach.
        let (mut seen_at, mut low) = (vec![UNSEEN; nodes], vec![0u32; nodes]);
        let mut seen = 0;
        // The nodes without a component, and the current path with the next edge of each node.
        let (mut open, mut path): (Vec<u32>, Vec<(u32, u32)>) = (Vec::new(), Vec::new());
        for root in 0..nodes as u32 {
            if seen_at[root as usize] != UNSEEN {
                continue;
            }
            path.push((root, self.starts[root as usize]));
            while let Some((node, edge)) = path.last_mut() {
                let (at, index) = (*node, *node as usize);
                if *edge == self.starts[index] && seen_at[index] == UNSEEN {
                    (seen_at[index], low[index]) = (seen, seen);
                    seen += 1;
                    open.push(at);
                }
                let end = self.starts[index + 1];
                let mut deeper = None;
                while *edge < end {
                    let (to, why) = self.targets[*edge as usize];
                    *edge += 1;
                    if !why.has(kinds) {
                        continue;
                    }
                    if seen_at[to as usize] == UNSEEN {
                        deeper = Some(to);
                        break;
                    }
                    if components.of[to as usize] == UNSEEN {
                        low[index] = low[index].min(seen_at[to as usize]);
                    }
                }
                if let Some(to) = deeper {
                    path.push((to, self.starts[to as usize]));
                    continue;
                }
                path.pop();
                if let Some((before, _)) = path.last() {
                    low[*before as usize] = low[*before as usize].min(low[index]);
                }
                if low[index] == seen_at[index] {
                    while let Some(member) = open.pop() {
                        components.of[member as usize] = components.count;
                        if member == at {
                            break;
                        }
                    }
                    components.count += 1;
                }
            }
        }
        components
    }
}

/// Marks a node without a number.
pub const UNSEEN: u32 = u32::MAX;

impl Components {
    /// Returns the members of each component that has more than one node, smallest components first.
    pub fn cyclic(&self) -> Vec<Vec<u32>> {
        let mut sizes = vec![0u32; self.count as usize];
        for component in &self.of {
            sizes[*component as usize] += 1;
        }
        let mut index = vec![UNSEEN; self.count as usize];
        let mut found: Vec<Vec<u32>> = Vec::new();
        for (node, component) in self.of.iter().enumerate().filter(|(_, of)| sizes[**of as usize] > 1) {
            let index = &mut index[*component as usize];
            if *index == UNSEEN {
                *index = found.len() as u32;
                found.push(Vec::with_capacity(sizes[*component as usize] as usize));
            }
            found[*index as usize].push(node as u32);
        }
        found.sort_by_key(Vec::len);
        found
    }
}

/// The time in which a transaction took effect. `returned` is `None` if it failed or its outcome is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Interval {
    pub invoked: u64,
    pub returned: Option<u64>,
}

impl Interval {
    pub fn of(operation: &Operation<'_>) -> Self {
        let returned = operation.returned.filter(|_| operation.outcome == Outcome::Ok);
        Interval { invoked: u64::from(operation.invoked), returned: returned.map(u64::from) }
    }
}

/// Appends the order of real time to `edges`, without edges that follow from others: each transaction comes after those that had
/// returned when it was invoked, except those that returned before one of the others was invoked.
pub fn realtime(intervals: &[Interval], edges: &mut Vec<Edge>) {
    let mut starts: Vec<(u64, u32)> = (0..).zip(intervals).map(|(node, interval)| (interval.invoked, node)).collect();
    let mut ends: Vec<(u64, u32)> =
        (0..).zip(intervals).filter_map(|(node, interval)| Some((interval.returned?, node))).collect();
    starts.sort_unstable();
    ends.sort_unstable();
    // The latest transactions in order of their returns. There are never more than ran concurrently.
    let mut latest: VecDeque<(u64, u32)> = VecDeque::new();
    let mut ends = ends.into_iter().peekable();
    for (invoked, to) in starts {
        while let Some((returned, node)) = ends.next_if(|(returned, _)| *returned < invoked) {
            let began = intervals[node as usize].invoked;
            while latest.front().is_some_and(|(before, _)| *before < began) {
                latest.pop_front();
            }
            latest.push_back((returned, node));
        }
        edges.extend(latest.iter().map(|(_, from)| Edge { from: *from, to, kinds: Kinds::REALTIME }));
    }
}

/// Returns the order within each process. `processes` has the process and the node of each completed transaction, in order of
/// time.
pub(crate) fn process_order(processes: impl Iterator<Item = (u64, u32)>) -> Vec<Edge> {
    let mut last = std::collections::BTreeMap::new();
    let mut edges = Vec::new();
    for (process, to) in processes {
        if let Some(from) = last.insert(process, to) {
            edges.push(Edge { from, to, kinds: Kinds::PROCESS });
        }
    }
    edges
}
