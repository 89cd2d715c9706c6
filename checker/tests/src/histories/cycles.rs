use checker_histories::cycles::*;
use checker_histories::dependency_graph::{DependencyGraph, Edge, Interval, Kinds, realtime};
use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;
use proptest::prelude::*;
use std::collections::BTreeSet;

const KINDS: [Kinds; 5] = [Kinds::WW, Kinds::WR, Kinds::RW, Kinds::PROCESS, Kinds::REALTIME];
const ALL: u32 = 5;
const WORK: u64 = 100_000_000;

/// A graph of at most eight nodes. Where kinds of order are drawn they lead from lower to higher numbers: time goes one way.
fn graphs() -> impl Strategy<Value = DependencyGraph> {
    (2usize..=8).prop_flat_map(|nodes| {
        let edge = (0..nodes as u32, 0..nodes as u32, 0..ALL as usize);
        prop::collection::vec(edge, 0..nodes * 3).prop_map(move |edges| {
            let edges: Vec<Edge> = edges
                .into_iter()
                .map(|(a, b, kind)| match kind {
                    3 | 4 => Edge { from: a.min(b), to: a.max(b), kinds: KINDS[kind] },
                    _ => Edge { from: a, to: b, kinds: KINDS[kind] },
                })
                .collect();
            DependencyGraph::new(nodes, &edges)
        })
    })
}

/// Every simple cycle, by trying all ways; each once, from its lowest node.
fn every_cycle(graph: &DependencyGraph) -> Vec<Vec<u32>> {
    let mut cycles = Vec::new();
    for start in 0..graph.nodes() as u32 {
        let mut ways = vec![vec![start]];
        while let Some(way) = ways.pop() {
            for (next, _) in graph.after(way[way.len() - 1]) {
                if next == start {
                    cycles.push(way.clone());
                } else if next > start && !way.contains(&next) {
                    ways.push([&way[..], &[next]].concat());
                }
            }
        }
    }
    cycles
}

fn named(graph: &DependencyGraph, cycle: &[u32]) -> Option<CycleType> {
    let next = cycle.iter().cycle().skip(1);
    cycle_type(&cycle.iter().zip(next).map(|(from, to)| graph.between(*from, *to).strongest()).collect::<Vec<_>>())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4000, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn the_search_finds_what_trying_all_ways_finds(graph in graphs()) {
        let components = graph.components(KINDS.into_iter().fold(Kinds::NONE, |all, kind| all | kind)).of;
        let brute = every_cycle(&graph);
        let found = find(&graph, WORK);
        prop_assert!(!found.gave_up);
        for cycle in &found.cycles {
            let nodes: BTreeSet<u32> = cycle.nodes.iter().copied().collect();
            prop_assert_eq!(nodes.len(), cycle.nodes.len(), "a node comes twice: {:?}", cycle);
            prop_assert_eq!(named(&graph, &cycle.nodes), Some(cycle.of));
        }
        for cycle in &brute {
            let Some(of) = named(&graph, cycle) else { continue };
            let here = || found.cycles.iter().filter(|other| components[other.nodes[0] as usize] == components[cycle[0] as usize]);
            // Finding a simple cycle is hard in general, and unnecessary if write-read dependencies alone form a cycle.
            let forgiven = of.class == Class::GNonadjacent && here().any(|other| other.of.class <= Class::G1c);
            prop_assert!(forgiven || here().any(|other| other.of.implies(of)), "{} {:?} of {:?}", of.name(), cycle, found.cycles);
        }
    }

    #[test]
    fn a_single_read_of_an_overwritten_value_closes_the_shortest_way_round(graph in graphs()) {
        let single = CycleType { needs: Needs::Nothing, class: Class::GSingle };
        let brute = every_cycle(&graph).into_iter().filter(|cycle| named(&graph, cycle) == Some(single)).map(|cycle| cycle.len());
        let found = find(&graph, WORK).cycles.into_iter().filter(|cycle| cycle.of == single).map(|cycle| cycle.nodes.len());
        prop_assert_eq!(found.min(), brute.min());
    }

    #[test]
    fn clusters_are_where_cycles_are(graph in graphs(), kinds in prop::sample::subsequence(&KINDS[..2], 1..=2)) {
        let kinds = kinds.into_iter().fold(Kinds::NONE, |all, kind| all | kind);
        let found = find(&graph, WORK);
        let has = |allowed: &dyn Fn(&[u32]) -> bool| every_cycle(&graph).iter().any(|cycle| allowed(cycle));
        let edges = |cycle: &[u32]| -> Vec<Kinds> {
            cycle.iter().zip(cycle.iter().cycle().skip(1)).map(|(from, to)| graph.between(*from, *to)).collect()
        };
        prop_assert_eq!(
            found.smallest_cluster(kinds, false).is_some(),
            has(&|cycle| edges(cycle).iter().all(|why| why.has(kinds)))
        );
        prop_assert_eq!(
            found.smallest_cluster(kinds, true).is_some(),
            has(&|cycle| {
                let edges = edges(cycle);
                let only_read = |at: usize| !edges[at % edges.len()].has(kinds);
                edges.iter().all(|why| why.has(kinds | Kinds::RW))
                    && (0..edges.len()).all(|at| !(only_read(at) && only_read(at + 1)))
            })
        );
    }

    #[test]
    fn components_are_those_of_another_algorithm(graph in graphs()) {
        let mut other: DiGraph<(), ()> = DiGraph::new();
        let nodes: Vec<_> = (0..graph.nodes()).map(|_| other.add_node(())).collect();
        for edge in graph.edges().filter(|edge| edge.kinds.has(Kinds::WW | Kinds::RW)) {
            other.add_edge(nodes[edge.from as usize], nodes[edge.to as usize], ());
        }
        let sorted = |mut all: Vec<Vec<u32>>| {
            all.iter_mut().for_each(|component| component.sort_unstable());
            all.sort();
            all
        };
        let expected = kosaraju_scc(&other).into_iter().map(|all| all.iter().map(|node| node.index() as u32).collect::<Vec<_>>());
        let ours = graph.components(Kinds::WW | Kinds::RW);
        prop_assert_eq!(sorted(ours.cyclic()), sorted(expected.filter(|all| all.len() > 1).collect()));
        for edge in graph.edges().filter(|edge| edge.kinds.has(Kinds::WW | Kinds::RW)) {
            prop_assert!(ours.of[edge.from as usize] >= ours.of[edge.to as usize]);
        }
    }

    #[test]
    fn real_time_without_the_edges_that_follow_reaches_all_that_came_later(
        times in prop::collection::vec((0u64..20, prop::option::of(0u64..6)), 1..8)
    ) {
        let intervals: Vec<Interval> = times
            .into_iter()
            .map(|(invoked, lasts)| Interval { invoked, returned: lasts.map(|lasts| invoked + lasts) })
            .collect();
        let nodes = intervals.len();
        let mut reaches = vec![vec![false; nodes]; nodes];
        let mut edges = Vec::new();
        realtime(&intervals, &mut edges);
        for edge in edges {
            reaches[edge.from as usize][edge.to as usize] = true;
        }
        // Floyd and Warshall.
        for by in 0..nodes {
            for from in 0..nodes {
                for to in 0..nodes {
                    reaches[from][to] |= reaches[from][by] && reaches[by][to];
                }
            }
        }
        for from in 0..nodes {
            for to in 0..nodes {
                let before = intervals[from].returned.is_some_and(|returned| returned < intervals[to].invoked);
                prop_assert_eq!(reaches[from][to], before, "{} to {} of {:?}", from, to, intervals);
            }
        }
    }
}

