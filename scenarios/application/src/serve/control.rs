//! The control interface: HTTP with JSON, on the loopback interface.
//!
//! Each path begins with a random token. A web page can send requests to loopback ports, so the host and the origin must be ours.

use super::events::{Event, Reply, Time};
use crate::outside::{Input, Query, Stop};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderMap, HeaderValue, ORIGIN, X_FRAME_OPTIONS};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use scenarios_file::{Predicate, SimDuration};
use serde::Deserialize;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};

const MAX_BODY_BYTES: usize = 64 << 10;
/// Further connections wait.
const MAX_CONNECTIONS: usize = 64;
/// For the header of a request, and again for its body.
const READ_TIME: Duration = Duration::from_secs(10);
/// How long `/wait` waits by default.
const WAIT: Duration = Duration::from_secs(60);
/// How often it looks.
const POLL: Duration = Duration::from_millis(10);

type Failure = (StatusCode, String);

pub(super) struct Server {
    listener: std::net::TcpListener,
    port: u16,
    token: String,
    page: String,
}

/// What the handler of a request needs.
struct Door {
    port: u16,
    token: String,
    page: Bytes,
    events: UnboundedSender<Event>,
}

enum Answer {
    Json(Value),
    Page(Bytes),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum TimeRequest {
    Paused(bool),
    Advance(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wait {
    until: String,
    timeout: Option<String>,
}

impl Server {
    /// `title` is for the live page.
    pub(super) fn new((listener, port): (std::net::TcpListener, u16), title: &str) -> Result<Self, String> {
        let random = || {
            let mut bytes = [0; 16];
            getrandom::fill(&mut bytes).map_err(|error| format!("no random numbers for the token: {error}"))?;
            Ok::<_, String>(u128::from_le_bytes(bytes))
        };
        Ok(Server { listener, port, token: format!("{:032x}", random()?), page: reports::live::page(title, random()?) })
    }

    pub(super) fn url(&self) -> String {
        format!("http://127.0.0.1:{}/{}", self.port, self.token)
    }

    pub(super) async fn run(self, events: UnboundedSender<Event>) {
        let Ok(listener) = tokio::net::TcpListener::from_std(self.listener) else { return };
        let (door, places) = (
            Arc::new(Door { port: self.port, token: self.token, page: self.page.into(), events }),
            Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        );
        while let Ok(place) = places.clone().acquire_owned().await {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(POLL).await;
                continue;
            };
            let door = door.clone();
            tokio::spawn(async move {
                let service = service_fn(|request| async { Ok::<_, Infallible>(respond(door.handle(request).await)) });
                let mut http = http1::Builder::new();
                http.timer(TokioTimer::new()).header_read_timeout(READ_TIME);
                let _ = http.serve_connection(TokioIo::new(stream), service).await;
                drop(place);
            });
        }
    }
}

fn respond(result: Result<Answer, Failure>) -> Response<Full<Bytes>> {
    let (status, answer) = result
        .map_or_else(|(status, why)| (status, Answer::Json(json!({ "error": why }))), |body| (StatusCode::OK, body));
    let (content, body) = match answer {
        Answer::Json(body) => ("application/json", Bytes::from(format!("{body:#}\n"))),
        Answer::Page(page) => ("text/html; charset=utf-8", page),
    };
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    for (name, value) in [(CONTENT_TYPE, content), (CACHE_CONTROL, "no-store"), (X_FRAME_OPTIONS, "DENY")] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn read_time(body: &str) -> Result<Time, Failure> {
    let expected = |_| invalid(r#"expected {"paused": true}, {"paused": false} or {"advance": "100ms"}"#);
    Ok(match serde_json::from_str(body).map_err(expected)? {
        TimeRequest::Paused(true) => Time::PauseAfter(0),
        TimeRequest::Paused(false) => Time::Run,
        TimeRequest::Advance(time) => {
            let millis = time.parse::<SimDuration>().map_err(invalid)?.0.as_nanos().div_ceil(1_000_000);
            Time::PauseAfter(u64::try_from(millis).unwrap_or(u64::MAX))
        }
    })
}

fn invalid(why: impl ToString) -> Failure {
    (StatusCode::BAD_REQUEST, why.to_string())
}

impl Door {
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
            false => {
                Err((StatusCode::FORBIDDEN, "the path must begin with the token that `trial serve` printed".to_owned()))
            }
        }
    }

    async fn handle(&self, request: Request<Incoming>) -> Result<Answer, Failure> {
        let (head, body) = request.into_parts();
        let path = self.admit(&head.headers, head.uri.path())?;
        let body = timeout(READ_TIME, Limited::new(body, MAX_BODY_BYTES).collect()).await.ok().and_then(Result::ok);
        let body = body.ok_or_else(|| {
            invalid(format!("expected a body of at most {MAX_BODY_BYTES} bytes within {READ_TIME:?}"))
        })?;
        let body = String::from_utf8(body.to_bytes().into()).map_err(|_| invalid("the body is not UTF-8"))?;
        let body = body.trim_start_matches('\u{feff}');
        let answer = match (head.method, path) {
            (Method::GET, "page") => return Ok(Answer::Page(self.page.clone())),
            (Method::GET, "events") => self.ask(|reply| Event::Query(Query::Events, reply)).await,
            (Method::GET, "picture") => self.ask(|reply| Event::Query(Query::Picture, reply)).await,
            (Method::GET, "scenario") => self.ask(|reply| Event::Query(Query::Scenario, reply)).await,
            (Method::POST, "time") => {
                let time = read_time(body)?;
                self.ask(|reply| Event::Time(time, reply)).await
            }
            (Method::GET, "" | "state") => self.ask(|reply| Event::Query(Query::State, reply)).await,
            (Method::POST, "step") => self.ask(|reply| Event::Step(body.to_owned(), reply)).await,
            (Method::POST, "heal") => self.ask(|reply| Event::Step(json!({ "heal": {} }).to_string(), reply)).await,
            (Method::POST, "wait") => self.wait(serde_json::from_str(body).map_err(invalid)?).await,
            (Method::POST, "stop") => {
                let _ = self.events.send(Event::Input(Input::Stop(Stop::Asked)));
                Ok(json!({}))
            }
            _ => Err((
                StatusCode::NOT_FOUND,
                "expected GET state, scenario, picture, events or page, or POST step, heal, wait, time or stop"
                    .to_owned(),
            )),
        };
        answer.map(Answer::Json)
    }

    async fn ask(&self, event: impl FnOnce(Reply) -> Event) -> Result<Value, Failure> {
        let (reply, answer) = oneshot::channel();
        let _ = self.events.send(event(reply));
        answer.await.map_err(|_| (StatusCode::GONE, "the run has ended".to_owned()))?.map_err(invalid)
    }

    async fn wait(&self, wait: Wait) -> Result<Value, Failure> {
        let predicate: Predicate = wait.until.parse().map_err(invalid)?;
        let limit = wait.timeout.map(|time| time.parse::<SimDuration>()).transpose().map_err(invalid)?;
        let deadline = Instant::now() + limit.map_or(WAIT, |limit| limit.0);
        loop {
            let reading = self.ask(|reply| Event::Query(Query::Reading(predicate.clone()), reply)).await?;
            if reading["holds"] == true {
                return Ok(json!({ "value": reading["value"] }));
            }
            if Instant::now() >= deadline {
                let value = if reading["value"].is_null() {
                    "has no value".to_owned()
                } else {
                    format!("is {}", reading["value"])
                };
                return Err((
                    StatusCode::CONFLICT,
                    format!("`{predicate}` did not become true in time: {} {value}", predicate.subject),
                ));
            }
            sleep(POLL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_needs_the_token_our_host_and_no_foreign_origin() {
        let door = Door {
            port: 7,
            token: "secret".to_owned(),
            page: Bytes::new(),
            events: tokio::sync::mpsc::unbounded_channel().0,
        };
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
