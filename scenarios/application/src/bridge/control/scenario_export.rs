//! Writes what has been done to a served cluster as a scenario that `trial run` accepts.

use scenarios_file::{Scenario, SimDuration, Step, Trigger};
use scenarios_runner::history::START;
use scenarios_runner::workloads::Scene;
use std::time::Duration;

/// The run goes on for this long after the moment of saving, and after its last step.
const AFTERWARDS: Duration = Duration::from_secs(10);

/// They take the place of an application. `{topic}` is a topic that it had.
const WORKLOADS: &str = r#"
[[workload]]
produce = { topic = "{topic}", clients = 1, rate = "20/s" }
[[workload]]
consume = { topic = "{topic}" }
"#;

/// The text of the file. Steps that cannot run without the application are left out, and named in a comment.
///
/// # Errors
/// Why there is no such scenario.
pub(crate) fn scenario(scene: &Scene) -> Result<String, String> {
    let (served, script, contact) =
        scene.shared.mailbox(|mailbox| (mailbox.scenario.clone(), mailbox.script.clone(), mailbox.first_contact));
    let zero = contact.unwrap_or(START);
    let now = (START + Duration::from_nanos(scene.now().0)).since(zero);
    let mut saved = Scenario { name: "by-hand".to_owned(), steps: Vec::new(), nemesis: Vec::new(), ..served };
    saved.run.duration = SimDuration(Duration::from_secs(now.as_secs() + 1) + AFTERWARDS);
    saved.question = "Does the cluster keep Kafka's guarantees under these faults?".to_owned();
    saved.answer = "Yes".to_owned();
    saved.expect.by.clear();
    let is_created = |name: &str| {
        script
            .iter()
            .any(|(_, step)| matches!(&step.action, scenarios_file::Action::CreateTopic(topic) if topic.name == name))
    };
    for topic in scene.shared.view(|view| view.topics()) {
        if !is_created(&topic.name) && saved.topics.iter().all(|known| known.name != topic.name) {
            saved.topics.push(topic);
        }
    }
    if saved.workloads.is_empty() {
        let topic = saved.topics.first().ok_or("a scenario needs a topic, and this cluster has none")?;
        saved = runnable(&(saved.to_toml() + &WORKLOADS.replace("{topic}", &topic.name)))?;
    }
    let (mut steps, mut comments) = (Vec::new(), String::new());
    for (from, mut step) in script {
        if let Trigger::At(at) = &mut step.trigger {
            at.0 = Duration::from_millis(u64::try_from((from + at.0).since(zero).as_millis()).unwrap_or(u64::MAX));
            if at.0 > now {
                continue;
            }
        }
        let creations =
            steps.iter().filter(|step: &&Step| matches!(step.action, scenarios_file::Action::CreateTopic(_)));
        let alone = Scenario { steps: creations.cloned().chain([step.clone()]).collect(), ..saved.clone() };
        match runnable(&alone.to_toml()) {
            Ok(_) => steps.push(step),
            Err(why) => {
                comments += &format!("# Left out: {}; {}\n", step.action.word(), reports::printable(&why, false));
            }
        }
    }
    let text = Scenario { steps, ..saved }.to_toml();
    runnable(&text).map(|_| comments + &text)
}

/// Reads a scenario as `trial run` does. Returns the first error.
fn runnable(text: &str) -> Result<Scenario, String> {
    let read = scenarios_file::parse("", text)
        .and_then(|scenario| scenarios_file::check_supported("", text, &scenario).map(|()| scenario));
    read.map_err(|errors| errors.errors.first().map(|error| error.message.replace('\n', " ")).unwrap_or_default())
}
