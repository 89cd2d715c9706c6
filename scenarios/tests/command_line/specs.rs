//! What the folder of a run decides about a later run.

use crate::user::User;

#[test]
fn a_folder_repeats_its_run_by_its_spec_and_an_older_one_by_its_command() {
    let user = User::new();
    user.json("run idle --until 1s --seed 1 --derive-facts --from-wire --out run");
    let line = "--seed 1 --derive-facts --from-wire";
    user.edit("run/run.json", "--derive-facts", "--something-else");
    user.sees("replay run", 0, &[line]);

    user.edit("run/spec.json", "{", r#"{"kafka": "4.3.1","#);
    user.sees("replay run", 14, &["spec.json: unknown field `kafka`"]);

    std::fs::remove_file(user.0.path().join("run/spec.json")).unwrap();
    user.edit("run/run.json", "--something-else", "--derive-facts");
    user.sees("replay run", 0, &[line]);
}

#[test]
fn a_run_through_the_alias_is_repeated_through_the_alias() {
    let user = User::new();
    assert!(user.sees("run idle --until 1s", 0, &[]).contains("Run again trial run idle"));

    // The alias has the variables of a test, except this one. Other profiles have no alias.
    let output = user.command("run idle --until 1s").env_remove("CARGO_BIN_EXE_trial").output().unwrap();
    let is_of_alias = env!("CARGO_BIN_EXE_trial").ends_with("debug/trial");
    assert_eq!(String::from_utf8(output.stdout).unwrap().contains("cargo trial run idle"), is_of_alias);
}

#[test]
fn the_name_of_a_file_is_not_taken_for_a_flag() {
    let (user, file) = (User::new(), "a --derive-facts b.toml");
    std::fs::write(user.0.path().join(file), "name = 'a'\nrun = { duration = '1s' }").unwrap();
    assert!(user.command("run --out run").arg(file).output().unwrap().status.success());
    assert!(!user.sees("replay run", 0, &[]).contains("--derive-facts"));
}

#[test]
fn a_log_filter_of_an_earlier_release_selects_the_same_lines() {
    let user = User::new();
    user.json("run idle --until 1s --log broker_node::node=info --out run");
    assert!(user.read("run/all.log").contains("INFO broker_node::node"));
}
