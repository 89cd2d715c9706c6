//! An input of HTTP requests: its file, and the service that gets each request.

use super::json::{Object, content};
use super::{MAX_INPUT_MIB, MAX_LINE_BYTES, decode};
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Method, Uri};
use scenarios_program::secrets;
use scenarios_system::{Member, Role};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{from_slice, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const MAX_REQUESTS: usize = 10_000;
/// A file that begins with invalid JSON has requests if one of this many lines has the field `url`.
const SAMPLED_LINES: usize = 5;
const FIELDS: &str = "url, method, headers, value";
const PLACEHOLDER: &str = "{id}";
/// Generated identifiers are so long that no other number is likely to equal one.
const FIRST_ID: usize = 7_310_001;
/// The least length of a token, and the number of requests from which on a word that they share is no id.
const LONG_WORD: usize = 12;
const SHARERS: usize = 5;
const DEFAULT_COUNT: usize = 30;
/// Without a rate, the input takes this long. It then outlasts a broker's session and three automatic commits.
pub(super) const DEFAULT_TIME: Duration = Duration::from_secs(16);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Requests {
    pub(crate) all: Vec<Request>,
    /// The time between two requests.
    pub(crate) interval: Duration,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// With the query.
    pub(crate) path: String,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

pub(super) fn with_id(text: &str, index: usize) -> String {
    text.replace(PLACEHOLDER, &(FIRST_ID + index).to_string())
}

/// The text of each JSON value in a file or in its array, with the number of its first line. An error ends them.
fn values(file: &str) -> Vec<(usize, Result<&str, String>)> {
    // A number of the same length makes the placeholder valid, and keeps all positions.
    let filled = file.replace(PLACEHOLDER, "1111");
    let array = filled.trim().strip_circumfix('[', ']');
    let mut rest = array.unwrap_or(&filled);
    let mut all = Vec::new();
    let mut line = 1;
    let mut counted = 0;
    loop {
        rest = rest.trim_start_matches(|letter: char| letter.is_whitespace() || array.is_some() && letter == ',');
        let start = rest.as_ptr().addr() - filled.as_ptr().addr();
        line += filled[counted..start].replace("\r\n", "\n").matches(['\n', '\r']).count();
        counted = start;

        let mut stream = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        match stream.next() {
            None => return all,
            Some(Ok(_)) => all.push((line, Ok(&file[start..start + stream.byte_offset()]))),
            Some(Err(error)) => {
                let why = if error.is_eof() { "is cut off" } else { "is invalid" };
                all.push((if error.is_eof() { line } else { line + error.line() - 1 }, Err(format!("its JSON {why}"))));
                return all;
            }
        }
        rest = &rest[stream.byte_offset()..];
    }
}

/// A random word in a path or a body is an id if only one request has it. Otherwise it may be a credential, as the
/// token of a webhook is. The first `written` requests are those of the file.
fn declare_shared_tokens(all: &[Request], written: usize) {
    let mut counts = BTreeMap::<&str, usize>::new();
    all.iter().flat_map(Request::long_words).for_each(|word| *counts.entry(word).or_default() += 1);
    // A JSON Web Token begins with the encoding of a brace and a quote.
    let is_token = |word: &&str| {
        (2 * counts[word] > all.len() || counts[word] >= SHARERS || word.starts_with("eyJ"))
            && !word.contains(&FIRST_ID.to_string())
    };
    let tokens = BTreeSet::from_iter(all[..written].iter().flat_map(Request::long_words).filter(is_token));
    for (index, token) in tokens.into_iter().enumerate() {
        secrets::learn_request(
            "the file of --input",
            [(format!("word {}", index + 1).as_str(), token)].into_iter(),
            "",
            "",
        );
    }
}

impl Requests {
    /// Reads one request from each JSON object. If the file has only one object or contains `{id}`, it is a template
    /// that is sent `count` times. Returns `None` if the file has records.
    ///
    /// # Errors
    /// What is wrong, and in which line.
    pub fn read(file: &[u8], count: Option<usize>, interval: Option<Duration>) -> Result<Option<Self>, String> {
        let file = decode(file)?;
        let text = String::from_utf8_lossy(&file);
        let values = values(&text);
        // A title or a broken first request must be an error, and not turn the requests into records.
        let has_url = |text: &str| Object::read(with_id(text, 0).as_bytes()).is_ok_and(|object| object.has("url"));
        let has_requests = match values.first() {
            Some((_, Err(_))) => {
                let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty()).take(SAMPLED_LINES);
                lines.any(|line| has_url(line) || line.trim_start_matches(['{', '[', ' ']).starts_with("\"url\""))
            }
            _ => values.iter().take(SAMPLED_LINES).any(|(_, value)| value.as_ref().is_ok_and(|text| has_url(text))),
        };
        if !has_requests {
            return Ok(None);
        }
        std::str::from_utf8(&file).or(Err("it is not UTF-8; save it as UTF-8"))?;
        let in_line = |number: usize, why: String| format!("line {number}: {why}");
        let values = values.into_iter().map(|(number, value)| Ok((number, value.map_err(|why| in_line(number, why))?)));
        let values: Vec<(usize, &str)> = values.collect::<Result<_, String>>()?;

        // In a longer template, a request without the placeholder is sent only once, as one that creates an account is.
        let repeated =
            Vec::from_iter(values.iter().filter(|(_, text)| values.len() == 1 || text.contains(PLACEHOLDER)));
        let rounds = match count {
            _ if !repeated.is_empty() => count.unwrap_or(DEFAULT_COUNT),
            Some(_) => return Err(format!("--records needs a file with a single request, or with {PLACEHOLDER}")),
            None => 1,
        };
        let total = if rounds == 0 { 0 } else { values.len() + (rounds - 1) * repeated.len() };
        if !(1..=MAX_REQUESTS).contains(&total) {
            return Err(format!("an input has 1 to {MAX_REQUESTS} requests, not {total}"));
        }
        let bytes: usize = repeated.iter().map(|(_, text)| with_id(text, 0).len() * (rounds - 1)).sum();
        if (file.len() + bytes) as u64 > MAX_INPUT_MIB << 20 {
            return Err(format!("its {total} requests have more than {MAX_INPUT_MIB} MiB; lower --records"));
        }

        let later = (1..rounds).flat_map(|round| repeated.iter().map(move |value| (round, *value)));
        let mut all = Vec::new();
        for (round, (number, text)) in values.iter().map(|value| (0, value)).chain(later) {
            let request = Request::read(with_id(text, round).as_bytes()).map_err(|why| in_line(*number, why))?;
            if round == 0 {
                request.declare_secrets(*number, text.contains(PLACEHOLDER));
            }
            all.push(request);
        }
        declare_shared_tokens(&all, values.len());
        Ok(Some(Requests { all, interval: interval.unwrap_or(DEFAULT_TIME / total as u32) }))
    }

    /// Refuses a URL that leads to none of the members.
    ///
    /// # Errors
    /// The address, and the names that exist.
    pub fn check_hosts(&self, members: &[Member]) -> Result<(), String> {
        let Some(Request { host, port, .. }) = self.all.iter().find(|request| request.servers(members).is_empty())
        else {
            return Ok(());
        };
        let mut names: Vec<&str> = members.iter().filter_map(|member| member.service.as_deref()).collect();
        names.dedup();
        let expected = match &names[..] {
            [] => "a command listens on `localhost`".to_owned(),
            names => format!("use a published port on `localhost`, or one of the services {}", names.join(", ")),
        };
        Err(format!("nothing in the simulation has the address {host}:{port}; {expected}"))
    }

    /// The file `KAFKA_TRIAL_INPUT`, with a line for each accepted request.
    pub(crate) fn as_file(&self, accepted: &BTreeSet<usize>) -> Vec<u8> {
        let line = |Request { method, host, port, path, body, .. }: &Request| {
            json!({ "method": method, "url": format!("http://{host}:{port}{path}"), "value": body }).to_string() + "\n"
        };
        accepted.iter().map(|index| line(&self.all[*index])).collect::<String>().into()
    }
}

impl Request {
    fn read(line: &[u8]) -> Result<Self, String> {
        if line.len() > MAX_LINE_BYTES {
            return Err(format!("it has more than {MAX_LINE_BYTES} bytes"));
        }
        let mut object = Object::read(line)?;

        let url = object.given("url").ok_or("it has no `url`, but other requests have one")?;
        let url = from_slice::<String>(url).ok().and_then(|url| url.parse::<Uri>().ok());
        let url = url.filter(|url| url.scheme_str() == Some("http"));
        let url = url.ok_or("`url` is not a URL such as http://api:8080/orders; HTTPS is not supported")?;
        let authority = url.authority().filter(|authority| !authority.as_str().contains('@'));
        let authority = authority.ok_or("`url` has a user; send the header `Authorization` instead")?;
        let port = if authority.as_str() == authority.host() { Some(80) } else { authority.port_u16() };

        let method = object.given("method").map_or(Some("POST".to_owned()), |json| from_slice(json).ok());
        let method = method.and_then(|name| name.to_ascii_uppercase().parse::<Method>().ok());
        let headers = object.given("headers").map_or(Ok(BTreeMap::<String, String>::new()), from_slice);
        let headers = headers.or(Err("`headers` is not an object of strings"))?;
        let mut valid = BTreeMap::new();
        for (name, value) in headers {
            let name = name.parse::<HeaderName>().ok().filter(|_name| HeaderValue::from_str(&value).is_ok());
            let name = name.ok_or("a header has a character that HTTP does not allow")?.to_string();
            if ["connection", "content-length", "transfer-encoding"].contains(&name.as_str()) {
                return Err(format!("remove the header `{name}`, which trial sets itself"));
            }
            valid.insert(name, value);
        }

        let body = match object.given("value") {
            Some(json) => content(json).ok_or("`value` is not valid text")?,
            None => bytes::Bytes::new(),
        };
        object.refuse_rest(FIELDS).map_err(|why| format!("{why}. If the lines are records, add --feed TOPIC"))?;
        Ok(Request {
            method: method.ok_or("`method` is not the name of an HTTP method")?.to_string(),
            host: authority.host().to_owned(),
            port: port.ok_or("`url` has no valid port")?,
            path: url.path().to_owned() + &url.query().map(|query| format!("?{query}")).unwrap_or_default(),
            headers: valid,
            body: String::from_utf8(body.into()).or(Err("`value` is not valid text"))?,
        })
    }

    /// Keeps the credentials of the request out of reports and stored files. A generated id is no secret.
    fn declare_secrets(&self, line: usize, is_template: bool) {
        let is_given = |value: &str| !is_template || !value.contains(&FIRST_ID.to_string());
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .filter(|(_, value)| is_given(value));
        let query = Vec::from_iter(self.path.split(['?', '&']).skip(1).filter(|pair| is_given(pair))).join("&");
        secrets::learn_request(
            &format!("line {line} of the file of --input"),
            headers,
            &format!("?{query}"),
            &self.body,
        );
    }

    /// The same for requests that one handler is likely to get: the parts of the path with a digit are left out.
    pub(crate) fn route(&self) -> (&str, &str, u16, Vec<&str>) {
        let path = self.path.split('?').next().unwrap_or_default();
        let parts = path.split('/').filter(|part| !part.contains(|letter: char| letter.is_ascii_digit()));
        (&self.method, &self.host, self.port, parts.collect())
    }

    /// The words of the path and of the body that are long enough for a token.
    fn long_words(&self) -> BTreeSet<&str> {
        let is_separator = |letter: char| letter.is_whitespace() || "\"'?&,:;{}[]<>".contains(letter);
        let path = self.path.split('?').next().unwrap_or_default().split('/');
        path.chain(self.body.split(is_separator)).filter(|word| word.len() >= LONG_WORD).collect()
    }

    /// The hosts that can get the request, each with its own port.
    pub(crate) fn servers<'a>(&self, members: &'a [Member]) -> Vec<(&'a str, u16)> {
        let is_local = ["localhost", "127.0.0.1"].contains(&self.host.as_str());
        let port_of = |member: &Member| match member.published.iter().find(|(outer, _)| *outer == self.port) {
            Some((_, inner)) if is_local => Some(*inner),
            _ => (member.is_called(&self.host) || member.aliases.contains(&self.host)).then_some(self.port),
        };
        let services = Vec::from_iter(members.iter().filter_map(|member| Some((&*member.name, port_of(member)?))));
        if is_local && services.is_empty() {
            let commands = members.iter().filter(|member| member.role == Role::Command);
            return commands.map(|member| (&*member.name, self.port)).collect();
        }
        services
    }

    /// The bytes on the wire.
    pub(crate) fn encode(&self) -> String {
        let Request { method, host, port, path, headers, body } = self;
        let own = [
            ("host", format!("{host}:{port}")),
            ("content-type", "application/json".to_owned()),
            ("content-length", body.len().to_string()),
            ("connection", "close".to_owned()),
        ];
        let mut all = BTreeMap::from(own);
        all.extend(headers.iter().map(|(name, value)| (name.as_str(), value.clone())));
        let headers: String = all.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        format!("{method} {path} HTTP/1.1\r\n{headers}\r\n{body}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: &str, count: Option<usize>) -> Result<Vec<Request>, String> {
        Ok(Requests::read(file.as_bytes(), count, None)?.map(|requests| requests.all).unwrap_or_default())
    }

    #[test]
    fn a_template_gets_an_identifier_wherever_it_has_the_placeholder() {
        let line =
            r#"{"url": "http://api/o/{id}?a=1", "method": "put", "headers": {"X-A": "b"}, "value": {"n": {id}}}"#;
        let all = read(&format!("\u{feff}{line}\r\n"), Some(2)).unwrap();
        let expected = "PUT /o/7310002?a=1 HTTP/1.1\r\nconnection: close\r\ncontent-length: 14\r\n\
                        content-type: application/json\r\nhost: api:80\r\nx-a: b\r\n\r\n{\"n\": 7310002}";
        assert_eq!((all.len(), all[1].encode()), (2, expected.to_owned()));
    }

    #[test]
    fn requests_may_be_indented_or_in_an_array() {
        let request = "{\n  \"url\": \"http://api/o\",\n  \"value\": {\"n\": {id}}\n}";
        assert_eq!(read(request, None).unwrap().len(), 30);
        assert_eq!(read(&format!("[\n{request},\n{request}\n]\n"), Some(2)).unwrap().len(), 4);
        assert_eq!(read(&request.replace("}\n", "},\n"), None).unwrap_err(), "line 4: its JSON is invalid");
    }

    #[test]
    fn each_round_of_a_template_has_one_id_and_a_request_without_it_is_sent_once() {
        let file = ["login", "orders/{id}", "refunds/{id}"]
            .map(|path| format!("{{\"url\": \"http://api/{path}\"}}\n"))
            .concat();
        let paths = Vec::from_iter(read(&file, Some(2)).unwrap().into_iter().map(|request| request.path));
        assert_eq!(paths, ["/login", "/orders/7310001", "/refunds/7310001", "/orders/7310002", "/refunds/7310002"]);
        assert_eq!(read(r#"{"url": "http://api/orders"}"#, None).unwrap().len(), 30);
    }

    #[test]
    fn the_limit_of_an_input_applies_after_its_expansion() {
        let template = format!(r#"{{"url": "http://api/{{id}}", "value": "{}"}}"#, "x".repeat(200_000));
        assert!(read(&template, Some(10_000)).unwrap_err().contains("more than 128 MiB"));
    }

    #[test]
    fn a_file_without_a_url_has_no_requests() {
        assert_eq!(read("a\t{id}", None), Ok(Vec::new()));
    }

    #[test]
    fn an_invalid_request_is_refused_with_its_line() {
        for (line, why) in [
            (r#"{"value": 1}"#, "has no `url`"),
            (r#"{"url": "https://api"}"#, "HTTPS"),
            (r#"{"url": "http://ann:secret@api"}"#, "has a user"),
            (r#"{"url": "http://api:70000"}"#, "`url`"),
            (r#"{"url": "http://api", "method": "A B"}"#, "`method`"),
            (r#"{"url": "http://api", "headers": {"a": "b\r\nc: d"}}"#, "does not allow"),
            (r#"{"url": "http://api", "headers": {"Content-Length": "1"}}"#, "sets itself"),
            (r#"{"url": "http://api", "body": 1}"#, "`body` is unknown"),
        ] {
            let error = read(&format!("{{\"url\": \"http://api\"}}\n{line}"), None).unwrap_err();
            assert!(error.starts_with("line 2: ") && error.contains(why), "{line}: {error}");
        }
        assert!(read("# orders\n{\"url\": \"http://api/{id}\"}", None).unwrap_err().starts_with("line 1: "));
        assert!(read(r#"{"url": "http://api/{id}"}"#, Some(10_001)).unwrap_err().contains("1 to 10000"));
    }
}
