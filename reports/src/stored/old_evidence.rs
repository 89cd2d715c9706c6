//! Recovers the facts of a violation from its lines, for the folders of releases up to 0.3.0. Their sentences can no longer change.

use checker::{SubjectKind, Violation};

const DOCUMENTED: &str = "Kafka documents this as possible here (";

pub(crate) fn add_facts(violation: &mut Violation) {
    let Violation { evidence, facts, subject, .. } = violation;
    let last = evidence.last().map_or("", String::as_str);
    let rule = last.strip_prefix(DOCUMENTED).and_then(|rest| rest.split_once(')'));
    facts.documented_by = rule.map(|(name, _)| name.to_owned());
    facts.grouped_as = last.strip_prefix("grouped as: ").map(str::to_owned);
    facts.code_location = facts.grouped_as.clone().filter(|group| group.contains(" in "));

    let noun = subject.as_ref().and_then(|subject| Some(subject.log.rsplit_once(' ')?.0));
    let kinds = [SubjectKind::Group, SubjectKind::Transaction, SubjectKind::TransactionalId];
    facts.subject_kind = kinds.into_iter().find(|kind| Some(kind.noun()) == noun);

    // Partitions and errors are found in quoted lines.
    facts.quoted.clone_from(evidence);
    for line in evidence {
        let words: Vec<&str> = line.split([' ', ',', ':', ';', '[', ']']).collect();
        let nodes = words.iter().filter(|word| word.starts_with("broker-") || word.starts_with("controller-"));
        facts.nodes.extend(nodes.map(|name| (*name).to_owned()));

        for (index, word) in words.iter().enumerate() {
            match words[..index] {
                [.., "group"] => _ = facts.groups.insert((*word).to_owned()),
                [.., "transaction"] | [.., "transactional", "id"] | [.., "transaction", "of"] => {
                    facts.transactional_ids.insert((*word).to_owned());
                }
                _ => {}
            }
        }
    }
}
