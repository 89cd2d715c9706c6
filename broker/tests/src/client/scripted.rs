//! A broker over loopback TCP whose responses the test decides.

use broker_client::{Client, ClientConfig};
use broker_env::{Connection, Env, TokioEnv};
use broker_wire::api_versions::Listener;
use broker_wire::frame::FrameReader;
use broker_wire::messages::RequestHeader;
use broker_wire::{Request, decode_request};
use bytes::Bytes;
use std::future::Future;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

/// The broker's response to a request. `None` for no response.
pub type Script = Arc<dyn Fn(u16, &RequestHeader, &Request) -> Option<Bytes> + Send + Sync>;

/// The received requests, by name and version, and the number of opened connections.
#[derive(Default)]
pub struct Seen {
    pub requests: Mutex<Vec<String>>,
    pub connections: AtomicU32,
}

pub fn with_broker<F: Future<Output = ()>>(script: Script, test: impl FnOnce(Client, Arc<Seen>) -> F) {
    with_config(ClientConfig::default(), script, test);
}

/// Runs `test` with a client of this configuration.
pub fn with_config<F: Future<Output = ()>>(
    config: ClientConfig,
    script: Script,
    test: impl FnOnce(Client, Arc<Seen>) -> F,
) {
    watchdog::watch();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let env: Arc<dyn Env> = TokioEnv::new(runtime.handle().clone());
    let seen = Arc::new(Seen::default());
    runtime.block_on(async {
        let mut listener = env.network().listen("127.0.0.1", 0).await.unwrap();
        let port = listener.local_addr().port();
        let (to, record) = (env.clone(), seen.clone());
        env.go("broker", async move {
            while let Ok(connection) = listener.accept().await {
                record.connections.fetch_add(1, Ordering::SeqCst);
                to.go("connection", serve(connection, port, script.clone(), record.clone()));
            }
        });
        let config = ClientConfig { bootstrap: vec![("127.0.0.1".into(), port)], ..config };
        test(Client::new(env.clone(), config), seen.clone()).await;
    });
    runtime.shutdown_background();
}

async fn serve(mut connection: Connection, port: u16, script: Script, seen: Arc<Seen>) {
    let mut frames = FrameReader::new(1 << 20);
    loop {
        while let Ok(Some(frame)) = frames.next_frame() {
            let (header, request) = match decode_request(Listener::Broker, frame) {
                Ok(decoded) => decoded,
                Err(error) => panic!("{error}"),
            };
            seen.requests.lock().unwrap().push(format!("{} {}", header.api_key, header.api_version));
            if let Some(answer) = script(port, &header, &request) {
                connection.writer.write(answer).await.unwrap();
            }
        }
        if !matches!(connection.reader.read(frames.room()).await, Ok(1..)) {
            return;
        }
    }
}
