//! A guest goes on from its image, on another host and with another seed.

use super::harness::{Seen, compile, folder, in_world, program, witness};
use sim_guest::{End, Failure, Program};
use std::path::Path;
use std::sync::Arc;

fn start(seed: u64, program: &Program, image: &Path, is_frozen: bool) -> Seen {
    let (program, image) = (program.clone(), image.to_owned());
    in_world(seed, move |world| async move {
        let host = world.add_node("guest", Arc::new(|_, _| Box::pin(std::future::pending())));
        world.start(host);
        let env = world.env(host).unwrap();
        let (mut witness, seen) = witness(&env, false);
        let end = match is_frozen {
            true => sim_guest::thaw(env, &program, &mut witness, &image).await,
            false => sim_guest::freeze(env, &program, &mut witness, &image, "ready").await,
        };
        Seen { end: Some(end), ..seen.lock().unwrap().clone() }
    })
}

#[test]
fn memory_threads_and_real_files_survive_and_all_else_is_the_new_hosts() {
    let (folder, command) = (folder(), compile("frozen", &[]));
    let (mut program, image) = (program(folder.path(), &[command.to_str().unwrap()]), folder.path().join("image"));
    assert_eq!(start(1, &program, &image, false).end, Some(End::Frozen));

    program.files.push(("/given/go".into(), Vec::new()));
    program.host.0 = "second".to_owned();
    let [first, again, other] = [2, 2, 3].map(|seed| start(seed, &program, &image, true));
    let (facts, random) = first.output.rsplit_once(' ').unwrap();
    assert_eq!(
        facts,
        "host second; memory kept; mapped real.txt; read txt; own file gone; ticks 1; clock steady; random"
    );
    assert_eq!((&first, &first.end), (&again, &Some(End::Exited(0))));
    assert!(!other.output.ends_with(random), "{other:?}");

    std::fs::File::options().write(true).open(&image).unwrap().set_len(1000).unwrap();
    let end = start(2, &program, &image, true).end;
    assert!(
        matches!(&end, Some(End::Failed(Failure::Machine(why))) if why.contains("cannot load the image")),
        "{end:?}"
    );
}
