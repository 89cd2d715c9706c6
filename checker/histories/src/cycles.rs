//! Finds cycles of transactions. A cycle proves that no order of the transactions explains their results.
//!
//! The names are those of Adya and Elle. They depend on the strongest dependency of each edge:
//!
//! - G0: write-write dependencies only
//! - G1c: also write-read dependencies
//! - G-single: exactly one read-write dependency (a transaction overwrote what another one had read)
//! - G-nonadjacent: several read-write dependencies, never two in a row
//! - G2: two read-write dependencies in a row
//!
//! A suffix says whether the cycle also needs the order of a process or of real time. All reads are of items, not predicates.
//!
//! Each strongly connected component is searched separately, worst kinds first. A kind that a found cycle implies is skipped.
//! Components show whether a kind exists at all; a breadth-first search then finds a short cycle.

use crate::dependency_graph::{DependencyGraph, Edge, Kinds, UNSEEN};

/// The data dependencies in a cycle, worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Class {
    G0,
    G1c,
    GSingle,
    GNonadjacent,
    G2,
}

/// The order that a cycle needs in addition to data dependencies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Needs {
    Nothing,
    Process,
    Realtime,
}

/// The kind of a cycle. Kinds are sorted by `needs`, then from worst to least bad.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CycleType {
    pub needs: Needs,
    pub class: Class,
}

impl CycleType {
    /// All kinds, in order.
    pub fn all() -> impl Iterator<Item = CycleType> {
        let classes = [Class::G0, Class::G1c, Class::GSingle, Class::GNonadjacent, Class::G2];
        [Needs::Nothing, Needs::Process, Needs::Realtime]
            .into_iter()
            .flat_map(move |needs| classes.into_iter().map(move |class| CycleType { needs, class }))
    }

    /// The name that Elle uses.
    pub fn name(self) -> &'static str {
        match (self.class, self.needs) {
            (Class::G0, Needs::Nothing) => "G0",
            (Class::G0, Needs::Process) => "G0-process",
            (Class::G0, Needs::Realtime) => "G0-realtime",
            (Class::G1c, Needs::Nothing) => "G1c",
            (Class::G1c, Needs::Process) => "G1c-process",
            (Class::G1c, Needs::Realtime) => "G1c-realtime",
            (Class::GSingle, Needs::Nothing) => "G-single-item",
            (Class::GSingle, Needs::Process) => "G-single-item-process",
            (Class::GSingle, Needs::Realtime) => "G-single-item-realtime",
            (Class::GNonadjacent, Needs::Nothing) => "G-nonadjacent-item",
            (Class::GNonadjacent, Needs::Process) => "G-nonadjacent-item-process",
            (Class::GNonadjacent, Needs::Realtime) => "G-nonadjacent-item-realtime",
            (Class::G2, Needs::Nothing) => "G2-item",
            (Class::G2, Needs::Process) => "G2-item-process",
            (Class::G2, Needs::Realtime) => "G2-item-realtime",
        }
    }

    /// Returns true if a cycle of kind `that` adds nothing to a cycle of this kind.
    pub fn implies(self, that: CycleType) -> bool {
        let writes_and_reads = |class| matches!(class, Class::G0 | Class::G1c);
        self.needs <= that.needs
            && self.class <= that.class
            && writes_and_reads(self.class) == writes_and_reads(that.class)
    }
}

/// A list of transactions. Each comes before the next, and the last comes before the first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cycle {
    pub of: CycleType,
    pub nodes: Vec<u32>,
    /// For each transaction, the strongest reason why it comes before the next.
    pub kinds: Vec<Kinds>,
}

/// The result of [`find`].
#[derive(Default)]
pub struct Found {
    /// At most one cycle of each kind per component.
    pub cycles: Vec<Cycle>,
    /// The components that have cycles, each as its own graph.
    components: Vec<DependencyGraph>,
    /// A search exceeded its limit, so other kinds of cycles may exist.
    pub gave_up: bool,
}

