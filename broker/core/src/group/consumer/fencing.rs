//! Finds the sender of a request, which may be a static member.

use super::{ConsumerGroup, MemberMetadata};
use broker_types::{ErrorCode, MemberId};

impl ConsumerGroup {
    /// Finds the sender of a request. `instance` fences the former process of a static member.
    pub(super) fn find_member(&self, id: &MemberId, instance: Option<&str>) -> Result<&MemberMetadata, ErrorCode> {
        if let Some(instance) = instance {
            let current = self.find_instance(instance).ok_or(ErrorCode::UnknownMemberId)?;
            if current != id {
                return Err(ErrorCode::FencedInstanceId);
            }
        }
        self.members.get(id).map(|member| &**member).ok_or(ErrorCode::UnknownMemberId)
    }
}
