//! Measures what transactions cost the brokers of any Kafka cluster, in CPU time.
//!
//! ```text
//! cargo run --release -p broker-client --example transaction_load -- localhost:9092 PID,PID,PID
//! ```
//!
//! The process ids are those of all brokers, on this machine. Ten producers commit transactions of ten records to six partitions.
//! Each result is one line: a description, a tab, and a number.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the real world is the point")]

mod measure;

use broker_client::{
    Client, ClientConfig, NewTopic, ProducerConfig, Record, TransactionalConfig, TransactionalProducer,
};
use broker_env::TokioEnv;
use broker_types::TopicName;
use bytes::Bytes;
use measure::{cpu_seconds, process_ids};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const TOPIC: &str = "transaction-load";
const PARTITIONS: i32 = 6;
const PRODUCERS: u32 = 10;
const RECORDS: i32 = 10;
const WARM_UP: Duration = Duration::from_secs(5);
const MEASURED: Duration = Duration::from_secs(15);

/// Commits transactions until `end`. Returns how many began after `begin`.
async fn produce(client: Client, number: u32, begin: Instant, end: Instant) -> u64 {
    let config = TransactionalConfig {
        transactional_id: format!("load-{number}").as_str().into(),
        timeout: Duration::from_secs(60),
        max_transaction_version: 2,
        producer: ProducerConfig::default(),
    };
    let mut producer = TransactionalProducer::new(&client, config).await.expect("a producer id");
    let mut committed = 0;
    while Instant::now() < end {
        let is_measured = Instant::now() >= begin;
        let mut transaction = producer.begin().await.expect("the last transaction has ended");
        for record in 0..RECORDS {
            drop(transaction.send(Record {
                topic: TOPIC.into(),
                partition: Some(record % PARTITIONS),
                timestamp: 0,
                key: None,
                value: Some(Bytes::from_static(&[b'x'; 100])),
                headers: Vec::new(),
            }));
        }
        transaction.commit().await.expect("the transaction is committed");
        committed += u64::from(is_measured);
    }
    committed
}

async fn measure(args: &[String]) {
    let [bootstrap, pids] = args else { panic!("expected: HOST:PORT PID,PID,...") };
    let (host, port) = bootstrap.split_once(':').expect("HOST:PORT");
    let bootstrap = vec![(host.to_owned(), port.parse().expect("a port"))];
    let env = TokioEnv::new(tokio::runtime::Handle::current());
    let client = Client::new(env, ClientConfig { bootstrap, ..ClientConfig::default() });
    let topic = NewTopic {
        name: TopicName::from(TOPIC),
        partitions: Some(PARTITIONS),
        replication_factor: Some(3),
        assignment: BTreeMap::new(),
        config: BTreeMap::new(),
    };
    // It exists if this is not the first measurement.
    let _ = client.admin().create_topic(&topic).await;
    let begin = Instant::now() + WARM_UP;
    let producers = (0..PRODUCERS).map(|number| tokio::spawn(produce(client.clone(), number, begin, begin + MEASURED)));
    let producers: Vec<_> = producers.collect();
    tokio::time::sleep_until(begin.into()).await;
    let pids = process_ids(pids);
    let before = cpu_seconds(&pids);
    let mut committed = 0;
    for producer in producers {
        committed += producer.await.expect("the producer does not panic");
    }
    let used = cpu_seconds(&pids) - before;
    println!("transactions of {RECORDS} records per second\t{:.0}", committed as f64 / MEASURED.as_secs_f64());
    println!("CPU-s of all brokers per 1,000 transactions\t{:.2}", 1000.0 * used / committed as f64);
}

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let args: Vec<String> = std::env::args().skip(1).collect();
    runtime.block_on(measure(&args));
}
