//! Turns the counts of an LCOV file into ranges of lines that never ran.

use anyhow::{Context, Result, ensure};
use std::fmt::Write;

/// One line for each file with such ranges, and then the share of each crate.
pub(super) fn report(lcov: &str, folders: &[&str]) -> Result<String> {
    let (mut files, mut totals) = (String::new(), String::new());
    for folder in folders {
        let (mut ran, mut all) = (0, 0);
        for record in lcov.split("end_of_record") {
            let path = record.lines().find_map(|line| line.strip_prefix("SF:")).unwrap_or_default();
            let Some(start) = path.rfind(&format!("{folder}/src/")) else { continue };
            let lines = record.lines().filter_map(|line| line.strip_prefix("DA:"));
            let lines = lines.map(|line| line.split_once(',').map(|(number, count)| (number, count != "0")));
            let lines: Vec<_> = lines.collect::<Option<_>>().with_context(|| format!("invalid counts for {path}"))?;
            let missed = lines.iter().filter(|(_, has_run)| !has_run).count();
            (ran, all) = (ran + lines.len() - missed, all + lines.len());
            if missed > 0 {
                writeln!(files, "{}: {missed} of {} lines never ran: {}", &path[start..], lines.len(), ranges(&lines))?;
            }
        }
        ensure!(ran > 0, "no line of {folder} ran; the campaign needs at least one seed");
        let permille = ran * 1000 / all;
        writeln!(totals, "{folder}: {}.{} % of the lines ran ({ran} of {all})", permille / 10, permille % 10)?;
    }
    Ok(format!("{files}\n{totals}"))
}

/// A range continues over lines without code.
fn ranges(lines: &[(&str, bool)]) -> String {
    let ranges = lines.split(|(_, has_run)| *has_run).filter_map(|range| match range {
        [] => None,
        [(only, _)] => Some((*only).to_owned()),
        [(first, _), .., (last, _)] => Some(format!("{first}-{last}")),
    });
    ranges.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lines_of_the_measured_crates_count() {
        let lcov =
            "SF:x/a/src/f.rs\nDA:1,0\nDA:4,0\nDA:5,10\nDA:6,0\nend_of_record\nSF:x/b/src/g.rs\nDA:1,0\nend_of_record\n";
        let expected = "a/src/f.rs: 3 of 4 lines never ran: 1-4, 6\n\na: 25.0 % of the lines ran (1 of 4)\n";
        assert_eq!(report(lcov, &["a"]).unwrap(), expected);
        assert!(report(lcov, &["b"]).is_err());
    }
}
