//! Starts or resumes the file of a shard, and appends each result.

use super::stored::refusal_of;
use super::{DEPENDENCIES_PER_LINE, End, Header, Line, MAX_SHARDS, Reader};
use crate::engine::Reduction;
use crate::plan::FinishedShard;
use crate::record::Record;
use scenarios_host::machine::{Change, Dependencies};
use scenarios_program::{Error, Result};
use scenarios_spec::ClientSpec;
use serde::Serialize;
use std::fs::{File, TryLockError};
use std::io;
use std::io::Write;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The command that opens a shard.
pub(crate) struct Call<'a> {
    pub(crate) clients: &'a ClientSpec,
    pub(crate) ci_build_id: Option<&'a str>,
}

pub(crate) struct Writer {
    pub(crate) path: PathBuf,
    file: File,
    checksum: u64,
    /// The dependencies that the file lists. Empty without an application.
    dependencies: Dependencies,
    /// What has changed since the earlier runs of the file, if those were discarded for that reason.
    pub(crate) changed: Option<Change>,
    /// If the file was of another campaign: how that campaign differs, and where its file is now.
    pub(crate) set_aside: Option<(String, PathBuf)>,
}

/// Opens a file for appending, and keeps other commands away from it.
fn lock(path: &Path) -> io::Result<File> {
    if path.exists() && !path.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let file = File::options().create(true).append(true).open(path)?;
    // Other errors are ignored, because some network file systems have no locks.
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        return Err(io::Error::other("another process is writing this shard"));
    }
    Ok(file)
}

/// Where the shard with this header waits while another campaign uses `path`.
fn aside(path: &Path, header: &Header) -> io::Result<PathBuf> {
    Ok(path.with_extension(format!("{:016x}.old", xxh3_64(&serde_json::to_vec(header)?))))
}

impl Writer {
    /// Starts the shard's file in `dir`, or resumes it and passes its runs to `earlier`.
    ///
    /// # Errors
    /// The file is damaged, is in use, or cannot be written.
    pub(crate) fn open(dir: &Path, header: &Header, call: &Call<'_>, earlier: &mut dyn FnMut(Record)) -> Result<Self> {
        let (shard, of) = header.plan.shard;
        if of > MAX_SHARDS {
            return Err(Error::Usage(format!("a campaign has at most {MAX_SHARDS} shards")));
        }
        let path = dir.join(format!("shard-{shard}-of-{of}.jsonl"));
        let opened = std::fs::create_dir_all(dir).and_then(|()| Writer::take_over(&path, header));
        let begun = opened.and_then(|mut writer| writer.begin(header, call, earlier).map(|()| writer));
        begun.map_err(|error| Error::Usage(format!("{}: {error}", path.display())))
    }

    /// Locks `path`, which is then empty or has this campaign.
    fn take_over(path: &Path, header: &Header) -> io::Result<Self> {
        let mut file = lock(path)?;
        let mut set_aside = None;
        if file.metadata()?.len() > 0 {
            let stored = Reader::open(path)?.header;
            let renamed = || (stored.plan.shard != header.plan.shard).then(|| "--shard differs".to_owned());
            if let Some(how) = stored.difference(header).or_else(renamed) {
                let new_name = aside(path, &stored)?;
                std::fs::rename(path, &new_name)?;
                set_aside = Some((how, new_name));

                let own = aside(path, header)?;
                if own.is_file() {
                    std::fs::rename(own, path)?;
                }
                file = lock(path)?;
            }
        }
        let dependencies = Dependencies::default();
        Ok(Writer { path: path.to_owned(), file, checksum: 0, dependencies, changed: None, set_aside })
    }

    fn begin(&mut self, header: &Header, call: &Call<'_>, earlier: &mut dyn FnMut(Record)) -> io::Result<()> {
        let given = call.clients.given_dependencies();
        if self.can_resume(header, call, &given)? {
            let mut reader = Reader::open(&self.path)?;
            reader.runs(&mut |record, _| earlier(record))?;
            self.file.set_len(reader.bytes)?;
            self.checksum = reader.checksum;
            self.dependencies = reader.dependencies;
        } else {
            self.file.set_len(0)?;
            self.write(header)?;
            self.add_dependencies(&given)?;
        }

        if let Some(id) = call.ci_build_id {
            self.write(&Line::<()>::CiBuild(id.to_owned()))?;
        }
        match std::fs::remove_file(refusal_of(&self.path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Whether the file is to be continued, and has runs that are known to be of the same application.
    fn can_resume(&mut self, header: &Header, call: &Call<'_>, given: &Dependencies) -> io::Result<bool> {
        // Nothing records which files a program reads in real time, so any of them may have changed.
        if self.file.metadata()?.len() == 0 || matches!(call.clients, ClientSpec::RealTime(_)) {
            return Ok(false);
        }
        let mut reader = Reader::open(&self.path)?;
        let end = reader.runs(&mut |_, _| {})?;
        match header.plan.properties().finished_shard {
            FinishedShard::Repeated if end == End::Finished => return Ok(false),
            FinishedShard::Repeated | FinishedShard::Continued => {}
        }
        if !given.is_empty() {
            self.changed = reader.dependencies.first_change(given, &call.clients.working_folder());
        }
        Ok(self.changed.is_none())
    }

    fn add_dependencies(&mut self, dependencies: &Dependencies) -> io::Result<()> {
        let lines = self.dependencies.absorb(dependencies, DEPENDENCIES_PER_LINE);
        lines.into_iter().try_for_each(|line| self.write(&Line::<()>::Dependencies(line)))
    }

    pub(crate) fn add(&mut self, mut record: Record) -> Result<()> {
        let mut dependencies = std::mem::take(&mut record.dependencies);
        if record.fingerprint.is_none() && !self.dependencies.is_empty() {
            dependencies.add_unrecorded();
        }
        // The dependencies come first, so that a file that is cut off has those of all its runs.
        let written = self.add_dependencies(&dependencies).and_then(|()| self.write(&Line::Run(&record)));
        // The page cache outlives a killed job. Failures are worth the wait to outlive the machine, too.
        let synced = written.and_then(|()| if record.is_failure() { self.file.sync_data() } else { Ok(()) });
        synced.map_err(|error| Error::cannot_write(&self.path, error))
    }

    pub(crate) fn add_reduction(&mut self, reduction: &Reduction) -> Result<()> {
        let written = self.write(&Line::<()>::Reduced(reduction.clone().into()));
        written.map_err(|error| Error::cannot_write(&self.path, error))
    }

    pub(crate) fn finish(mut self) -> Result<()> {
        let written = self.write(&Line::<()>::End(format!("{:016x}", self.checksum)));
        written.and_then(|()| self.file.sync_data()).map_err(|error| Error::cannot_write(&self.path, error))
    }

    fn write(&mut self, value: &impl Serialize) -> io::Result<()> {
        let line = scenarios_program::secrets::known().hide(&serde_json::to_string(value)?).into_owned() + "\n";
        self.checksum = xxh3_64_with_seed(line.as_bytes(), self.checksum);
        self.file.write_all(line.as_bytes())
    }
}
