//! A conversation between two scripted members and the real group coordinator, as a snapshot that explains a rebalance.

use super::*;
use crate::transcript::{Transcript, list};
use broker_wire::records::groups::GroupMetadataValue;

const COORDINATOR: &str = "coordinator";

/// A group whose members are named by letters. They take their ids and generations from the coordinator's responses.
struct Group {
    world: World,
    /// The last JoinGroup response of each member.
    joined: BTreeMap<char, JoinGroupResponse>,
    /// The sender of each request without a response.
    waiting: BTreeMap<RequestId, char>,
    /// The number of records of the coordinator's log that the transcript contains.
    records_shown: usize,
    transcript: Transcript,
}

fn name(member: char) -> String {
    format!("member {member}")
}

fn text(bytes: &Bytes) -> String {
    format!("[{}]", String::from_utf8_lossy(bytes))
}

impl Group {
    fn new() -> Self {
        Group {
            world: World::new(GroupConfig::default()),
            joined: BTreeMap::new(),
            waiting: BTreeMap::new(),
            records_shown: 0,
            transcript: Transcript::default(),
        }
    }

    fn explain(&mut self, text: &str) {
        self.transcript.explain(text);
    }

    /// Replaces a random member id by its member's letter.
    fn alias(&self, id: &MemberId) -> String {
        let member = self.joined.iter().find(|(_, joined)| joined.member == *id);
        member.map_or("none".into(), |(member, _)| format!("id-{member}"))
    }

    fn send(&mut self, member: char, version: i16, request: Request, text: String) {
        self.transcript.message(name(member), COORDINATOR, text);
        let id = self.world.send(version, request);
        self.waiting.insert(id, member);
        self.show_outputs();
    }

    fn join(&mut self, member: char) {
        let id = self.joined.get(&member).map_or("", |joined| joined.member.as_str());
        let request = JoinGroupRequest { rebalance_timeout: Some(ms(300_000)), ..join(id, None, "range") };
        let assignors = list(request.protocols.iter().map(|protocol| &protocol.name));
        let text = format!("JoinGroup: member_id={} assignors={assignors}", self.alias(&request.member));
        self.send(member, 9, Request::JoinGroup(request), text);
    }

    fn sync(&mut self, member: char, assignments: &[(char, &'static str)]) {
        let assignments = assignments.iter().map(|(owner, partitions)| SyncGroupAssignment {
            member: self.joined[owner].member.clone(),
            assignment: Bytes::from_static(partitions.as_bytes()),
        });
        let request = SyncGroupRequest {
            group: GroupId::from("g"),
            generation: self.joined[&member].generation,
            member: self.joined[&member].member.clone(),
            group_instance: None,
            protocol_type: None,
            protocol: None,
            assignments: assignments.collect(),
        };
        let assignments = request.assignments.iter().map(|given| self.assignment(&given.member, &given.assignment));
        let text = format!("SyncGroup: generation={} assignments={}", request.generation, list(assignments));
        self.send(member, 5, Request::SyncGroup(request), text);
    }

    fn heartbeat(&mut self, member: char) {
        let JoinGroupResponse { generation, member: id, .. } = self.joined[&member].clone();
        let request = HeartbeatRequest { group: GroupId::from("g"), generation, member: id, group_instance: None };
        self.send(member, 4, Request::Heartbeat(request), format!("Heartbeat: generation={generation}"));
    }

    fn commit(&mut self, member: char, generation: i32, offset: i64) {
        let request = commit(self.joined[&member].member.as_str(), generation, offset);
        let partition = request.topics[0].partitions[0].partition;
        let text = format!("OffsetCommit: generation={generation} partition={partition} offset={offset}");
        self.send(member, 9, Request::OffsetCommit(request), text);
    }

    fn wait(&mut self, time: Duration) {
        self.transcript.action(COORDINATOR, format!("waits {} s", time.as_secs()));
        self.world.wait(time);
        self.show_outputs();
    }

    fn assignment(&self, member: &MemberId, partitions: &Bytes) -> String {
        format!("{}: {}", self.alias(member), text(partitions))
    }

    /// Adds the coordinator's new records and responses to the transcript.
    fn show_outputs(&mut self) {
        for record in &self.world.log[self.records_shown..] {
            let stored = match record {
                GroupRecord::GroupMetadata { value: Some(GroupMetadataValue { generation, members, .. }), .. } => {
                    let assignments = members.iter().map(|stored| self.assignment(&stored.member, &stored.assignment));
                    format!("generation={generation} assignments={}", list(assignments))
                }
                GroupRecord::OffsetCommit { partition, value: Some(value), .. } => {
                    format!("partition={partition} offset={}", value.offset)
                }
                other => panic!("an unexpected record: {other:?}"),
            };
            self.transcript.action(COORDINATOR, format!("writes to __consumer_offsets: {stored}"));
        }
        self.records_shown = self.world.log.len();

        for (id, response) in std::mem::take(&mut self.world.answers) {
            let member = self.waiting.remove(&id).expect("a request for each response");
            if let Response::JoinGroup(joined) = &response {
                self.joined.insert(member, joined.clone());
            }
            let text = self.describe(&response);
            self.transcript.message(COORDINATOR, name(member), text);
        }
    }

    fn describe(&self, response: &Response) -> String {
        match response {
            Response::JoinGroup(joined) if joined.error == OK => format!(
                "JoinGroup response: generation={} leader={} members={}",
                joined.generation,
                self.alias(&joined.leader),
                list(joined.members.iter().map(|listed| self.alias(&listed.member)))
            ),
            Response::JoinGroup(refused) => {
                format!("JoinGroup response: error={} member_id={}", refused.error, self.alias(&refused.member))
            }
            Response::SyncGroup(synced) => {
                format!("SyncGroup response: error={} partitions={}", synced.error, text(&synced.assignment))
            }
            Response::Heartbeat(beat) => format!("Heartbeat response: error={}", beat.error),
            Response::OffsetCommit(committed) => {
                format!("OffsetCommit response: error={}", committed.topics[0].partitions[0].error)
            }
            other => panic!("an unexpected response: {other:?}"),
        }
    }
}

#[test]
fn a_rebalance_moves_partitions_to_a_new_member() {
    let mut group = Group::new();
    group.explain("A rebalance in the classic protocol. The group reads a topic with four partitions.");
    group.explain("A new member first obtains an id, so that a retried join cannot create a second member (KIP-394).");
    group.join('A');
    group.join('A');
    group.wait(GroupConfig::default().initial_rebalance_delay);

    group.explain("The coordinator has made A the group's leader. The leader computes the assignment.");
    group.sync('A', &[('A', "0, 1, 2, 3")]);
    group.heartbeat('A');

    group.explain("Member B joins. Its response waits until every member has joined again.");
    group.join('B');
    group.join('B');

    group.explain("A heartbeat informs A. It commits its progress, gives up its partitions, and joins again.");
    group.heartbeat('A');
    group.commit('A', 1, 42);
    group.join('A');

    group.explain("Only the leader has received the list of members. B waits for the leader's assignment.");
    group.sync('B', &[]);
    group.sync('A', &[('A', "2, 3"), ('B', "0, 1")]);

    group.explain("Partition 0 now belongs to B. The generation keeps a late commit of A from overwriting its offset.");
    group.commit('A', 1, 43);

    assert_eq!(group.waiting, BTreeMap::new());
    insta::assert_snapshot!(group.transcript);
}
