//! Decodes and encodes whole messages: header and body.

use super::api_versions::{self, Listener};
use super::error::WireError;
use super::{ApiKey, ApiVersionsResponse, FetchRequest, Request, Response, StrBytes};
use crate::schema::Reader;
use broker_types::ErrorCode;
use bytes::{BufMut, Bytes, BytesMut};
use proto_kafka::messages::{RequestHeader as RequestHeaderBytes, ResponseHeader as ResponseHeaderBytes};
use proto_kafka::protocol::buf::ByteBufMut;
use proto_kafka::protocol::{Decodable, Encodable, HeaderVersion, VersionRange};

/// Enough for most messages of groups and transactions.
const USUAL_FRAME_BYTES: usize = 188;
/// A request header with tagged fields, without the text of its client id.
const REQUEST_HEADER_BYTES: usize = 11;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestHeader {
    pub api_key: ApiKey,
    /// Always a version that can be decoded.
    pub api_version: i16,
    /// The response repeats it.
    pub correlation_id: i32,
    /// The client's `client.id`. A slice of the frame.
    pub client_id: Option<StrBytes>,
}

/// Decodes one request from a whole frame that arrived on `listener`.
///
/// # Errors
/// Any [`WireError`] except `Unencodable` and `TrailingBytes`. Only an unsupported version of ApiVersions is answered:
/// see [`WireError::api_versions_fallback`].
pub fn decode_request(listener: Listener, frame: Bytes) -> Result<(RequestHeader, Request), WireError> {
    let (api_key, api_version, correlation_id) = peek_header(&frame)?;
    if !api_versions::is_served(listener, api_key) {
        return Err(WireError::NotOnThisListener { api_key, api_version, correlation_id });
    }
    if !api_key.versions().contains(api_version) {
        return Err(WireError::UnsupportedVersion { api_key, api_version, correlation_id });
    }
    let mut from = Reader::request(frame);
    let header = RequestHeaderBytes::decode(&mut from, api_key.request_header_version(api_version))
        .map_err(|error| malformed(&from, api_key, api_version, error.to_string()))?;
    let body = Request::decode(api_key, &mut from, api_version)
        .map_err(|error| malformed(&from, api_key, api_version, error))?;
    // Bytes after the body are ignored, as Kafka does: librdkafka 2.16 sends three too many when it asks for the
    // metadata of all topics.
    Ok((RequestHeader { api_key, api_version, correlation_id, client_id: header.client_id }, body))
}

/// Decodes one response from a whole frame: its correlation id and its body.
///
/// # Errors
/// An unsupported version, a malformed body, or bytes after it.
pub fn decode_response(api_key: ApiKey, api_version: i16, frame: Bytes) -> Result<(i32, Response), WireError> {
    check_version(api_key, api_version)?;
    let mut from = Reader::response(frame);
    let header = ResponseHeaderBytes::decode(&mut from, api_key.response_header_version(api_version))
        .map_err(|error| malformed(&from, api_key, api_version, error.to_string()))?;
    let body = Response::decode(api_key, &mut from, api_version)
        .map_err(|error| malformed(&from, api_key, api_version, error))?;
    check_end(&from, api_key, api_version)?;
    Ok((header.correlation_id, body))
}

/// Encodes one request as a whole frame, length prefix included.
///
/// # Errors
/// [`WireError::UnsupportedVersion`] and [`WireError::Unencodable`].
pub fn encode_request(
    api_version: i16,
    correlation_id: i32,
    client_id: Option<&StrBytes>,
    request: &Request,
) -> Result<Bytes, WireError> {
    if let Request::Fetch(body) = request {
        return encode_fetch(api_version, correlation_id, client_id, body);
    }
    let api_key = request.api_key();
    let header = request_header(api_key, api_version, correlation_id, client_id);
    encode(api_key, api_version, &header, api_key.request_header_version(api_version), request)
}

