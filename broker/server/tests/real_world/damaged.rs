//! Starts on files that an operator has changed.

use super::*;

/// Writes ten records, and changes the partition's folder while its only broker is stopped.
async fn after(change: impl FnOnce(&Path)) -> Cluster {
    let mut cluster = Cluster::with_brokers(1).await;
    create(&cluster.client(), 1).await;
    produce(&cluster.client(), 0..9).await;
    produce(&cluster.client(), 9..10).await;
    cluster.stop(1).await;
    change(&cluster.dir(1).join("orders-0"));
    cluster.start(1).await;
    cluster.nodes[&1].ready().await;
    cluster
}

fn cut(folder: &Path) {
    let log = std::fs::File::options().write(true).open(folder.join("00000000000000000000.log")).unwrap();
    log.set_len(log.metadata().unwrap().len() - 1).unwrap();
}

#[test]
fn a_link_to_a_partition_is_followed() {
    in_the_real_world(async {
        let other = tempfile::tempdir().unwrap();
        let link = |folder: &Path| {
            std::fs::rename(folder, other.path().join("moved")).unwrap();
            std::os::unix::fs::symlink(other.path().join("moved"), folder).unwrap();
        };
        read_back(&after(link).await.client(), 10).await;
    });
}

#[test]
fn a_shorter_log_leads_only_if_the_loss_is_accepted() {
    in_the_real_world(async {
        let found = after(cut).await.client().admin().describe_topic(&topic()).await.unwrap();
        assert_eq!(found.metadata.partitions[&0].leader, None);
        let accept = |folder: &Path| {
            cut(folder);
            std::fs::write(folder.join("accept-loss"), "").unwrap();
        };
        let cluster = after(accept).await;
        produce(&cluster.client(), 9..12).await;
        read_back(&cluster.client(), 12).await;
        assert!(!cluster.dir(1).join("orders-0/accept-loss").exists());
    });
}

#[test]
fn the_metadata_directory_of_another_node_is_refused() {
    in_the_real_world(async {
        let (cluster, env) = (Cluster::new(), env());
        for id in [1, 2] {
            broker_node::format(&env, &cluster.config(id), CLUSTER).await.unwrap();
        }
        let config = cluster.config_with(1, &format!("metadata.log.dir={}", cluster.dir(2).display()));
        let Err(error) = Broker::start(env, Arc::new(Silent), config).await else { panic!("it started") };
        assert!(error.to_string().contains("formatted for node 2"), "{error}");
    });
}
