//! The fields of each request, and how a request is drawn from them.
//!
//! Requests are written as bytes, because our message types cannot hold all values that a client can send. A layout is a
//! list of words in the order of the wire:
//!
//! | word | meaning |
//! |---|---|
//! | `topic`, `i32=0,1`, `text=a,b` | a value: see [`Caller::value`] |
//! | `[` … `]`, `*topic` | an array of structs or of values, usually with one element |
//! | `-[`, `-*topic` | an array that is usually empty |
//! | `?topic`, `!topic` | nullable, and usually present or usually null; also before arrays |
//! | `3-:topic`, `3-7:topic` | only in these versions |
//! | `end` | the end of a struct that is not in an array |

use super::caller::Caller;
use super::values::Value;
use broker_wire::ApiKey;
use broker_wire::messages::convert::shortened;
use bytes::{BufMut, Bytes};

/// Returns the first flexible version of an API (KIP-482) and its layout. A new API does not compile without its line.
pub fn layout(api: ApiKey) -> (i16, &'static str) {
    use ApiKey::*;
    match api {
        Produce => (9, "?transaction i16=-1,1 wait [ 0-12:topic 13-:topic-id [ partition ?records ] ]"),
        Fetch => (
            12,
            "0-14:replica wait i32=0,1 size i8=0,1 7-:session 7-:session-epoch [ 0-12:topic 13-:topic-id \
             [ partition 9-:leader-epoch offset 12-:i32=-1,0 5-:i64=-1 size ] ] \
             7-:-[ 0-12:topic 13-:topic-id *partition ] 11-:text",
        ),
        ListOffsets => (6, "replica 2-:i8=0,1 [ topic [ partition 4-:leader-epoch i64=-3,-2,-1,0 ] ] 10-:wait"),
        Metadata => (9, "0-0:[ topic ] 1-:?[ 10-:topic-id 0-9:topic 10-:?topic ] 4-:bool 8-10:bool 8-:bool"),
        OffsetCommit => (
            8,
            "group generation member 7-:?instance 2-4:i64=-1 \
             [ 0-9:topic 10-:topic-id [ partition offset 6-:leader-epoch ?text ] ]",
        ),
        OffsetFetch => (
            6,
            "0-7:group 0-7:?[ topic *partition ] \
             8-:[ group 9-:?member 9-:generation ?[ 0-9:topic 10-:topic-id *partition ] ] 7-:bool",
        ),
        FindCoordinator => (3, "0-3:group 1-:i8=0,1 4-:*group"),
        JoinGroup => (
            6,
            "group i32=6000,30000 1-:i32=0,1000,60000 member 5-:?instance text=consumer \
             [ text=range subscription ] 8-:?text",
        ),
        Heartbeat => (4, "group generation member 3-:?instance"),
        LeaveGroup => (4, "group 0-2:member 3-:[ member ?instance 5-:?text ]"),
        SyncGroup => (4, "group generation member 3-:?instance 5-:?text=consumer 5-:?text=range [ member assignment ]"),
        DescribeGroups => (5, "*group 3-:bool"),
        ListGroups => (3, "4-:-*text=Stable,Empty 5-:-*text=classic,consumer"),
        ApiVersions => (3, "3-:text 3-:text"),
        CreateTopics => (5, "[ topic i32=-1,2 i16=-1,1 -[ partition *node ] -[ topic-key ?setting ] ] i32=5000 bool=0"),
        DeleteTopics => (4, "6-:[ ?topic topic-id ] 0-5:*topic wait"),
        DeleteRecords => (2, "[ topic [ partition i64=-1,1,3 ] ] wait"),
        InitProducerId => (2, "?transaction i32=5000,60000 3-:producer 3-:producer-epoch"),
        OffsetForLeaderEpoch => (4, "3-:replica [ topic [ partition leader-epoch i32=0,1,2 ] ]"),
        AddPartitionsToTxn => (
            3,
            "4-:[ transaction producer producer-epoch bool=0 [ topic *partition ] ] \
             0-3:transaction 0-3:producer 0-3:producer-epoch 0-3:[ topic *partition ]",
        ),
        AddOffsetsToTxn => (3, "transaction producer producer-epoch group"),
        EndTxn => (3, "transaction producer producer-epoch bool"),
        WriteTxnMarkers => (1, "[ producer producer-epoch bool [ topic *partition ] i32=0,1,5 2-:i8=0,2 ]"),
        TxnOffsetCommit => (
            3,
            "transaction group producer producer-epoch 3-:generation 3-:member 3-:?instance \
             [ topic [ partition offset 2-:leader-epoch ?text ] ]",
        ),
        DescribeAcls => (2, "i8=2 ?topic i8=3 ?text ?text i8=2 i8=3"),
        CreateAcls => (2, "[ i8=2 topic i8=3 text text i8=2 i8=3 ]"),
        DeleteAcls => (2, "[ i8=2 ?topic i8=3 ?text ?text i8=2 i8=3 ]"),
        DescribeConfigs => (4, "[ resource-type resource !*key ] bool 3-:bool"),
        AlterConfigs => (2, "[ resource-type resource [ key ?setting ] ] bool=0"),
        AlterReplicaLogDirs => (2, "[ text=/data [ topic *partition ] ]"),
        DescribeLogDirs => (2, "?[ topic *partition ]"),
        CreatePartitions => (2, "[ topic i32=3,4 ![ *node ] ] i32=5000 bool=0"),
        DeleteGroups => (2, "*group"),
        ElectLeaders => (2, "1-:i8=0,1 ?[ topic *partition ] wait"),
        IncrementalAlterConfigs => (1, "[ resource-type resource [ key i8=0,0,0,1,2,3 ?setting ] ] bool=0"),
        AlterPartitionReassignments => (0, "wait 1-:bool [ topic [ partition !*node ] ]"),
        ListPartitionReassignments => (0, "wait ?[ topic *partition ]"),
        OffsetDelete => (1, "group [ topic [ partition ] ]"),
        Vote => (
            0,
            "?cluster 1-:node [ quorum [ partition quorum-epoch node 1-:uuid 1-:uuid quorum-epoch offset 2-:bool ] ]",
        ),
        BeginQuorumEpoch => {
            (1, "?cluster 1-:node [ quorum [ partition 1-:uuid node quorum-epoch ] ] 1-:[ text host i16=9093 ]")
        }
        EndQuorumEpoch => (
            1,
            "?cluster [ quorum [ partition node quorum-epoch 0-0:*node 1-:[ node uuid ] ] ] 1-:[ text host i16=9093 ]",
        ),
        DescribeQuorum => (0, "[ quorum [ partition ] ]"),
        AlterPartition => {
            (0, "i32=2 broker-epoch [ topic-id [ partition i32=0,1 2-2:*node 3-:[ node broker-epoch ] i8=0 i32=0,1 ] ]")
        }
        UpdateFeatures => (0, "wait [ feature i16=0,1,2,30 0-0:bool 1-:i8=1,2,3 ] 1-:bool=0"),
        FetchSnapshot => (0, "node size [ quorum [ partition quorum-epoch offset quorum-epoch end offset ] ]"),
        DescribeCluster => (0, "bool 1-:i8=1,2 2-:bool"),
        DescribeProducers => (0, "[ topic *partition ]"),
        BrokerRegistration => (
            0,
            "i32=2 cluster uuid [ text=PLAINTEXT host i16=9092 i16=0 ] features ?text 1-:bool=0 2-:*uuid 3-:broker-epoch",
        ),
        BrokerHeartbeat => (0, "i32=2 broker-epoch i64=100000 bool=0 bool=0"),
        UnregisterBroker => (0, "i32=2"),
        AddRaftVoter => (0, "?cluster wait node uuid [ text=CONTROLLER host i16=9093 ]"),
        UpdateRaftVoter => (0, "?cluster i32=1 node uuid [ text=CONTROLLER host i16=9093 ] i16=0 i16=1 i8=0"),
        RemoveRaftVoter => (0, "?cluster node uuid"),
        DescribeTransactions => (0, "*transaction"),
        ListTransactions => (0, "-*text=Ongoing,Empty -*producer 1-:i64=-1 2-:!pattern"),
        AllocateProducerIds => (0, "i32=2 broker-epoch"),
        ConsumerGroupHeartbeat => (
            0,
            "group own-member member-epoch ?instance !text i32=0,1000,60000 ?*topic 1-:!pattern \
             !text=uniform,range ?-[ topic-id *partition ]",
        ),
        ConsumerGroupDescribe => (0, "*group bool"),
        ShareGroupDescribe | StreamsGroupDescribe => (0, "*text=q,s bool"),
        ShareGroupHeartbeat => (0, "text=q own-member member-epoch !text ?*topic"),
        ShareFetch => (
            0,
            "?text=q ?transaction share-epoch wait i32=0,1 size i32=1,500 i32=500 2-:i8=0,1 2-:bool=0 \
             [ topic-id [ partition -[ offset offset *i8=0,1,1,2,3,4 ] ] ] -[ topic-id *partition ]",
        ),
        ShareAcknowledge => (
            0,
            "?text=q ?transaction share-epoch 2-:bool \
             [ topic-id [ partition [ offset offset *i8=0,1,1,2,3,4 ] ] ]",
        ),
        InitializeShareGroupState => (0, "text=q [ topic-id [ partition i32=9 i64=0 ] ]"),
        ReadShareGroupState | ReadShareGroupStateSummary => (0, "text=q [ topic-id [ partition leader-epoch ] ]"),
        WriteShareGroupState => {
            (0, "text=q [ topic-id [ partition i32=9 leader-epoch offset 1-:i32=0 [ offset offset i8=0,2,4 i16=1 ] ] ]")
        }
        DeleteShareGroupState => (0, "text=q [ topic-id [ partition ] ]"),
        DescribeShareGroupOffsets => (0, "[ text=q ?[ topic *partition ] ]"),
        AlterShareGroupOffsets => (0, "text=q [ topic [ partition offset ] ]"),
        DeleteShareGroupOffsets => (0, "text=q [ topic ]"),
        StreamsGroupHeartbeat => (
            0,
            "text=s own-member i32=0 i32=0 !text !text i32=0,60000 present i32=0 [ text=0 *topic -*text \
             [ text=r,c i32=0 i16=-1 -[ text text ] ] -*topic -[ text=r,c i32=0 i16=-1 -[ text text ] ] \
             -[ *i16=0 -*i16=0 -*i16=0 ] ] end ?-[ text=0 *partition ] ?-[ text=0 *partition ] \
             ?-[ text=0 *partition ] ?transaction present host i16=80 end ![ text text ] \
             ![ text partition offset ] ![ text partition offset ] bool=0",
        ),
        ControllerRegistration => (0, "node uuid bool [ text host i16=9093 i16=0 ] features"),
        AssignReplicasToDirs => (0, "i32=2 broker-epoch [ uuid [ topic-id [ partition ] ] ]"),
        SaslHandshake => (i16::MAX, "text=PLAIN"),
        SaslAuthenticate => (2, "bytes"),
        DescribeClientQuotas => (1, "[ text=user,client-id i8=0,1,2 ?text ] bool"),
        AlterClientQuotas => (1, "[ [ text=user,client-id ?text ] [ text=producer_byte_rate i64=0 bool ] ] bool"),
        DescribeUserScramCredentials => (0, "?[ text ]"),
        AlterUserScramCredentials => (0, "[ text i8=1,2 ] [ text i8=1,2 i32=4096 bytes bytes ]"),
        Envelope => (0, "bytes bytes bytes"),
        ListConfigResources => (0, "1-:*resource-type"),
        DescribeTopicPartitions => (0, "[ topic ] i32=1,100 present topic partition end"),
    }
}

