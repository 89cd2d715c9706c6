//! Workers and campaigns that are ended from outside.

use super::Folder;
use serde_json::json;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A campaign that ends with the test.
struct Running(Child);

impl Running {
    fn start(folder: &Folder, words: &str) -> Self {
        Running(folder.command(words).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }

    /// Waits for a worker other than `earlier`, and returns its process id.
    fn worker(&self, earlier: u32) -> u32 {
        let is_worker = |id: &u32| {
            *id != earlier
                && about(*id, "status").contains(&format!("PPid:\t{}\n", self.0.id()))
                && about(*id, "cmdline").ends_with("worker\0")
        };
        wait_for(|| {
            std::fs::read_dir("/proc")
                .unwrap()
                .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
                .find(is_worker)
        })
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn about(process: u32, file: &str) -> String {
    std::fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default()
}

fn signal(name: &str, process: u32) {
    assert!(Command::new("sh").args(["-c", &format!("kill -{name} {process}")]).status().unwrap().success());
}

#[expect(clippy::disallowed_methods, reason = "waits for other processes")]
#[track_caller]
fn wait_for<T>(found: impl Fn() -> Option<T>) -> T {
    let attempt = |_| {
        std::thread::sleep(Duration::from_millis(20));
        found()
    };
    (0..6000).find_map(attempt).expect("it happens within two minutes")
}

/// Also has long.toml, whose run is still going on when a test ends it.
fn folder() -> Folder {
    let folder = Folder::new();
    folder.write("long.toml", &folder.read("good.toml").replace("good", "long").replace("'1s'", "'2h'"));
    folder
}

#[test]
fn a_crashed_run_is_reported_with_its_seed_and_the_campaign_goes_on() {
    let folder = folder();
    let mut campaign = Running::start(&folder, "explore long.toml long.toml good.toml --runs 3 --out a");
    let first = campaign.worker(0);
    signal("KILL", first);
    signal("ABRT", campaign.worker(first));
    assert_eq!(campaign.0.wait().unwrap().code(), Some(101));
    let merged = folder.json("merge a", 101);
    assert_eq!(merged["verdicts"], json!({ "crash": 2, "pass": 1 }));
    let witness = &merged["failures"][0]["witness"];
    assert_eq!(witness["seed"], "d0a66a65c7528968");
    assert!(witness["why"].as_str().unwrap().contains("SIGKILL"), "{witness}");
}

#[test]
fn a_run_without_progress_is_ended_and_the_campaign_goes_on() {
    let result = folder().json("explore long.toml --runs 2 --hang-after 1ms", 101);
    assert_eq!(result["verdicts"], json!({ "hang": 2 }));
    assert_eq!(result["failures"][0]["witness"]["seed"], "d0a66a65c7528968");
}

#[test]
fn an_ended_job_keeps_its_finished_runs_and_leaves_no_worker() {
    for (name, code) in [("KILL", None), ("TERM", Some(143))] {
        let folder = folder();
        let explore = "explore good.toml long.toml long.toml --runs 3 --out a";
        let mut campaign = Running::start(&folder, explore);
        wait_for(|| (folder.read("a/shard-0-of-1.jsonl").matches('\n').count() >= 2).then_some(()));
        folder.refuses(explore, 2, "another process is writing");
        let worker = campaign.worker(0);
        // Schedulers send this to every process of a job. It must not count as a crash.
        signal("TERM", worker);
        signal(name, campaign.0.id());
        assert_eq!(campaign.0.wait().unwrap().code(), code);
        wait_for(|| about(worker, "cmdline").is_empty().then_some(()));
        let merged = folder.json("merge a", 11);
        assert_eq!((&merged["unfinished_shards"], &merged["failures"]), (&json!([0]), &json!([])));
        assert!(merged["verdicts"]["pass"].as_u64() >= Some(1), "{merged}");
    }
}
