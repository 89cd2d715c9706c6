//! Python's caches of byte code. Each has the time and the path of its source, so no two checkouts have equal ones.

use std::ops::Range;
use std::path::{Path, PathBuf};

pub(crate) const CACHE: &str = "__pycache__";
/// Zero if the cache is valid for one time of its source (PEP 552).
const FLAGS: Range<usize> = 4..8;
const TIME: Range<usize> = 8..12;

pub(crate) fn is_installed(path: &Path) -> bool {
    let path = path.to_string_lossy();
    ["/site-packages/", "/dist-packages/", "/lib/python", "/lib64/python", "/lib/pypy"]
        .iter()
        .any(|part| path.contains(part))
}

/// Guests see a project without caches, as after a checkout. Compiling its libraries too would cost each start seconds.
pub(crate) fn is_hidden(path: &Path) -> bool {
    path.ends_with(CACHE) && !is_installed(path)
}

pub(crate) fn source_of(cache: &Path) -> Option<PathBuf> {
    let folder = cache.parent().filter(|folder| folder.ends_with(CACHE))?;
    let (module, _) = cache.file_name()?.to_str()?.strip_suffix(".pyc")?.split_once('.')?;
    Some(folder.with_file_name(format!("{module}.py")))
}

/// Turns the cache of one copy of a source into that of another. Each has its path and its time. `None` if the cache is stale.
pub(crate) fn move_cache(mut cache: Vec<u8>, from: (&Path, i64), to: (&Path, i64)) -> Option<Vec<u8>> {
    let stamp = |nanoseconds: i64| ((nanoseconds / 1_000_000_000) as u32).to_le_bytes();
    if cache.get(FLAGS)? == [0; 4] {
        cache.get_mut(TIME).filter(|time| **time == stamp(from.1))?.copy_from_slice(&stamp(to.1));
    }

    // The path is there once, after a byte with its length.
    let encoded = |path: &Path| {
        let bytes = path.as_os_str().as_encoded_bytes();
        Some([&[u8::try_from(bytes.len()).ok().filter(|_| bytes.is_ascii())?], bytes].concat())
    };
    if let Some((old, new)) = encoded(from.0).zip(encoded(to.0))
        && let Some(at) = cache.windows(old.len()).position(|bytes| bytes == old)
    {
        cache.splice(at..at + old.len(), new);
    }
    Some(cache)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_cache_gets_another_time_and_path() {
        let cache = b"MAGI\0\0\0\0\x07\0\0\0SIZEz\x05/a.py.";
        let moved = |time| move_cache(cache.into(), ("/a.py".as_ref(), time), ("/ci/a.py".as_ref(), 9_000_000_001));
        assert_eq!(moved(7_500_000_000).unwrap(), b"MAGI\0\0\0\0\x09\0\0\0SIZEz\x08/ci/a.py.");
        assert_eq!(moved(8_000_000_000), None);
    }
}
