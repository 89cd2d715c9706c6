//! The changes that a report can advise.

use broker_types::lean::LeanSet;
use checker::{Context, LossKind, PartitionRules, Reason};

macro_rules! cures {
    ($($cure:ident $text:literal;)*) => {
        /// A change that prevents or shortens an entry of an account.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, serde::Serialize, serde::Deserialize)]
        pub enum Cure {
            $($cure,)*
        }

        impl Cure {
            pub const ALL: &[Cure] = &[$(Cure::$cure,)*];

            /// The words that follow "To prevent it:".
            #[must_use]
            pub fn text(self) -> &'static str {
                match self { $(Cure::$cure => $text,)* }
            }
        }
    };
}

cures! {
    AcksAll "acks=all";
    CleanElections "unclean.leader.election.enable=false";
    Flush "flush.messages=1";
    MinIsr "a higher min.insync.replicas with eligible leaders";
    Idempotence "enable.idempotence=true with acks=all";
    ProducerExpiration "producer.id.expiration.ms above delivery.timeout.ms";
    RetentionAboveDelivery "retention.ms above delivery.timeout.ms";
    OffsetsRetention "a higher offsets.retention.minutes";
    TransactionVersion "transaction.version=2 with clients of Kafka 4";
    RetentionTime "a higher retention.ms";
    RetentionBytes "a higher retention.bytes";
    Earliest "auto.offset.reset=earliest";
    DeleteRetention "a higher delete.retention.ms";
    PollInterval "a higher max.poll.interval.ms";
    PollRecords "a lower max.poll.records";
    ShareLock "a higher share.record.lock.duration.ms";
    ShareDeliveries "a higher share.delivery.count.limit";
    DeliveryTimeout "a higher delivery.timeout.ms";
    LargerDisks "larger disks";
    MessageBytes "a higher max.message.bytes";
    FasterFencing "a lower broker.session.timeout.ms";
    RequestTimeout "a lower request.timeout.ms of the producer";
    MoreReplicas "more replicas";
    MoreControllers "more controllers, so that a majority stays up";
    SessionTimeout "a lower session.timeout.ms";
    TransactionTimeout "a lower transaction.timeout.ms";
    ThirdRack "a third rack, so that none has half of the controllers";
    SequentialRestarts "no overlapping restarts: wait until each broker is in sync again";
    LowerMinIsr "min.insync.replicas=2, which the remaining replicas satisfy";
    LowerMinIsrAndTimeout "min.insync.replicas=2 with a lower request.timeout.ms of the producer";
    OffsetsReplicas "more replicas than offsets.topic.replication.factor=1";
    TransactionReplicas "more replicas than transaction.state.log.replication.factor=1";
    FasterProcessing "faster processing of each record";
}

impl Cure {
    /// What prevents a loss that Kafka allows, in a partition with these rules.
    pub(crate) fn of_reason(reason: Reason, rules: &PartitionRules, context: &Context) -> Vec<Cure> {
        let has_lost = |kind| context.losses.iter().any(|loss| loss.kind == kind);
        let sync_helps = !rules.flush_before_ack && has_lost(LossKind::PowerLoss) && !has_lost(LossKind::DiskWipe);
        let damaged: LeanSet<_> = context.losses.iter().map(|loss| loss.node).collect();
        let replicas = rules.replication_factor;
        let has_spare = rules.min_isr < replicas && damaged.len() < replicas as usize;

        let all: &[(Cure, bool)] = match reason {
            Reason::LeaderPowerLoss if replicas == 1 => &[(Cure::Flush, sync_helps)],
            Reason::AcksZero | Reason::AcksOne | Reason::LeaderPowerLoss | Reason::LeaderChange => {
                &[(Cure::AcksAll, true)]
            }
            // An operator can request such an election without the setting.
            Reason::UncleanElection => &[(Cure::CleanElections, rules.unclean_election)],
            Reason::LossBeyondBudget => &[(Cure::Flush, sync_helps), (Cure::MinIsr, has_spare)],
            Reason::Retry => &[(Cure::Idempotence, true)],
            Reason::ProducerExpired => &[(Cure::ProducerExpiration, true)],
            Reason::ProducerTrimmed => &[(Cure::RetentionAboveDelivery, rules.cleanup.retention_ms.is_some())],
            Reason::OffsetsExpired => &[(Cure::OffsetsRetention, true)],
            Reason::LateEndTxn | Reason::LateMarker => &[(Cure::TransactionVersion, true)],
            Reason::StartedAtEnd => &[(Cure::Earliest, true)],
            Reason::Trimmed => &[
                (Cure::RetentionTime, rules.cleanup.retention_ms.is_some()),
                (Cure::RetentionBytes, rules.cleanup.retention_bytes.is_some()),
            ],
            _ => &[],
        };
        all.iter().filter(|(_, holds)| *holds).map(|(cure, _)| *cure).collect()
    }

    /// `a or b`; `None` without any.
    pub(crate) fn either(cures: &[Cure]) -> Option<String> {
        (!cures.is_empty()).then(|| cures.iter().map(|cure| cure.text()).collect::<Vec<_>>().join(" or "))
    }
}
