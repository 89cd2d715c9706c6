//! The APIs and versions that each listener serves, and the ApiVersions response that lists them (KIP-35, KIP-511).
//!
//! The versions are those of Kafka 4.3, after KIP-896, except that the codec crate ends at BrokerHeartbeat 1 (Kafka: 2)
//! and AddRaftVoter 0 (Kafka: 1). A snapshot test shows each change of these tables to a reviewer.

use super::api_versions_response::ApiVersion;
use super::{ApiKey, ApiVersionsResponse, Listeners};
use std::sync::LazyLock;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Listener {
    /// Clients and other brokers.
    Broker,
    /// Controllers, and brokers that fetch metadata or send requests to the active controller.
    Controller,
}

/// One API's versions, both ends inclusive.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ApiVersionRange {
    pub api_key: ApiKey,
    pub min: i16,
    pub max: i16,
}

impl ApiVersionRange {
    #[must_use]
    pub fn contains(&self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }
}

static BROKER: LazyLock<Vec<ApiVersionRange>> = LazyLock::new(|| advertised(Listener::Broker));
static CONTROLLER: LazyLock<Vec<ApiVersionRange>> = LazyLock::new(|| advertised(Listener::Controller));

fn advertised(listener: Listener) -> Vec<ApiVersionRange> {
    let served = ApiKey::ALL.iter().filter(|api| is_served(listener, **api)).map(|api| api.versions());
    // Kafka advertises Produce from version 0 although it refuses 0 to 2: old versions of librdkafka derive the
    // supported codecs and message formats from the advertised range (KAFKA-18659).
    served
        .map(|range| if range.api_key == ApiKey::Produce { ApiVersionRange { min: 0, ..range } } else { range })
        .collect()
}

/// The APIs that `listener` advertises, in the order of the keys. All of these versions can be decoded, except Produce
/// 0 to 2, which are refused as unsupported.
#[must_use]
pub fn supported_versions(listener: Listener) -> &'static [ApiVersionRange] {
    match listener {
        Listener::Broker => &BROKER,
        Listener::Controller => &CONTROLLER,
    }
}

#[must_use]
pub fn is_served(listener: Listener, api_key: ApiKey) -> bool {
    api_key.listeners() != if listener == Listener::Broker { Listeners::Controller } else { Listeners::Broker }
}

/// The highest version that both we and a peer support, given the peer's ApiVersions response.
#[must_use]
pub fn highest_common_version(api_key: ApiKey, peer: &ApiVersionsResponse) -> Option<i16> {
    let theirs = peer.api_keys.iter().find(|theirs| theirs.api_key == api_key.code())?;
    let ours = api_key.versions();
    let version = ours.max.min(theirs.max_version);
    (version >= ours.min && version >= theirs.min_version).then_some(version)
}

/// The ApiVersions response of `listener`, without features. The caller adds them.
#[must_use]
pub fn response(listener: Listener) -> ApiVersionsResponse {
    let entries = supported_versions(listener).iter().map(|range| entry(*range));
    ApiVersionsResponse::default().with_api_keys(entries.collect())
}

pub(super) fn entry(range: ApiVersionRange) -> ApiVersion {
    ApiVersion::default().with_api_key(range.api_key.code()).with_min_version(range.min).with_max_version(range.max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::{
        Request, Response, decode_request, decode_response, encode_request, encode_unsupported_version,
    };

    fn table(listener: Listener) -> String {
        let line = |range: &ApiVersionRange| {
            format!("{:>2} {} {}-{}\n", range.api_key.code(), range.api_key, range.min, range.max)
        };
        supported_versions(listener).iter().map(line).collect()
    }

    #[test]
    fn the_advertised_versions_match_the_reviewed_tables() {
        insta::assert_snapshot!("broker_listener", table(Listener::Broker));
        insta::assert_snapshot!("controller_listener", table(Listener::Controller));
    }

    #[test]
    fn the_tables_are_sorted_by_key_without_duplicates() {
        for listener in [Listener::Broker, Listener::Controller] {
            assert!(supported_versions(listener).is_sorted_by(|a, b| a.api_key < b.api_key));
            assert!(supported_versions(listener).iter().all(|range| is_served(listener, range.api_key)));
        }
        assert!(!is_served(Listener::Broker, ApiKey::Vote));
        assert!(!is_served(Listener::Controller, ApiKey::Produce));
    }

    #[test]
    fn an_api_versions_request_of_a_newer_version_gets_a_version_0_response_with_our_range() {
        let ask = encode_request(4, 77, None, &Request::ApiVersions(Default::default())).unwrap();
        let mut frame = ask.slice(4..).to_vec();
        for version in [5, 6, i16::MAX, -1] {
            frame[2..4].copy_from_slice(&i16::to_be_bytes(version));
            let error = decode_request(Listener::Broker, frame.clone().into()).unwrap_err();
            assert_eq!(error.api_versions_fallback(), Some(77), "{version}");
        }
        let answer = encode_unsupported_version(77).unwrap();
        assert_eq!(&answer[..10], [0, 0, 0, 16, 0, 0, 0, 77, 0, 35]);
        let (id, Response::ApiVersions(body)) = decode_response(ApiKey::ApiVersions, 0, answer.slice(4..)).unwrap()
        else {
            panic!("another response")
        };
        assert_eq!((id, body.error_code, body.api_keys.len()), (77, 35, 1));
        assert_eq!(highest_common_version(ApiKey::ApiVersions, &body), Some(4));
    }

    #[test]
    fn the_highest_common_version_needs_an_overlap() {
        let peer = |min, max| {
            let theirs = ApiVersion::default().with_api_key(1).with_min_version(min).with_max_version(max);
            ApiVersionsResponse::default().with_api_keys(vec![theirs])
        };
        assert_eq!(highest_common_version(ApiKey::Fetch, &peer(0, 11)), Some(11));
        assert_eq!(highest_common_version(ApiKey::Fetch, &peer(4, 99)), Some(18));
        assert_eq!(highest_common_version(ApiKey::Fetch, &peer(0, 3)), None);
        assert_eq!(highest_common_version(ApiKey::Fetch, &peer(19, 20)), None);
        assert_eq!(highest_common_version(ApiKey::Produce, &peer(0, 20)), None);
    }
}
