//! Elasticsearch and OpenSearch.

use crate::error::{Error, malformed};
use crate::table::Budget;
use crate::wire::max_response_bytes;
use crate::{Access, Connect, Row, Table, TableKind, distinct, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io;

/// The prefixes of the indices and data streams that the server fills by itself.
const OWN_PREFIXES: [&str; 6] =
    [".", "top_queries-", "security-auditlog-", "ilm-history-", "slm-history-", "opensearch-ad-plugin-result"];
/// The administrators of the official images, and the variables with their passwords.
const ADMINISTRATORS: [(&str, &[&str]); 2] = [
    ("elastic", &["ELASTIC_PASSWORD", "ELASTICSEARCH_PASSWORD"]),
    ("admin", &["OPENSEARCH_INITIAL_ADMIN_PASSWORD", "OPENSEARCH_PASSWORD"]),
];

pub(crate) fn recognize(opening: &[u8]) -> bool {
    // Clients often start with `GET /` or `HEAD /orders`, so the later requests of the connection also count.
    let opening = text(opening);
    opening.lines().next().and_then(path_of).is_some()
        && opening.lines().filter_map(path_of).any(|path| path.contains("/_"))
}

/// The path in a request line. The line can start with the end of the previous request's body.
fn path_of(line: &str) -> Option<&str> {
    let (_, target) = line.strip_suffix(" HTTP/1.1").or(line.strip_suffix(" HTTP/1.0"))?.rsplit_once(' ')?;
    target.split('?').next()
}

/// The values of the Authorization header to try. Administrators come first, because they see all indices.
fn authorizations(access: &Access) -> Vec<Option<String>> {
    let mut values = Vec::new();
    for (user, variables) in ADMINISTRATORS {
        let basic = |password| format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
        values.extend(access.variables(variables).map(basic));
    }
    for opening in &access.openings {
        let opening = text(opening);
        let headers = opening.lines().filter_map(|line| line.split_once(':'));
        let own = headers.filter(|(name, _)| name.eq_ignore_ascii_case("authorization"));
        values.extend(own.map(|(_, value)| value.trim().to_owned()));
    }
    distinct(values).into_iter().map(Some).chain([None]).collect()
}

pub(crate) async fn read(connect: Connect<'_>, access: &Access) -> Result<Vec<Table>, Error> {
    let mut is_secured = false;
    let mut failure = None;
    for authorization in authorizations(access) {
        let client = Client { connect, authorization, max_bytes: access.max_bytes };
        let root = match client.request("GET", "/", None).await {
            Err(Error::Malformed) => return Err(Error::OtherServer),
            result => result?,
        };
        let is_refusal = root.body()["error"]["type"] == "security_exception";
        let challenge = root.headers().get(header::WWW_AUTHENTICATE);
        is_secured |= is_refusal || challenge.is_some_and(|value| text(value.as_bytes()).contains("OpenSearch"));
        // A user who may not see the version can still be allowed to read the indices.
        let is_logged_in = is_refusal && root.status() == StatusCode::FORBIDDEN;
        if is_logged_in || root.body()["version"]["lucene_version"].is_string() {
            match client.read_indices().await {
                Err(error @ Error::Unreadable { .. }) => failure = failure.or(Some(error)),
                result => return result,
            }
        }
    }
    Err(failure.unwrap_or(if is_secured { Error::login(["any user"]) } else { Error::OtherServer }))
}

struct Client<'a> {
    connect: Connect<'a>,
    authorization: Option<String>,
    max_bytes: u64,
}

