//! The course of a campaign: open the shard, do the runs, keep and shrink the failures, and publish the results.

use super::execution::{Status, in_parallel};
use super::executor::Executor;
use super::failing_runs::{keep_failures, keep_worst_runs};
use super::shard::{Call, Header, Writer};
use super::{Keeping, Output, Results, Source, Summary, interruption, out_folder, watch_signals};
use crate::baseline::KnownFailures;
use crate::plan::{EmptyShard, Failures, FirstRun, Identity, Plan, WorstRuns};
use crate::record::Record;
use checker::Requirements;
use reports::text::counted;
use scenarios_program::{Error, Result};
use scenarios_runner::clock::real_time;
use scenarios_spec::ClientSpec;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// How long simulated runs may go on after a signal.
const GRACE: Duration = Duration::from_secs(5);

/// The time for shrinking all failures of a campaign with this `--time`.
pub fn shrink_time(time: Option<Duration>) -> Duration {
    time.map_or(Duration::from_secs(600), |time| Duration::from_secs(30).max(time / 5))
}

pub struct CampaignOptions {
    /// No run starts after this time.
    pub time: Option<Duration>,
    /// No run starts once the campaign has failed.
    pub fail_fast: bool,
    pub out: Option<PathBuf>,
    /// Whether each result goes into the file of a shard, from which the same command resumes.
    pub saves_shard: bool,
    pub ci_build_id: Option<String>,
    pub known_failures: KnownFailures,
    /// The time for shrinking all failures. `None` leaves them as they are.
    pub shrink_time: Option<Duration>,
    pub hang_after: Duration,
    pub output: Output,
}

pub struct Campaign {
    pub plan: Plan,
    pub source: Arc<dyn Source>,
    pub options: CampaignOptions,
}

/// Runs that may take place at the same time.
#[derive(Clone, Copy)]
struct Batch {
    /// The batch has the runs of shard `.0` of `.1`.
    shard: (u64, u64),
    /// The number of runs in all shards; `None`: until stopped.
    end: Option<u64>,
    obeys_time_limit: bool,
}

/// Takes each run of this command.
struct Recorder {
    results: Results,
    shard: Option<Writer>,
}

impl Recorder {
    fn add(&mut self, mut record: Record) -> Result<()> {
        self.results.add(&mut record)?;
        self.shard.as_mut().map_or(Ok(()), |shard| shard.add(record))
    }
}

impl Campaign {
    /// Runs the campaign, prints its results, and returns what it has established.
    ///
    /// # Errors
    /// The campaign cannot start, the machine has failed, or a signal has arrived. After the last two, the results so
    /// far are still published.
    pub fn run(self) -> Result<Requirements> {
        let mut plan = self.plan.identity();
        self.source.identify(&mut plan);
        let mut recorder = self.begin(&plan)?;

        let mut errors = Vec::from_iter(self.execute(&plan, &mut recorder).err());
        errors.extend(interruption());
        let Recorder { mut results, mut shard } = recorder;
        results.is_interrupted = !errors.is_empty();

        let keeping = self.folder(&plan).map(|dir| Keeping {
            dir,
            jobs: self.plan.jobs,
            shrink_time: self.options.shrink_time,
            output: self.options.output,
        });
        if let Some(keeping) = &keeping {
            let is_slow = !plan.kafka.is_empty();
            errors.extend(keep_failures(&mut results, &*self.source, keeping, is_slow, shard.as_mut()));
        }

        // After a failure has ended it early, a shard can still be resumed without `--fail-fast`.
        let is_complete = plan.own_runs() == Some(results.summary.finished.len() as u64);
        let is_cut_short = self.has_enough(&results.summary) && !is_complete;
        if let Some(shard) = shard
            && !results.is_interrupted
            && !is_cut_short
        {
            errors.extend(shard.finish().err());
        }

        let mut report = results.report();
        if !results.is_interrupted {
            report.require(results.missing_runs());
        }
        if let Some(keeping) = &keeping {
            match plan.properties().worst_runs {
                WorstRuns::Kept => errors.extend(keep_worst_runs(&mut report, &*self.source, keeping.dir)),
                WorstRuns::Discarded => {}
            }
        }
        self.source.finish();

        let page = self.folder(&plan).map(|dir| dir.join(plan.page_name()));
        let requirements = results.publish(report, page.as_deref(), self.options.output, &mut errors);
        Error::if_any(errors).map(|()| requirements)
    }