/// Most requests are fetches. Writing to a `Vec` is faster, but takes too long to compile for all messages.
fn encode_fetch(
    api_version: i16,
    correlation_id: i32,
    client_id: Option<&StrBytes>,
    body: &FetchRequest,
) -> Result<Bytes, WireError> {
    check_version(ApiKey::Fetch, api_version)?;
    let failed = |error| unencodable(ApiKey::Fetch, api_version, error);
    let size = body.size(api_version).map_err(failed)?.unwrap_or(0);
    let mut frame = Vec::with_capacity(4 + REQUEST_HEADER_BYTES + client_id.map_or(0, |id| id.len()) + size);
    frame.put_i32(0);
    encode_request_header(&mut frame, ApiKey::Fetch, api_version, correlation_id, client_id)?;
    let size = frame.len() - 4 + size;
    body.encode(&mut frame, api_version).map_err(|error| failed(error.to_string()))?;
    write_length(ApiKey::Fetch, api_version, &mut frame, Some(size))?;
    Ok(frame.into())
}

/// Encodes one response as a whole frame, length prefix included.
///
/// # Errors
/// [`WireError::UnsupportedVersion`] and [`WireError::Unencodable`].
pub fn encode_response(api_version: i16, correlation_id: i32, response: &Response) -> Result<Bytes, WireError> {
    let api_key = response.api_key();
    let header = ResponseHeaderBytes::default().with_correlation_id(correlation_id);
    encode(api_key, api_version, &header, api_key.response_header_version(api_version), response)
}

/// Appends a request header, without the length prefix.
pub(crate) fn encode_request_header(
    into: &mut impl ByteBufMut,
    api_key: ApiKey,
    api_version: i16,
    correlation_id: i32,
    client_id: Option<&StrBytes>,
) -> Result<(), WireError> {
    request_header(api_key, api_version, correlation_id, client_id)
        .encode(into, api_key.request_header_version(api_version))
        .map_err(|error| unencodable(api_key, api_version, error.to_string()))
}

/// Refuses a version that cannot be decoded and encoded.
pub(crate) fn check_version(api_key: ApiKey, api_version: i16) -> Result<(), WireError> {
    if api_key.versions().contains(api_version) {
        Ok(())
    } else {
        Err(WireError::UnsupportedVersion { api_key, api_version, correlation_id: 0 })
    }
}

/// A message body that can be encoded. Errors describe what the version cannot express.
pub(super) trait Body {
    /// The encoded size in bytes. `None` if only encoding it can tell.
    fn size(&self, version: i16) -> Result<Option<usize>, String>;

    /// Appends the encoded body.
    fn write(&self, into: &mut BytesMut, version: i16) -> Result<(), String>;
}

/// The body of one API's request or response: the codec crate's, or one of [`super::ours`].
pub(super) trait Message: Body + Sized {
    const VERSIONS: VersionRange;

    fn header_version(version: i16) -> i16;

    fn read(from: &mut Reader, version: i16) -> Result<Self, String>;
}

impl<T: Encodable> Body for T {
    fn size(&self, version: i16) -> Result<Option<usize>, String> {
        self.compute_size(version).map(Some).map_err(|error| error.to_string())
    }

    fn write(&self, into: &mut BytesMut, version: i16) -> Result<(), String> {
        self.encode(into, version).map_err(|error| error.to_string())
    }
}

impl<T: Encodable + Decodable + HeaderVersion + proto_kafka::protocol::Message> Message for T {
    const VERSIONS: VersionRange = <T as proto_kafka::protocol::Message>::VERSIONS;

    fn header_version(version: i16) -> i16 {
        <T as HeaderVersion>::header_version(version)
    }

    // Otherwise the compiler builds one huge function of all messages, which takes it much longer.
    #[inline(never)]
    fn read(from: &mut Reader, version: i16) -> Result<Self, String> {
        T::decode(from, version).map_err(|error| error.to_string())
    }
}

