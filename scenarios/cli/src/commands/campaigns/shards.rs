//! Opens the file of a shard for `explore`, `hunt` and `verify`.

use crate::arguments::{CiArgs, Common};
use scenarios_campaign::engine::Record;
use scenarios_campaign::engine::shard::{Call, Header, Writer};
use scenarios_host::machine::Dependency;
use scenarios_spec::ClientSpec;
use std::path::Path;
use std::process::ExitCode;

/// Passes the stored runs to `earlier`, if they still describe what this command tests.
///
/// # Errors
/// The exit code, after the error was printed.
pub(crate) fn open(
    dir: &Path,
    header: &Header,
    clients: &ClientSpec,
    (ci, common): (&CiArgs, &Common),
    earlier: impl FnMut(Record),
) -> Result<Writer, ExitCode> {
    let path = Writer::path(dir, &header.plan);
    let call = Call { clients, ci_build_id: ci.ci_build_id.as_deref() };
    let writer = Writer::open(dir, header, &call, earlier)
        .map_err(|error| crate::commands::refuse(&format!("{}: {error}", path.display())))?;

    if let Some(changed) = &writer.changed
        && !common.quiet
    {
        let verb = if *changed == Dependency::Unrecorded { "may have" } else { "has" };
        eprintln!("note: {} {verb} changed, so {} begins again", broker_types::OneLine(changed), path.display());
    }
    Ok(writer)
}
