//! The time that the shared part of a start sees.

use broker_types::WallTime;

const PERIOD_MS: i64 = 10_000;
/// A start that is this close to the next period waits for it. A run begins at about a whole second, but a little
/// earlier or later with each seed.
const MARGIN_MS: i64 = 250;

/// Ten seconds of the wall clock. The shared starts of a program within one period have the same random numbers, and
/// see the beginning of the period as their time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct StartPeriod(pub(crate) i64);

impl StartPeriod {
    /// The period of a start at this time.
    #[must_use]
    pub fn at(time: WallTime) -> Self {
        StartPeriod((time.0 + MARGIN_MS).div_euclid(PERIOD_MS))
    }

    pub(crate) fn beginning(self) -> WallTime {
        WallTime(self.0 * PERIOD_MS)
    }
}
