//! What is legal only where a replica has cleaned its log, each next to the smallest change that is not.

use super::*;
use ReplicaRole::{Follower, Leader};
use broker_types::observation::Cleaned;

/// Broker 1 leads and has written offsets 0 to 3. Returns the checks that `more` fails if logs are cleaned below `cleaned`.
fn after(cleaned: i64, more: &[Event]) -> Vec<String> {
    let mut events = vec![Says(1, 0, leads(0, 0, &[1])), Says(2, 0, follows(0, 1)), Says(3, 0, follows(0, 1))];
    events.extend((0..4).map(|offset| Says(1, 0, appended(data(), offset, 0, 20, Leader))));
    events.extend_from_slice(more);
    let ctx = Context { cleaned_below: [(data(), Offset(cleaned))].into(), ..ctx() };
    let results = observe(ctx, &events).finish(&EndState::default());
    fired(&results).into_iter().map(str::to_owned).collect()
}

fn copies(node: i32, offsets: &[i64]) -> Vec<Event> {
    offsets.iter().map(|offset| Says(node, 0, appended(data(), *offset, 0, 20, Follower))).collect()
}

fn fails(check: &str, cleaned: i64, more: &[Event]) -> bool {
    after(cleaned, more).iter().any(|id| id == check)
}

#[test]
fn a_follower_may_copy_other_bytes_only_where_they_were_cleaned() {
    let other = |role| [copies(2, &[0]), vec![Says(2, 0, appended(data(), 1, 0, 99, role))]].concat();
    assert_eq!([2, 1].map(|cleaned| fails("log-matching", cleaned, &other(Follower))), [false, true]);
    assert!(fails("log-matching", 2, &other(Leader)), "a leader appends no cleaned batch");
}

#[test]
fn a_follower_may_skip_offsets_only_where_they_were_cleaned() {
    assert_eq!([3, 2, 1].map(|cleaned| fails("log-matching", cleaned, &copies(2, &[0, 2]))), [false, false, true]);
    assert!(fails("log-matching", 2, &copies(2, &[0, 3])), "the gap reaches beyond the cleaned offsets");
    assert!(fails("log-matching", 4, &copies(2, &[0, 2, 1])), "it goes back");
}

#[test]
fn a_truncation_may_go_on_once_and_only_into_a_cleaned_gap() {
    let cuts = |ends: &[i64]| {
        let elected = vec![Says(3, 0, leads(1, 3, &[3])), Says(2, 0, follows(1, 3))];
        let cuts = ends.windows(2).map(|pair| Says(2, 0, truncated(data(), pair[0], pair[1]))).collect();
        [copies(2, &[0, 1, 2, 3]), copies(3, &[0, 1, 2]), elected, cuts].concat()
    };
    assert_eq!([4, 3].map(|cleaned| fails("truncation-point", cleaned, &cuts(&[4, 3, 2]))), [false, true]);
    assert!(fails("truncation-point", 4, &cuts(&[4, 3, 2, 1])), "a third step");
    assert!(fails("truncation-point", 4, &cuts(&[4, 2])), "the first step");
}

#[test]
fn a_follower_may_clean_what_it_knew_to_be_committed_unless_it_truncated_that() {
    let cleans = |until, between: &[Event]| {
        let (until, active) = (Offset(until), Offset(4));
        let fact = Cleaned { partition: data(), from: Offset::ZERO, until, active, decided: Default::default() };
        let committed =
            vec![Says(1, 0, watermark(data(), 0, 3, 4, Leader)), Says(2, 0, watermark(data(), 0, 3, 4, Follower))];
        let events = [copies(2, &[0, 1, 2, 3]), committed, between.to_vec(), vec![Says(2, 0, fact.into())]];
        fails("cleaned-range", 0, &events.concat())
    };
    let goes_back = Says(2, 0, watermark(data(), 0, 1, 4, Follower));
    assert_eq!([3, 4].map(|until| cleans(until, std::slice::from_ref(&goes_back))), [false, true]);
    assert!(cleans(3, &[goes_back, Says(2, 0, truncated(data(), 4, 2))]));
}

#[test]
fn a_search_by_time_may_miss_only_a_record_that_was_cleaned() {
    let at = |offset| checker::Found { offset: Offset(offset), epoch: Some(LeaderEpoch(0)), timestamp: Some(20) };
    let finds_the_second = |cleaned| {
        let answer = checker::LogAnswer {
            partition: data(),
            current_epoch: Some(LeaderEpoch(1)),
            read_committed: false,
            query: checker::LogQuery::Time(20),
            result: Ok(Some(at(1))),
            records: vec![at(0), at(1)],
        };
        let leads = [leads(1, 2, &[2]), watermark(data(), 1, 2, 2, Leader)].map(|fact| Says(2, 0, fact));
        let gets = Event::Gets(1, checker::Received::Answer(checker::Answer::Log(answer)));
        fails("log-answers", cleaned, &[copies(2, &[0, 1]), leads.to_vec(), vec![gets]].concat())
    };
    assert_eq!([1, 0].map(finds_the_second), [false, true]);
}

#[test]
fn a_gap_on_the_disks_may_end_exactly_where_the_cleaner_has_stopped() {
    let fails = |cleaned: i64| {
        let ctx = Context { cleaned_below: [(data(), Offset(cleaned))].into(), ..ctx() };
        // The gap is offset 1, and the batch after it has another epoch.
        let mut end = disk();
        end.partitions[0].replicas[0].batches.remove(1);
        fired(&observe(ctx, &story()).finish(&end)).contains(&"committed-on-disk")
    };
    assert_eq!([2, 1].map(fails), [false, true]);
}
