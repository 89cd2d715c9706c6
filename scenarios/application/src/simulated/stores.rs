//! Reads the stores and the files of an application, from the host of the check.
//!
//! A server is recognized by what its clients have sent, and a file by its content.

use super::network::stream::Stream;
use crate::ExternalClients;
use crate::activity::Stores;
use broker_env::SharedEnv;
use broker_types::lean::{LeanMap, LeanSet};
use futures_util::FutureExt;
use scenarios_program::secrets::passwords_in;
use scenarios_program::shell::quote;
use scenarios_results::{Destination, FinalState, Kind, Row, WrittenFile};
use scenarios_stores::{Access, Error, Protocol, Table, TableKind};
use scenarios_system::processes::environment::{DATA, read_disk};
use scenarios_system::processes::is_http_request;
use scenarios_system::{Exit, Member};
use sim::{HostId, World};
use sim_guest::{FileStatus, SharedVolumes};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// All servers together may take this long, which leaves time for the `dump` commands.
const READ_TIME: Duration = Duration::from_secs(120);
/// The port on which OpenTelemetry receives traces and metrics over gRPC.
const TELEMETRY_PORT: u16 = 4317;
/// The user of a service without a container.
const SYSTEM_USER: &str = "guest";
/// The files that belong to a SQLite database have these endings after its name.
const SQLITE_ENDINGS: [&str; 4] = ["", "-wal", "-journal", "-shm"];
/// The script prints the first byte before each dump, and the second one before the error of a dump that has failed.
const NEXT_DUMP: u8 = 0o36;
const FAILURE: u8 = 0o37;

/// The name of a member in the destinations. The instances of a service share theirs.
pub(crate) fn service_of(member: &Member) -> &str {
    member.service.as_deref().unwrap_or_default()
}

/// The first instance of each service with a `dump` command, with that command.
fn dumps(members: &[Member]) -> impl Iterator<Item = (&Member, &String)> {
    members.iter().filter(|member| member.number == 1).filter_map(|member| Some((member, member.dump.as_ref()?)))
}

/// The member that takes the place of a user's check. Its script runs the `dump` commands of these members.
pub fn reading_member(members: &[Member]) -> Member {
    let mut script = "exec 3>&1".to_owned();
    let mut environment = Vec::new();
    for (index, (member, line)) in dumps(members).enumerate() {
        // The variables of an image describe its own files. Values stay out of the script, because they can be secret.
        let is_own =
            |name: &str| member.container.is_none() || !["PATH", "HOME", "LANG", "LD_LIBRARY_PATH"].contains(&name);
        let own_folder = if member.container.is_some() { DATA } else { "" };
        let mut assignments = format!("KAFKA_TRIAL_DIR=\"$KAFKA_TRIAL_HOSTS\"/{}{own_folder} ", quote(&member.name));
        for (name, value) in member.environment.iter().filter(|(name, _)| is_own(name)) {
            let alias = format!("DUMP_{index}_{}", environment.len());
            assignments += &format!("{}=\"${alias}\" ", quote(name));
            environment.push((alias, value.clone()));
        }
        let line = quote(line);
        script += &format!(
            "\nprintf '\\{NEXT_DUMP:03o}'; error=$(env {assignments}sh -c {line} 2>&1 >&3) || \
             printf '\\{FAILURE:03o}%s %s' $? \"$error\""
        );
    }
    let folder = dumps(members).find_map(|(member, _)| member.folder.clone());
    Member { environment, folder, ..Member::of_check(&script) }
}

/// Adds what the script has printed to the stores that were just read.
pub(crate) fn add_dumps(clients: &ExternalClients, exit: &Exit) {
    let activity = &mut *clients.activity();
    let output = std::mem::take(&mut activity.dump);
    let Some(Stores { state, .. }) = &mut activity.stores else { return };
    let mut parts = output.split(|byte| *byte == NEXT_DUMP).skip(1);
    let is_whole = *exit == Exit::Code(0) && parts.clone().count() == dumps(clients.members()).count();

    for (member, _) in dumps(clients.members()) {
        let service = service_of(member);
        let part = parts.next().unwrap_or_default();
        match part.iter().position(|byte| *byte == FAILURE) {
            _ if output.len() as u64 > clients.plan.max_bytes => {
                state.add_unreadable(service, "its dump is larger than --max-size");
            }
            Some(start) => {
                let error = String::from_utf8_lossy(&part[start + 1..]);
                let (code, text) = error.split_once(' ').unwrap_or((&error, ""));
                let line = broker_types::OneLine(text.lines().next_back().unwrap_or_default()).to_string();
                state.add_unreadable(service, &format!("its dump failed with exit code {code} ({line:.200})"));
            }
            None if is_whole => state.add_dump(service, part),
            None => state.add_unreadable(service, "its dump is incomplete, or is not text"),
        }
    }
}

