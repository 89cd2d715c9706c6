//! A clone that is copied with its `target` folder keeps the compiled macros.

/// Prints the commit of the program, and then that of git: in a clone, and in its changed copy.
const SCRIPT: &str = r#"
rm -rf copied-clone && mkdir -p copied-clone/first && cd copied-clone/first
commit=broker/support/commit
mkdir -p $commit scenarios/src
cp -R "$CARGO_MANIFEST_DIR/src" $commit
echo 'workspace = { members = ["scenarios"], resolver = "3" }' >Cargo.toml
printf '%s\n' 'package = { name = "commit", edition = "2024" }' 'lib.proc-macro = true' >$commit/Cargo.toml
printf '%s\n' 'package = { name = "scenarios", edition = "2024" }' \
  "dependencies.commit.path = '../$commit'" >scenarios/Cargo.toml
unset $(git rev-parse --local-env-vars)
git init -q

commit_and_run() {
  echo 'fn main() { println!("{}", commit::id!()); }' >scenarios/src/main.rs
  git -c user.name=test -c user.email= -c commit.gpgsign=false commit -q --allow-empty -m Change
  "$CARGO" run -q --offline --target-dir target
  git rev-parse --short=12 HEAD
}
commit_and_run
cp -Rp . ../second && cd ../second
commit_and_run
"#;

#[test]
fn a_copy_names_its_own_commit() {
    let output =
        watchdog::command("sh").current_dir(env!("CARGO_TARGET_TMPDIR")).args(["-ec", SCRIPT]).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    let [first, first_head, second, second_head] = printed.lines().collect::<Vec<_>>()[..] else {
        panic!("{output:?}")
    };
    assert_ne!(first_head, second_head);
    assert_eq!((first, second), (first_head, second_head));
}
