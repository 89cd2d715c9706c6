//! What a client sees when a fault hits its connection to another service.

use super::user;

/// Sends a row to the store. Prints the first piece of the answer, and how the rest ends.
const CLIENT: &str = r#"
ask() {
    exec 3<>/dev/tcp/db/7000 && echo row >&3 || return
    echo "first=$(timeout 20 dd bs=9 count=1 status=none <&3)"
    rest=$(timeout 20 cat <&3)
    echo "rest=$rest status=$?"
}
ask; began=$SECONDS; ask; echo "second after $(((SECONDS - began) / 5 * 5)) s"
"#;
const SYSTEM: &str = r#"
check.command = "true"
service.db = { command = "./store", port = 7000 }
service.load = { command = "bash app.sh", once = true, after = ["db"] }
"#;

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn each_fault_of_a_connection_looks_to_the_client_as_on_linux() {
    let user = user("");
    user.write("app.sh", CLIENT);
    user.write("shop.toml", SYSTEM);

    for (action, expected) in [
        ("split-message = { by = '1s' }", &["first=o\n", "rest=k status=0"][..]),
        ("break-connection = { how = 'close', at = 'middle' }", &["first=o\n", "rest= status=0"]),
        ("break-connection = { how = 'reset', at = 'middle' }", &["first=o\n", "Connection reset by peer"]),
        ("break-connection = { how = 'silence' }", &["first=\n", "rest= status=124"]),
        ("refuse-connections = { service = 'db', for = '5s' }", &["first=ok\n", "Connection refused"]),
        ("ignore-connections = { service = 'db', for = '5s' }", &["first=ok\n", "second after 5 s"]),
    ] {
        let step = format!("[[step]]\non = {{ event = 'message', from = 'db' }}\n{action}");
        user.write(
            "one.toml",
            &format!(
                "name = 'one'\ndefaults = 'short'\n\
            cluster = {{ brokers = 1, controllers = 1 }}\n{step}"
            ),
        );
        user.sees("run one.toml --seed 1 --system shop.toml --out run", 0, &[]);

        let log = user.read("run/service-load.log");
        assert!(expected.iter().all(|text| log.contains(text)), "{action}\n{log}");
        std::fs::remove_dir_all(user.0.path().join("run")).unwrap();
    }
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_step_at_the_wrong_moment_is_refused() {
    for (action, why) in [
        ("break-connection = { how = 'close' }", "`break-connection` needs a message"),
        ("shape-input = { by = 'retention' }", "the input is shaped before the application starts"),
    ] {
        let user = user(&format!("[[step]]\nat = '1s'\n{action}"));
        user.sees("run one.toml --system shop.toml", 14, &[why]);
    }
}