#[test]
fn a_chain_and_a_ring_of_a_million_do_not_overflow_the_stack() {
    let nodes = 1_000_000u32;
    let chain: Vec<Edge> = (1..nodes).map(|to| Edge { from: to - 1, to, kinds: Kinds::WW }).collect();
    let graph = DependencyGraph::new(nodes as usize, &chain);
    assert!(find(&graph, WORK).cycles.is_empty());
    let ring = [chain, vec![Edge { from: nodes - 1, to: 0, kinds: Kinds::WR }]].concat();
    let found = find(&DependencyGraph::new(nodes as usize, &ring), WORK);
    assert_eq!(found.cycles.iter().map(|cycle| cycle.of.name()).collect::<Vec<_>>(), ["G1c"]);
    assert_eq!(found.cycles[0].nodes.len(), nodes as usize);
}

#[test]
fn a_search_that_exceeds_its_budget_reports_it() {
    let edge = |from, to, kinds| Edge { from, to, kinds };
    let ring: Vec<Edge> = (0..100).map(|at| edge(at, (at + 1) % 100, Kinds::WR)).collect();
    let graph = DependencyGraph::new(100, &ring);
    let found = find_with(&graph, 1000, 10);
    assert!(found.gave_up && found.cycles.is_empty());
    assert_eq!(found.smallest_cluster(Kinds::WW | Kinds::WR, false), Some(100));
    assert!(!find_with(&graph, 1000, 200).gave_up);
}

#[test]
fn of_two_cycles_with_nonadjacent_reads_the_shorter_one_is_reported() {
    let edge = |from, to, kinds| Edge { from, to, kinds };
    // Around from a node and back: with two reads of what was overwritten, no two of them after each other.
    let around = |nodes: &[u32], kinds: &[Kinds]| -> Vec<Edge> {
        let next = nodes.iter().cycle().skip(1);
        nodes.iter().zip(next).zip(kinds).map(|((from, to), kinds)| edge(*from, *to, *kinds)).collect()
    };
    let (apart, further) = ([Kinds::RW, Kinds::WW].repeat(2), [Kinds::RW, Kinds::WW, Kinds::WW, Kinds::RW, Kinds::WW]);
    for (four, five) in [([0, 1, 2, 3], [3, 4, 5, 6, 7]), ([4, 5, 6, 7], [0, 1, 2, 3, 4])] {
        let edges = [around(&four, &apart), around(&five, &further)].concat();
        let found = find(&DependencyGraph::new(8, &edges), WORK).cycles;
        let reported: Vec<_> = found.iter().map(|cycle| (cycle.of.name(), cycle.nodes.len())).collect();
        assert_eq!(reported, [("G-nonadjacent-item", 4)], "{four:?} beside {five:?}");
    }
}
