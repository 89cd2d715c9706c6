//! Changes of the voters of the metadata log (KIP-853). Each node uses the last Voters record in its own log.

use super::ReplicaSet;
use crate::evidence::calls::VoterCall;
use crate::evidence::cite;
use crate::evidence::conditions::VoterList;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::registry::{LINEARIZABLE_VOTERS, VOTER_CHANGES};
use broker_types::lean::LeanSet;
use broker_types::observation::QuorumVoters;
use broker_types::{DirectoryId, ErrorCode, LeaderEpoch, NodeId, Offset};

#[derive(Clone, Debug, Default)]
pub(super) struct VoterChanges {
    /// In order of time.
    records: Vec<Record>,
    /// The disks in these records that were wiped.
    lost: LeanSet<DirectoryId>,
}

#[derive(Clone, Debug)]
struct Record {
    fact: QuorumVoters,
    appended: SimTime,
    committed: Option<SimTime>,
}

impl VoterChanges {
    pub(super) fn wiped(&mut self, node: NodeId) {
        let voters = self.records.iter().flat_map(|record| &record.fact.voters);
        self.lost.extend(voters.filter(|(id, _)| *id == node).map(|(_, disk)| *disk));
    }

    fn list(&self, ctx: &Context, record: Option<&Record>) -> VoterList {
        match record {
            Some(record) => record.fact.voters.iter().map(|(id, disk)| (*id, !self.lost.contains(disk))).collect(),
            None => ctx.voters.iter().map(|id| (*id, true)).collect(),
        }
    }

    fn committed(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.records.iter().filter(|record| record.committed.is_some())
    }
}

impl ReplicaSet {
    fn record_of(&self, node: NodeId) -> Option<&Record> {
        let log = &self.lineage.replicas.iter().find(|replica| replica.node == node)?.log;
        self.voter_changes.records.iter().rfind(|Record { fact, committed, .. }| {
            // A snapshot stands for committed records.
            fact.offset < log.end()
                && log.epoch_at(fact.offset).map_or(committed.is_some(), |epoch| epoch == fact.epoch)
        })
    }

    /// The voters according to the log of `node`.
    pub(crate) fn voters_of(&self, ctx: &Context, node: NodeId) -> VoterList {
        self.voter_changes.list(ctx, self.record_of(node))
    }

    pub(crate) fn has_recorded_voters(&self) -> bool {
        self.voter_changes.committed().next().is_some()
    }

    /// The committed voters, and all that may replace them. Empty as long as the log has none.
    pub(crate) fn possible_voters(&self, ctx: &Context) -> Vec<VoterList> {
        let changes = &self.voter_changes;
        let open = changes.records.iter().filter(|record| record.fact.offset >= self.committed.end()).map(Some);
        let current = (!changes.records.is_empty()).then(|| changes.committed().next_back());
        current.into_iter().chain(open).map(|record| changes.list(ctx, record)).collect()
    }

    /// A leader changes one voter, and only after it has committed the last change and a record of its own epoch.
    pub(crate) fn voters_appended(&mut self, source: Source<'_>, out: &mut Findings, fact: &QuorumVoters) {
        out.opportunity(VOTER_CHANGES, 1);
        let before = self.record_of(source.node).map(|record| &record.fact);
        let committed = self.watermark_of_epoch.get(&fact.epoch);
        let differences = |before: &QuorumVoters| {
            let [old, new] = [before, fact].map(|record| record.voters.iter().collect::<LeanSet<_>>());
            old.difference(&new).count() + new.difference(&old).count()
        };
        let is_new = |id: &&NodeId| before.is_some_and(|before| !before.ids().contains(id));
        let wrong = match (before, committed) {
            (_, None) => Some("it had committed no record of its epoch".to_owned()),
            (None, _) => (fact.ids() != source.ctx.voters).then(|| "they differ from the configured voters".to_owned()),
            (Some(before), Some(committed)) if before.offset >= *committed => {
                Some(format!("the change at offset {} was not committed", before.offset))
            }
            (Some(before), _) if differences(before) > 1 => {
                Some(format!("more than one voter or disk differs from [{}]", source.ctx.node_names(&before.ids())))
            }
            _ => (fact.ids().iter().filter(is_new))
                .find(|id| self.log_end_of(**id) == Offset::ZERO && !self.wiped_ends.contains_key(id))
                .map(|id| format!("{} had not copied the log", source.ctx.node_name(*id))),
        };
        if let Some(wrong) = wrong {
            out.violation(VOTER_CHANGES, source, || {
                let voters = source.ctx.node_names(&fact.ids());
                vec![
                    format!(
                        "{} wrote the voters [{voters}] at offset {}, at {}",
                        source.name(),
                        fact.offset,
                        source.time()
                    ),
                    wrong,
                ]
            });
        }
        self.voter_changes.records.push(Record { fact: fact.clone(), appended: source.at, committed: None });
    }

