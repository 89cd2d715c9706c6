//! The scenarios of a campaign: by name, folder and tag, and once for each value of `--compare`.

use super::ExploreArgs;
use crate::arguments::{Common, SettingArgs};
use crate::inputs::selection::{is_file, load_scenario, read_table, remove_bases};
use crate::inputs::settings::{Settings, uncheckable};
use crate::inputs::{folders, simulated_application};
use checker::{Requirement, RequirementKind, Requirements};
use reports::text::{counted, list};
use scenarios_application::simulated::Application;
use scenarios_campaign::plan::{Named, interleaved};
use scenarios_campaign::sources::can_run_on;
use scenarios_campaign::swarm;
use scenarios_file::{CatalogEntry, ClientKind, Software};
use scenarios_program::{Error, Result};
use std::path::Path;

/// The scenarios of a campaign.
pub(super) struct Selection {
    pub(super) scenarios: Vec<Named>,
    /// The scenarios that the command line covers, but that do not run.
    pub(super) left_out: Requirements,
}

/// The requirement that stands for scenarios which do not run. A pass needs the user's own files.
fn left_out(names: &[String], why: &str) -> Option<Requirement> {
    let (files, built_in): (Vec<String>, _) = names.iter().cloned().partition(|name| is_file(name));
    let count = (!built_in.is_empty()).then(|| counted(built_in.len() as u64, "built-in scenario"));
    let has_files = !files.is_empty();
    let what = list(&[files, Vec::from_iter(count)].concat());
    let requirement = RequirementKind::Runs.missing(&names.join(", "), &format!("Left out {what}, because {why}"));
    (!names.is_empty()).then(|| requirement.required_if(has_files))
}

/// Loads the named scenarios, or all scenarios of the catalog that should pass and are not slow.
pub(crate) fn select(
    clients: ClientKind,
    names: &[String],
    described: Option<&str>,
    colored: bool,
) -> Result<Vec<Named>> {
    let catalog: Vec<String>;
    let names = if names.is_empty() {
        let entries = scenarios_file::list_catalog().into_iter();
        let passing = entries.filter(|entry| entry.is_default() && !entry.fails_on_purpose());
        catalog = interleaved(passing);
        &catalog
    } else {
        names
    };
    let named = |name: &String| {
        if name == swarm::NAME {
            return Ok(Named::swarm());
        }
        let loaded = load_scenario(clients, name, described, colored)?;
        Ok(Named { scenario: loaded.scenario, named: name.clone(), flags: Vec::new() })
    };
    names.iter().map(named).collect()
}

fn load_for(application: &Application, name: &str, common: &Common) -> Result<Named> {
    Ok(Named {
        scenario: simulated_application::load(name, application, common)?.scenario,
        named: name.to_owned(),
        flags: Vec::new(),
    })
}

/// Replaces a folder of files, or of the catalog, by its scenarios. An empty name stands for the whole catalog.
fn expand(name: &str, tags: &[String]) -> Result<Vec<String>> {
    if name == swarm::NAME || scenarios_file::find(name).is_some() || Path::new(name).is_file() {
        return Ok(vec![name.to_owned()]);
    }
    if Path::new(name).is_dir() {
        let files = folders::files_below(name.as_ref(), &is_scenario)
            .map_err(|error| Error::InvalidFile(format!("{name}: {error}")))?;
        if files.is_empty() {
            return Err(Error::NothingSelected(format!("{name} has no scenario files")));
        }
        return Ok(files.iter().map(|file| file.display().to_string()).collect());
    }
    let mut entries = scenarios_file::list_catalog();
    entries.retain(|entry| name.is_empty() || entry.is_in(name));
    if entries.is_empty() {
        return Ok(vec![name.to_owned()]);
    }

    Ok(interleaved(entries.into_iter().filter(|entry| !needs_name(entry, tags))))
}

/// Leaves out the files of other tools. A file that cannot be read counts, so that its error is shown.
fn is_scenario(path: &Path) -> bool {
    let is_foreign = || {
        read_table(path).is_some_and(|table| {
            !["name", "extends", "topic", "workload", "step", "nemesis"].iter().any(|key| table.contains_key(*key))
        })
    };
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml")) && !is_foreign()
}

