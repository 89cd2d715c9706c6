//! `trial bench`.

use crate::arguments::{Common, Format};
use crate::bench::{Figures, beside_idle_partitions, measure};
use broker_types::lean::LeanMap;
use clap::Args;
use serde_json::json;

#[derive(Args, Debug, Clone)]
pub(crate) struct BenchArgs {
    /// The number of measurements. The median is printed.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    repeat: u32,
    /// Also measures how much acks=all throughput remains with this many idle partitions.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=20_000))]
    idle_partitions: Option<u16>,
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

pub(crate) fn bench(args: &BenchArgs, common: &Common) {
    let mut all: Vec<Figures> = Vec::new();
    for turn in 1..=args.repeat {
        if !common.quiet {
            eprintln!("measurement {turn} of {}", args.repeat);
        }
        all.push(measure());
    }
    let of = |pick: fn(&Figures) -> f64| median(all.iter().map(pick).collect());
    let produces = of(|figures| figures.produces_per_cpu_second);
    let transactions = of(|figures| figures.transactions_per_cpu_second);
    let idle = of(|figures| figures.idle_simulated_seconds_per_cpu_second);
    let run = of(|figures| figures.run_60s_cpu_seconds);
    let run_with_groups = of(|figures| figures.run_60s_with_groups_cpu_seconds);
    let rss = all.iter().map(|figures| figures.peak_rss_bytes).max().unwrap_or(0);
    let layers: LeanMap<&str, f64> = all
        .first()
        .map(|first| &first.layers)
        .into_iter()
        .flatten()
        .map(|(layer, _)| {
            let shares = all.iter().filter_map(|figures| figures.layers.get(layer).copied()).collect();
            (*layer, median(shares))
        })
        .collect();
    // This comes last, so that it does not count for the peak resident set.
    let beside_idle = args.idle_partitions.map(|count| {
        let shares: Vec<_> = (0..args.repeat).map(|_| beside_idle_partitions(count)).collect();
        (count, median(shares.iter().map(|share| share.per_cpu_second).collect()), shares[0].per_simulated_second)
    });
    match common.format {
        Format::Json => {
            let mut figures = json!({
                "schema": "kafka-trial/bench/v1",
                "produces_per_cpu_second": produces.round(),
                "transactions_per_cpu_second": transactions.round(),
                "idle_simulated_seconds_per_cpu_second": idle.round(),
                "run_60s_cpu_seconds": run,
                "run_60s_with_groups_cpu_seconds": run_with_groups,
                "peak_rss_bytes": rss,
                "layers": layers,
                "repeat": args.repeat,
            });
            if let Some((count, cpu, simulated)) = beside_idle {
                figures["idle_partitions"] =
                    json!({ "count": count, "share_per_cpu_second": cpu, "share_per_simulated_second": simulated });
            }
            outln!("{figures:#}");
        }
        _ => {
            outln!(
                "{:>10.0}  acks=all produce requests per CPU-second (RF 3, 100 bytes, 8 producers, trace and checks on)",
                produces
            );
            outln!(
                "{transactions:>10.0}  transactions per CPU-second (ten records in three partitions, 8 producers, checks on)"
            );
            outln!("{:>10.0}  simulated seconds per CPU-second, idle cluster of 3 brokers and 3 controllers", idle);
            outln!("{:>10.2}  CPU-seconds for a 60 s run at 300 requests per second, all checks on", run);
            outln!("{:>10.2}  CPU-seconds for the same run with two groups of three consumers", run_with_groups);
            outln!("{:>10.0}  MiB peak resident set", rss as f64 / f64::from(1 << 20));
            if let Some((count, cpu, simulated)) = beside_idle {
                outln!("{cpu:>10.2}  of the produce requests per CPU-second remain beside {count} idle partitions");
                outln!("{simulated:>10.2}  of those per simulated second");
            }
            outln!();
            outln!("CPU time of the produce requests by layer:");
            let mut by_share: Vec<_> = layers.iter().collect();
            by_share.sort_by(|left, right| right.1.total_cmp(left.1));
            for (layer, share) in by_share {
                outln!("{:>9.1}%  {layer}", share * 100.0);
            }
            outln!();
            outln!(
                "median of {} (debug assertions {})",
                args.repeat,
                if cfg!(debug_assertions) { "on" } else { "off" }
            );
        }
    }
}
