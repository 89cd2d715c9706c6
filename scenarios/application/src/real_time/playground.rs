//! Serves the playground. Each run gets a process, so that it can be canceled, and so that its crash does not end the server.

use super::http_server::{Answer, Call, Door, Failure, HTML};
use bytes::Bytes;
use hyper::{Method, StatusCode};
use std::io;
use std::process::{Output, Stdio};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::Semaphore;

/// The page gives up a little earlier.
const RUN_TIME: Duration = Duration::from_secs(65);
/// Further runs wait.
static PLACES: Semaphore = Semaphore::const_new(4);

/// Serves files by their names until the process ends. `ready` gets the address of their folder.
///
/// # Errors
/// The machine has no port or no thread for it.
pub fn serve_playground(files: Vec<(&'static str, String)>, ready: &dyn Fn(String)) -> Result<(), String> {
    let (listener, port) = super::listen(0)?;
    let door = Door::new(port)?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    ready(door.url() + "/");

    let files: Vec<_> = files.into_iter().map(|(name, text)| (name, Bytes::from(text))).collect();
    runtime.block_on(door.serve(listener, Box::new(move |call| Box::pin(handle(files.clone(), call)))));
    Ok(())
}

async fn handle(files: Vec<(&'static str, Bytes)>, Call { method, path, body }: Call) -> Result<Answer, Failure> {
    if method == Method::POST && path == "run" {
        return Ok(Answer::File("application/json", output_of("playground-run", &body).await?));
    }
    if let Some(name) = path.strip_prefix("lessons/")
        && method == Method::GET
    {
        let page = output_of("playground-lesson", name).await?;
        if page.is_empty() {
            return Err((StatusCode::NOT_FOUND, "there is no such lesson".to_owned()));
        }
        return Ok(Answer::File(HTML, page));
    }

    let path = if path.is_empty() { "index.html" } else { &path };
    let file = files.into_iter().find(|(name, _)| *name == path && method == Method::GET);
    let (_, bytes) = file.ok_or((StatusCode::NOT_FOUND, "expected GET index.html or POST run".to_owned()))?;
    let content = match path.rsplit('.').next() {
        Some("js") => "text/javascript",
        Some("css") => "text/css",
        _ => HTML,
    };
    Ok(Answer::File(content, bytes))
}

async fn output_of(subcommand: &str, request: &str) -> Result<Bytes, Failure> {
    let failure = |why: String| (StatusCode::INTERNAL_SERVER_ERROR, why);
    let output = run(subcommand, request).await.map_err(|error| failure(format!("The run has failed: {error}")))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(failure(format!("The run has crashed ({}). {stderr:.2000}", output.status)));
    }
    Ok(output.stdout.into())
}

async fn run(subcommand: &str, request: &str) -> io::Result<Output> {
    let _place = PLACES.acquire().await;
    let mut command = tokio::process::Command::new(scenarios_program::version::program()?);
    command.arg(subcommand).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let mut child = command.kill_on_drop(true).spawn()?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(request.as_bytes()).await?;
    }
    tokio::time::timeout(RUN_TIME, child.wait_with_output()).await?
}
