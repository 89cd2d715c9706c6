//! Constructors of the actions that hit an application. Other crates cannot build their non-exhaustive arguments.

use crate::{Action, Api, CommandDelays, CommandDown, CommandPause, HoldRequests, MessageDelay, RefuseRequests};
use crate::{InputShape, ShapeInput, SimDuration, SkipTime, ThreadDelays};
use broker_types::ErrorCode;

#[doc(hidden)]
impl CommandDown {
    pub fn new(down: Option<SimDuration>, service: Option<&str>) -> Self {
        CommandDown { down, grace: None, instance: None, service: service.map(str::to_owned) }
    }
}

#[doc(hidden)]
impl CommandPause {
    pub fn new(lasts: Option<SimDuration>, service: Option<&str>) -> Self {
        CommandPause { lasts, instance: None, service: service.map(str::to_owned) }
    }
}

#[doc(hidden)]
impl CommandDelays {
    /// The delays last until the end of the run.
    pub fn new(timers: Option<SimDuration>, stalls: Option<SimDuration>, service: Option<&str>) -> Self {
        let threads = ThreadDelays { delays: None, one_in: None, sites: Vec::new() };
        CommandDelays { timers, stalls, threads, of: CommandPause::new(None, service) }
    }
}

#[doc(hidden)]
impl RefuseRequests {
    pub fn new(api: Api, error: ErrorCode, times: u32) -> Self {
        RefuseRequests { api, error, times, lasts: None, after_effect: false }
    }
}

#[doc(hidden)]
impl Action {
    pub fn hold_requests(api: Api, lasts: SimDuration) -> Self {
        Action::HoldRequests(HoldRequests { api, lasts: Some(lasts) })
    }

    pub fn skip_time(by: SimDuration) -> Self {
        Action::SkipTime(SkipTime { by })
    }

    pub fn delay_message(by: SimDuration) -> Self {
        Action::DelayMessage(MessageDelay { by })
    }

    pub fn split_message(by: SimDuration) -> Self {
        Action::SplitMessage(MessageDelay { by })
    }

    pub fn shape_input(by: InputShape) -> Self {
        Action::ShapeInput(ShapeInput { by })
    }
}
