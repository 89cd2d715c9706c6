//! The jars of a version, of a distribution or of a checkout.

use super::classes::{Classes, entries, name_of};
use scenarios_agent::{cache, in_path, maven};
use std::io;
use std::path::{Path, PathBuf};

/// `VERSION` is replaced.
const POM: &str = include_str!("pom.xml");
const MAX_JARS: usize = 1000;
/// Linux's limit for one argument.
const MAX_CLASS_PATH: usize = 128 << 10;

/// Why a version of Kafka cannot be used.
#[derive(Debug)]
pub struct Unavailable {
    /// A sentence with the cause and the remedy.
    pub why: String,
    /// Another try can succeed.
    pub may_pass: bool,
}

impl From<String> for Unavailable {
    fn from(why: String) -> Self {
        Unavailable { why, may_pass: false }
    }
}

pub(super) struct Jars {
    pub(super) version: String,
    pub(super) class_path: String,
    pub(super) hash: String,
    /// The number of Kafka's classes that the patches change.
    pub(super) patched_classes: usize,
}

fn is_version(text: &str) -> bool {
    super::release(text).is_some() && text.chars().all(|one| one.is_ascii_alphanumeric() || ".-".contains(one))
}

fn jars_in(folder: &Path) -> Vec<PathBuf> {
    let is_other = |name: &str| ["-test.jar", "-sources.jar", "doc.jar"].iter().any(|end| name.ends_with(end));
    let is_jar = |path: &PathBuf| path.extension().is_some_and(|one| one == "jar") && !is_other(name_of(path));
    entries(folder).into_iter().filter(is_jar).collect()
}

/// A distribution has `libs`. In a checkout, Gradle copies what the broker depends on into a folder of `core`.
fn jars_of(root: &Path) -> Vec<PathBuf> {
    let build = root.join("core/build");
    let copied = entries(&build).into_iter().filter(|path| name_of(path).starts_with("dependant-libs"));
    let built = entries(root).into_iter().flat_map(|module| [module.join("build/libs"), module.join("api/build/libs")]);
    let checkout = built.chain(copied).flat_map(|folder| jars_in(&folder)).collect();
    [jars_in(&root.join("libs")), checkout, jars_in(root)].into_iter().find(|jars| !jars.is_empty()).unwrap_or_default()
}

/// Lets Maven copy the jars into a new folder, which gets its name only when it is complete.
fn fetch(
    version: &str,
    folder: &Path,
    goal: [&str; 2],
    check: fn(&Path) -> Result<(), String>,
) -> Result<(), Unavailable> {
    let by_hand = "or unpack a distribution and give its folder to --kafka";
    let maven = in_path("mvn")
        .ok_or_else(|| format!("fetching Apache Kafka {version} needs Maven; install `mvn`, {by_hand}"))?;
    eprintln!("fetching Apache Kafka {version} into {}", folder.display());
    let explain = |failure: maven::Failure| Unavailable {
        may_pass: failure.cause.may_pass(),
        why: match failure.cause {
            maven::Cause::UnknownKafka => {
                format!("Maven has no Apache Kafka {version}; name a released version such as 4.3.1, {by_hand}")
            }
            _ => format!("cannot fetch Apache Kafka {version}: {}", failure.text),
        },
    };
    let failed = |error: io::Error| explain(error.into());

    let work = tempfile::tempdir_in(cache()?).map_err(failed)?;
    std::fs::write(work.path().join("pom.xml"), POM.replace("VERSION", version)).map_err(failed)?;
    maven::run(&maven, work.path(), &["-DoutputDirectory=libs", goal[0], goal[1]]).map_err(explain)?;
    check(work.path())?;

    // Another process may have been faster.
    std::fs::rename(work.path(), folder).or_else(|error| if folder.is_dir() { Ok(()) } else { Err(failed(error)) })
}

impl super::Apache {
    /// The jar of Kafka's own tests, which has its plug-in for tiered storage.
    pub(crate) fn plug_in_path(&self) -> Result<PathBuf, String> {
        let name = format!("kafka-storage-{}-test.jar", self.version);
        let own = ["libs", "storage/build/libs"].map(|place| Path::new(&self.given).join(place).join(&name));
        let cached = self.plug_in_folder()?.join("libs").join(name);
        Ok(own.iter().find_map(|jar| jar.canonicalize().ok()).unwrap_or(cached))
    }

