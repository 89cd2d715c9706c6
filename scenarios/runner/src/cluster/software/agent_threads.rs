//! The world's side of the Java agent: its orders for delays, and its reports about threads.

use broker_types::lean::{LeanMap, LeanSet};
use checker::cite;
use checker::{CheckResult, Proof};
use reports::text::{counted, moment};
use scenarios_file::ThreadDelays;
use sim::{HostId, SimTime};
use std::collections::BTreeMap;
use std::time::Duration;

/// Of a longer report, only this much is read.
const MAX_REPORT_BYTES: usize = 4 << 20;
/// The stacks of a deadlock are cut off after this many lines.
const MAX_STACK_LINES: usize = 200;

pub const NO_DEADLOCK: (&str, &str) =
    (reports::NO_DEADLOCK, "No threads of a Java process wait for each other's locks.");

struct Fault {
    hosts: Vec<HostId>,
    order: String,
    longest: Duration,
    ended: Option<SimTime>,
    /// The number of delays at each site.
    sites: BTreeMap<String, u64>,
}

#[derive(Default)]
pub struct Threads {
    /// By the number of their record.
    faults: LeanMap<usize, Fault>,
    /// The first of each host.
    deadlocks: LeanMap<String, (Duration, Vec<String>)>,
    /// How often the agent has left something out, and the first case.
    skipped: Option<(u64, String)>,
    /// The names of those hosts.
    with_virtual_threads: LeanSet<String>,
    has_agent: bool,
}

impl Threads {
    pub(crate) fn start(&mut self, record: usize, hosts: Vec<HostId>, seed: u64, fault: &ThreadDelays) {
        let Some(longest) = fault.delays.map(|time| time.0) else { return };
        let head =
            format!("{record}\t{seed}\t{}\t{}", longest.as_millis(), fault.one_in.unwrap_or(ThreadDelays::ONE_IN));
        let order = [&[head][..], &fault.sites].concat().join("\t");
        self.faults.insert(record, Fault { hosts, order, longest, ended: None, sites: BTreeMap::new() });
    }

    pub(crate) fn end(&mut self, record: usize, now: SimTime) {
        self.faults.entry(record).and_modify(|fault| _ = fault.ended.get_or_insert(now));
    }

    /// The hosts on which a thread may sleep now, each with the longest delay.
    pub(crate) fn delayed_hosts(&self, now: SimTime) -> Vec<(HostId, Duration)> {
        let active = self.faults.values().filter(|fault| fault.ended.is_none_or(|end| now <= end + fault.longest));
        active.flat_map(|fault| fault.hosts.iter().map(|host| (*host, fault.longest))).collect()
    }

    /// When the last delay of the faults that have ended is over.
    pub(crate) fn asleep_until(&self) -> Option<SimTime> {
        self.faults.values().filter_map(|fault| Some(fault.ended? + fault.longest + Duration::from_millis(1))).max()
    }

    /// `None` for a record of another kind of fault.
    pub(crate) fn sites(&self, record: usize) -> Option<BTreeMap<String, u64>> {
        Some(self.faults.get(&record)?.sites.clone())
    }

    pub(crate) fn notes(&self) -> Vec<reports::Note> {
        let skipped = self.skipped.iter().map(|(count, first)| {
            format!("The Java agent left out {} of its work, first {first}.", counted(*count, "part"))
        });
        let unseen = self.with_virtual_threads.iter().map(|host| {
            format!("Deadlocks of the virtual threads of {host} were not checked, because Java does not report them.")
        });
        skipped.chain(unseen).map(|text| reports::NoteKind::NotSearched.note(text)).collect()
    }

    /// `None` in a run without the agent.
    pub(crate) fn check(&self) -> Option<CheckResult> {
        let mut check = CheckResult::new(NO_DEADLOCK.0);
        check.opportunity(1);
        check.not_judge(checker::NO_EVIDENCE, self.with_virtual_threads.len() as u64);
        for (host, (at, stacks)) in &self.deadlocks {
            let head = format!("at {}, threads of {host} waited for each other's locks", moment(*at));
            let proof = cite::proof(|| {
                let methods = waiting_methods(stacks);
                let group = cite::grouped_as(&format!("a deadlock in {methods}"));
                cite::with(|facts| facts.code_location = Some(methods));
                Proof { by: Some(host.clone()), ..[&[head][..], stacks, &[group]].concat().into() }
            });
            check.violate_and_keep(NO_DEADLOCK.1, proof, u64::try_from(at.as_nanos()).ok());
        }
        self.has_agent.then_some(check)
    }
}

