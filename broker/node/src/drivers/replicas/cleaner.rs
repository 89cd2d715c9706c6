//! The task of one cleaning. It reads and writes beside the traffic, and hands each new segment to the replicas' task.

use super::files::{Done, Progress, Ticket};
use crate::node::Node;
use crate::storage::{Cleaning, StorageError};
use broker_types::Offset;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

pub(super) async fn run(node: Arc<Node>, ticket: Ticket, mut cleaning: Cleaning, done: mpsc::Sender<Done>) {
    let began = node.env.mono();
    let result = clean(&ticket, &mut cleaning, &done).await;
    if let Ok(Some(_)) = result {
        node.counters.cleaner.ended(node.env.mono() - began, cleaning.map_percent());
    }
    // The next cleaning needs the memory of the map.
    drop(cleaning);
    let _ = done.send(Done::Cleaning(ticket, Progress::Ended(result))).await;
}

async fn clean(
    ticket: &Ticket,
    cleaning: &mut Cleaning,
    done: &mpsc::Sender<Done>,
) -> Result<Option<Offset>, StorageError> {
    for group in cleaning.map().await? {
        let result = match cleaning.rewrite(group.clone()).await {
            Ok(None) => continue,
            Ok(Some(segment)) => {
                let (swapped, is_swapped) = oneshot::channel();
                let progress = Progress::Written { segment: Box::new(segment), swapped };
                let _ = done.send(Done::Cleaning(ticket.clone(), progress)).await;
                match is_swapped.await {
                    Ok(()) => continue,
                    Err(_) => Ok(None),
                }
            }
            Err(error) => Err(error),
        };
        // A node that has shut down touches its disk no more. The next start removes what is left.
        if !done.is_closed() {
            let _ = cleaning.discard(&group).await;
        }
        return result;
    }
    Ok(Some(cleaning.until()))
}