impl Client<'_> {
    async fn read_indices(&self) -> Result<Vec<Table>, Error> {
        let listing = self.call("GET", "/_resolve/index/*?expand_wildcards=all", None, "the indices").await?;
        let mut names = BTreeSet::new();
        for entry in elements(&listing["indices"])?.iter().chain(elements(&listing["data_streams"])?) {
            let name = entry["name"].as_str().ok_or(Error::Malformed)?;
            if entry["data_stream"].is_null() && !OWN_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                names.insert(name);
            }
        }

        let mut budget = Budget::new(self.max_bytes);
        let mut tables = Vec::new();
        for name in names {
            tables.push(Table::new(TableKind::Index, "", name, self.read_index(name, &mut budget).await?));
        }
        Ok(tables)
    }

    async fn read_index(&self, name: &str, budget: &mut Budget) -> Result<Vec<Row>, Error> {
        let path: String = name.bytes().map(|byte| format!("%{byte:02X}")).collect();
        self.call("POST", &format!("/{path}/_refresh"), None, name).await?;

        let search = format!("/{path}/_search?scroll=10m&allow_partial_search_results=false");
        let mut page = self.call("POST", &search, Some(json!({ "size": 1000, "sort": ["_doc"] })), name).await?;
        let total = page["hits"]["total"]["value"].as_u64().ok_or(Error::Malformed)?;
        let mut rows = Vec::new();
        while let hits @ [_, ..] = elements(&page["hits"]["hits"])? {
            for hit in hits {
                let id = hit["_id"].as_str().ok_or(Error::Malformed)?;
                let source = hit.get("_source").ok_or_else(|| Error::unreadable(name, "it does not store _source"))?;
                rows.push(budget.row(vec![("_id".to_owned(), id.into()), (String::new(), source.to_string().into())])?);
            }
            let next = json!({ "scroll": "10m", "scroll_id": page["_scroll_id"] });
            page = self.call("POST", "/_search/scroll", Some(next), name).await?;
        }
        // The server limits the number of open scrolls.
        self.request("DELETE", "/_search/scroll", Some(json!({ "scroll_id": page["_scroll_id"] }))).await?;

        if rows.len() as u64 != total {
            return Err(Error::unreadable(name, format!("the search returned {} of {total} documents", rows.len())));
        }
        Ok(rows)
    }

    /// Sends a request that must succeed on all shards.
    async fn call(&self, method: &str, path: &str, body: Option<Value>, subject: &str) -> Result<Value, Error> {
        let response = self.request(method, path, body).await?;
        let status = response.status();
        let body = response.into_body();
        if !status.is_success() {
            let kind = body["error"]["type"].as_str().unwrap_or("an error");
            return Err(Error::unreadable(subject, format!("the server answered {status} with {kind}")));
        }
        if body["timed_out"] == true || body["_shards"]["failed"].as_u64().is_some_and(|count| count > 0) {
            return Err(Error::unreadable(subject, "some of its shards did not answer"));
        }
        Ok(body)
    }

    /// Sends a request on a new connection. A response body that is not JSON becomes null.
    async fn request(&self, method: &str, path: &str, body: Option<Value>) -> Result<Response<Value>, Error> {
        let mut request = Request::builder().method(method).uri(path).header(header::HOST, "localhost");
        request = request.header(header::CONTENT_TYPE, "application/json");
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let request = request.body(body.map(|body| body.to_string()).unwrap_or_default()).map_err(malformed)?;

        let failed =
            |error: hyper::Error| if error.is_parse() { Error::Malformed } else { io::Error::other(error).into() };
        let stream = TokioIo::new((self.connect)().await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(failed)?;
        let exchange = async move {
            let (head, body) = sender.send_request(request).await.map_err(failed)?.into_parts();
            let bytes = match Limited::new(body, max_response_bytes(self.max_bytes)).collect().await {
                Ok(body) => body.to_bytes(),
                Err(error) if error.is::<LengthLimitError>() => {
                    return Err(Error::TooLarge { max_bytes: self.max_bytes });
                }
                Err(error) => return Err(io::Error::other(error).into()),
            };
            Ok(Response::from_parts(head, serde_json::from_slice(&bytes).unwrap_or_default()))
        };
        // The connection ends when the exchange drops the sender, and it reports its errors to the exchange.
        futures_util::future::join(exchange, connection).await.0
    }
}

fn elements(array: &Value) -> Result<&[Value], Error> {
    array.as_array().map(Vec::as_slice).ok_or(Error::Malformed)
}
