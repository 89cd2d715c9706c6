//! Which path of this machine stands for a path of the recorded one.

use super::Text;
use super::local::moved;
use super::record::{Place, is_ordinary};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

impl Place {
    /// Its working folder and its home.
    pub fn of_this_process() -> BTreeMap<Place, Text> {
        let home = std::env::var_os("HOME").map(PathBuf::from).filter(|home| is_ordinary(home));
        let both = [(Place::WorkingFolder, std::env::current_dir().ok()), (Place::Home, home)];
        both.into_iter().filter_map(|(place, path)| Some((place, Text::of(path?)))).collect()
    }
}

#[derive(Clone)]
struct Pair {
    recorded: PathBuf,
    local: PathBuf,
    /// `None` for a folder above the working folder, such as the root of a checkout.
    place: Option<Place>,
}

/// Inner ones come first.
#[derive(Clone, Default)]
pub struct Places(Vec<Pair>);

impl Places {
    pub fn new(recorded: &BTreeMap<Place, Text>, local: &BTreeMap<Place, Text>) -> Self {
        let mut pairs = Vec::new();
        for (place, recorded) in recorded {
            let Some(local) = local.get(place) else { continue };
            pairs.push(Pair { recorded: recorded.path().into(), local: local.path().into(), place: Some(*place) });

            let above = recorded.path().ancestors().zip(local.path().ancestors()).skip(1);
            let above = above.filter(|(recorded, _)| *place == Place::WorkingFolder && recorded.parent().is_some());
            pairs.extend(above.map(|(recorded, local)| Pair {
                recorded: recorded.into(),
                local: local.into(),
                place: None,
            }));
        }
        pairs.sort_by_key(|pair| (Reverse(pair.recorded.components().count()), pair.place.is_none()));
        Places(pairs)
    }

    /// The paths that may stand for a recorded one, with the best first.
    pub(crate) fn candidates(&self, path: &Path) -> Vec<PathBuf> {
        let around = || self.0.iter().filter(|pair| path.starts_with(&pair.recorded));
        let root = around().find(|pair| pair.place.is_some()).map_or(Path::new("/"), |pair| &pair.recorded);
        let near = || around().filter(|pair| pair.recorded.starts_with(root));

        // A file that this checkout lacks must not come from the former one, which may still exist.
        let is_of_project = root.parent().is_some() && near().all(|pair| pair.place != Some(Place::Home));
        let moved = near().filter_map(|pair| moved(path, &pair.recorded, &pair.local));
        moved.chain((!is_of_project).then(|| path.to_owned())).collect()
    }

    /// A text as it is, and as it may have been on the recorded machine.
    pub fn spellings(&self, text: &str) -> Vec<String> {
        // Anyone can have written the record, and the text can be a script.
        let is_inert = |path: &&str| path.chars().all(|one| one.is_alphanumeric() || "/._-+@".contains(one));
        let pairs = self.0.iter().filter_map(|pair| pair.local.to_str().zip(pair.recorded.to_str().filter(is_inert)));
        let pairs = pairs.filter(|(local, recorded)| local != recorded && *local != "/");

        let all_at_once = pairs.clone().fold(text.to_owned(), |text, (local, recorded)| text.replace(local, recorded));
        let singly = pairs.map(|(local, recorded)| text.replace(local, recorded));
        [text.to_owned(), all_at_once].into_iter().chain(singly).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(recorded_folder: &str) -> Places {
        let of = |folder, home| [(Place::WorkingFolder, Text::of(folder)), (Place::Home, Text::of(home))].into();
        Places::new(&of(recorded_folder, "/ci"), &of("/src/shop/tests", "/ann"))
    }

    #[test]
    fn a_file_of_the_project_comes_only_from_this_checkout() {
        let candidates = |path: &str| places("/ci/job/tests").candidates(path.as_ref());
        assert_eq!(candidates("/ci/job/tests/a.py"), [Path::new("/src/shop/tests/a.py")]);
        assert_eq!(candidates("/ci/job/lib")[0], Path::new("/src/shop/lib"));
        assert_eq!(candidates("/ci/.m2"), ["/ann/.m2", "/src/.m2", "/ci/.m2"].map(Path::new));
        assert_eq!(candidates("/usr/lib"), [Path::new("/usr/lib")]);
    }

    #[test]
    fn the_name_of_a_recorded_folder_adds_no_command_to_a_script() {
        let spellings = |folder| places(folder).spellings("cd /src/shop/tests").concat();
        assert!(spellings("/ci/job").contains("cd /ci/job"));
        assert!(!spellings("/ci/job; date").contains(';'));
    }
}
