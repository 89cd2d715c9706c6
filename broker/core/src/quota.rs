//! Quotas of clients on one node (KIP-13, KIP-124, KIP-599, KIP-612).
//!
//! Kafka measures a rate over its last 11 samples of one second, and over at least 10 s. A client above its quota waits until
//! that rate would equal the quota. Changes of topics are counted in a bucket that holds 10 s of the quota.

use crate::metadata::{QuotaEntity, SecurityImage};
use broker_types::MonoTime;
use broker_types::lean::LeanMap;
use broker_wire::records::metadata::QuotaName;
use std::collections::VecDeque;
use std::time::Duration;

pub const USER: &str = "user";
pub const CLIENT_ID: &str = "client-id";
pub const IP: &str = "ip";

const SAMPLE: Duration = Duration::from_secs(1);
/// The shortest time that a rate is measured over.
pub const WINDOW: Duration = Duration::from_secs(10);
/// The most clients that are measured apart. Further ones share one meter for each kind.
const MAX_METERS: usize = 100_000;
/// Clients whose names begin with the same bytes, up to this number, share a meter.
const MAX_NAME_BYTES: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    ProducedBytes,
    FetchedBytes,
    /// In hundredths of a second of one thread.
    RequestTime,
    /// Partitions that are created or deleted.
    Mutations,
    Connections,
}

impl Kind {
    pub const ALL: [Kind; 5] =
        [Kind::ProducedBytes, Kind::FetchedBytes, Kind::RequestTime, Kind::Mutations, Kind::Connections];

    /// Kafka's key.
    #[must_use]
    pub fn key(self) -> &'static str {
        [
            "producer_byte_rate",
            "consumer_byte_rate",
            "request_percentage",
            "controller_mutation_rate",
            "connection_creation_rate",
        ][self as usize]
    }
}

/// The quota of one client, and with whom it shares it.
#[derive(Clone, PartialEq, Debug)]
pub struct Quota {
    kind: Kind,
    /// Per second.
    pub rate: f64,
    /// A default quota is for each name by itself.
    shared_by: QuotaEntity,
}

impl Quota {
    /// The most specific quota of a user and client id.
    #[must_use]
    pub fn of_client(image: &SecurityImage, kind: Kind, user: &str, client_id: &str) -> Option<Quota> {
        // Most clients have none. A look at a few entities costs less than the eight lookups below.
        let may_apply = |entity: &QuotaEntity| {
            entity.iter().all(|part| part.name.as_deref().is_none_or(|name| name == user || name == client_id))
        };
        let mut all = image.quota_entities();
        if !all.by_ref().take(16).any(may_apply) && all.next().is_none() {
            return None;
        }

        let (user, client) = ((USER, user), (CLIENT_ID, client_id));
        let [user, client] = [user, client].map(|part| [Some((part, true)), Some((part, false)), None]);
        let mut entities = user.into_iter().flat_map(|user| client.map(|client| [client, user]));
        entities.find_map(|parts| Quota::of(image, kind, parts.into_iter().flatten()))
    }

    /// The limit for new connections from an address.
    #[must_use]
    pub fn of_address(image: &SecurityImage, address: &str) -> Option<Quota> {
        // An address has many spellings.
        let parse = |text: &str| text.parse::<core::net::IpAddr>().ok().map(|address| address.to_canonical());
        let mut named =
            image.quota_entities().flatten().filter(|part| &*part.kind == IP).filter_map(|part| part.name.as_deref());
        let address =
            parse(address).and_then(|wanted| named.find(|name| parse(name) == Some(wanted))).unwrap_or(address);
        [true, false]
            .into_iter()
            .find_map(|is_named| Quota::of(image, Kind::Connections, [((IP, address), is_named)].into_iter()))
    }