fn add_tables(state: &mut FinalState, service: &str, tables: Vec<Table>) {
    for Table { kind, database, name, rows, generated, expires_in } in tables {
        let rows = rows.into_iter().map(|stored| {
            let mut row = Row::default();
            stored.fields.iter().for_each(|(name, value)| row.add(name, value));
            row
        });
        let place = |kind| Destination::new(kind, &name, service).in_database(&database);
        generated.iter().for_each(|column| state.add_generated(&place(Kind::Table), column));
        match kind {
            TableKind::Table => state.add(place(Kind::Table), rows),
            TableKind::Collection => state.add(place(Kind::Collection), rows),
            TableKind::Index => state.add_index(place(Kind::Index), rows),
            TableKind::Key => state.add_key(place(Kind::Key), expires_in, rows),
            TableKind::Stream => state.add_key(place(Kind::Stream), expires_in, rows),
            TableKind::Channels => {
                state.add_unreadable(&format!("{service}/channels"), "Redis does not keep the messages of PUBLISH");
            }
        }
    }
}

pub(super) struct Reader {
    pub(super) world: World,
    pub(super) env: SharedEnv,
    /// Of each member but the check.
    pub(super) hosts: Vec<HostId>,
    pub(super) volumes: SharedVolumes,
    pub(super) clients: Arc<ExternalClients>,
}

impl Reader {
    /// Leaves the result in [`crate::Activity::stores`].
    pub(super) async fn read(self) {
        let members = self.clients.members();
        let mut stores =
            Stores { read_at: self.world.now().since(scenarios_runner::history::START), ..Stores::default() };

        let deadline = self.env.mono() + READ_TIME;
        let goal = &self.clients.plan.goal;
        let baseline = goal.comparison().and_then(|comparison| comparison.baseline()?.ok());
        let mut all_openings = baseline.map_or(&goal.variation.servers, |(baseline, _)| baseline.servers()).clone();
        all_openings.extend(
            self.clients.activity().processes.openings.iter().map(|(server, openings)| (*server, openings.clone())),
        );
        let mut unknown: LeanSet<_> = (0..self.hosts.len()).filter(|index| members[*index].dump.is_some()).collect();
        for ((index, port), openings) in
            all_openings.into_iter().filter(|((index, _), _)| members[*index].dump.is_none())
        {
            let member = &members[index];
            let is_http = openings.iter().any(|opening| is_http_request(opening));
            let protocol = openings.iter().find_map(|opening| Protocol::recognize(opening));
            let name = member.service.as_ref().unwrap_or(&member.name);
            let result = match protocol {
                Some(protocol) => self.env.until(deadline, self.read_server(protocol, member, port, openings)).await,
                None => Some(Err(Error::OtherServer)),
            };
            match result {
                Some(Err(Error::OtherServer)) if is_http || port == TELEMETRY_PORT => continue,
                Some(Err(Error::OtherServer)) => {
                    unknown.insert(index);
                    stores.state.add_unreadable(name, &format!("trial does not know the protocol on its port {port}"));
                    continue;
                }
                Some(Ok(tables)) => add_tables(&mut stores.state, name, tables),
                Some(Err(error)) => stores.state.add_unreadable(name, &error.to_string()),
                None => stores.state.add_unreadable(name, "it did not answer in time"),
            }
            stores.servers.push(index);
        }

        let mut shared = self.volumes.written_files();
        for (index, member) in members.iter().enumerate().take(self.hosts.len()) {
            let mut files = sim_guest::written_files(read_disk(&self.world, self.hosts[index]));
            let in_view = |file: &mut sim_guest::WrittenFile| {
                member.path_of_shared(&file.path).map(|path| file.path = path).is_some()
            };
            files.extend(shared.extract_if(.., in_view));
            if !stores.servers.contains(&index) {
                self.add_files(&mut stores.state, index, files, unknown.contains(&index));
            }
        }
        self.clients.activity().stores = Some(stores);
    }

