//! `trial merge`.

use crate::arguments::{CiArgs, Common};
use crate::error::Outcome;
use crate::inputs::folders;
use clap::Args;
use scenarios_campaign::engine::shard;
use scenarios_host::machine::is_shard;
use scenarios_program::{Error, Result};
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Args, Debug, Clone)]
pub(crate) struct MergeArgs {
    /// Shard files, or the folders of campaigns with --out or --shard, in any order.
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// The folder for the HTML report and failed runs. Default: target/trial/.
    #[arg(long, value_name = "DIR", env = "TRIAL_OUT")]
    out: Option<PathBuf>,
    #[command(flatten)]
    ci: CiArgs,
}

pub(crate) fn merge(args: &MergeArgs, common: &Common) -> Result<Outcome> {
    let files = shard_files(&args.dirs)?;
    let ci_build_id = args.ci.ci_build_id.as_deref();
    shard::merge(files, ci_build_id, args.out.as_deref(), common.output()).map(Outcome::Verdict)
}

/// The named files, and the files of shards in the named folders and their subfolders.
fn shard_files(paths: &[PathBuf]) -> Result<BTreeSet<PathBuf>> {
    let mut files = BTreeSet::new();
    for path in paths {
        if !path.is_dir() {
            files.insert(path.clone());
            continue;
        }
        let found = folders::files_below(path, &is_shard).map_err(|error| Error::invalid_file(path, error))?;
        if found.is_empty() {
            let why = "it has no shard-*.jsonl; expected the folder of a campaign with --out or --shard";
            return Err(Error::invalid_file(path, why));
        }
        files.extend(found);
    }
    Ok(files)
}
