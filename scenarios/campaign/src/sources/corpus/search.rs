//! The swarm with a corpus, as the source of a campaign.

use super::folder::Corpus;
use super::guide::{Choice, Guide};
use super::pool::Entry;
use super::ranking::rarest_first;
use crate::engine::Source;
use crate::plan::{Identity, Named, Plan, interleaved, seed_of};
use crate::record::{Record, VariantFile};
use crate::swarm;
use reports::Seed;
use reports::text::counted;
use scenarios_application::Finished;
use scenarios_file::{Scenario, Software};
use scenarios_runner::declared;
use scenarios_runner::phases::{MAX_MEMORY, refused_workloads, requests_of, unmet_needs};
use scenarios_spec::RunSpec;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A scenario of the catalog with more records and operations costs as much as many draws.
const MAX_REQUESTS: u128 = 3000;

pub struct Search {
    plan: Plan,
    mode: Mode,
    /// Where the file of a variant goes if a report names it.
    out: PathBuf,
    /// The runs of a continued shard, by the names of their scenarios.
    earlier: Mutex<BTreeMap<u64, String>>,
    /// What the user should know before the runs.
    pub notes: Vec<String>,
}

enum Mode {
    /// On our broker. A user's scenarios are the first starting points. Then the catalog and the corners take turns.
    Learn { guide: Box<Guide>, written: Vec<Named>, catalog: Vec<Named> },
    /// On Apache Kafka, which only reads the corpus.
    Confirm(Vec<Arc<Entry>>),
}

impl Search {
    /// `plan` has only the swarm. Without `dir`, the corpus is in memory.
    ///
    /// # Errors
    /// The corpus cannot be read, or has nothing that this Apache Kafka can run.
    pub fn open(plan: &Plan, dir: Option<&Path>, out: &Path) -> io::Result<Self> {
        let cluster = &plan.scenarios[0].scenario.cluster;
        // Each entry is adapted to the version before it runs, so a corpus outlives an upgrade.
        let settings = cluster
            .config
            .iter()
            .filter(|(key, _)| *key != scenarios_file::KafkaVersion::KEY)
            .map(|(key, value)| format!(" {key}={value}"));
        let purpose = String::from_iter([swarm::NAME.to_owned()].into_iter().chain(settings));
        let mut corpus = Corpus::open(dir, &purpose)?;

        let mut notes = std::mem::take(&mut corpus.warnings);
        let mode = match cluster.software {
            Software::BuiltIn { .. } => learn(plan, corpus)?,
            Software::Described(_) => return Err(io::Error::other("a corpus needs our broker or Apache Kafka")),
            Software::Apache(_) => {
                let mut corpus = corpus.without_written();
                notes.append(&mut corpus.warnings);
                confirm(plan, &corpus, &mut notes)?
            }
        };
        Ok(Search { plan: plan.clone(), mode, out: out.to_owned(), earlier: Mutex::default(), notes })
    }

    /// Limits the plan to [`Search::round`], if there is such a number, and returns the number.
    pub fn plan_one_round(&mut self) -> Option<u64> {
        self.plan.runs = Some(self.round()?);
        self.plan.runs
    }

    /// On Apache Kafka, the number of runs after which each scenario has had one.
    pub fn round(&self) -> Option<u64> {
        if let Mode::Confirm(entries) = &self.mode { Some(entries.len() as u64) } else { None }
    }

    fn earlier(&self) -> MutexGuard<'_, BTreeMap<u64, String>> {
        self.earlier.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn variant(&self, mut scenario: Scenario, seed: u64) -> RunSpec {
        (scenario.name, scenario.run.seed) = (swarm::VARIANT.to_owned(), Some(seed));
        scenario.is_generated = true;
        scenario.cluster.software = self.plan.scenarios[0].scenario.cluster.software.clone();
        scenario.take_given(&self.plan.scenarios[0].scenario);
        let file = VariantFile::path(&self.out, Seed(seed));
        RunSpec { bug: self.plan.bug, ..RunSpec::new(&file.to_string_lossy(), scenario, seed) }
    }

    /// `None` for a blind draw.
    fn guided(&self, k: u64, seed: u64) -> Option<RunSpec> {
        match self.earlier().get(&k).map(String::as_str) {
            Some(swarm::NAME) => return None,
            Some(swarm::VARIANT) => {
                let file = scenarios_file::check(&VariantFile::path(&self.out, Seed(seed)));
                return Some(self.variant(file.ok()?.scenario, seed));
            }
            _ => {}
        }

        let scenario = match &self.mode {
            Mode::Confirm(entries) => swarm::without_story(&entries[(k % entries.len() as u64) as usize].scenario()),
            Mode::Learn { guide, written, catalog } => match guide.choose(k) {
                Choice::Blind(_) => return None,
                // Blind draws find more in the same time, so they also get each second turn of the variants.
                Choice::Vary(_) if k / self.plan.shard.1 % 6 == 5 => return None,
                Choice::Vary(entry) => swarm::vary(&entry.scenario(), seed),
                Choice::Start(nth) if let Some(own) = written.get(nth as usize) => {
                    return Some(own.spec(seed, self.plan.bug));
                }
                Choice::Start(nth) => {
                    // Each campaign begins at another place, so that short ones together reach all.
                    let turn = (nth / 2 + (seed_of(self.plan.campaign, 0) >> 32)) as usize;
                    match turn.checked_rem(catalog.len()).filter(|_| nth.is_multiple_of(2)) {
                        Some(index) => return Some(catalog[index].spec(seed, self.plan.bug)),
                        None => swarm::draw_corner(turn, seed),
                    }
                }
            },
        };
        Some(self.variant(adapt(&self.plan, scenario, seed)?, seed))
    }
}