    /// A leader has moved its high watermark.
    pub(super) fn commit_voters(&mut self, at: SimTime) {
        for Record { fact, committed, .. } in &mut self.voter_changes.records {
            if self.committed.epoch_at(fact.offset) == Some(fact.epoch) {
                committed.get_or_insert(at);
            }
        }
    }

    /// A leader that has committed its own removal appends nothing more.
    pub(super) fn check_still_voter(&self, source: Source<'_>, out: &mut Findings, epoch: LeaderEpoch, base: Offset) {
        let Some(Record { fact, .. }) = self.record_of(source.node) else { return };
        let is_committed = self.watermark_of_epoch.get(&epoch).is_some_and(|committed| fact.offset < *committed);
        if is_committed && !fact.ids().contains(&source.node) && source.ctx.requires(Rule::RemovedLeaderStopsAtOnce) {
            out.violation(VOTER_CHANGES, source, || {
                vec![
                    format!("{} appended offset {base} as leader of the quorum, at {}", source.name(), source.time()),
                    format!("it had committed its removal at offset {}", fact.offset),
                ]
            });
        }
    }

    /// The log orders all changes. An answer must fit a point of that order that was reached during its call.
    pub(crate) fn voter_call_ended(&self, ctx: &Context, out: &mut Findings, call: &VoterCall) {
        let records: Vec<&Record> = self.voter_changes.committed().collect();
        let has = |record: &Record| record.fact.voters.contains(&(call.voter, call.directory));
        let next = records.iter().skip(1).map(|record| record.committed).chain([None]);
        let is_during = |(record, until): &(&&Record, Option<SimTime>)| {
            record.appended <= call.ended && until.is_none_or(|until| call.began <= until)
        };
        let mut during = records.iter().zip(next).filter(is_during).map(|(record, _)| *record);
        let (fits, answer) = match call.error {
            None => {
                let is_it = |pair: &[&Record]| {
                    (has(pair[0]), has(pair[1])) == (!call.is_addition, call.is_addition)
                        && call.began <= pair[1].appended
                        && pair[1].committed <= Some(call.ended)
                };
                (records.windows(2).any(is_it), "success")
            }
            Some(error @ ErrorCode::DuplicateVoter) => {
                (during.any(|record| record.fact.ids().contains(&call.voter)), error.name())
            }
            Some(error @ ErrorCode::VoterNotFound) => {
                (during.any(|record| !has(record) || record.fact.voters.len() == 1), error.name())
            }
            Some(_) => return,
        };
        out.opportunity(LINEARIZABLE_VOTERS, 1);
        if !fits {
            out.find(LINEARIZABLE_VOTERS, ctx, None, Some(call.ended), || {
                let (verb, voter) = (if call.is_addition { "add" } else { "remove" }, ctx.node_name(call.voter));
                call.error.map(cite::error);
                let (began, ended) = (seconds(call.began), seconds(call.ended));
                let last = records.last().map_or(ctx.voters.clone(), |record| record.fact.ids());
                vec![
                    format!("a request to {verb} the voter {voter} at {began}..{ended} was answered with {answer}"),
                    format!(
                        "no committed voters of that time agree with it; the last ones are [{}]",
                        ctx.node_names(&last)
                    ),
                ]
            });
        }
    }
}
