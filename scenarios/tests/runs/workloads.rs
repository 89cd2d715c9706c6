//! Several workloads of one kind in a run.

use checker::Verdict;
use scenarios::file;
use scenarios::run::{Options, run};

#[test]
fn two_workloads_with_transactions_do_not_disturb_each_other() {
    let kinds = [
        "transfer = { topic = 'TOPIC' }",
        "transfer = { topic = 'a', transactional-id = 'TOPIC' }",
        "list-append = { topics = ['a', 'TOPIC'] }",
        "consume-transform-produce = { from = 'in-TOPIC', to = 'TOPIC', group = 'TOPIC' }",
    ];
    for kind in kinds {
        let text = ["a", "b"].map(|topic| {
            format!(
                "[[topic]]\nname = 'TOPIC'\n[[topic]]\nname = 'in-TOPIC'\n\
                 [[workload]]\nproduce = {{ topic = 'in-TOPIC', rate = '5/s' }}\n[[workload]]\n{kind}\n"
            )
            .replace("TOPIC", topic)
        });
        let text = format!("name = 'two'\ndefaults = 'short'\nrun = {{ duration = '5s' }}\n{}", text.concat());
        let report = run(&file::parse("test", &text).unwrap(), 1, &Options::default());
        assert_eq!(report.verdict, Verdict::Pass, "{kind}: {:?}", report.violations);
    }
}
