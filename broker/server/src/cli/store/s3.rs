//! The client for S3: its settings, its keys, and the meaning of its errors.

use anyhow::{Context, bail, ensure};
use broker_node::TieringConfig;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::prefix::PrefixStore;
use object_store::{Error, ObjectStore, RetryConfig};
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub(super) const URL: &str = "expected s3://BUCKET, s3://BUCKET/PREFIX or file:///FOLDER";
/// How long the search for the role of the machine may take.
const ROLE_TIME: Duration = Duration::from_secs(10);

/// `place` is a bucket, possibly with a prefix.
pub(super) async fn open(config: &TieringConfig, place: &str) -> anyhow::Result<Arc<dyn ObjectStore>> {
    let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
    ensure!(is_name(bucket), "rsm.config.url: invalid name of a bucket; {URL}");
    #[allow(deprecated, reason = "the other provider needs a C++ compiler and CMake")]
    let _ = rustls::crypto::ring::default_provider().install_default();

    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let builder = configure(&|key| config.store(key), variables)?;
    let sources = [
        Key::AccessKeyId,
        Key::WebIdentityTokenFile,
        Key::ContainerCredentialsRelativeUri,
        Key::ContainerCredentialsFullUri,
    ];
    let needs_role = sources.iter().all(|key| builder.get_config_value(key).is_none())
        && builder.get_config_value(&Key::SkipSignature).is_none_or(|value| value == "false");

    // The broker repeats its operations itself.
    let retry = RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(3), ..RetryConfig::default() };
    let store = builder.with_bucket_name(bucket).with_retry(retry).with_disable_bulk_delete(true).build();
    let store = store.context("cannot set up the client for S3")?;

    // In a request, the failed search for a role would look like an outage of the store.
    if needs_role && !matches!(tokio::time::timeout(ROLE_TIME, store.credentials().get_credential()).await, Ok(Ok(_))) {
        bail!(
            "no keys for the store s3://{place}, and no role of this machine was found; set rsm.config.access.key.id and \
             rsm.config.secret.access.key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        );
    }
    Ok(Arc::new(PrefixStore::new(store, prefix)))
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|one| one.is_ascii_alphanumeric() || ".-_".contains(one))
}

/// Each `rsm.config.` setting replaces only the `AWS_*` variables of the same purpose.
fn configure<'a>(
    setting: &dyn Fn(&str) -> Option<&'a str>,
    variables: impl Iterator<Item = (String, String)>,
) -> anyhow::Result<AmazonS3Builder> {
    let mut builder = AmazonS3Builder::new();
    for (name, value) in variables.filter(|(name, _)| name.starts_with("AWS_")) {
        match name.to_ascii_lowercase().parse() {
            Ok(Key::Token | Key::SkipSignature) if setting("access.key.id").is_some() => {}
            Ok(Key::S3Endpoint) if setting("endpoint").is_some() => {}
            Ok(key) => builder = builder.with_config(key, value),
            // It is meant for another program.
            Err(_) => {}
        }
    }

    match (setting("access.key.id"), setting("secret.access.key")) {
        (Some(id), Some(secret)) => {
            ensure!(
                id.chars().all(|one| one.is_ascii_graphic()),
                "rsm.config.access.key.id: expected ASCII without spaces"
            );
            builder = builder.with_access_key_id(id).with_secret_access_key(secret);
        }
        (None, None) => {}
        _ => bail!("rsm.config.access.key.id and rsm.config.secret.access.key: set both, or neither"),
    }
    if let Some(endpoint) = setting("endpoint") {
        let is_plain = |url: &reqwest::Url| {
            ["http", "https"].contains(&url.scheme()) && !url.authority().contains('@') && url.query().is_none()
        };
        let url = reqwest::Url::parse(endpoint).ok().filter(is_plain);
        let url = url.context("rsm.config.endpoint: invalid value; expected https://HOST:PORT or http://HOST:PORT")?;
        builder = builder.with_allow_http(url.scheme() == "http").with_endpoint(url.as_str().trim_end_matches('/'));
    }
    if let Some(region) = setting("region") {
        ensure!(is_name(region), "rsm.config.region: invalid value `{region}`; expected for example eu-west-1");
        builder = builder.with_region(region);
    }
    Ok(builder)
}

/// Of an answer of S3, keeps only the code and the message. The rest can repeat the request with its token.
pub(super) fn to_io(error: Error) -> io::Error {
    let text = error.to_string();
    let field = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let kind = match error {
        Error::NotFound { .. } => io::ErrorKind::NotFound,
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => io::ErrorKind::PermissionDenied,
        _ if is_refusal(&text, field("Code")) => io::ErrorKind::PermissionDenied,
        _ => io::ErrorKind::Other,
    };
    let message = match (field("Code"), anyhow::Error::from(error).root_cause().to_string()) {
        (Some(code), _) => format!("{code}: {}", field("Message").unwrap_or_default()),
        (None, cause) if text.contains(&cause) => text,
        (None, cause) => format!("{text}: {cause}"),
    };
    io::Error::new(kind, message.replace(char::is_control, " "))
}

/// Whether the same request would fail again. The library has the status of an answer only in the text of its error.
fn is_refusal(text: &str, code: Option<&str>) -> bool {
    match text.split_once("status code: ").and_then(|(_, rest)| rest.get(..3)?.parse::<u16>().ok()) {
        Some(408 | 409 | 425 | 429) => false,
        Some(300..=499 | 501) => code != Some("RequestTimeout"),
        _ => text.contains("redirect without LOCATION"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_replaces_only_the_variables_of_its_own_purpose() {
        let variables = ["REGION", "SERVER_SIDE_ENCRYPTION", "ACCESS_KEY_ID", "SESSION_TOKEN", "ENDPOINT_URL_S3"];
        let set = variables.map(|name| (format!("AWS_{name}"), "variable".to_owned()));
        let builder = configure(&|key| (key != "region").then_some("http://file"), set.clone().into_iter()).unwrap();
        let values = set.map(|(name, _)| builder.get_config_value(&name.to_lowercase().parse().unwrap()));
        assert_eq!(values.map(Option::unwrap_or_default), ["variable", "variable", "http://file", "", ""]);
    }
}