pub(super) fn select_with_settings(
    args: &ExploreArgs,
    application: Option<&Application>,
    common: &Common,
) -> Result<Selection> {
    let wanted = select_with_tags(args, application, common)?;
    let mut names: Vec<String> = wanted.iter().map(|named| named.named.clone()).collect();
    let scenarios = with_variants(wanted, args, application)?;
    names.retain(|name| scenarios.iter().all(|named| named.named != *name));

    let software = &scenarios[0].scenario.cluster.software;
    let why = if software.has_upgrade() {
        "they upgrade no node, or a version cannot run them"
    } else {
        "this broker cannot run them"
    };
    let reason = if args.settings.config.is_empty() && args.settings.set.is_empty() {
        format!("{why}; {}", how_to_ask(software))
    } else {
        format!(
            "{why} with your settings; `{} run NAME` with the same flags says why",
            scenarios_program::shell::program()
        )
    };
    let mut left_out = Requirements::from_iter(left_out(&names, &reason));
    left_out.extend(args.scenarios.iter().filter_map(|name| only_by_name(name, &args.tags)));
    Ok(Selection { scenarios, left_out })
}

/// The scenarios in a folder of the catalog that run only if the user names them or their tag.
fn only_by_name(folder: &str, tags: &[String]) -> Option<Requirement> {
    if !tags.is_empty() || Path::new(folder).exists() || scenarios_file::find(folder).is_some() {
        return None;
    }
    let entries = scenarios_file::list_catalog().into_iter();
    let skipped = entries.filter(|entry| entry.is_in(folder) && needs_name(entry, tags));
    left_out(
        &Vec::from_iter(skipped.map(|entry| entry.name)),
        "they are slow or fail on purpose; name them to run them",
    )
}

fn needs_name(entry: &CatalogEntry, tags: &[String]) -> bool {
    entry.tags.iter().any(|tag| ["slow", "fails-on-purpose"].contains(&tag.as_str()) && !tags.contains(tag))
}

/// Each tag, and each name on the command line, must select a scenario.
fn keep_tagged(scenarios: &mut Vec<Named>, args: &ExploreArgs) -> Result<()> {
    if args.tags.is_empty() {
        return Ok(());
    }
    if let Some(tag) = args.tags.iter().find(|tag| !scenarios.iter().any(|named| named.scenario.tags.contains(tag))) {
        let why = format!("no scenario has such a tag: `{tag}`; `trial scenario list` shows those of the catalog");
        return Err(Error::NothingSelected(why));
    }
    scenarios.retain(|named| named.scenario.tags.iter().any(|tag| args.tags.contains(tag)));
    for name in &args.scenarios {
        let covered = expand(name, &args.tags)?;
        if !scenarios.iter().any(|named| covered.contains(&named.named)) {
            return Err(Error::NothingSelected(format!(
                "--tag selects nothing of {name}; remove that name, or add its tag"
            )));
        }
    }
    Ok(())
}

fn select_with_tags(args: &ExploreArgs, application: Option<&Application>, common: &Common) -> Result<Vec<Named>> {
    if args.storms && application.is_none() {
        return Ok(vec![Named::storms()]);
    }
    if application.is_some() && args.scenarios.is_empty() && args.tags.is_empty() && !args.swarm {
        return Err(Error::usage("name the scenarios for the command, or let `hunt` generate the faults"));
    }
    let all = [if args.swarm { swarm::NAME } else { "" }.to_owned()];
    let names = if args.scenarios.is_empty() { &all[..] } else { &args.scenarios };
    let mut names = names.iter().map(|name| expand(name, &args.tags)).collect::<Result<Vec<_>, _>>()?.concat();
    remove_bases(&mut names);
    let mut scenarios = match application {
        Some(application) => names.iter().map(|name| load_for(application, name, common)).collect::<Result<_, _>>()?,
        None if names.is_empty() => Vec::new(),
        None => {
            let described = Settings::description_of(&args.settings)?;
            select(args.settings.broker.client_kind(), &names, described.as_deref(), common.is_colored())?
        }
    };
    keep_tagged(&mut scenarios, args)?;
    if let Some(application) = application {
        scenarios
            .iter_mut()
            .try_for_each(|named| simulated_application::adapt(&mut named.scenario, &named.named, application))?;
    }
    if scenarios.is_empty() {
        return Err(Error::NothingSelected("these scenarios run only if you name each of them".to_owned()));
    }
    Ok(scenarios)
}

