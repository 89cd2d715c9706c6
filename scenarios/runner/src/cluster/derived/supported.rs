//! Which scenarios can be judged by derived facts.

use scenarios_file::{Action, EventKind, Predicate, Scenario, Subject, Trigger, Workload};

/// The steps whose results the judge knows only from our broker's own reports, or that need more than its files and messages.
const REFUSED_STEPS: &[(&[&str], &str)] = &[
    (&["read-error", "bit-rot"], "a simulated process reads its files from memory while it runs"),
    (scenarios_file::STORE_ACTIONS, "Kafka's test plug-in uses a folder, which has no faults"),
    (
        &["damage-file", "reconfigure", "limit-files"],
        "the checker knows only what the built-in broker guarantees after that fault",
    ),
];

pub fn unseen_event(trigger: &Trigger) -> Option<EventKind> {
    let event = match trigger {
        Trigger::On(on) => on.event,
        Trigger::When(Predicate { subject: Subject::Mark(mark), .. }) => EventKind::Mark(mark.0),
        _ => return None,
    };
    Some(event).filter(|event| !super::unobservable::is_seen(*event))
}

/// Why a step is refused, if it is.
fn refusal(action: &Action) -> Option<&'static str> {
    // Every broker must rebuild a damaged producer snapshot from its log.
    if let Action::DamageFile(damage) = action
        && damage.file.as_ref().is_some_and(|file| file.ends_with(".snapshot"))
    {
        return None;
    }
    REFUSED_STEPS.iter().find(|(words, _)| words.contains(&action.word())).map(|(_, why)| *why)
}

pub fn is_judged(action: &Action) -> bool {
    action.internal_topic().is_none() && refusal(action).is_none()
}

/// A sentence for each part of a scenario that does not work `with` a software. `all` has further parts, each with its reason.
pub fn refusals(scenario: &Scenario, with: &str, mut all: Vec<(String, String)>) -> Vec<String> {
    for action in scenario.actions() {
        all.extend(refusal(&action).map(|why| (format!("the step `{}`", action.word()), why.to_owned())));
    }
    for topic in scenario.actions().filter_map(|action| action.internal_topic().map(str::to_owned)) {
        all.push((format!("a change of `{topic}`"), "only our broker protects its internal topics".to_owned()));
    }
    for event in scenario.steps.iter().filter_map(|step| unseen_event(&step.trigger)) {
        all.push((format!("a step that waits for `{event}`"), "no file or message shows that".to_owned()));
    }
    if scenario.workloads.iter().any(|workload| matches!(workload, Workload::Access(_))) {
        all.push(("the workload `access`".to_owned(), "its nodes have no logins here".to_owned()));
    }

    all.sort();
    all.dedup();
    all.into_iter().map(|(what, why)| format!("{what} does not work with {with}: {why}")).collect()
}
