//! Which copy of a class Java loads: `--patch` comes first, and no other class of Kafka may have different copies.

use broker_types::lean::LeanMap;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::Xxh3;

/// The most files and folders in the folder of a patch. This also ends a loop of links.
const MAX_FILES: usize = 50_000;
const MAX_FILE_MIB: u64 = 512;

pub(super) fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

pub(super) fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    all.sort();
    all
}

/// Entries of a class path, with the classes of Kafka in them.
#[derive(Default)]
pub(super) struct Classes {
    pub(super) paths: Vec<PathBuf>,
    /// Of the names and the contents of all files.
    pub(super) hash: Xxh3,
    /// The checksum of each class of Kafka, and the index of the first path that has it.
    of_kafka: LeanMap<String, (u32, usize)>,
    /// The number of all classes.
    count: usize,
    /// The first class with different copies, in a sentence.
    pub(super) conflict: Option<String>,
}

fn read(file: &Path) -> Result<Vec<u8>, String> {
    let failed = |error| format!("{}: {error}", file.display());
    let metadata = file.metadata().map_err(failed)?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_MIB << 20 {
        return Err(format!("{}: expected a regular file of at most {MAX_FILE_MIB} MiB", file.display()));
    }
    std::fs::read(file).map_err(failed)
}

/// Whether a class file has this name among its constants, where each text follows its tag and its length.
fn is_named(bytes: &[u8], name: &str) -> bool {
    let length = u16::try_from(name.len()).unwrap_or(0).to_be_bytes();
    let constant = [&[1][..], &length, name.as_bytes()].concat();
    bytes.windows(constant.len()).any(|window| window == constant)
}

impl Classes {
    /// Reads the values of `--patch`.
    pub(super) fn of_patches(patches: &[String]) -> Result<Self, String> {
        let mut classes = Classes::default();
        for patch in patches {
            let (path, before) = (Path::new(patch).canonicalize(), classes.count);
            match path.map_err(|error| format!("the patch {patch}: {error}"))? {
                folder if folder.is_dir() => classes.add_folder(&folder)?,
                jar => classes.add_jar(&jar)?,
            }
            if classes.count == before {
                return Err(format!("the patch {patch} has no classes; compile it with `javac -d FOLDER`"));
            }
        }
        match &classes.conflict {
            Some(conflict) => Err(format!("{conflict}; give only one of them to --patch")),
            None => Ok(classes),
        }
    }

    pub(super) fn add_jar(&mut self, jar: &Path) -> Result<(), String> {
        let bytes = read(jar)?;
        self.hash.update(name_of(jar).as_bytes());
        self.hash.update(&bytes);
        self.paths.push(jar.to_owned());

        let invalid = |_| format!("{} is cut off or is not a jar; get that file again", jar.display());
        for entry in rawzip::ZipArchive::from_slice(&bytes).map_err(invalid)?.entries() {
            let entry = entry.map_err(invalid)?;
            if let Some(class) = entry.file_path().as_ref().strip_suffix(b".class") {
                self.add_class(&String::from_utf8_lossy(class), entry.crc32());
            }
        }
        Ok(())
    }

    /// Adds the classes below a folder, and then its jars.
    fn add_folder(&mut self, root: &Path) -> Result<(), String> {
        self.paths.push(root.to_owned());
        let (mut open, mut jars) = (entries(root), Vec::new());
        for _ in 0..=MAX_FILES {
            let Some(path) = open.pop() else { return jars.iter().try_for_each(|jar: &PathBuf| self.add_jar(jar)) };
            let name = path.strip_prefix(root).unwrap_or(&path).to_string_lossy();
            if path.is_dir() {
                open.extend(entries(&path));
            } else if let Some(class) = name.strip_suffix(".class") {
                let bytes = read(&path)?;
                if !is_named(&bytes, class) {
                    let remedy = "give --patch the folder in which the packages begin";
                    return Err(format!("Java would not find the class in {}; {remedy}", path.display()));
                }
                self.hash.update(&bytes);
                self.add_class(class, crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, &bytes) as u32);
            } else if path.extension().is_some_and(|extension| extension == "jar") {
                jars.push(path);
            }
        }
        Err(format!("the patch {} has more than {MAX_FILES} files", root.display()))
    }

    fn add_class(&mut self, name: &str, checksum: u32) {
        self.count += 1;
        let is_of_kafka = name.starts_with("kafka/") || name.starts_with("org/apache/kafka/");
        if !is_of_kafka || name.ends_with("package-info") {
            return;
        }

        let last = self.paths.len() - 1;
        let (known, first) = *self.of_kafka.entry(name.to_owned()).or_insert((checksum, last));
        if known != checksum && self.conflict.is_none() {
            let [one, other] = [first, last].map(|index| self.paths[index].display());
            self.conflict = Some(format!("{one} and {other} have different copies of {}", name.replace('/', ".")));
        }
    }

    /// The number of these classes that differ from their copies in `other`.
    pub(super) fn changes_of(&self, other: &Classes) -> usize {
        let differs = |name: &str, own: u32| other.of_kafka.get(name).is_some_and(|(theirs, _)| own != *theirs);
        self.of_kafka.iter().filter(|(name, (own, _))| differs(name, *own)).count()
    }
}
