//! A scenario together with the files that it builds on, as one TOML document.

use crate::diagnostics::{Diagnostic, Diagnostics};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// These describe one scenario, so another one does not inherit them.
const OWN_KEYS: [&str; 5] = ["name", "question", "answer", "tags", "generated"];

struct Layer {
    file: String,
    /// Spaces up to `start`, and then the file's text. So no position is in two layers.
    padded: String,
    start: usize,
    /// `trial` has written the text from the files of `--config`, so its lines mean nothing to the user.
    is_description: bool,
}

/// The scenario comes first, and each further layer is the base of those before it.
pub(crate) struct Layers(Vec<Layer>);

impl Layers {
    pub(crate) fn new(file: &str, text: &str) -> Self {
        Layers(vec![Layer { file: file.to_owned(), padded: text.to_owned(), start: 0, is_description: false }])
    }

    pub(crate) fn add_base(&mut self, file: &str, text: &str) {
        self.add(file, text, false);
    }

    /// Adds the result of [`crate::Overrides::description`] as the last base.
    pub(crate) fn add_description(&mut self, text: &str) {
        self.add("--config", text, true);
    }

    fn add(&mut self, file: &str, text: &str, is_description: bool) {
        let start = self.0.last().map_or(0, |last| last.padded.len() + 1);
        self.0.push(Layer { file: file.to_owned(), padded: " ".repeat(start) + text, start, is_description });
    }

    /// The name and the text of each file.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|layer| (layer.file.as_str(), &layer.padded[layer.start..]))
    }

    /// All layers as one table, without `extends`. `None` if one of them is not valid TOML.
    pub(crate) fn document(&self) -> Option<Spanned<DeTable<'_>>> {
        let mut document = DeTable::parse(&self.0[0].padded).ok()?;
        for layer in &self.0[1..] {
            let mut base = DeTable::parse(&layer.padded).ok()?.into_inner();
            OWN_KEYS.into_iter().for_each(|key| drop(base.remove(key)));
            inherit(document.get_mut(), base);
        }
        if self.0.len() > 1 {
            document.get_mut().remove("extends");
        }
        Some(document)
    }

    /// The errors of the last file that has any, because those of a base can cause the others.
    pub(crate) fn diagnostics(&self, mut errors: Vec<Diagnostic>) -> Diagnostics {
        let position = |error: &Diagnostic| error.span.as_ref().map_or(0, |span| span.start);
        let last = errors.iter().map(position).max().unwrap_or(0);
        let Layer { file, padded, start, is_description } =
            &self.0[self.0.partition_point(|layer| layer.start <= last) - 1];

        errors.retain(|error| position(error) >= *start);
        for error in &mut errors {
            error.context.take_if(|(span, _)| !(*start..=padded.len()).contains(&span.start));
            for span in error.span.iter_mut().chain(error.context.iter_mut().map(|(span, _)| span)) {
                *span = span.start - start..span.end - start;
            }
        }
        if *is_description {
            name_topics(&mut errors, &padded[*start..]);
            return Diagnostics::new(file, "", errors);
        }
        Diagnostics::new(file, &padded[*start..], errors)
    }
}

/// Replaces the positions in the description of a cluster, whose topics come last, by the names of those topics.
fn name_topics(errors: &mut [Diagnostic], description: &str) {
    let document = DeTable::parse(description).ok();
    let topics = document.as_ref().and_then(|document| document.get_ref().get("topic")?.get_ref().as_array());
    for error in errors {
        let position = error.span.take().map_or(0, |span| span.start);
        let topic = topics.and_then(|topics| topics.iter().rfind(|topic| topic.span().start <= position));
        error.message = match topic.and_then(|topic| topic.get_ref().get("name")?.get_ref().as_str()) {
            Some(name) => format!("topic `{}`: {}", name.escape_debug(), error.message),
            None => format!("the cluster: {}", error.message),
        };
        error.context = None;
        if !error.label.is_empty() {
            error.help.insert(0, std::mem::take(&mut error.label));
        }
    }
}

/// Adds the keys of `base` that a table lacks. The topics, workloads, steps and nemeses of the base come first.
fn inherit<'a>(table: &mut DeTable<'a>, base: DeTable<'a>) {
    for (key, value) in base {
        let Some(own) = table.get_mut(key.get_ref().as_ref()) else {
            table.insert(key, value);
            continue;
        };
        match (own.get_mut(), value.into_inner(), key.get_ref().as_ref()) {
            (DeValue::Table(own), DeValue::Table(base), _) => inherit(own, base),
            (DeValue::Array(own), DeValue::Array(base), section @ ("topic" | "workload" | "step" | "nemesis")) => {
                let mut items = Vec::from_iter(std::mem::replace(own, base));
                if section == "topic" {
                    change_topics(own, &mut items);
                }
                items.into_iter().for_each(|item| own.push(item));
            }
            _ => {}
        }
    }
}

/// Takes each topic out of `own` that the base has too, and lets it change that topic.
fn change_topics<'a>(base: &mut [Spanned<DeValue<'a>>], own: &mut Vec<Spanned<DeValue<'a>>>) {
    let name = |topic: &Spanned<DeValue<'_>>| Some(topic.get_ref().get("name")?.get_ref().as_str()?.to_owned());
    let mut inherited: std::collections::BTreeMap<_, _> =
        base.iter_mut().filter_map(|topic| Some((name(topic)?, topic))).collect();
    own.retain(|topic| {
        let Some(place) = name(topic).and_then(|name| inherited.remove(&name)) else { return true };
        let former = std::mem::replace(place, topic.clone());
        if let (DeValue::Table(changed), DeValue::Table(mut former)) = (place.get_mut(), former.into_inner()) {
            // An assignment fits only one size.
            if changed.contains_key("partitions") || changed.contains_key("replication-factor") {
                former.remove("replicas");
            }
            inherit(changed, former);
        }
        false
    });
}