fn adapt(plan: &Plan, scenario: Scenario, seed: u64) -> Option<Scenario> {
    let cluster = &plan.scenarios[0].scenario.cluster;
    swarm::adapt(&cluster.software, &cluster.config, scenario, seed)
}

fn learn(plan: &Plan, corpus: Corpus) -> io::Result<Mode> {
    let cluster = &plan.scenarios[0].scenario.cluster;
    let named = |named: String, scenario| Named { scenario, named, flags: Vec::new() }.on(&cluster.software);

    let mut written = Vec::new();
    for file in corpus.written.iter().map(|path| path.display().to_string()) {
        let scenario =
            scenarios_file::check(file.as_ref()).map_err(|errors| io::Error::other(errors.to_string()))?.scenario;
        let refusals = [
            unmet_needs(&scenario, MAX_MEMORY),
            refused_workloads(&scenario),
            scenarios_spec::refusals(&cluster.software, &scenario),
            declared::uncheckable(&cluster.software, &scenario),
        ];
        if let Some(why) = refusals.concat().first() {
            return Err(io::Error::other(format!("{file}: {why}")));
        }
        written.push(named(file, scenario));
    }

    // The stories of the catalog depend on their own settings.
    let entries = scenarios_file::list_catalog()
        .into_iter()
        .filter(|entry| cluster.config.is_empty() && entry.is_default() && !entry.fails_on_purpose());
    let mut catalog = Vec::from_iter(
        interleaved(entries)
            .into_iter()
            .filter_map(|name| Some(named(name.clone(), scenarios_file::find(&name)?.scenario))),
    );
    catalog.retain(|one| {
        requests_of(&one.scenario) <= MAX_REQUESTS
            && scenarios_spec::refusals(&cluster.software, &one.scenario).is_empty()
    });
    Ok(Mode::Learn { guide: Guide::new(corpus, plan).into(), written, catalog })
}

fn confirm(plan: &Plan, corpus: &Corpus, notes: &mut Vec<String>) -> io::Result<Mode> {
    let mut entries = Vec::from_iter(corpus.pool.entries.values().map(|(entry, _)| entry.clone()));
    entries.retain(|entry| adapt(plan, swarm::without_story(&entry.scenario()), 0).is_some());
    if entries.is_empty() {
        return Err(io::Error::other(
            "the corpus has no scenario for this Apache Kafka and these settings; fill it by the same command without --kafka",
        ));
    }

    notes.push(format!(
        "this Apache Kafka can run {} of the corpus's {}",
        entries.len(),
        counted(corpus.size() as u64, "kept scenario")
    ));
    Ok(Mode::Confirm(rarest_first(&corpus.pool, entries)))
}

impl Source for Search {
    fn spec(&self, k: u64) -> RunSpec {
        self.guided(k, seed_of(self.plan.campaign, k)).unwrap_or_else(|| self.plan.spec(k))
    }

    fn description(&self, _: &Identity) -> String {
        crate::sources::scenarios::describe(&self.plan)
    }

    fn arguments(&self) -> String {
        " --corpus".to_owned()
    }

    /// The corpus has changed since that run, so its choice cannot be made again.
    fn resume(&self, record: &Record) {
        if record.drawn {
            self.earlier().insert(record.k, record.scenario.clone());
        }
        if let Mode::Learn { guide, .. } = &self.mode {
            let scenario = record.file.as_ref().and_then(|file| file.text.parse().ok());
            let drawn = || (record.drawn && record.scenario == swarm::NAME).then(|| self.plan.spec(record.k).scenario);
            guide.ended(record, scenario.or_else(drawn).as_ref());
        }
    }

    fn finish(&self) -> io::Result<Option<String>> {
        if let Mode::Learn { guide, .. } = &self.mode { guide.finish().map(Some) } else { Ok(None) }
    }

    fn complete(&self, record: &mut Record, spec: &RunSpec, _: Option<Finished>) {
        let is_variant = VariantFile::path(&self.out, record.seed) == Path::new(&spec.named);
        record.drawn = is_variant || spec.named == swarm::NAME;
        record.file = is_variant.then(|| VariantFile::of(spec));

        if let Mode::Learn { guide, .. } = &self.mode {
            let mut scenario = spec.scenario.clone();
            scenario.run.seed = Some(spec.seed);
            guide.ended(record, Some(&scenario));
        }
    }
}
