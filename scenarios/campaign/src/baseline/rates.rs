//! Compares two rates of failure.
//!
//! The gate looks at its counts after each pair of runs. Its thresholds are therefore stricter than those of a single test, and the
//! tests measure the errors of the whole procedure.

use reports::kinds::Share;

/// An old kind has risen by fewer percentage points than this.
pub(super) const MARGIN: u64 = 40;
/// Up to this [`chance`], a kind is new.
pub(super) const SIGNIFICANCE: f64 = 0.003;
/// An increase is excluded if the observed rates explain the counts this many times better.
const LIKELIHOOD_RATIO: f64 = 50.0;

pub(super) fn sum(a: Share, b: Share) -> Share {
    Share { failed: a.failed + b.failed, runs: a.runs + b.runs }
}

fn ln_choose(n: u64, k: u64) -> f64 {
    (0..k).map(|step| (n.saturating_sub(step) as f64 / (step + 1) as f64).ln()).sum()
}

/// Fisher's exact test: the probability that so few of all failures fall on the baseline by chance.
pub(super) fn chance(tested: Share, baseline: Share) -> f64 {
    let all = sum(tested, baseline);
    let ways = |failed| ln_choose(all.failed, failed) + ln_choose(all.runs - all.failed, baseline.runs - failed);
    let total = ln_choose(all.runs, baseline.runs);
    (0..=baseline.failed).map(|failed| (ways(failed) - total).exp()).sum()
}

fn ln_likelihood(share: Share, rate: f64) -> f64 {
    let term = |count: u64, rate: f64| if count == 0 { 0.0 } else { count as f64 * rate.ln() };
    term(share.failed, rate) + term(share.runs - share.failed, 1.0 - rate)
}

/// Whether the counts exclude an increase by this many percentage points or more.
pub(super) fn excludes(tested: Share, baseline: Share, points: u64) -> bool {
    let [here, there] = [tested, baseline].map(|share| share.failed as f64 / share.runs.max(1) as f64);
    let fit = |here, there| ln_likelihood(tested, here) + ln_likelihood(baseline, there);
    let least = fit(here, there) - LIKELIHOOD_RATIO.ln();

    // In half points, because many runs tell near rates apart.
    let is_unlikely = |low: u64| fit((low + 2 * points) as f64 / 200.0, low as f64 / 200.0) <= least;
    here - there < points as f64 / 100.0 && (0..=200 - 2 * points).all(is_unlikely)
}

/// The smallest of those increases.
pub(super) fn excluded_increase(tested: Share, baseline: Share) -> Option<u64> {
    (1..=100).find(|points| excludes(tested, baseline, *points))
}
