//! The environment and the changed files that a guest finds when it starts.

use sim_guest::{ChangedNames, environment};

#[test]
fn a_users_own_options_follow_the_pins_and_those_of_the_terminal_are_dropped() {
    let given =
        [("JAVA_TOOL_OPTIONS", "-Xmx1g"), ("OPENSSL_ia32cap", "1"), ("SSH_TTY", "2"), ("TERMS", "3"), ("TERM", "4")];
    let all = environment(given.map(|(name, value)| (name.into(), value.into())));
    let value = |name: &str| all.iter().find(|(known, _)| known == name).map(|(_, value)| value.to_str().unwrap());
    assert_eq!(value("JAVA_TOOL_OPTIONS"), Some("-XX:UseAVX=2 -XX:-UsePerfData -XX:TieredStopAtLevel=1 -Xmx1g"));
    assert_eq!(["OPENSSL_ia32cap", "SSH_TTY", "TERMS", "TERM"].map(value), [Some("1"), None, Some("3"), None]);
}

#[test]
fn a_change_affects_its_name_the_names_below_it_and_the_listings_above_it() {
    let names = ChangedNames::from_iter([b"/tmp/a".to_vec()]);
    let affected =
        |lists| ["/", "/tmp", "/tmp/a", "/tmp/a/b", "/tmp/ab", "/tm"].map(|path| names.affect(path.as_bytes(), lists));
    assert_eq!(affected(false), [false, false, true, true, false, false]);
    assert_eq!(affected(true), [true, true, true, true, false, false]);
}