    fn plug_in_folder(&self) -> Result<PathBuf, String> {
        Ok(cache()?.join(format!("{}-plug-in", self.version)))
    }

    /// Fetches what a scenario with tiered storage needs.
    pub fn fetch_plug_ins(&self) -> Result<(), Unavailable> {
        self.versions().try_for_each(|kafka| kafka.fetch_plug_in())
    }

    /// Does nothing if the given folder or the cache has it.
    pub(crate) fn fetch_plug_in(&self) -> Result<(), Unavailable> {
        if self.plug_in_path()?.exists() {
            return Ok(());
        }
        let artifact = format!("-Dartifact=org.apache.kafka:kafka-storage:{}:jar:test", self.version);
        fetch(&self.version, &self.plug_in_folder()?, ["dependency:copy", &artifact], |_| Ok(()))
    }
}

impl Jars {
    /// A folder wins over a version of the same name.
    pub(super) fn find(given: &str, patches: &Classes) -> Result<Self, Unavailable> {
        if Path::new(given).is_dir() {
            return Ok(Self::read(Path::new(given), patches)?);
        }
        if !is_version(given) {
            return Err(format!("`{given}` is neither a version such as 4.3.1 nor a folder").into());
        }
        super::check_age(given)?;
        let folder = cache()?.join(given);
        if !folder.is_dir() {
            fetch(given, &folder, ["dependency:copy-dependencies", "-DincludeScope=runtime"], |work| {
                Jars::read(work, &Classes::default()).map(drop)
            })?;
        }
        Self::read(&folder, patches)
            .map_err(|why| format!("{why}; remove {} to fetch it again", folder.display()).into())
    }

    fn read(root: &Path, patches: &Classes) -> Result<Self, String> {
        let shown = root.display();
        let jars = jars_of(&root.canonicalize().map_err(|error| format!("{shown}: {error}"))?);
        let brokers =
            jars.iter().filter_map(|jar| name_of(jar).strip_prefix("kafka_2.")?.strip_suffix(".jar")?.split_once('-'));
        let mut versions: Vec<&str> =
            brokers.map(|(_, version)| version).filter(|version| is_version(version)).collect();
        versions.dedup();
        let version = match versions[..] {
            [version] => version.to_owned(),
            [] => {
                return Err(format!(
                    "{shown} has no jar of Kafka's broker; name a distribution, or a checkout after `./gradlew jar`"
                ));
            }
            _ => {
                return Err(format!(
                    "{shown} has the jars of several versions: {}; remove the others",
                    versions.join(", ")
                ));
            }
        };
        super::check_age(&version)?;

        let own: Vec<&PathBuf> = jars.iter().filter(|jar| !patches.paths.contains(jar)).collect();
        let paths = patches.paths.iter().chain(own.iter().copied()).map(|path| {
            let usable = path.to_str().filter(|path| !path.contains(':'));
            usable.ok_or_else(|| format!("Java cannot use the path {}; move it to one without a colon", path.display()))
        });
        let class_path = paths.collect::<Result<Vec<_>, _>>()?.join(":");
        if jars.len() > MAX_JARS || class_path.len() >= MAX_CLASS_PATH {
            return Err(format!("{shown} has more than {MAX_JARS} jars, or their paths have more than 128 KiB"));
        }

        // Java takes the first copy of a class, so the names of the jars would decide whether a fix is tested.
        let mut classes = Classes::default();
        own.into_iter().try_for_each(|jar| classes.add_jar(jar))?;
        if let Some(conflict) = &classes.conflict {
            return Err(format!("{conflict}; give the one that must count to --patch, or remove the other"));
        }

        if !patches.paths.is_empty() {
            classes.hash.update(&patches.hash.digest().to_le_bytes());
        }
        let hash = format!("{:016x}", classes.hash.digest());
        Ok(Jars { version, class_path, hash, patched_classes: patches.changes_of(&classes) })
    }
}