    /// The folder for the page and the failing runs.
    fn folder(&self, plan: &Identity) -> Option<&Path> {
        let out = self.options.out.as_deref();
        match plan.properties().failures {
            Failures::Kept => self.options.output.folder(out),
            Failures::AlwaysKept => Some(out_folder(out)),
            Failures::Measured => None,
        }
    }

    /// Opens the shard, takes its stored runs, and announces the campaign.
    fn begin(&self, plan: &Identity) -> Result<Recorder> {
        let CampaignOptions { out, output, .. } = &self.options;
        let needs_no_run = plan.kind.demands().is_some_and(|demands| demands.is_unchanged);
        let is_empty = match plan.properties().empty_shard {
            // The fault-free run, which each shard of a hunt has, is no reason to start one.
            EmptyShard::Refused => self.plan.own_runs() == Some(0),
            EmptyShard::Accepted => false,
        };
        if is_empty || self.options.time == Some(Duration::ZERO) {
            return Err(Error::NothingSelected("nothing to run: this shard has no runs".to_owned()));
        }
        // A simulated program that lists the parent of this folder must find the same names in a later run.
        if let Some(dir) = out.as_deref().or(self.folder(plan)) {
            super::create_folder(dir)?;
        }

        watch_signals();
        let mut results = Results::new(plan.clone(), out_folder(out.as_deref()));
        let shard = self.options.saves_shard.then(|| self.open_shard(plan, &mut results)).transpose()?;

        if !output.quiet && !needs_no_run {
            let (index, of) = plan.shard;
            let shard = if of > 1 { format!(" · shard {index} of {of}") } else { String::new() };
            let resumed = match results.summary.runs() {
                0 => String::new(),
                runs => format!(" · continues after {}", counted(runs, "run")),
            };
            let runs = self.source.description(plan);
            eprintln!("campaign {:016x}{shard} · {runs}, {} at a time{resumed}", plan.campaign, self.plan.jobs);
        }
        Ok(Recorder { results, shard })
    }

    fn open_shard(&self, plan: &Identity, results: &mut Results) -> Result<Writer> {
        let arguments = self.source.arguments() + &self.options.known_failures.identity();
        let header = Header::of(plan, &self.plan.scenarios, &arguments).map_err(Error::machine)?;
        let call = Call { clients: &self.source.clients(), ci_build_id: self.options.ci_build_id.as_deref() };

        let mut errors = Vec::new();
        let shard = Writer::open(out_folder(self.options.out.as_deref()), &header, &call, &mut |mut record| {
            let is_repeated = match plan.properties().first_run {
                FirstRun::Ordinary | FirstRun::Controls => false,
                FirstRun::Precondition => record.k == 0,
            };
            if !is_repeated && !results.summary.finished.contains(&record.k) {
                errors.extend(results.add(&mut record).err());
                self.source.resume(&record);
            }
        })?;
        Error::if_any(errors)?;

        if !self.options.output.quiet {
            let path = shard.path.display();
            if let Some(changed) = &shard.changed {
                eprintln!("note: {}, so {path} begins again", broker_types::OneLine(changed));
            }
            if let Some((how, file)) = &shard.set_aside {
                eprintln!("note: {path} was of another campaign, because {how}; it is now {}", file.display());
            }
        }
        Ok(shard)
    }

    fn has_enough(&self, summary: &Summary) -> bool {
        self.options.fail_fast && summary.has_failed()
    }