/// Applies the settings, once for each value of `--compare`.
fn with_variants(scenarios: Vec<Named>, args: &ExploreArgs, application: Option<&Application>) -> Result<Vec<Named>> {
    let Some((key, values)) = &args.compare else {
        let typed: &[String] = &args.scenarios;
        return with_settings(scenarios, (&args.settings, application), &|scenario| {
            args.storms || typed.contains(&scenario.named)
        });
    };
    if scenarios.len() > 1 {
        return Err(Error::usage("--compare takes one scenario"));
    }
    let mut variants = Vec::new();
    for (letter, value) in ('a'..).zip(values) {
        let (mut settings, mut variant) = (args.settings.clone(), scenarios.clone());
        settings.set.push(format!("{key}={value}"));
        variant = with_settings(variant, (&settings, application), &|_| true)?;
        // Reports and folders tell scenarios apart by their names.
        let name = &mut variant[0].scenario.name;
        *name = format!(
            "{name:.50}-{letter}-{:.20}",
            value.to_ascii_lowercase().replace(|one: char| !one.is_ascii_alphanumeric(), "-")
        );
        variants.extend(variant);
    }
    Ok(variants)
}

fn how_to_ask(software: &Software) -> String {
    let flags: Vec<_> = software.flags().iter().map(|flag| scenarios_program::shell::quote(flag)).collect();
    format!("`{} run NAME {}` says why", scenarios_program::shell::program(), flags.join(" "))
}

/// Leaves out the scenarios that this broker cannot run.
fn runnable(mut scenarios: Vec<Named>, software: &Software, is_typed: &dyn Fn(&Named) -> bool) -> Result<Vec<Named>> {
    // Any other scenario would only test the older version.
    let is_idle = |one: &Named| {
        software.has_upgrade() && !one.is_swarm() && !one.scenario.actions().any(|action| action.is_upgrade())
    };
    if let Some(one) = scenarios.iter().find(|one| is_idle(one) && (is_typed(one) || scenarios.iter().all(is_idle))) {
        return Err(Error::Usage(format!(
            "{} upgrades no node; add a step `rolling-upgrade`, or remove --upgrade-to",
            one.named
        )));
    }
    scenarios.retain(|named| !is_idle(named));

    let can_run = |named: &Named| {
        can_run_on(software, &named.scenario) && uncheckable(software, &named.named, &named.scenario).is_empty()
    };
    scenarios.retain(|named| is_typed(named) || named.is_swarm() || can_run(named));
    if scenarios.is_empty() {
        let why = how_to_ask(software);
        return Err(Error::NothingSelected(format!("this broker can run none of the scenarios; {why}")));
    }

    // The other scenarios get their broker with their settings, which must see what the user has written.
    Ok(scenarios.into_iter().map(|named| if named.is_swarm() { named.on(software) } else { named }).collect())
}

fn with_settings(
    scenarios: Vec<Named>,
    (args, application): (&SettingArgs, Option<&Application>),
    is_typed: &dyn Fn(&Named) -> bool,
) -> Result<Vec<Named>> {
    let settings = Settings::read_for(args, application)?;
    let mut scenarios = runnable(scenarios, &settings.software, is_typed)?;
    // If none of them suits the settings, the error below explains the first one.
    let suits = |named: &Named| named.is_swarm() || is_typed(named) || settings.suit(&named.named, &named.scenario);
    if !settings.flags.is_empty() && scenarios.iter().any(suits) {
        scenarios.retain(suits);
    }
    for one in scenarios.iter_mut().filter(|one| one.is_swarm() && !settings.flags.is_empty()) {
        let why = "the swarm generates its own clients, topics and sizes; remove --set and --max-memory, and give the settings of brokers to --config";
        let kept = match settings.kept_by_swarm()? {
            Some(kept) if args.max_memory.is_none() => kept,
            _ => return Err(Error::usage(why)),
        };
        (one.scenario.cluster.config, one.flags) = (kept.clone(), settings.flags.clone());
        settings.describe(&mut one.scenario);
    }
    for one in scenarios.iter_mut().filter(|one| !one.is_swarm()) {
        settings.apply(&one.named, &mut one.scenario, None)?;
        one.flags.clone_from(&settings.flags);
    }
    Ok(scenarios)
}
