//! How the input of a run arrives.
//!
//! A fast application ends a backlog before any of its timers fires. So a hunt also feeds it at a steady rate, and in bursts.

use super::Hunter;
use reports::{Note, NoteKind};
use scenarios_application::Profile;
use scenarios_file::{Rate, SimDuration};
use std::time::Duration;

/// The input lasts for this many commit intervals.
const INTERVALS: u32 = 3;
/// Its least and most seconds. Simulated input also outlasts the session of a broker, and three automatic commits.
const SIMULATED: [u64; 2] = [16, 180];
const IN_REAL_TIME: [u64; 2] = [2, 16];
/// A prime, so that bursts and commits do not keep step.
const BURSTS: usize = 7;

impl Hunter {
    /// A hunter for each further kind of traffic, or why there is none. `profile` is that of a backlog.
    pub(super) fn with_other_traffic(&self, profile: &Profile) -> Result<Vec<Hunter>, Note> {
        let Some((goal, feed)) = self.goal().and_then(|goal| Some((goal, goal.feed()?))) else { return Ok(Vec::new()) };
        let records = feed.records.len();
        if feed.interval.is_some() || records < 2 {
            return Ok(Vec::new());
        }

        let unsearched = |why| {
            let text = format!("The input was always there at the start, because {why}; --rate changes that.");
            Err(NoteKind::NotSearched.note(text))
        };
        if profile.has_ended_itself {
            return unsearched("the application ends by itself");
        }
        if goal.needs_unchanged_input() {
            return unsearched("a result can depend on when its records arrive");
        }

        let [least, most] = if self.guests() > 0 { SIMULATED } else { IN_REAL_TIME };
        let intervals = profile.commit_interval.unwrap_or(Duration::ZERO) * INTERVALS;
        let rate = rate_of(records as u64, (intervals.as_secs() + 1).clamp(least, most));
        let burst = records.div_ceil(BURSTS).max(2) as u32;
        Ok(vec![self.paced("steady-input", rate, None), self.paced("input-in-bursts", rate, Some(burst))])
    }

    /// The tag shows which traffic a kept scenario had.
    fn paced(&self, tag: &str, rate: Rate, burst: Option<u32>) -> Hunter {
        let mut hunter = self.clone();
        hunter.base.scenario.tags.push(tag.to_owned());

        let Some((goal, flags)) = hunter.goal_with_flags() else { return hunter };
        if let Some(feed) = goal.feed_mut() {
            (feed.interval, feed.burst) = (Some(rate.interval()), burst);
        }
        flags.extend(["--rate".to_owned(), rate.to_string()]);
        flags.extend(burst.into_iter().flat_map(|count| ["--burst".to_owned(), count.to_string()]));
        hunter
    }
}

/// A rate that can be typed, at which the records take at least this long.
fn rate_of(records: u64, seconds: u64) -> Rate {
    let unit = [1, 60].into_iter().find(|unit| records * unit >= 10 * seconds).unwrap_or(3600);
    Rate { count: (records * unit / seconds) as u32, per: SimDuration::from_secs(unit) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_size_of_input_gets_a_rate_that_the_command_line_takes() {
        let rates =
            [(2, 180), (60, 16), (300, 16), (1_000_000, 2)].map(|(records, time)| super::rate_of(records, time));
        assert_eq!(rates.map(|rate| rate.to_string()), ["40/h", "225/m", "18/s", "500000/s"]);
    }
}