impl Found {
    /// Returns the size of the smallest component that is connected by edges of `kinds`, or `None` if there is no cycle of such
    /// edges. With `nonadjacent`, cycles may also contain read-write dependencies, but never two in a row.
    pub fn smallest_cluster(&self, kinds: Kinds, nonadjacent: bool) -> Option<usize> {
        let clusters = self.components.iter().filter_map(|graph| {
            let alternating = nonadjacent.then(|| alternating(graph, kinds));
            let (graph, kinds) = alternating.as_ref().map_or((graph, kinds), |graph| (graph, ANY));
            graph.components(kinds).cyclic().first().map(Vec::len)
        });
        clusters.min()
    }
}

/// The kind of all edges in the graph of [`alternating`], where kinds do not matter.
const ANY: Kinds = Kinds::REALTIME;

/// Finds cycles of all kinds. Visits at most `work` edges, and at most a tenth of them for one kind in one component.
pub fn find(graph: &DependencyGraph, work: u64) -> Found {
    find_with(graph, work, work / 10)
}

/// Like [`find`], with a limit for each single search.
pub fn find_with(graph: &DependencyGraph, mut work: u64, work_for_one: u64) -> Found {
    let all = Kinds::WW | Kinds::WR | Kinds::RW | Kinds::PROCESS | Kinds::REALTIME;
    let mut found = Found::default();
    let mut scratch = vec![UNSEEN; graph.nodes()];
    for members in graph.components(all).cyclic() {
        let component = graph.within(&members, &mut scratch);
        let mut search = Search::new(component.strongest(), work, work_for_one);
        search.run();
        work = search.work;
        found.gave_up |= search.gave_up;
        for mut cycle in search.found {
            cycle.nodes.iter_mut().for_each(|node| *node = members[*node as usize]);
            found.cycles.push(cycle);
        }
        found.components.push(component);
    }
    found
}

/// Returns a graph with two nodes for each node of `graph`: an odd one that read-write dependencies lead to, and an even one for
/// all other edges. Its cycles are the cycles of `graph` that never have two read-write dependencies in a row.
fn alternating(graph: &DependencyGraph, kinds: Kinds) -> DependencyGraph {
    let mut edges = Vec::new();
    let mut edge = |from: u32, to: u32| edges.push(Edge { from, to, kinds: ANY });
    for Edge { from, to, kinds: why } in graph.edges() {
        if why.has(kinds) {
            edge(2 * from, 2 * to);
            edge(2 * from + 1, 2 * to);
        }
        if why.has(Kinds::RW) {
            edge(2 * from, 2 * to + 1);
        }
    }
    DependencyGraph::new(2 * graph.nodes(), &edges)
}

/// The search in one component. Each edge has exactly one kind.
struct Search {
    graph: DependencyGraph,
    found: Vec<Cycle>,
    work: u64,
    work_for_one: u64,
    gave_up: bool,
}

impl Search {
    fn new(graph: DependencyGraph, work: u64, work_for_one: u64) -> Self {
        Search { graph, found: Vec::new(), work, work_for_one, gave_up: false }
    }

    fn run(&mut self) {
        let (writes, reads) = (Kinds::WW, Kinds::WW | Kinds::WR);
        // The order of a process is also an order of real time.
        let real_time = Kinds::PROCESS | Kinds::REALTIME;
        for (needs, order, own) in [
            (Needs::Nothing, Kinds::NONE, Kinds::NONE),
            (Needs::Process, Kinds::PROCESS, Kinds::PROCESS),
            (Needs::Realtime, real_time, Kinds::REALTIME),
        ] {
            if needs != Needs::Nothing && !self.graph.edges().any(|edge| edge.kinds == own) {
                continue;
            }
            self.shortest(CycleType { needs, class: Class::G0 }, writes | order);
            self.shortest(CycleType { needs, class: Class::G1c }, reads | order);
            self.nonadjacent(needs, reads | order);
            self.with_read_write(CycleType { needs, class: Class::G2 }, reads | Kinds::RW | order);
        }
    }

    fn is_known(&self, wanted: CycleType) -> bool {
        self.found.iter().any(|cycle| cycle.of.implies(wanted))
    }

