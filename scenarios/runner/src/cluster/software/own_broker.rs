//! Our broker as the software of a node: `Broker::start` with the world's `Env`, as the binary `broker` calls it with the real one.

use super::{Behavior, NodeSoftware, NodeStart};
use crate::cluster::config::{node_settings, security};
use crate::cluster::derived;
use crate::node_names::node_name;
use crate::observers::node_failures::{Explanation, Failure, Kind};
use broker_env::Task;
use broker_node::{Broker, Config};
use broker_types::{NodeId, Observer, Silent};
use checker::Insight;
use futures_util::FutureExt;
use reports::FaultKind;
use scenarios_file::Scenario;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use tokio::sync::oneshot;

/// After these steps, it refuses to use what it finds. The checks of these steps judge how it does that.
const EDITS: &[FaultKind] =
    &[FaultKind::DamageFile, FaultKind::BitRot, FaultKind::Reconfigure, FaultKind::LimitFiles, FaultKind::Wipe];

pub struct OwnBroker {
    behavior: Behavior,
    /// Whether the scenario's settings keep Kafka's rules. Those of earlier releases need not.
    checks_rules: OnceLock<bool>,
    failures: Mutex<Vec<Failure>>,
    /// Takes the reports of a node whose facts are derived. The judge does not get them.
    pub unheard: fn(NodeId) -> Arc<dyn Observer>,
}

impl OwnBroker {
    /// With `derives_facts`, its reports are ignored.
    pub fn new(derives_facts: bool) -> Self {
        use Insight::{FilesAndMessages, History, Memory, Resignations};
        let behavior = Behavior {
            name: "our broker",
            insights: match derives_facts {
                // Its controller resigns without a change of its files.
                true => &[History, FilesAndMessages],
                false => &[History, FilesAndMessages, Resignations, Memory],
            },
            probes: None,
            unpromised_checks: &[],
            unpromised_rules: &[],
            transaction_version: 2,
            has_eligible_leaders: true,
            reserved_bytes: 0,
            default_linger_ms: None,
            fetch_backoffs: 1,
            logs_failures: false,
            fails_late: false,
            has_known_timers: true,
            has_known_answers: true,
            can_replace_reassignment: true,
            extends_like_partition_0: true,
            pre_votes_in_own_epoch: false,
            measures_idle_time: true,
            deletes_groups_with_topics: false,
            has_planted_bugs: true,
            has_known_bugs: false,
        };
        OwnBroker { behavior, checks_rules: OnceLock::new(), failures: Mutex::default(), unheard: |_| Arc::new(Silent) }
    }

    /// # Errors
    /// What the node could not do, and why.
    async fn start(&self, start: &NodeStart) -> Result<Broker, (&'static str, String)> {
        let NodeStart { env, shared, node, scenario, .. } = start;
        let parsed = Config::from_properties(&start.properties).map_err(|error| ("cannot start", error.to_string()))?;
        let mut config = Config {
            check_invariants: true,
            open_files: shared.node_settings(*node, |own| own.open_files),
            checks_rules: *self.checks_rules.get_or_init(|| scenarios_file::broken_rule(scenario).is_none()),
            ..security::add_credential(parsed.config)
        };
        config.bootstrap_servers.extend(node_settings::bootstrap_servers(scenario));

        // A broker can start without some of its directories.
        if let Err(error) = broker_node::format(env, &config, &start.cluster_id).await
            && config.more_log_dirs.is_empty()
        {
            return Err(("cannot be formatted", error.to_string()));
        }

        let observer: Arc<dyn Observer> = match self.behavior.reports_facts() {
            true => start.observer.clone(),
            false => (self.unheard)(*node),
        };
        Broker::start(env.clone(), observer, config).await.map_err(|error| ("cannot start", error.to_string()))
    }

    async fn serve(&self, start: &NodeStart, mut broker: Broker) {
        let (shared, node, stopping) = (&start.shared, start.node, start.accept_shutdown());
        shared.with(|inner| {
            inner.view.errors.remove(&node);
            inner.started_with_edit(node);
        });
        if self.behavior.reports_facts() {
            shared.processes(|processes| processes.metadata_views.insert(node, broker.metadata_view()));
        }
        if !until_stopped(&broker, stopping).await {
            return broker.failure().into_iter().for_each(|error| self.fail(start, "stops with an error", error));
        }

        start.begin_shutdown();
        let is_registered = broker.ready().now_or_never().is_some();
        broker.shutdown().await;

        // As in Kafka, a log that still awaits its recovery keeps the shutdown from being clean.
        if is_registered
            && (start.was_clean || shared.has_opened_all(node))
            && !broker.stopped().await
            && !shared.view(|view| view.degraded.contains(&node))
        {
            start.mark_clean();
        }
    }

    fn fail(&self, start: &NodeStart, what: &str, error: &str) {
        tracing::error!(%error, "the node {what}");
        let (situation, how) = (start.situation(), format!("{what}: {error}"));
        let line = (situation.at, format!("{} {how}", node_name(start.node)));
        start.shared.with(|inner| inner.view.errors.insert(start.node, line));

        let (kind, explanation) = (Kind::Exit(how), Explanation::DiskErrorOr(EDITS));
        let failure = Failure { kind, situation, count: 1, cause: None, excerpt: Vec::new(), explanation };
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).push(failure);
    }
}

impl NodeSoftware for OwnBroker {
    fn behavior(&self) -> &Behavior {
        &self.behavior
    }

    fn refusals(&self, scenario: &Scenario) -> Vec<String> {
        if self.behavior.reports_facts() {
            Vec::new()
        } else {
            derived::refusals(scenario, "--derive-facts", Vec::new())
        }
    }

    fn run(self: Arc<Self>, start: NodeStart) -> Task {
        Box::pin(async move {
            match self.start(&start).await {
                Ok(broker) => self.serve(&start, broker).await,
                Err((what, error)) => self.fail(&start, what, &error),
            }
        })
    }

    fn take_failures(&self) -> Vec<Failure> {
        std::mem::take(&mut self.failures.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Waits until the node stops by itself (false) or is asked to stop (true).
async fn until_stopped(broker: &Broker, stopping: oneshot::Receiver<()>) -> bool {
    use std::future::Future;
    use std::task::Poll;
    let mut ended = std::pin::pin!(broker.stopped());
    let mut stopping = std::pin::pin!(stopping);
    std::future::poll_fn(|cx| {
        if ended.as_mut().poll(cx).is_ready() {
            return Poll::Ready(false);
        }
        match stopping.as_mut().poll(cx) {
            Poll::Ready(Ok(())) => Poll::Ready(true),
            // The sender is gone: the node can only stop by itself.
            Poll::Ready(Err(_)) | Poll::Pending => Poll::Pending,
        }
    })
    .await
}
