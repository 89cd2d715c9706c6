//! The parts of a spec that have no encoding of their own.

/// As the text of its file, so that a change of that file does not affect a running campaign.
pub(super) mod scenario {
    use scenarios_file::{ClientKind, Given, Scenario, Software, parse_for};
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(scenario: &Scenario, to: S) -> Result<S::Ok, S::Error> {
        (scenario.to_toml(), &scenario.cluster.software, &scenario.cluster.given).serialize(to)
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Scenario, D::Error> {
        let (text, software, given) = <(String, Software, Given)>::deserialize(from)?;
        // It was checked for its own clients before. These may name any topic and group.
        let mut scenario = parse_for(ClientKind::Outside, "scenario", &text).map_err(Error::custom)?;
        scenario.cluster.software = software;
        scenario.cluster.given = given;
        Ok(scenario)
    }
}

/// As its id.
pub(super) mod bug {
    use broker_planted::Bug;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(bug: &Option<Bug>, to: S) -> Result<S::Ok, S::Error> {
        bug.map(Bug::id).serialize(to)
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Option<Bug>, D::Error> {
        let id = Option::<String>::deserialize(from)?;
        id.map(|id| Bug::named(&id).ok_or_else(|| Error::custom(format!("unknown bug {id}")))).transpose()
    }
}
