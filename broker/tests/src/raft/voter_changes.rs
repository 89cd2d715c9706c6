//! Changes of the voters (KIP-853).

use super::*;
use broker_wire::records::control::{RecordedVoter, VoterListener};

fn listener() -> VoterListener {
    VoterListener { name: "CONTROLLER".into(), host: "a".into(), port: 1 }
}

fn add(id: i32) -> VoterChange {
    VoterChange::Add(RecordedVoter::new(n(id), Uuid(id as u128), vec![listener()]))
}

fn remove(id: i32) -> VoterChange {
    VoterChange::Remove(n(id), Uuid(id as u128))
}

impl Replica {
    /// Returns the ids in the new record.
    fn change(&mut self, change: &VoterChange) -> Result<Vec<i32>, ErrorCode> {
        let voters = self.raft.voters_after(MonoTime::from_millis(self.ms), change).map_err(|refusal| refusal.error)?;
        let ids = voters.voters.iter().map(|voter| voter.id.0).collect();
        self.step(Input::AppendVoters { epoch: e(1), voters: voters.into() });
        Ok(ids)
    }

    /// The leader flushes, and these replicas fetch its whole log. Returns whether that commits anything.
    fn copied_by(&mut self, replicas: &[i32]) -> bool {
        let mut out = self.flushed();
        for replica in replicas {
            out.extend(self.ask(fetch(*replica, 1, end(self.raft.log().end().0, 1))));
        }
        !high_watermarks(&out).is_empty()
    }

    fn upgraded() -> Replica {
        let mut leader = Replica::leader();
        let upgrade = VoterChange::Upgrade((1..=3).map(|id| (n(id), listener())).collect());
        assert_eq!(leader.change(&upgrade), Err(ErrorCode::RequestTimedOut), "no record of its epoch is committed");
        assert!(leader.copied_by(&[2, 3]));
        assert_eq!(leader.change(&remove(3)), Err(ErrorCode::UnsupportedVersion));
        assert_eq!(leader.change(&upgrade), Ok(vec![1, 2, 3]));
        assert!(leader.copied_by(&[2, 3]));
        leader
    }
}

#[test]
fn a_new_voter_must_have_caught_up_and_counts_at_once() {
    let mut leader = Replica::upgraded();
    assert_eq!(leader.change(&add(2)), Err(ErrorCode::DuplicateVoter));
    assert_eq!(leader.change(&add(4)), Err(ErrorCode::RequestTimedOut));
    leader.copied_by(&[4]);
    assert_eq!(leader.change(&add(4)), Ok(vec![1, 2, 3, 4]));
    assert_eq!([leader.copied_by(&[2]), leader.copied_by(&[4])], [false, true]);
}

#[test]
fn one_voter_leaves_at_a_time_and_the_last_one_stays() {
    let mut leader = Replica::upgraded();
    assert_eq!(leader.change(&VoterChange::Remove(n(3), Uuid(9))), Err(ErrorCode::VoterNotFound));
    assert_eq!(leader.change(&remove(3)), Ok(vec![1, 2]));
    assert_eq!(leader.change(&remove(2)), Err(ErrorCode::RequestTimedOut));
    assert_eq!([leader.copied_by(&[3]), leader.copied_by(&[2])], [false, true]);
    assert_eq!(leader.change(&remove(2)), Ok(vec![1]));
    leader.copied_by(&[]);
    assert_eq!(leader.change(&remove(1)), Err(ErrorCode::VoterNotFound));
}

#[test]
fn a_leader_that_removes_itself_does_not_count_and_leads_until_that_is_committed() {
    let mut leader = Replica::upgraded();
    assert_eq!(leader.change(&remove(1)), Ok(vec![2, 3]));
    assert!(!leader.copied_by(&[2]));
    assert_eq!(leader.raft.role(), RaftRole::Leader);
    assert!(leader.copied_by(&[3]));
    assert_ne!(leader.raft.role(), RaftRole::Leader);
}