/// Draws a request with these fields. Returns its frame without the length.
pub fn draw(caller: &mut Caller, api: ApiKey, version: i16, fields: &str) -> Bytes {
    let mut to = Writer { caller, version, is_flexible: false, bytes: Vec::new() };
    to.bytes.put_i16(api.code());
    to.bytes.put_i16(version);
    // The correlation id and the client id, which is never flexible.
    to.fields(&["i32=7", "?text"]);
    to.is_flexible = version >= layout(api).0;
    to.end();
    to.fields(&fields.split_whitespace().collect::<Vec<_>>());
    to.end();
    to.bytes.into()
}

struct Writer<'a> {
    caller: &'a mut Caller,
    version: i16,
    is_flexible: bool,
    bytes: Vec<u8>,
}

impl Writer<'_> {
    fn fields(&mut self, mut words: &[&str]) {
        while let Some(first) = words.first() {
            let mut depth = 0;
            let last = words.iter().position(|word| {
                depth += i32::from(word.ends_with('[')) - i32::from(*word == "]");
                depth == 0
            });
            let last = last.expect("each array is closed");
            let (versions, word) = first.split_once(':').unwrap_or(("0-", first));
            let (min, max) = versions.split_once('-').expect("a range of versions");
            if (min.parse().expect("a version")..=max.parse().unwrap_or(i16::MAX)).contains(&self.version) {
                self.field(word, words.get(1..last).unwrap_or_default());
            }
            words = &words[last + 1..];
        }
    }

    fn field(&mut self, word: &str, inner: &[&str]) {
        let name = word.trim_start_matches(['?', '!', '-']);
        let is_null = word.starts_with(['?', '!']) && word.starts_with('!') != self.caller.is_odd();
        if name == "end" {
            return self.end();
        }
        if !name.starts_with(['[', '*']) {
            return match self.caller.value(name) {
                Value::Fixed(bytes) => self.bytes.extend(bytes),
                Value::Text(text) => {
                    let text = text.as_deref().map(|text| if self.is_flexible { text } else { shortened(text) });
                    self.sized(2, text.filter(|_| !is_null).map(str::as_bytes));
                }
                Value::Bytes(bytes) => self.sized(4, (!is_null).then_some(&bytes[..])),
            };
        }
        if is_null {
            return self.length(4, None);
        }
        let usual = usize::from(!word.trim_start_matches(['?', '!']).starts_with('-'));
        let count = if self.caller.is_odd() { self.caller.below(4) } else { usual };
        self.length(4, Some(count));
        for _ in 0..count {
            if let Some(element) = name.strip_prefix('*') {
                self.field(element, &[]);
            } else {
                self.fields(inner);
                self.end();
            }
        }
    }

    fn sized(&mut self, width: usize, bytes: Option<&[u8]>) {
        self.length(width, bytes.map(<[u8]>::len));
        self.bytes.extend(bytes.unwrap_or_default());
    }

    fn length(&mut self, width: usize, length: Option<usize>) {
        if !self.is_flexible {
            return self.bytes.put_int(length.map_or(-1, |length| length as i64), width);
        }
        let mut rest = length.map_or(0, |length| length + 1);
        while rest >= 0x80 {
            self.bytes.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.bytes.push(rest as u8);
    }

    /// Ends a struct without tagged fields.
    fn end(&mut self) {
        if self.is_flexible {
            self.bytes.push(0);
        }
    }
}
