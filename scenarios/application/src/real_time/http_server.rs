//! An HTTP server on the loopback interface, for the control interface and the playground.
//!
//! Each path begins with a random token. A web page can send requests to loopback ports, so the host and the origin must be ours.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderMap, HeaderValue, ORIGIN, X_FRAME_OPTIONS};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

const MAX_BODY_BYTES: usize = 64 << 10;
/// Further connections wait.
const MAX_CONNECTIONS: usize = 64;
/// For the header of a request, and again for its body.
const READ_TIME: Duration = Duration::from_secs(10);
/// After a connection that could not be accepted.
const PAUSE: Duration = Duration::from_millis(10);

pub(super) const HTML: &str = "text/html; charset=utf-8";

pub(super) type Failure = (StatusCode, String);
/// Its future is dropped if the client goes away.
type Handler = Box<dyn Fn(Call) -> BoxFuture<'static, Result<Answer, Failure>> + Send + Sync>;

pub(super) struct Door {
    port: u16,
    token: String,
}

/// A request that has come in. Its path is what follows the token.
pub(super) struct Call {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: String,
}

pub(super) enum Answer {
    Json(Value),
    /// With its content type.
    File(&'static str, Bytes),
}

pub(super) fn random() -> Result<u128, String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| format!("no random numbers for the token: {error}"))?;
    Ok(u128::from_le_bytes(bytes))
}

pub(super) fn invalid(why: impl ToString) -> Failure {
    (StatusCode::BAD_REQUEST, why.to_string())
}

fn respond(result: Result<Answer, Failure>) -> Response<Full<Bytes>> {
    let (status, answer) = result
        .map_or_else(|(status, why)| (status, Answer::Json(json!({ "error": why }))), |body| (StatusCode::OK, body));
    let (content, body) = match answer {
        Answer::Json(body) => ("application/json", Bytes::from(format!("{body:#}\n"))),
        Answer::File(content, bytes) => (content, bytes),
    };
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    for (name, value) in [(CONTENT_TYPE, content), (CACHE_CONTROL, "no-store"), (X_FRAME_OPTIONS, "DENY")] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

impl Door {
    pub(super) fn new(port: u16) -> Result<Self, String> {
        Ok(Door { port, token: format!("{:032x}", random()?) })
    }

    pub(super) fn url(&self) -> String {
        format!("http://127.0.0.1:{}/{}", self.port, self.token)
    }

    pub(super) async fn serve(self, listener: std::net::TcpListener, handler: Handler) {
        let Ok(listener) = tokio::net::TcpListener::from_std(listener) else { return };
        let shared = Arc::new((self, handler));
        let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        while let Ok(place) = places.clone().acquire_owned().await {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(PAUSE).await;
                continue;
            };
            let shared = shared.clone();
            tokio::spawn(async move {
                let (door, handler) = &*shared;
                let service =
                    service_fn(|request| async { Ok::<_, Infallible>(respond(door.handle(request, handler).await)) });
                let mut http = http1::Builder::new();
                http.timer(TokioTimer::new()).header_read_timeout(READ_TIME);
                let _ = http.serve_connection(TokioIo::new(stream), service).await;
                drop(place);
            });
        }
    }

    /// Returns the rest of the path if the request may come in.
    fn admit<'a>(&self, headers: &HeaderMap, path: &'a str) -> Result<&'a str, Failure> {
        let is_ours = |value: &HeaderValue, scheme: &str| {
            ["127.0.0.1", "localhost"].iter().any(|host| *value == format!("{scheme}{host}:{}", self.port))
        };
        if !headers.get(HOST).is_some_and(|host| is_ours(host, ""))
            || !headers.get_all(ORIGIN).iter().all(|one| is_ours(one, "http://"))
        {
            return Err((
                StatusCode::FORBIDDEN,
                "the host or the origin of this request is not the control interface".to_owned(),
            ));
        }
        let path = path.strip_prefix('/').unwrap_or(path);
        let (token, rest) = path.split_once('/').unwrap_or((path, ""));
        // Compares all bytes, so that the time does not show how many are right.
        let differences = token.bytes().zip(self.token.bytes()).fold(0, |all, (given, own)| all | (given ^ own));
        match token.len() == self.token.len() && differences == 0 {
            true => Ok(rest),
            false => Err((StatusCode::FORBIDDEN, "the path must begin with the token that `trial` printed".to_owned())),
        }
    }

    async fn handle(&self, request: Request<Incoming>, handler: &Handler) -> Result<Answer, Failure> {
        let (head, body) = request.into_parts();
        let path = self.admit(&head.headers, head.uri.path())?;
        let body = timeout(READ_TIME, Limited::new(body, MAX_BODY_BYTES).collect()).await.ok().and_then(Result::ok);
        let body = body.ok_or_else(|| {
            invalid(format!("expected a body of at most {MAX_BODY_BYTES} bytes within {READ_TIME:?}"))
        })?;
        let body = user_text::decode(&body.to_bytes()).map_err(|_| invalid("the body is not UTF-8"))?;
        handler(Call { method: head.method, path: path.to_owned(), body }).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_needs_the_token_our_host_and_no_foreign_origin() {
        let door = Door { port: 7, token: "secret".to_owned() };
        let admits = |host: &'static str, origin: Option<&'static str>, path: &'static str| {
            let headers = [(HOST, host)].into_iter().chain(origin.map(|origin| (ORIGIN, origin)));
            door.admit(&headers.map(|(name, value)| (name, HeaderValue::from_static(value))).collect(), path).ok()
        };
        assert_eq!(admits("127.0.0.1:7", None, "/secret/state"), Some("state"));
        assert_eq!(admits("localhost:7", Some("http://127.0.0.1:7"), "/secret"), Some(""));
        for path in ["/", "/state", "/secre/state", "/secrets/state", "/Secret/state"] {
            assert_eq!(admits("127.0.0.1:7", None, path), None, "{path}");
        }
        for origin in ["null", "http://127.0.0.1:8", "http://127.0.0.1:7.example"] {
            assert_eq!(admits("127.0.0.1:7", Some(origin), "/secret/state"), None, "{origin}");
        }
        assert_eq!(admits("rebound.example:7", None, "/secret/state"), None);
    }
}
