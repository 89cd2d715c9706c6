//! A client's request inside a broker's, with the client's principal and address (KIP-590).

use crate::security::Caller;
use broker_wire::messages::convert::text;
use broker_wire::messages::{ApiKey, EnvelopeRequest};
use broker_wire::{
    Listener, Request, RequestHeader, Response, WireError, decode_request, decode_response, encode_request,
};
use std::net::IpAddr;

/// The length in front of a frame, which an envelope leaves out.
pub(crate) const PREFIX_BYTES: usize = 4;

pub(crate) fn wrapped(caller: &Caller, version: i16, request: &Request) -> Result<Request, WireError> {
    let frame = encode_request(version, 0, Some(&text(&caller.client_id)), request)?;
    let address = match caller.address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let body = EnvelopeRequest::default()
        .with_request_data(frame.slice(PREFIX_BYTES..))
        .with_client_host_address(address.into());
    let principal = broker_wire::principal::encode_with_former(&caller.principal, caller.former_principal.clone());
    Ok(Request::Envelope(body.with_request_principal(Some(principal))))
}

/// The response inside that to `request`, if both are envelopes. Anything else is returned as it is.
pub(crate) fn opened(request: &Request, response: Response) -> Response {
    let (Request::Envelope(sent), Response::Envelope(body)) = (request, &response) else { return response };
    let inner = || {
        let [a, b, c, d] = *sent.request_data.first_chunk()?;
        let api = ApiKey::from_code(i16::from_be_bytes([a, b]))?;
        decode_response(api, i16::from_be_bytes([c, d]), body.response_data.clone()?).ok()
    };
    inner().map_or(response, |(_, inner)| inner)
}

/// `None` unless it has a caller and a request that brokers forward.
pub(crate) fn content(body: &EnvelopeRequest) -> Option<(Caller, RequestHeader, Request)> {
    use ApiKey::*;
    let bytes = &body.client_host_address[..];
    let address =
        <[u8; 4]>::try_from(bytes).map(IpAddr::from).or(<[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?;
    let (principal, former_principal) = broker_wire::principal::decode_with_former(body.request_principal.as_ref()?)?;
    let (header, request) = decode_request(Listener::Controller, body.request_data.clone()).ok()?;
    let is_about_topics = matches!(
        header.api_key,
        CreateTopics | DeleteTopics | CreatePartitions | ElectLeaders | AlterPartitionReassignments
    );
    let is_about_settings =
        matches!(header.api_key, AlterConfigs | IncrementalAlterConfigs | UpdateFeatures | AlterClientQuotas);
    let is_about_users = matches!(header.api_key, CreateAcls | DeleteAcls | AlterUserScramCredentials);
    let is_about_nodes = matches!(header.api_key, DescribeQuorum | UnregisterBroker | AddRaftVoter | RemoveRaftVoter);
    let client_id = header.client_id.as_deref().unwrap_or_default().into();
    let caller = Caller { client_id, former_principal, ..Caller::new(principal, address) };
    (is_about_topics || is_about_settings || is_about_users || is_about_nodes).then_some((caller, header, request))
}
