//! Reads the checkpoints of log directories, whose lines are `topic partition offset`.

use broker_types::Offset;
use broker_types::lean::LeanMap;
use bytes::Bytes;

/// The checkpoints of one node, by path. All replicas of a directory ask for the same file, so it is parsed only when it changes.
#[derive(Default)]
pub(crate) struct Checkpoints(LeanMap<String, Parsed>);

#[derive(Default)]
struct Parsed {
    text: Bytes,
    /// By `topic partition`.
    offsets: LeanMap<String, Offset>,
}

impl Checkpoints {
    /// Like [`entry`], for a caller that asks again and again.
    pub(crate) fn entry(&mut self, read: &dyn Fn(&str) -> Bytes, folder: &str, file: &str) -> Option<Offset> {
        let (path, key) = path_and_key(folder, file)?;
        let text = read(&path);

        let parsed = self.0.entry(path).or_default();
        if parsed.text != text {
            parsed.offsets.clear();
            for (key, offset) in entries(&text) {
                parsed.offsets.entry(key.to_owned()).or_insert(offset);
            }
            parsed.text = text;
        }
        parsed.offsets.get(&key).copied()
    }
}

/// The offset of the replica in `folder` in the checkpoint `file` of its log directory.
pub(crate) fn entry(read: &dyn Fn(&str) -> Option<Bytes>, folder: &str, file: &str) -> Option<Offset> {
    let (path, wanted) = path_and_key(folder, file)?;
    entries(&read(&path)?).find_map(|(key, offset)| (key == wanted).then_some(offset))
}

fn path_and_key(folder: &str, file: &str) -> Option<(String, String)> {
    let (directory, name) = folder.trim_end_matches('/').rsplit_once('/')?;
    let (topic, partition) = name.rsplit_once('-')?;
    Some((format!("{directory}/{file}"), format!("{topic} {partition}")))
}

fn entries(text: &[u8]) -> impl Iterator<Item = (&str, Offset)> {
    str::from_utf8(text).unwrap_or_default().lines().filter_map(|line| {
        let (key, offset) = line.rsplit_once(' ')?;
        Some((key, Offset(offset.parse().ok()?)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_parsed_again_only_when_it_changes() {
        let mut known = Checkpoints::default();
        let mut ask = |text: &str, folder| {
            let offset = known.entry(&|_| Bytes::from(text.to_owned()), folder, "points");
            (offset.map(|offset| offset.0), known.0["/data/points"].text.as_ptr())
        };

        let (offset, parsed) = ask("0\n2\na-b 1 5\na-b 10 7\n", "/data/a-b-1/");
        assert_eq!(offset, Some(5));
        assert_eq!(ask("0\n2\na-b 1 5\na-b 10 7\n", "/data/a-b-10/"), (Some(7), parsed));
        assert_eq!(ask("0\n2\na-b 1 6\na-b 11 7\n", "/data/a-b-1/").0, Some(6));
        assert_eq!(ask("0\n2\na-b 1 6\na-b 11 7\n", "/data/a-b-10/").0, None);
    }
}
