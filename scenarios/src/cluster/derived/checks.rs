//! The checks that derived facts are enough for.

use checker::{CheckInfo, Evidence};

/// Of the checks that need facts about nodes. The others need what only a node knows, or the exact moment of its decisions.
const JUDGED: &[&str] = &[
    "aborted-transactions",
    "ack-rule",
    "broker-epochs",
    "clean-election",
    "committed-on-disk",
    "committed-truncated",
    "deleted-segments",
    "deposed-leader",
    "eligible-leaders",
    "fetch-size",
    "high-watermark",
    "isr-complete",
    "isr-of-replicas",
    "isr-unfenced",
    "last-stable-offset",
    "leader-completeness",
    "leader-in-isr",
    "leader-per-epoch",
    "log-matching",
    "metadata-leader-completeness",
    "metadata-log-matching",
    "metadata-truncated",
    "producer-sequence",
    "quorum-epoch-monotone",
    "quorum-high-watermark",
    "quorum-leader-per-epoch",
    "quorum-vote",
    "reassignment",
    "recovered-log",
    "registration-agreement",
    "registration-epochs",
    "request-rules",
    "truncation-point",
];

/// The checks of the end that need a node's memory. Apache Kafka writes its indexes there.
const NOT_AT_THE_END: &[&str] = &["index-entries", "metadata-everywhere", "one-controller"];

pub(crate) fn is_judged(check: &str) -> bool {
    match CheckInfo::find(check).map(|check| check.evidence) {
        Some(Evidence::WhiteBox) => JUDGED.contains(&check),
        _ => !NOT_AT_THE_END.contains(&check),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_name_checks_of_their_kind() {
        for (list, evidence) in [(JUDGED, Evidence::WhiteBox), (NOT_AT_THE_END, Evidence::End)] {
            for id in list {
                assert_eq!(CheckInfo::find(id).map(|check| check.evidence), Some(evidence), "{id}");
            }
        }
    }
}
