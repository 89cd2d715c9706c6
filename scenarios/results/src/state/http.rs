//! Reads HTTP/1 requests and responses as rows.

use super::destination::{Destination, Kind};
use super::final_state::FinalState;
use super::row::Row;
use httparse::{EMPTY_HEADER, Header, Status};
use std::io::Read;

const MAX_HEADERS: usize = 200;
const MAX_INFLATED_BYTES: u64 = 64 << 20;
/// The headers that describe the connection and the encoding, and not what a request means.
const TRANSPORT_HEADERS: [&str; 5] = ["host", "connection", "content-length", "transfer-encoding", "expect"];
/// The paths on which OpenTelemetry, Zipkin, Jaeger, Loki and Prometheus receive their data.
const TELEMETRY: [&str; 8] = [
    "/v1/traces",
    "/v1/metrics",
    "/v1/logs",
    "/api/v2/spans",
    "/api/traces",
    "/loki/api/v1/push",
    "/api/v1/write",
    "/metrics/job/",
];

fn header<'a>(headers: &[Header<'a>], name: &str) -> Option<&'a [u8]> {
    headers.iter().find(|header| header.name.eq_ignore_ascii_case(name)).map(|header| header.value)
}

/// The body without its encodings. `None` if it is incomplete.
fn body(headers: &[Header<'_>], mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    if header(headers, "transfer-encoding").is_some() {
        while let Status::Complete((start, length @ 1..)) =
            httparse::parse_chunk_size(rest).ok().filter(Status::is_complete)?
        {
            let (chunk, after) = rest[start..].split_at_checked(usize::try_from(length).ok()?)?;
            body.extend_from_slice(chunk);
            rest = after.strip_prefix(b"\r\n")?;
        }
    } else if let Some(length) = header(headers, "content-length") {
        body.extend_from_slice(rest.get(..str::from_utf8(length).ok()?.trim().parse().ok()?)?);
    } else {
        body.extend_from_slice(rest);
    }

    if header(headers, "content-encoding") != Some(b"gzip") {
        return Some(body);
    }
    let mut inflated = Vec::new();
    let length = flate2::read::GzDecoder::new(&body[..]).take(MAX_INFLATED_BYTES).read_to_end(&mut inflated).ok()?;
    ((length as u64) < MAX_INFLATED_BYTES).then_some(inflated)
}

/// The response to a request of the input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Response {
    pub status: u16,
    /// The body, and the last part of `Location`.
    pub(crate) values: Row,
}

impl Response {
    /// Reads the final response in these bytes. Returns `None` while its head is incomplete, or if it is invalid.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let mut headers = vec![EMPTY_HEADER; MAX_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let Status::Complete(length) = response.parse(bytes).ok()? else { return None };
        let status = response.code?;
        if status < 200 {
            return Response::read(&bytes[length..]);
        }

        let mut values = Row::default();
        let content = body(response.headers, &bytes[length..]).unwrap_or_default();
        let content = content.trim_ascii();
        values.add("body", content.strip_circumfix(b"\"", b"\"").unwrap_or(content));
        let location = header(response.headers, "location").unwrap_or_default();
        location
            .rsplit(|byte| *byte == b'/')
            .find(|part| !part.is_empty())
            .into_iter()
            .for_each(|id| values.add("location", id));
        Some(Response { status, values })
    }
}

impl FinalState {
    /// Adds a request that `service` has answered with 2xx or 409. A batch becomes one row for each of its items.
    pub fn add_request(&mut self, service: &str, bytes: &[u8], response: &[u8]) {
        let destination = Destination::new(Kind::Endpoint, service, service);
        let mut headers = vec![EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        let Ok(Status::Complete(length)) = request.parse(bytes) else {
            return self.add_unreadable(service, "it accepted an HTTP request with an invalid head");
        };
        let method = request.method.unwrap_or_default();
        let path = request.path.unwrap_or_default();
        if TELEMETRY.iter().any(|known| path == *known || known.ends_with('/') && path.starts_with(known)) {
            self.no_results.insert(destination);
            return;
        }
        let Some(content) = body(request.headers, &bytes[length..]) else {
            return self
                .add_unreadable(service, "it accepted an HTTP request that was incomplete, or larger than 4 MiB");
        };

        let mut row = Row::default();
        if method == "GET" {
            row.add("path", path.as_bytes());
            return self.add(Destination { kind: Kind::Query, ..destination }, [row]);
        }
        for Header { name, value } in request.headers.iter() {
            let name = name.to_ascii_lowercase();
            if !TRANSPORT_HEADERS.contains(&name.as_str()) {
                row.add(&format!("header.{name}"), value);
            }
        }
        row.add("method", method.as_bytes());
        row.add("path", path.as_bytes());
        let mut rows = row.for_each_item("body", &content);
        if rows.is_empty() {
            rows.push(row);
        }
        // The response to a batch depends on the other items.
        if let Some(Response { status, values }) = Response::read(response) {
            rows.iter_mut().for_each(|row| row.add("response.status", status.to_string().as_bytes()));
            if let [row] = &mut rows[..] {
                values.named().for_each(|(name, value)| row.add(&format!("response.{name}"), value));
            }
        }
        // These methods replace what the path names.
        if let ([row], "PUT" | "DELETE") = (&mut rows[..], method) {
            row.set_key(path.as_bytes());
        }
        self.add(destination, rows);
    }
}
