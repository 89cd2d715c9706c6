//! Requests with an API version that Kafka 4 has removed (KIP-896). The client only sees a closed connection.

use crate::Judged;
use broker_types::lean::LeanMap;
use broker_wire::ApiKey;
use reports::{NoteKind, Unverified};
use scenarios_file::{Cluster, Software};

#[derive(Default)]
pub(crate) struct OldVersions {
    /// The last refused version of each API.
    refused: LeanMap<ApiKey, i16>,
    /// The API of the last refused request, unless the application has recovered from the refusal.
    blocking: Option<ApiKey>,
    /// The run stands for a cluster that may be older than Kafka 4, and so may accept these requests.
    may_be_older: bool,
}

impl OldVersions {
    /// Records a request whose version we cannot decode.
    pub(crate) fn note_unsupported(&mut self, api: ApiKey, version: i16, cluster: &Cluster) {
        let is_kafka_3 = match &cluster.software {
            Software::Apache(kafka) => kafka.upgrade.as_ref().unwrap_or(kafka).version.starts_with("3."),
            Software::BuiltIn { .. } | Software::Described(_) => false,
        };
        if version < api.versions().min && !is_kafka_3 {
            self.refused.insert(api, version);
            self.blocking = Some(api);
            self.may_be_older = cluster.kafka_version.is_some_and(|version| !version.is_at_least((4, 0)));
        }
    }

    /// Records a valid request. Some clients try several versions.
    pub(crate) fn note_supported(&mut self, api: ApiKey) {
        self.blocking.take_if(|blocking| *blocking == api);
    }

    /// The application has written or committed something, so it works without the refused request.
    pub(crate) fn progressed(&mut self) {
        self.blocking = None;
    }

    /// Whether a refused request may be why the application does not work.
    pub(crate) fn may_block(&self) -> bool {
        self.blocking.is_some()
    }

    /// Begins each failure with the refusal that may explain it.
    ///
    /// Any other refusal is a remark if the user's cluster refuses the request too, and otherwise prevents a pass.
    pub(crate) fn report(&self, is_simulated: bool, judged: &mut Judged) {
        let mode = if is_simulated { "" } else { "trial hunt " };
        for (api, version) in &self.refused {
            let refusal = format!(
                "A client sent {} v{version}, which Kafka 4 refuses; upgrade the client, or try {mode}--kafka 3.9.1.",
                api.name()
            );
            let violations = judged.checks.iter_mut().flat_map(|check| &mut check.violations);
            let failures: Vec<&mut String> =
                violations.filter_map(|violation| violation.evidence.first_mut()).collect();

            if self.blocking != Some(*api) || failures.is_empty() {
                if self.may_be_older {
                    let reason = format!("{refusal} Your cluster may accept that request.");
                    judged.requirements.add(Unverified::RemovedApi.of(api.name(), &reason));
                } else {
                    judged.notes.push(NoteKind::Remark.note(refusal));
                }
                continue;
            }
            for failure in failures {
                *failure = format!("{refusal} In this run, {failure}");
            }
        }
    }
}