    /// Finds a short cycle over edges of `kinds`.
    fn shortest(&mut self, wanted: CycleType, kinds: Kinds) {
        if self.is_known(wanted) {
            return;
        }
        let components = self.graph.components(kinds);
        let Some(members) = components.cyclic().into_iter().next() else { return };
        let inside = components.of[members[0] as usize];
        let mut walk = Walk::new(&self.graph, self.work.min(self.work_for_one));
        let mut best: Option<Vec<u32>> = None;
        for start in members {
            let longest = best.as_ref().map_or(usize::MAX, |cycle| cycle.len() - 1);
            if longest < 2 || walk.work == 0 {
                break;
            }
            if let Some(mut cycle) =
                walk.path(start, start, kinds, longest, |node| components.of[node as usize] == inside)
            {
                cycle.pop();
                best = Some(cycle);
            }
        }
        let spent = walk.spent;
        self.done(spent, best);
    }

    /// Finds a cycle with read-write dependencies that are not adjacent, preferably with only one of them.
    fn nonadjacent(&mut self, needs: Needs, kinds: Kinds) {
        let [single, several] = [Class::GSingle, Class::GNonadjacent].map(|class| CycleType { needs, class });
        if self.is_known(single) {
            return;
        }
        let alternating = alternating(&self.graph, kinds);
        let around = alternating.components(ANY).of;
        let inside = |edge: &Edge| around[2 * edge.from as usize] == around[2 * edge.to as usize + 1];
        let reads: Vec<Edge> = self.graph.edges().filter(|edge| edge.kinds == Kinds::RW && inside(edge)).collect();
        if reads.is_empty() {
            return;
        }
        // One read-write dependency: the path back has none. Paths never lead to a component with a higher number.
        let back = self.graph.components(kinds);
        let mut walk = Walk::new(&self.graph, self.work.min(self.work_for_one));
        let mut best: Option<Vec<u32>> = None;
        for edge in &reads {
            let (from, to) = (back.of[edge.from as usize], back.of[edge.to as usize]);
            let longest = best.as_ref().map_or(usize::MAX, |cycle| cycle.len() - 2);
            if longest < 1 || walk.work == 0 {
                break;
            }
            if to < from {
                continue;
            }
            let found =
                walk.path(edge.to, edge.from, kinds, longest, |node| (from..=to).contains(&back.of[node as usize]));
            best = found.or(best);
        }
        let (spent, single) = (walk.spent, best.is_some());
        self.done(spent, best);
        if single || self.is_known(several) {
            return;
        }
        let mut walk = Walk::new(&alternating, self.work.min(self.work_for_one));
        let mut best: Option<Vec<u32>> = None;
        for edge in &reads {
            let longest = best.as_ref().map_or(usize::MAX, |cycle| cycle.len() - 2);
            if longest < 3 || walk.work == 0 {
                break;
            }
            let component = around[2 * edge.from as usize];
            let inside = |node: u32| around[node as usize] == component;
            let found = walk.path(2 * edge.to + 1, 2 * edge.from, ANY, longest, inside);
            best = found.and_then(|walk| self.simple(walk.into_iter().map(|node| node / 2).collect())).or(best);
        }
        let spent = walk.spent;
        self.done(spent, best);
    }

    /// Extracts a simple cycle from a shortest closed walk in the graph of [`alternating`].
    ///
    /// If the walk visits a node twice, the first visit came by a read-write dependency and the second did not; otherwise the
    /// walk would not be the shortest. So the part between the two visits is a cycle without adjacent read-write dependencies.
    /// Returns `None` if it has none of them.
    fn simple(&self, mut walk: Vec<u32>) -> Option<Vec<u32>> {
        let repeated = (0..walk.len()).find_map(|to| Some((walk[..to].iter().position(|node| *node == walk[to])?, to)));
        if let Some((from, to)) = repeated {
            walk = walk[from..to].to_vec();
        }
        self.kinds(&walk).contains(&Kinds::RW).then_some(walk)
    }

    /// Finds a short cycle over `kinds` with at least one read-write dependency.
    fn with_read_write(&mut self, wanted: CycleType, kinds: Kinds) {
        if self.is_known(wanted) {
            return;
        }
        let around = self.graph.components(kinds).of;
        let mut walk = Walk::new(&self.graph, self.work.min(self.work_for_one));
        let mut best: Option<Vec<u32>> = None;
        for edge in self.graph.edges().filter(|edge| edge.kinds == Kinds::RW) {
            let component = around[edge.from as usize];
            if around[edge.to as usize] != component {
                continue;
            }
            let longest = best.as_ref().map_or(usize::MAX, |cycle| cycle.len() - 2);
            if longest < 1 || walk.work == 0 {
                break;
            }
            best = walk.path(edge.to, edge.from, kinds, longest, |node| around[node as usize] == component).or(best);
        }
        let spent = walk.spent;
        self.done(spent, best);
    }