    async fn read_server(
        &self,
        protocol: Protocol,
        member: &Member,
        port: u16,
        openings: Vec<Vec<u8>>,
    ) -> Result<Vec<Table>, Error> {
        let connect = || {
            let connecting = self.env.network().connect(&member.name, port);
            async { Ok(Box::new(Stream::from(connecting.await?)) as Box<dyn scenarios_stores::Stream>) }.boxed()
        };
        let access = Access {
            openings,
            server_variables: member.environment.clone(),
            passwords: self.passwords(),
            system_user: SYSTEM_USER.to_owned(),
            max_bytes: self.clients.plan.max_bytes,
        };
        scenarios_stores::read(protocol, &connect, &access).await
    }

    /// The passwords in the variables and commands of the application.
    fn passwords(&self) -> Vec<String> {
        let members = self.clients.members();
        let inherited = self.clients.application.iter().flat_map(|application| &application.deployment.environment);
        let inherited = inherited.filter_map(|(name, value)| name.to_str().zip(value.to_str()));
        let own =
            members.iter().flat_map(|member| &member.environment).map(|(name, value)| (name.as_str(), value.as_str()));

        let mut all = Vec::new();
        for (name, value) in own.chain(inherited) {
            let name = name.to_ascii_uppercase();
            all.extend((name.contains("PASS") || name.ends_with("_PWD")).then_some(value));
            all.extend(passwords_in(value).into_iter().map(|password| password.text));
        }
        let words = members.iter().flat_map(|member| &member.command);
        all.extend(words.flat_map(|word| passwords_in(word)).map(|password| password.text));
        all.into_iter().map(str::to_owned).collect()
    }

    /// The other files of a server with an unknown protocol are covered by its dump, or by its requirement.
    fn add_files(
        &self,
        state: &mut FinalState,
        index: usize,
        mut files: Vec<sim_guest::WrittenFile>,
        has_only_sqlite: bool,
    ) {
        let member = &self.clients.members()[index];
        let service = service_of(member);
        files.retain(|file| file.kind == FileStatus::FILE);
        let by_path: LeanMap<&Path, &[u8]> =
            files.iter().map(|file| (file.path.as_path(), &file.content[..])).collect();

        let mut of_sqlite = LeanSet::new();
        let mut by_name = LeanMap::<String, Vec<(&Path, Table)>>::new();
        for file in files.iter().filter(|file| scenarios_stores::is_sqlite(&file.content)) {
            let paths = SQLITE_ENDINGS.map(|ending| PathBuf::from(format!("{}{ending}", file.path.display())));
            let [_, wal, journal, _] = paths.each_ref().map(|path| by_path.get(path.as_path()).copied());
            match scenarios_stores::read_sqlite(&file.content, wal, journal, self.clients.plan.max_bytes) {
                Ok(tables) => tables
                    .into_iter()
                    .for_each(|table| by_name.entry(table.name.clone()).or_default().push((&file.path, table))),
                Err(error) => state.add_unreadable(
                    member.service.as_ref().unwrap_or(&member.name),
                    &format!("{}: {error}", file.path.display()),
                ),
            }
            of_sqlite.extend(paths);
        }
        // If several databases have a table, as shards do, it matters in which one a row is.
        for mut tables in by_name.into_values() {
            if tables.len() > 1 {
                for (path, table) in &mut tables {
                    let field = ("sqlite_file".to_owned(), path.as_os_str().as_encoded_bytes().to_vec());
                    table.rows.iter_mut().for_each(|row| row.fields.push(field.clone()));
                }
            }
            add_tables(state, service, tables.into_iter().map(|(_, table)| table).collect());
        }

        let activity = self.clients.activity();
        let others =
            files.iter().filter(|file| !has_only_sqlite && !of_sqlite.contains(&file.path)).map(|file| WrittenFile {
                path: file.path.clone(),
                content: file.content.clone(),
                is_synced: activity.processes.synced_files.contains(&(index, file.inode)),
            });
        let working_folder =
            self.clients.application.as_ref().map(|application| Path::new(&application.deployment.folder));
        let folders = [Some(Path::new(DATA)), member.folder.as_deref(), working_folder];
        let folders =
            Vec::from_iter(folders.into_iter().take(if member.container.is_some() { 1 } else { 3 }).flatten());
        state.add_files(service, &Vec::from_iter(others), &folders);
    }
}
