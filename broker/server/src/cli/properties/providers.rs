//! Kafka's configuration providers (KIP-421): `${NAME:KEY}` and `${NAME:PATH:KEY}` in values.

use super::Properties;
use anyhow::{Context, bail, ensure};
use broker_node::ConfigError;
use regex_automata::hybrid::regex::Regex;
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;
use std::path::Path;

const PROVIDERS: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

#[derive(Clone, Copy)]
enum Class {
    Environment,
    File,
    Directory,
}

struct Provider<'a> {
    name: &'a str,
    class: Class,
    /// `allowlist.pattern` for the environment, otherwise `allowed.paths`.
    allowed: Option<&'a String>,
}

/// Replaces the variables, and removes the keys that declare the providers.
pub(super) fn resolve(written: &Properties, needs_secrets: bool) -> anyhow::Result<Properties> {
    let mut rest = written.clone();
    rest.remove(PROVIDERS);
    let mut providers = Vec::new();
    let names = written.get(PROVIDERS).map_or("", String::as_str);
    for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        let class_key = format!("{PROVIDERS}.{name}.class");
        let (class, parameter) = match written.get(&class_key).and_then(|class| class.strip_prefix(PACKAGE)) {
            Some("EnvVarConfigProvider") => (Class::Environment, "allowlist.pattern"),
            Some("FileConfigProvider") => (Class::File, "allowed.paths"),
            Some("DirectoryConfigProvider") => (Class::Directory, "allowed.paths"),
            _ => bail!(
                "{class_key}: expected {PACKAGE}EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider; Java \
                 plugins cannot be loaded"
            ),
        };
        let allowed_key = format!("{PROVIDERS}.{name}.param.{parameter}");
        providers.push(Provider { name, class, allowed: written.get(&allowed_key) });
        rest.remove(&class_key);
        rest.remove(&allowed_key);
    }
    let mut bytes_left = super::MAX_BYTES;
    for (key, value) in &mut rest {
        let mut is_whole = true;
        *value = replace(key, value, &providers, &mut bytes_left, &mut is_whole).with_context(|| key.clone())?;
        ensure!(
            is_whole || !needs_secrets || !broker_node::is_secret(key),
            "{key}: a variable has no value, and its own text would become the secret; check config.providers"
        );
    }
    Ok(rest)
}

/// As in Kafka, a variable without a value stays as written, and clears `is_whole`. Inserted text is not searched again.
fn replace(
    key: &str,
    mut rest: &str,
    providers: &[Provider<'_>],
    bytes_left: &mut usize,
    is_whole: &mut bool,
) -> anyhow::Result<String> {
    let mut value = String::new();
    while let Some((before, open)) = rest.split_once("${")
        && let Some((variable, after)) = open.split_once('}')
    {
        let (name, reference) = variable.split_once(':').unwrap_or_default();
        let provider = providers.iter().find(|provider| provider.name == name);
        let found = provider.map(|provider| provider.get(reference)).transpose()?.flatten();
        *is_whole &= found.is_some() || reference.is_empty();
        let text = found.unwrap_or_else(|| {
            let reason = if provider.is_some() { "it is not set" } else { "its provider is not in config.providers" };
            tracing::warn!(key, "a variable stays as written, because {reason}");
            format!("${{{variable}}}")
        });
        *bytes_left = bytes_left.checked_sub(text.len()).context("the values of variables exceed 1 MiB")?;
        value.extend([before, text.as_str()]);
        rest = after;
    }
    Ok((value + rest).trim().to_owned())
}

impl Provider<'_> {
    fn get(&self, reference: &str) -> anyhow::Result<Option<String>> {
        let (path, key) = reference.split_once(':').unwrap_or(("", reference));
        match (self.class, path.is_empty()) {
            (Class::Environment, true) => {
                self.check_name(key)?;
                Ok(std::env::var_os(key).map(|value| value.to_string_lossy().into_owned()))
            }
            (Class::Environment, false) => bail!("expected ${{{}:VARIABLE}}", self.name),
            (_, true) => bail!("expected ${{{}:PATH:KEY}}", self.name),
            (Class::File, false) => {
                self.check_path(Path::new(path))?;
                // The parser's error would quote a part of the file.
                let file = broker_node::decode_properties(&super::read_bytes(Path::new(path))?).ok();
                Ok(file.with_context(|| format!("{path} is not a valid properties file"))?.remove(key))
            }
            (Class::Directory, false) => {
                let file = Path::new(path).join(key);
                if key.contains('/') || !file.is_file() {
                    return Ok(None);
                }
                self.check_path(&file)?;
                Ok(Some(user_text::read(&file, super::MAX_BYTES as u64)?))
            }
        }
    }

    fn check_name(&self, variable: &str) -> anyhow::Result<()> {
        let Some(pattern) = self.allowed else { return Ok(()) };
        let regex = Regex::builder()
            .syntax(syntax::Config::new().unicode(false).utf8(false))
            .thompson(thompson::Config::new().nfa_size_limit(Some(super::MAX_BYTES)))
            .build(&format!("^(?:{pattern})$"));
        let regex = regex.ok().context("allowlist.pattern is not a supported regular expression")?;
        ensure!(regex.is_match(&mut regex.create_cache(), variable), "{variable} does not match allowlist.pattern");
        Ok(())
    }

    fn check_path(&self, path: &Path) -> anyhow::Result<()> {
        let Some(allowed) = self.allowed.filter(|allowed| !allowed.is_empty()) else { return Ok(()) };
        let real = path.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
        let mut roots = allowed.split(',').filter_map(|root| Path::new(root.trim()).canonicalize().ok());
        ensure!(roots.any(|root| real.starts_with(root)), "{} is outside allowed.paths", path.display());
        Ok(())
    }
}

/// Makes an error quote a value as it was written, because the text that replaced a variable may be a secret.
pub(super) fn conceal(mut error: ConfigError, written: &Properties) -> ConfigError {
    if let Some(value) = written.get(&error.key).filter(|value| value.contains("${"))
        && let Some((before, quoted)) = error.problem.split_once("invalid value `")
        && let Some((_, after)) = quoted.rsplit_once("`; ")
    {
        error.problem = format!("{before}invalid value of `{value}`; {after}");
    }
    error
}