    /// Does the runs until the campaign is complete, its time is over, or a signal arrives.
    fn execute(&self, plan: &Identity, recorder: &mut Recorder) -> Result<()> {
        if !recorder.results.run_self_tests() {
            return Ok(());
        }
        let mut status = Status::new(self.options.output.progress, plan.own_runs(), self.options.time);
        let executor = Arc::new(Executor {
            source: self.source.clone(),
            known_failures: self.options.known_failures.clone(),
            repeats_runs: self.plan.compare,
            hang_after: self.options.hang_after,
            logs: self.folder(plan).map(Path::to_owned),
            lists_dependencies: recorder.shard.is_some(),
            workers: Default::default(),
        });

        let begun = real_time();
        if let Some((spec, run)) = self.source.first_run()? {
            if interruption().is_some() {
                return Ok(());
            }
            let record = executor.record(0, &spec, run, real_time() - begun);
            let ends_campaign = match plan.properties().first_run {
                FirstRun::Ordinary | FirstRun::Controls => false,
                FirstRun::Precondition => record.is_open_failure(),
            };
            if plan.has_run(0) && !recorder.results.summary.finished.contains(&0) {
                recorder.add(record)?;
            }
            if ends_campaign {
                return Ok(());
            }
        }

        let result = self.run_batches(plan, &executor, &mut status, recorder);
        status.clear();
        executor.workers.close();
        result
    }

    fn run_batches(
        &self,
        plan: &Identity,
        executor: &Arc<Executor>,
        status: &mut Status,
        recorder: &mut Recorder,
    ) -> Result<()> {
        let end = match plan.properties().first_run {
            FirstRun::Ordinary | FirstRun::Precondition => plan.runs,
            FirstRun::Controls => {
                let controls = Batch { shard: (0, 1), end: Some(plan.common_runs()), obeys_time_limit: false };
                status.expect_runs(controls.end);
                self.run_in_parallel(controls, plan, executor, status, recorder)?;
                if interruption().is_some() {
                    return Ok(());
                }

                let runs = Some(plan.common_runs() + self.source.runs_after_controls());
                status.expect_runs(Identity { runs, ..plan.clone() }.own_runs());
                runs
            }
        };
        self.run_in_parallel(Batch { shard: plan.shard, end, obeys_time_limit: true }, plan, executor, status, recorder)
    }

    fn run_in_parallel(
        &self,
        batch: Batch,
        plan: &Identity,
        executor: &Arc<Executor>,
        status: &mut Status,
        recorder: &mut Recorder,
    ) -> Result<()> {
        // A real-time run must end before the campaign does, or its command would stay.
        let may_abandon_runs = !matches!(self.source.clients(), ClientSpec::RealTime(_));
        let is_over = |status: &Status, summary: &Summary| {
            interruption().is_some() || batch.obeys_time_limit && status.is_over() || self.has_enough(summary)
        };
        let stop = Arc::new(AtomicBool::new(is_over(status, &recorder.results.summary)));

        let (shard, of) = batch.shard;
        let count = batch.end.map(|end| end.saturating_sub(shard).div_ceil(of));
        let finished = recorder.results.summary.finished.clone();
        let executor = executor.clone();
        let records = in_parallel(self.plan.jobs, count, &stop, move |index| {
            let k = shard + index * of;
            if finished.contains(&k) { Ok(None) } else { executor.run(k) }
        });

        let mut result = Ok(());
        loop {
            match records.recv_timeout(Duration::from_millis(100)) {
                Ok(_) if result.is_err() => {}
                Ok(Err(error)) => result = Err(Error::machine(error)),
                Ok(Ok(Some(record))) => {
                    match plan.properties().failures {
                        Failures::Kept | Failures::AlwaysKept => status.announce(&record, &recorder.results.summary),
                        Failures::Measured => {}
                    }
                    result = recorder.add(record);
                }
                Ok(Ok(None)) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return result,
            }

            stop.store(result.is_err() || is_over(status, &recorder.results.summary), Ordering::Relaxed);
            let is_cut_short = interruption().is_some() || result.is_err();
            if is_cut_short && may_abandon_runs && status.since_signal() > GRACE {
                return result;
            }
            status.print(&recorder.results.summary);
        }
    }
}