    /// Each part has a type, a name, and whether to look for that name or the default.
    fn of<'a>(
        image: &SecurityImage,
        kind: Kind,
        parts: impl Iterator<Item = ((&'a str, &'a str), bool)> + Clone,
    ) -> Option<Quota> {
        let entity: QuotaEntity = parts
            .clone()
            .map(|((kind, name), is_named)| QuotaName { kind: kind.into(), name: is_named.then(|| name.into()) })
            .collect();
        let (_, rate) = image.quotas_of(&entity).find(|(key, _)| *key == kind.key())?;
        let own = |name: &str| Some(name[..name.floor_char_boundary(MAX_NAME_BYTES)].into());
        Some(Quota {
            kind,
            rate,
            shared_by: parts.map(|((kind, name), _)| QuotaName { kind: kind.into(), name: own(name) }).collect(),
        })
    }
}

/// What the clients of one node have used.
#[derive(Default)]
pub struct Meters {
    all: LeanMap<(Kind, QuotaEntity), Meter>,
    next_sweep: MonoTime,
}

#[derive(Default)]
struct Meter {
    /// The start of each sample, and its sum.
    samples: VecDeque<(MonoTime, f64)>,
    /// When a bucket is full again.
    full_at: MonoTime,
}

impl Meters {
    /// Adds an amount, and returns how long the client has to wait. A negative amount takes the last one back.
    pub fn charge(&mut self, quota: &Quota, now: MonoTime, amount: f64) -> Duration {
        if now >= self.next_sweep {
            self.next_sweep = now + WINDOW;
            self.all.retain(|_, meter| {
                meter.full_at > now || meter.samples.back().is_some_and(|(start, _)| now < *start + WINDOW + SAMPLE)
            });
        }
        let mut key = (quota.kind, quota.shared_by.clone());
        if self.all.len() >= MAX_METERS && !self.all.contains_key(&key) {
            key.1.clear();
        }
        let meter = self.all.entry(key).or_default();
        let seconds =
            |amount: f64| Duration::from_secs_f64((amount / quota.rate).clamp(0.0, f64::from(i32::MAX) / 1000.0));
        if quota.kind == Kind::Mutations {
            meter.full_at = meter.full_at.max(now) + seconds(amount);
            return meter.full_at.since(now).saturating_sub(WINDOW);
        }
        while meter.samples.pop_front_if(|(start, _)| *start + WINDOW + SAMPLE <= now).is_some() {}
        match meter.samples.back_mut().filter(|(start, _)| now < *start + SAMPLE) {
            Some((_, sum)) => *sum += amount,
            None => meter.samples.push_back((now, amount)),
        }
        let elapsed = meter.samples.front().map_or(WINDOW, |(start, _)| now.since(*start).max(WINDOW));
        let delay = seconds(meter.samples.iter().map(|(_, sum)| sum).sum()).saturating_sub(elapsed);
        if quota.kind == Kind::RequestTime { delay.min(SAMPLE) } else { delay }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(kind: Kind, rate: f64) -> Quota {
        Quota { kind, rate, shared_by: Vec::new() }
    }

    #[test]
    fn a_client_that_waits_as_asked_keeps_its_rate() {
        let (mut meters, mut now) = (Meters::default(), MonoTime(0));
        for _ in 0..10_000 {
            now = now + meters.charge(&quota(Kind::ProducedBytes, 1000.0), now, 100.0) + Duration::from_millis(1);
        }
        let rate = 1e6 / now.since(MonoTime(0)).as_secs_f64();
        assert!((900.0..1150.0).contains(&rate), "{rate}");
    }

    #[test]
    fn a_bucket_holds_ten_seconds_and_can_be_overdrawn() {
        let mut meters = Meters::default();
        let mut charge =
            |ms, amount| meters.charge(&quota(Kind::Mutations, 2.0), MonoTime::from_millis(ms), amount).as_secs();
        assert_eq!([charge(0, 20.0), charge(0, 100.0), charge(30_000, 0.0), charge(50_000, 0.0)], [0, 50, 20, 0]);
    }
}
