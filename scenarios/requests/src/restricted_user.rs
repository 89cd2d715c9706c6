//! A user that is no super user, and its requests.

use crate::client::{Caller, ask};
use broker_client::{Client, ClientConfig};
use broker_core::authorizer::{ALLOW, LITERAL, Resource};
use broker_security::{Connector, ScramKeys};
use broker_types::Offset;
use broker_wire::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use broker_wire::messages::convert::{text, to_topic_name};
use broker_wire::messages::create_acls_request::AclCreation;
use broker_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker_wire::messages::fetch_response::PartitionData;
use broker_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker_wire::messages::{
    AlterUserScramCredentialsRequest, BrokerId, CreateAclsRequest, FetchRequest, ProduceRequest,
};
use broker_wire::{Request, Response};
use bytes::Bytes;
use scenarios_runner::cluster::config::security::{ITERATIONS, PASSWORD, SALT, SCRAM};
use std::sync::LazyLock;

/// The last version of Produce and Fetch with names of topics. Rights are checked before a name is looked up.
const BY_NAME: i16 = 12;

pub(super) struct Guest {
    pub(super) name: String,
    pub(super) client: Client,
}

impl Guest {
    /// Creates a user with a SCRAM credential.
    pub(super) async fn new(caller: &mut Caller) -> Option<Guest> {
        static SALTED: LazyLock<Bytes> =
            LazyLock::new(|| ScramKeys::salted_password(SCRAM, PASSWORD, &SALT, ITERATIONS).into());
        let name = format!("guest-{}", caller.scene.recorder.value().0);
        let credential = ScramCredentialUpsertion::default().with_name(text(&name)).with_mechanism(SCRAM.scram_code());
        let credential =
            credential.with_iterations(ITERATIONS.cast_signed()).with_salt(SALT).with_salted_password(SALTED.clone());
        let body = AlterUserScramCredentialsRequest::default().with_upsertions(vec![credential]);
        ask!(caller, AlterUserScramCredentials, body).results.pop().filter(|one| one.error_code == 0)?;
        let config =
            ClientConfig { connector: Connector::with_login(SCRAM, &name, PASSWORD), ..Caller::config(&caller.scene) };
        Some(Guest { name, client: Client::new(caller.env.clone(), config) })
    }

    pub(super) fn principal(&self) -> String {
        format!("User:{}", self.name)
    }

    /// Allows an operation on a topic.
    pub(super) fn acl(&self, topic: &str, operation: i8) -> AclCreation {
        let acl =
            AclCreation::default().with_resource_type(Resource::Topic(topic).parts().0).with_resource_name(text(topic));
        let acl = acl.with_resource_pattern_type(LITERAL).with_principal(text(&self.principal())).with_host(text("*"));
        acl.with_operation(operation).with_permission_type(ALLOW)
    }

    /// Writes to partition 0. Returns the error code.
    pub(super) async fn produce(&self, caller: &mut Caller, topic: &str, records: Option<Bytes>) -> Option<i16> {
        let data = vec![PartitionProduceData::default().with_records(records)];
        let topic = TopicProduceData::default().with_name(to_topic_name(&topic.into())).with_partition_data(data);
        let body = ProduceRequest::default().with_transactional_id(None).with_acks(-1).with_timeout_ms(2000);
        let request = Request::Produce(body.with_topic_data(vec![topic]));
        let Response::Produce(mut body) = caller.send_with(&self.client, BY_NAME, request).await? else { return None };
        Some(body.responses.pop()?.partition_responses.pop()?.error_code)
    }

    /// Reads partition 0. A throttled response has no partitions.
    pub(super) async fn fetch(
        &self,
        caller: &mut Caller,
        topic: &str,
        from: i64,
        replica: i32,
    ) -> Option<Vec<PartitionData>> {
        let part = FetchPartition::default().with_fetch_offset(from).with_partition_max_bytes(1);
        let topic = FetchTopic::default().with_topic(to_topic_name(&topic.into())).with_partitions(vec![part]);
        let request =
            Request::Fetch(FetchRequest::default().with_replica_id(BrokerId(replica)).with_topics(vec![topic]));
        let Response::Fetch(body) = caller.send_with(&self.client, BY_NAME, request).await? else { return None };
        Some(body.responses.into_iter().flat_map(|topic| topic.partitions).collect())
    }
}

/// Creates all of them or none. Returns an offset of the metadata log below which they are.
pub(super) async fn create_acls(caller: &mut Caller, acls: Vec<AclCreation>) -> Option<Offset> {
    let results = ask!(caller, CreateAcls, CreateAclsRequest::default().with_creations(acls)).results;
    results.iter().all(|one| one.error_code == 0).then(|| metadata_end(caller))
}

pub(super) fn metadata_end(caller: &Caller) -> Offset {
    caller.scene.shared.view(|view| view.metadata_end)
}

/// The metadata that the broker of the next request must apply: what it has replayed, and what existed when it started.
pub(super) fn known_to_broker(caller: &Caller) -> Option<Offset> {
    let (shared, broker) = (&caller.scene.shared, caller.call.broker);
    let (_, at_start) = shared.view(|view| view.starts.get(&broker).copied())?;
    Some(shared.metadata_view(broker)?.metadata().end().offset.max(at_start))
}