fn encode(
    api_key: ApiKey,
    api_version: i16,
    header: &impl Body,
    header_version: i16,
    body: &impl Body,
) -> Result<Bytes, WireError> {
    check_version(api_key, api_version)?;
    let failed = |error| unencodable(api_key, api_version, error);
    let sizes = header.size(header_version).map_err(failed)?.zip(body.size(api_version).map_err(failed)?);
    let size = sizes.map(|(header, body)| header + body);
    frame_length(api_key, api_version, size.unwrap_or(0))?;
    let mut frame = BytesMut::with_capacity(4 + size.unwrap_or(USUAL_FRAME_BYTES));
    frame.put_i32(0);
    header.write(&mut frame, header_version).map_err(failed)?;
    body.write(&mut frame, api_version).map_err(failed)?;
    write_length(api_key, api_version, &mut frame, size)?;
    Ok(frame.freeze())
}

/// Fills in the length prefix of a frame, which must have the `size` that was computed before.
fn write_length(api_key: ApiKey, api_version: i16, frame: &mut [u8], size: Option<usize>) -> Result<(), WireError> {
    // A message decoded from a peer's bytes may have unknown tags above 2^31, which the codec crate counts but does not
    // write. The frame would be malformed.
    if let Some(size) = size.filter(|size| frame.len() != 4 + size) {
        let detail = format!("{} bytes written, {size} measured", frame.len() - 4);
        return Err(WireError::Unencodable { api_key, api_version, detail });
    }
    let prefix = frame_length(api_key, api_version, frame.len() - 4)?;
    frame[..4].copy_from_slice(&prefix.to_be_bytes());
    Ok(())
}

/// `size` as a length prefix.
pub(crate) fn frame_length(api_key: ApiKey, api_version: i16, size: usize) -> Result<i32, WireError> {
    i32::try_from(size).map_err(|_| WireError::Unencodable {
        api_key,
        api_version,
        detail: format!("{size} bytes in one frame"),
    })
}

fn request_header(
    api_key: ApiKey,
    api_version: i16,
    correlation_id: i32,
    client_id: Option<&StrBytes>,
) -> RequestHeaderBytes {
    RequestHeaderBytes::default()
        .with_request_api_key(api_key.code())
        .with_request_api_version(api_version)
        .with_correlation_id(correlation_id)
        .with_client_id(client_id.cloned())
}

/// The first eight bytes, which are the same in every header version.
fn peek_header(frame: &[u8]) -> Result<(ApiKey, i16, i32), WireError> {
    let Some([k0, k1, v0, v1, id @ ..]) = frame.first_chunk::<8>() else {
        return Err(WireError::ShortHeader { len: frame.len() });
    };
    let api_version = i16::from_be_bytes([*v0, *v1]);
    let correlation_id = i32::from_be_bytes(*id);
    let code = i16::from_be_bytes([*k0, *k1]);
    match ApiKey::from_code(code) {
        Some(api_key) => Ok((api_key, api_version, correlation_id)),
        None => Err(WireError::UnknownApiKey { api_key: code, api_version, correlation_id }),
    }
}

fn check_end(from: &Reader, api_key: ApiKey, api_version: i16) -> Result<(), WireError> {
    match from.left() {
        0 => Ok(()),
        count => Err(WireError::TrailingBytes { api_key, api_version, count }),
    }
}

fn malformed(from: &Reader, api_key: ApiKey, api_version: i16, detail: String) -> WireError {
    if from.is_spent() {
        WireError::TooManyFields { api_key, api_version }
    } else {
        WireError::Malformed { api_key, api_version, detail }
    }
}

fn unencodable(api_key: ApiKey, api_version: i16, detail: String) -> WireError {
    WireError::Unencodable { api_key, api_version, detail }
}

/// The response to an ApiVersions request of an unsupported version (KIP-511): version 0 with error 35 and the
/// supported versions of ApiVersions, so that the client can try again. A whole frame, length prefix included.
///
/// # Errors
/// None, because the response is constant.
pub fn encode_unsupported_version(correlation_id: i32) -> Result<Bytes, WireError> {
    let body = ApiVersionsResponse::default()
        .with_error_code(ErrorCode::UnsupportedVersion.code())
        .with_api_keys(vec![api_versions::entry(ApiKey::ApiVersions.versions())]);
    encode_response(0, correlation_id, &Response::ApiVersions(body))
}