    fn kinds(&self, cycle: &[u32]) -> Vec<Kinds> {
        let next = cycle.iter().cycle().skip(1);
        cycle.iter().zip(next).map(|(from, to)| self.graph.between(*from, *to)).collect()
    }

    /// Records the result of a search: the edges visited, and the cycle, if there is one.
    fn done(&mut self, spent: u64, cycle: Option<Vec<u32>>) {
        self.work = self.work.saturating_sub(spent);
        // If the limit was reached after a cycle had been found, the result is still useful.
        self.gave_up |= cycle.is_none() && (spent >= self.work_for_one || self.work == 0);
        let Some(nodes) = cycle else { return };
        let kinds = self.kinds(&nodes);
        let Some(of) = cycle_type(&kinds) else { return };
        if !self.is_known(of) {
            self.found.push(Cycle { of, nodes, kinds });
        }
    }
}

/// Returns the kind of a cycle with these edges, or `None` if it has no data dependency.
pub fn cycle_type(kinds: &[Kinds]) -> Option<CycleType> {
    let has = |kind: Kinds| kinds.contains(&kind);
    let read_writes = kinds.iter().filter(|kind| **kind == Kinds::RW).count();
    let next = kinds.iter().cycle().skip(1);
    let adjacent = kinds.iter().zip(next).any(|(one, two)| *one == Kinds::RW && *two == Kinds::RW);
    let class = match read_writes {
        0 if has(Kinds::WR) => Class::G1c,
        0 if has(Kinds::WW) => Class::G0,
        0 => return None,
        1 => Class::GSingle,
        _ if adjacent => Class::G2,
        _ => Class::GNonadjacent,
    };
    let needs = match (has(Kinds::REALTIME), has(Kinds::PROCESS)) {
        (true, _) => Needs::Realtime,
        (false, true) => Needs::Process,
        (false, false) => Needs::Nothing,
    };
    Some(CycleType { needs, class })
}

/// Breadth-first searches in one graph, with a limit on the number of visited edges.
struct Walk<'a> {
    graph: &'a DependencyGraph,
    parents: Vec<u32>,
    /// The number of the last search that reached each node.
    seen: Vec<u32>,
    walks: u32,
    work: u64,
    spent: u64,
}

impl<'a> Walk<'a> {
    fn new(graph: &'a DependencyGraph, work: u64) -> Self {
        let nodes = graph.nodes();
        Walk { graph, parents: vec![UNSEEN; nodes], seen: vec![0; nodes], walks: 0, work, spent: 0 }
    }

    /// Returns the shortest path between two nodes, both included; they may be the same node. The path has at most `longest`
    /// edges, all of `kinds`, and visits only nodes that are `inside`.
    fn path(
        &mut self,
        from: u32,
        to: u32,
        kinds: Kinds,
        longest: usize,
        inside: impl Fn(u32) -> bool,
    ) -> Option<Vec<u32>> {
        self.walks += 1;
        let (mut level, mut next) = (vec![from], Vec::new());
        let mut length = 0;
        while !level.is_empty() && length < longest {
            length += 1;
            for node in level.drain(..) {
                for (reached, why) in self.graph.after(node) {
                    self.spent += 1;
                    self.work = self.work.saturating_sub(1);
                    if !why.has(kinds) || self.seen[reached as usize] == self.walks || !inside(reached) {
                        continue;
                    }
                    self.seen[reached as usize] = self.walks;
                    self.parents[reached as usize] = node;
                    if reached == to {
                        return Some(self.backtrack(from, to));
                    }
                    next.push(reached);
                }
                if self.work == 0 {
                    return None;
                }
            }
            std::mem::swap(&mut level, &mut next);
        }
        None
    }

    fn backtrack(&self, from: u32, to: u32) -> Vec<u32> {
        let mut path = vec![to, self.parents[to as usize]];
        while path[path.len() - 1] != from {
            path.push(self.parents[path[path.len() - 1] as usize]);
        }
        path.reverse();
        path
    }
}
