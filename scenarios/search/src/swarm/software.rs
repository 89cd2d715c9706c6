//! Draws that fit a broker.

use scenarios_apache::Apache;
use scenarios_file::{Scenario, Software};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The most scenarios that the swarm draws to find one that fits.
const MAX_DRAWS: u64 = 10_000;

/// The scenario of the swarm for a seed: the first draw that this broker can run.
pub fn draw_for(software: &Software, seed: u64) -> Scenario {
    let draws = (0..MAX_DRAWS).map(|attempt| {
        let draw = super::draw(if attempt == 0 { seed } else { xxh3_64_with_seed(&attempt.to_le_bytes(), seed) });
        Apache::of(software).iter().fold(draw, |draw, kafka| kafka.trim(draw))
    });

    // The checks of tiered storage need what only our broker reports.
    let mut draws = draws.filter(|draw| !(software.is_derived && draw.cluster.has_store()));
    let mut scenario = draws.find(|one| scenarios_spec::refusals(software, one).is_empty()).expect("most draws fit");
    (scenario.run.seed, scenario.cluster.software) = (Some(seed), software.clone());
    scenario
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_apache::jvm;
    use scenarios_file::Tuning;

    #[test]
    #[ignore = "it needs Java and Maven; .ci/run has it"]
    fn kafkas_own_validation_accepts_the_settings_of_200_draws() {
        let version = std::env::var("KAFKA_VERSION").unwrap_or("4.3.1".to_owned());
        let kafka = Apache::find(&version, &Tuning::default()).unwrap().0;
        let (software, folder) =
            (Software { apache: Some(kafka.clone()), is_derived: true }, tempfile::tempdir().unwrap());
        for seed in 5000..5200 {
            let draw = draw_for(&software, seed);
            assert_eq!(draw.to_toml().parse::<Scenario>().unwrap().to_toml(), draw.to_toml());
            for node in draw.cluster.node_ids() {
                let settings = jvm::settings(scenarios_runner::cluster::properties(&draw, node));
                std::fs::write(folder.path().join(format!("{seed}-{node}")), settings).unwrap();
            }
        }

        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/swarm/Validate.java");
        let mut java = std::process::Command::new(&kafka.java);
        let output = java
            .args(["-XX:TieredStopAtLevel=1", "-cp", &kafka.class_path, source])
            .arg(folder.path())
            .output()
            .unwrap();
        let all = folder.path().read_dir().unwrap().count();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            format!("{all} accepted\n"),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
