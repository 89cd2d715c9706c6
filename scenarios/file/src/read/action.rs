//! Reads `[[step]]` and `[[nemesis]]`.

use crate::diagnostics::{Diagnostic, DiagnosticKind};
use crate::grammar::action::event::Event;
use crate::grammar::action::{ACTIONS, Action, NemesisRule, Step, Trigger};
use crate::grammar::client_kind::ClientKind;
use crate::grammar::fields::action_body::Body;
use crate::grammar::fields::references::{Reference, References};
use crate::grammar::fields::table::{Fields, Value};
use crate::grammar::run::Run;
use crate::grammar::values::predicate::{Predicate, Subject};
use crate::grammar::values::quantity::SimDuration;
use crate::grammar::values::target::Target;
use crate::suggestions;

/// Finds the one action of a step or nemesis. Reports an error if there is none or more than one.
fn one_action<'a>(
    fields: &mut Fields<'a>,
    words: impl Iterator<Item = &'static str> + Clone,
    table: &str,
) -> Option<(&'static str, Value<'a>)> {
    let mut present: Vec<(&'static str, Value<'a>)> =
        words.clone().filter_map(|word| Some((word, fields.get(word)?))).collect();
    present.sort_by_key(|(_, value)| value.key_span.start);
    if let [(first, _), (second, value), ..] = present.as_slice() {
        let message = format!("a {table} has one action, and this one has two: `{first}` and `{second}`");
        let error = Diagnostic::new(DiagnosticKind::Shape, Some(value.key_span.clone()), message);
        value.report(error.help(format!("write a second `[[{table}]]` for it")));
        return None;
    }
    if present.is_empty() {
        // A misspelled action is reported as an unknown key. That is enough.
        let misspelled =
            fields.entries().iter().any(|entry| !["at", "when", "on", "required"].contains(&entry.name.as_str()));
        if !misspelled {
            fields.missing(&format!("this {table} has no action"), &suggestions::expected(words));
        }
        return None;
    }
    present.pop()
}

pub(crate) fn read_step<'a>(item: &Value<'a>, run: &Run, references: &References<'a>) -> Option<Step> {
    let mut fields = item.table("`[[step]]`".to_string())?;
    let trigger = read_trigger(&mut fields, run, references);
    let required = fields.or("required", true, Value::boolean);
    let words = ACTIONS.iter().map(|action| action.word);
    let action = one_action(&mut fields, words, "step").and_then(|(word, value)| {
        let mut body = Body { word, fields: value.table(format!("`{word}`"))?, references, run };
        let mut action = Action::read(word, &mut body);
        body.fields.finish();
        let needs_event = action.iter_mut().flat_map(Action::targets_mut).any(|target| *target == Target::EventNode);
        if needs_event && matches!(trigger, Some(Trigger::At(_) | Trigger::When(_))) {
            value.contradicts("`event-node` needs an event", "let the step fire with `on = { event = \"...\" }`");
        }
        if let Some((trigger, action)) = trigger.as_ref().zip(action.as_ref()) {
            super::services::check(&value, trigger, action);
        }
        let is_later = trigger.as_ref().is_some_and(|trigger| *trigger != Trigger::At(SimDuration::default()));
        if matches!(action, Some(Action::ShapeInput(_))) && is_later {
            value.contradicts("the input is shaped before the application starts", "write `at = \"0s\"`");
        }
        if let Some(Action::CreateTopic(topic)) = &action {
            references.topics.borrow_mut().push(topic.clone());
        }
        action
    });
    fields.finish();
    Some(Step { trigger: trigger?, action: action?, required })
}

fn read_trigger<'a>(fields: &mut Fields<'a>, run: &Run, references: &References<'a>) -> Option<Trigger> {
    let (at, when) = (fields.get("at"), fields.get("when"));
    if let Some(on) = fields.get("on") {
        if at.is_some() || when.is_some() {
            on.contradicts("`on` cannot be combined with `at` or `when`", "remove one of them, or write two steps");
        }
        let mut body = Body { word: "on", fields: on.table("`on`".to_string())?, references, run };
        let event = Event::read(&mut body);
        body.fields.finish();
        return event.map(Trigger::On);
    }
    match (at, when) {
        (Some(_), Some(when)) => {
            when.contradicts("a step has either `at` or `when`, not both", "remove one of them, or write two steps");
            None
        }
        (None, None) => {
            fields.missing("this step never fires", "add `at = \"5s\"`, or `when = \"orders-0.acked >= 100\"`");
            None
        }
        (Some(at), None) => {
            let time: SimDuration = at.parse()?;
            if time > run.duration && references.clients != ClientKind::Running {
                let help =
                    format!("the run takes {}: increase `[run] duration`, or choose an earlier time", run.duration);
                at.contradicts("this step fires after the end of the run", help);
            }
            Some(Trigger::At(time))
        }
        (None, Some(when)) => read_predicate(&when, references).map(Trigger::When),
    }
}

pub(crate) fn read_predicate<'a>(value: &Value<'a>, references: &References<'a>) -> Option<Predicate> {
    let predicate: Predicate = value.parse()?;
    match &predicate.subject {
        Subject::Partition { partition, .. } => references.note(value, Reference::Partition(partition.clone())),
        Subject::GroupGeneration(group) | Subject::GroupLag(group) => {
            references.note(value, Reference::Group(group.clone()));
        }
        Subject::ControllerEpoch | Subject::Mark(_) => {}
    }
    Some(predicate)
}

pub(crate) fn read_nemesis<'a>(item: &Value<'a>, run: &Run, references: &References<'a>) -> Option<NemesisRule> {
    let mut fields = item.table("`[[nemesis]]`".to_string())?;
    let words = ACTIONS.iter().filter(|action| action.in_nemesis).map(|action| action.word);
    let rule = one_action(&mut fields, words, "nemesis").and_then(|(word, value)| {
        let mut body = Body { word, fields: value.table(format!("`{word}` of a nemesis"))?, references, run };
        let rule = NemesisRule::read(word, &mut body);
        body.fields.finish();
        rule
    });
    fields.finish();
    rule
}
