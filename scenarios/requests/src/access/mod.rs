//! Clients that create users, change their rights and quotas, and then act as those users.
//!
//! Each user is new, and each change is sent once, so a late request cannot give a user back what it has lost. The users stay for
//! many turns, and so meet brokers that have just started or loaded a snapshot.

mod quota;
mod rights;

use crate::client::Caller;
use broker_env::Task;
use rights::Tenant;

/// How many users one client acts as.
const TENANTS: usize = 6;

pub(super) fn run(mut caller: Caller) -> Task {
    Box::pin(async move {
        let (mut tenants, caller): (Vec<Tenant>, _) = (Vec::new(), &mut caller);
        loop {
            caller.next_turn().await;
            let (kind, chosen) = (caller.below(100), caller.below(TENANTS));
            match tenants.get_mut(chosen) {
                None => tenants.extend(Tenant::new(caller).await),
                Some(tenant) if kind == 0 => Tenant::new(caller).await.into_iter().for_each(|new| *tenant = new),
                Some(_) if kind == 1 => quota::exceed(caller).await.unwrap_or_default(),
                Some(_) if kind > 96 => crate::admin_requests::draw_rights(caller).await.unwrap_or_default(),
                Some(tenant) if kind < 8 => tenant.delete_acl(caller).await.unwrap_or_default(),
                Some(tenant) => tenant.try_request(caller).await.unwrap_or_default(),
            }
        }
    })
}
