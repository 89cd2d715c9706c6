//! The messages from brokers to the share coordinator (KIP-932). All have one group, and an entry for each of some partitions.

use super::share::{OfTopic, StateResult};
use crate::records::share::StateBatch;
use crate::schema::schema;
use crate::{Request, Response};
use broker_types::observation::ShareKey;
use broker_types::{ErrorCode, GroupId, LeaderEpoch, Offset, TopicId, TopicIdPartition};
use std::sync::Arc;

macro_rules! about_partitions {
    ($($api:ident [$versions:expr]: $request:ident<$asked:ident> => $response:ident<$result:ident>;)*) => {
        $(schema! {
            pub struct $request [$versions, flexible 0..] {
                pub group: GroupId,
                pub topics: Vec<OfTopic<$asked>>,
            }

            pub struct $response [$versions, flexible 0..] {
                pub topics: Vec<OfTopic<$result>>,
            }
        }

        impl $request {
            pub(super) fn refused(&self, error: ErrorCode) -> $response {
                let results = OfTopic::entries(&self.topics)
                    .map(|(topic, asked)| (topic, $result { partition: asked.partition, error, ..$result::default() }));
                $response { topics: OfTopic::list(results) }
            }
        })*

        impl Request {
            /// Takes the partitions out of a request to share coordinators. Returns a request for each.
            pub fn take_share_partitions(&mut self) -> Vec<(ShareKey, Request)> {
                match self {
                    $(Request::$api($request { group, topics }) => {
                        let one = |(topic, asked): (TopicId, &$asked)| {
                            let partition = TopicIdPartition { topic, partition: asked.partition };
                            let body = $request { group: group.clone(), topics: OfTopic::list([(topic, asked.clone())]) };
                            (ShareKey { group: group.clone(), partition }, Request::$api(body))
                        };
                        OfTopic::entries(&std::mem::take(topics)).map(one).collect()
                    })*
                    _ => Vec::new(),
                }
            }
        }

        impl Response {
            /// The first error in a response of a share coordinator.
            #[must_use]
            pub fn share_state_error(&self) -> Option<ErrorCode> {
                match self {
                    $(Response::$api(body) => {
                        OfTopic::entries(&body.topics).map(|(_, result)| result.error).find(|error| !error.is_none())
                    })*
                    _ => Some(ErrorCode::UnknownServerError),
                }
            }
        }
    };
}

about_partitions! {
    InitializeShareGroupState [0..=0]:
        InitializeShareGroupStateRequest<InitialState> => InitializeShareGroupStateResponse<StateResult>;
    ReadShareGroupState [0..=0]:
        ReadShareGroupStateRequest<StateQuery> => ReadShareGroupStateResponse<ReadState>;
    WriteShareGroupState [0..=1]:
        WriteShareGroupStateRequest<WrittenState> => WriteShareGroupStateResponse<StateResult>;
    DeleteShareGroupState [0..=0]:
        DeleteShareGroupStateRequest<StateToDelete> => DeleteShareGroupStateResponse<StateResult>;
    ReadShareGroupStateSummary [0..=1]:
        ReadShareGroupStateSummaryRequest<StateQuery> => ReadShareGroupStateSummaryResponse<StateSummary>;
}

schema! {
    pub struct InitialState {
        pub partition: i32,
        pub state_epoch: i32,
        /// `None` leaves the choice to the partition's leader.
        pub start: Option<Offset>,
    }

    pub struct StateQuery {
        pub partition: i32,
        pub leader_epoch: Option<LeaderEpoch>,
    }

    #[derive(Default)]
    pub struct ReadState {
        pub partition: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub state_epoch: i32,
        pub start: Option<Offset>,
        pub batches: Vec<StateBatch>,
    }

    pub struct WrittenState {
        pub partition: i32,
        pub state_epoch: i32,
        pub leader_epoch: Option<LeaderEpoch>,
        pub start: Option<Offset>,
        /// The number of settled records from the start on (KIP-1226).
        pub settled: Option<i32> [1..],
        pub batches: Vec<StateBatch>,
    }

    pub struct StateToDelete {
        pub partition: i32,
    }

    #[derive(Default)]
    pub struct StateSummary {
        pub partition: i32,
        pub error: ErrorCode,
        pub error_message: Option<Arc<str>>,
        pub state_epoch: i32,
        pub leader_epoch: i32,
        pub start: Option<Offset>,
        pub settled: Option<i32> [1..],
    }
}