/// The first method outside Java's own library in each stack, without its package.
fn waiting_methods(stacks: &[String]) -> String {
    let methods = stacks.split(|line| !line.starts_with("at ")).filter_map(|frames| {
        let own = frames
            .iter()
            .find(|frame| !["at java.", "at jdk.", "at sun."].iter().any(|start| frame.starts_with(start)))?;
        let mut names = own.split(':').next()?.rsplit(['.', ' ']);
        names.next().zip(names.next()).map(|(method, class)| format!("{class}.{method}"))
    });
    reports::text::list(&Vec::from_iter(LeanSet::from_iter(methods)))
}

/// The link to the agents in one start of a guest.
pub struct AgentLink {
    host: HostId,
    name: String,
    /// The faults that they carry out.
    ordered: LeanSet<usize>,
    line: Vec<u8>,
}

impl AgentLink {
    pub fn new(host: HostId, name: String) -> Self {
        AgentLink { host, name, ordered: LeanSet::new(), line: Vec::new() }
    }

    /// The orders since the last call.
    pub fn orders(&mut self, threads: &Threads) -> Vec<u8> {
        let own = threads.faults.iter().filter(|(_, fault)| fault.hosts.contains(&self.host));
        let lines = own.filter_map(|(record, fault)| match fault.ended {
            None => self.ordered.insert(*record).then(|| format!("{}\n", fault.order)),
            Some(_) => self.ordered.remove(record).then(|| format!("{record}\n")),
        });
        lines.collect::<String>().into_bytes()
    }

    /// Takes bytes of a report. Returns it when it is complete, unless it is about threads.
    pub fn read(&mut self, threads: &mut Threads, now: SimTime, bytes: &[u8]) -> Option<String> {
        self.line.extend(bytes.iter().take(MAX_REPORT_BYTES - self.line.len()));
        let line = bytes.ends_with(b"\n").then(|| std::mem::take(&mut self.line))?;
        let line = String::from_utf8_lossy(&line).trim_end().to_owned();
        threads.has_agent = true;

        let mut parts = line.split('\t');
        match parts.next()? {
            "delayed" => {
                let sites = &mut threads.faults.get_mut(&parts.next()?.parse().ok()?)?.sites;
                let has_room = |site: &&str| sites.len() < ThreadDelays::MAX_SITES || sites.contains_key(*site);
                let site = parts.next().filter(|site| ThreadDelays::is_site(site)).filter(has_room)?;
                *sites.entry(site.to_owned()).or_default() += 1;
            }
            "deadlock" => {
                let stacks = parts.take(MAX_STACK_LINES).map(|line| format!("{line:.300}")).collect();
                threads.deadlocks.entry(self.name.clone()).or_insert((now.since(crate::history::START), stacks));
            }
            "virtual-threads" => _ = threads.with_virtual_threads.insert(self.name.clone()),
            "skipped" => {
                threads.skipped.get_or_insert((0, format!("{:.200} ({:.200})", parts.next()?, parts.next()?))).0 += 1;
            }
            _ => return Some(line),
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_file::{NodeDelays, SimDuration, Target};

    #[test]
    fn each_process_of_a_host_gets_the_start_and_the_end_of_its_fault_once() {
        let (mut threads, now) = (Threads::default(), SimTime::from_secs(1));
        let [mut first, mut restarted, mut other] = [1, 1, 2].map(|host| AgentLink::new(HostId(host), String::new()));
        threads.start(
            3,
            vec![HostId(1)],
            9,
            &NodeDelays::new(Target::AnyNode, SimDuration::from_millis(20), 4).threads,
        );
        assert_eq!([first.orders(&threads), first.orders(&threads), other.orders(&threads)].concat(), b"3\t9\t20\t4\n");

        for bytes in ["delayed\t3\ta.", "B:7\n", "delayed\t3\tno site\n", "delayed\t4\ta.B:7\n"] {
            assert_eq!(first.read(&mut threads, now, bytes.as_bytes()), None);
        }
        assert_eq!(threads.sites(3), Some([("a.B:7".to_owned(), 1)].into()));

        threads.end(3, now);
        assert_eq!([first.orders(&threads), restarted.orders(&threads)].concat(), b"3\n");
    }

    #[test]
    fn a_deadlock_is_grouped_by_the_methods_that_wait() {
        let mut threads = Threads::default();
        let report = b"deadlock\tt waits\tat java.Lock.park:1\tat x.B.two:9\tat x.C.run:2\tu waits\tat A.one:4\n";
        AgentLink::new(HostId(1), "broker-1".to_owned()).read(&mut threads, crate::history::START, report);
        assert_eq!(reports::group_of(&threads.check().unwrap().violations[0]), Some("a deadlock in A.one and B.two"));
    }
}
