//! Recognizes files that are likely to have a secret.

use regex_lite::Regex;
use std::path::Path;
use std::sync::LazyLock;

/// Of a text, this many bytes are searched.
const SEARCHED_BYTES: usize = 1 << 20;
/// The end of the name of a setting, and what follows it up to the value.
const SETTING: &str = concat!(
    r"(?im)^[^#\n]*(password|passwd|passphrase|[_.-](pass|pwd)|secret|token|(api|access|account|secret|private)[_.-]?key|",
    r#"user[._]info|authorization|"auth|_auth)["']?[ \t]*[=:>][ \t]*"#
);
/// A password as an attribute of XML, as the default of a variable, of a user in a JAAS file, and the tokens of common services.
const OTHER_FORMS: &str = concat!(
    r#"(password|secret|token|key)["']\s+value\s*=\s*["'][^"'$#{]{3}|"#,
    r#"(env|get|property)\(["'][\w.]*(pass|password|secret|token|api_key)["']\s*,\s*["'][^"']{3}|"#,
    r#"\$\{[\w.]*(pass|password|secret|token):-?[^}?$]{3}|(LoginModule.*\s|^\s*)user_\w+="[^"]+"\s*(;|user_)|"#,
    r"\b(?-i:AKIA[A-Z0-9]{16}|gh[pos]_\w{30}|glpat-[\w-]{20}|xox[bp]-\d{8})"
);
/// A line without any of these matches no pattern, and the patterns are slow.
const WORDS: [&str; 15] = [
    "pass", "pwd", "secret", "token", "key", "user_", "user.", "auth", "://", "akia", "ghp_", "gho_", "ghs_", "glpat",
    "xox",
];

struct Patterns {
    path: Regex,
    name: Regex,
    code: Regex,
    library: Regex,
    key: Regex,
    quoted: Regex,
    bare: Regex,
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
        library: pattern(r"^/(usr/)?(lib|share)|^/etc/(java-|ssl/openssl)|/conf/security/|/(node_modules|gems)/"),
        key: pattern(r"PRIVATE KEY( BLOCK)?-----(\s|\\n|\\)+[\w+/-]{8}"),
        quoted: pattern(&format!(
            r#"{SETTING}["'][^"'\s$%{{<][^"'\n]{{2,}}["']|://[^/:@\s]*:[^/@\s$%{{<]+@|[ ;?&]password=[\w-]+[ ;&"']|{OTHER_FORMS}"#
        )),
        bare: pattern(&format!(r#"{SETTING}[^"'\s$%{{<]{{3}}"#)),
    }
});

pub(crate) fn is_of_library(path: &Path) -> bool {
    crate::python::is_installed(path) || PATTERNS.library.is_match(&path.to_string_lossy())
}

/// Why a file is taken for a secret, as a phrase. It never quotes the file.
pub fn suspicion(path: &Path, bytes: &[u8]) -> Option<&'static str> {
    let (patterns, name) = (&*PATTERNS, path.to_string_lossy());
    // Libraries have passwords in their examples, and modules with names like `token`.
    let is_library = is_of_library(path);
    let is_code = patterns.code.is_match(&name) || bytes.starts_with(b"\x7fELF");
    if patterns.path.is_match(&name) || !is_library && !is_code && patterns.name.is_match(&name) {
        return Some("its name is that of a secret");
    }

    let start = &bytes[..bytes.len().min(SEARCHED_BYTES)];
    let text = (!(start.contains(&0) || is_library && is_code)).then(|| String::from_utf8_lossy(start))?;
    if text.contains("PRIVATE KEY") && patterns.key.is_match(&text) {
        return Some("it has a private key");
    }
    if is_library {
        return None;
    }
    if scenarios_program::secrets::known().are_in(start) {
        return Some("it has the value of a secret variable");
    }

    let mut lines = text.lines().filter(|line| {
        let lower = line.to_ascii_lowercase();
        WORDS.iter().any(|word| lower.contains(word))
    });
    let has_password = lines.any(|line| patterns.quoted.is_match(line) || !is_code && patterns.bare.is_match(line));
    has_password.then_some("it seems to have a password")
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
            ("/app/jaas.conf", r#"KafkaServer { PlainLoginModule required user_shop="MADEUP03"; };"#, true),
            ("/app/a.properties", "basic.auth.user.info=shop:MADEUP01", true),
            ("/app/a.py", "send(key='order', user_id=\"7\")\nbypass = 'never'", false),
            ("/app/a.yml", "# password: example\npassword: ${PASSWORD}", false),
            ("/usr/lib/python3.11/secrets.py", "password = 'example'", false),
        ] {
            assert_eq!(suspicion(path.as_ref(), text.as_bytes()).is_some(), is_secret, "{path}: {text}");
        }
    }
}
