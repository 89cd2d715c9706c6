//! Recognizes files that are likely to have a secret.

use regex_lite::Regex;
use scenarios_program::secrets::{self, Password};
use std::path::Path;
use std::sync::LazyLock;

/// Of a text, this many bytes are searched.
const SEARCHED_BYTES: usize = 1 << 20;

struct Patterns {
    path: Regex,
    name: Regex,
    code: Regex,
    compose: Regex,
    library: Regex,
}

static PATTERNS: LazyLock<Patterns> = LazyLock::new(|| {
    let pattern = |text: &str| Regex::new(text).expect("the pattern is valid");
    Patterns {
        path: pattern(concat!(
            r"/(\.(ssh|aws|azure|gnupg|kube|docker|config/gcloud)|run/secrets|ssl/private)/|^/etc/g?shadow|",
            r"/\.git/(modules/.*/)?config$|/\.m2/settings[^/]*\.xml$|/\.gradle/gradle\.properties$|\.tf(state|vars)$|",
            r"/\.(env[^/]*|netrc|pgpass|npmrc|pypirc|my\.cnf)$|\.(env|key|p12|pfx|jks|jceks|keystore|keytab)$"
        )),
        name: pattern(r"(?i)/secrets?/[^/]*$|(secret|credential|password|token|api[_-]?key)s?([._-][^/]*)?$"),
        code: pattern(r"\.(pyc?|[cm]?js|ts|rb|java|class|jar|so|dll|beam)$"),
        compose: pattern(r"/(docker-)?compose\.ya?ml$"),
        library: pattern(r"^/(usr/)?(lib|share)|^/etc/(java-|ssl/openssl)|/conf/security/|/(node_modules|gems)/"),
    }
});

pub(crate) fn is_of_library(path: &Path) -> bool {
    super::python_caches::is_installed(path) || PATTERNS.library.is_match(&path.to_string_lossy())
}

/// Why a file is taken for a secret, as a phrase. It never quotes the file.
pub fn suspicion(path: &Path, bytes: &[u8]) -> Option<&'static str> {
    if secrets::known().has_file(path) {
        return Some("it is declared as a secret");
    }

    let (patterns, name) = (&*PATTERNS, path.to_string_lossy());
    // Libraries have passwords in their examples, and modules with names like `token`.
    let is_library = is_of_library(path);
    let is_code = patterns.code.is_match(&name) || bytes.starts_with(b"\x7fELF");
    let has_name = !is_library && !is_code && patterns.name.is_match(&name) && !patterns.compose.is_match(&name);
    if patterns.path.is_match(&name) || has_name {
        return Some("its name is that of a secret");
    }

    let start = &bytes[..bytes.len().min(SEARCHED_BYTES)];
    let text = (!(start.contains(&0) || is_library && is_code)).then(|| String::from_utf8_lossy(start))?;
    if secrets::has_private_key(&text) {
        return Some("it has a private key");
    }
    if is_library {
        return None;
    }
    if secrets::known().are_in(start) {
        return Some("it contains a secret");
    }

    let has_password = |line| secrets::passwords_in(line).iter().any(|found| is_literal(found, line, is_code));
    text.lines().any(has_password).then_some("it seems to have a password")
}

/// Unlike a variable, a file also has examples in comments, placeholders, and code that only handles a password.
fn is_literal(password: &Password<'_>, line: &str, is_code: bool) -> bool {
    let is_in_comment = password.setting_at.is_some_and(|at| line[..at].contains('#'));
    let is_placeholder = password.text.len() < 3 || password.text.starts_with(['$', '%', '{', '<', ' ']);
    let is_expression = is_code && password.is_bare;
    !is_in_comment && !is_placeholder && !is_expression
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_recognized_and_code_that_only_handles_them_is_not() {
        for (path, text, is_secret) in [
            ("/app/.env.test", "", true),
            ("/ann/.aws/config", "", true),
            ("/app/db_password.txt", "", true),
            ("/app/tls.pem", "-----BEGIN EC PRIVATE KEY-----\r\nMHcCAQEEI", true),
            ("/app/client.properties", "a=1\r\nsasl.password = hunter2\r\n", true),
            ("/app/shop.toml", "environment = { PGPASSWORD = 'hunter2' }", true),
            ("/app/a.py", "connect('postgres://ann:hunter2@db/shop')", true),
            ("/app/a.py", "connect('host=db password=hunter2')", true),
            ("/app/a.py", "connect(password=password)\ntoken = os.environ['TOKEN']", false),
            ("/app/context.xml", r#"<property name="password" value="MADEUP04"/>"#, true),
            ("/app/a.py", r#"PASSWORD = os.getenv("PASSWORD", "MADEUP06")"#, true),
            ("/app/a.py", r#"DB_PASS = "MADEUP02""#, true),
            ("/app/git", "\textraheader = AUTHORIZATION: basic MADEUP05", true),
            ("/app/.git/config", "", true),
            ("/secrets/compose.yaml", "secrets: [db]", false),
            ("/app/jaas.conf", r#"KafkaServer { PlainLoginModule required user_shop="MADEUP03"; };"#, true),
            ("/app/a.properties", "basic.auth.user.info=shop:MADEUP01", true),
            ("/app/a.py", "send(key='order', user_id=\"7\")\nbypass = 'never'", false),
            ("/app/a.yml", "# password: example\npassword: ${PASSWORD}", false),
            ("/usr/lib/python3.11/secrets.py", "password = 'example'", false),
        ] {
            assert_eq!(suspicion(path.as_ref(), text.as_bytes()).is_some(), is_secret, "{path}: {text}");
        }
    }

    #[test]
    fn each_form_is_found_both_in_a_file_and_in_a_variable() {
        for text in [
            r#"{"user":"ann","password":"MADEUP12"}"#,
            r#"{"config":"{\"apiKey\":\"MADEUP12\"}"}"#,
            "db:\n  passphrase: MADEUP12\n  user: ann",
            "-Xmx1g -Ddb.passwd=MADEUP12 -Da=b",
            "Server=db;Pwd=MADEUP12;Encrypt=yes",
            "Endpoint=sb://bus/;SharedAccessKey=MADEUP12",
            "jdbc:postgresql://db/shop?key=1&password=MADEUP12&ssl=true",
            "Authorization: Bearer MADEUP12",
            "<password>MADEUP12</password>",
            r#"<property name="secret" value="MADEUP12"/>"#,
            "${DB_PASSWORD:-MADEUP12}",
            r#"PlainLoginModule required user_ann="other" user_bob="MADEUP12";"#,
            "redis://:MADEUP12@cache",
        ] {
            assert!(suspicion("/app/settings".as_ref(), text.as_bytes()).is_some(), "{text}");
            assert!(secrets::is_secret("SETTINGS", text), "{text}");
            assert!(secrets::passwords_in(text).iter().any(|password| password.text == "MADEUP12"), "{text}");
        }

        for text in
            [r#"{"passenger":"ann","key":"order-1","secret":false}"#, "compass=north", "ssl.client.auth=required"]
        {
            assert_eq!(suspicion("/app/settings".as_ref(), text.as_bytes()), None, "{text}");
            assert!(!secrets::is_secret("SETTINGS", text), "{text}");
        }
    }
}
