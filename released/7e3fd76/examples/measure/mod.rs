//! What the measuring examples share.

/// The CPU seconds that these processes have used.
pub fn cpu_seconds(pids: &[u32]) -> f64 {
    let ticks = pids.iter().map(|pid| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the brokers run on this machine");
        let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
        fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
    });
    ticks.sum::<u64>() as f64 / 100.0
}

/// Splits `1,2,3`.
pub fn process_ids(text: &str) -> Vec<u32> {
    text.split(',').map(|pid| pid.parse().expect("a process id")).collect()
}
