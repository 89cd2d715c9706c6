//! The words of reports and their meanings. Pages, `trial explain` and the manual take them from here.

/// A line of `glossary.tsv`.
#[derive(Clone, Copy, Debug)]
pub struct Term {
    names: &'static str,
    pub meaning: &'static str,
    /// The number of the lesson that shows it.
    pub lesson: Option<&'static str>,
    /// Other words for the term, which flags, JSON fields and older reports use.
    aliases: Option<&'static str>,
    /// These stand before the empty line. Pages explain them in place.
    pub(crate) is_of_kafka: bool,
}

impl Term {
    /// The standard names, and then the aliases.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.names.split(", ").chain(self.aliases())
    }

    pub fn aliases(self) -> impl Iterator<Item = &'static str> {
        self.aliases.into_iter().flat_map(|aliases| aliases.split(", "))
    }
}

pub fn terms() -> impl Iterator<Item = Term> {
    include_str!("glossary.tsv").split("\n\n").zip([true, false]).flat_map(|(part, is_of_kafka)| {
        part.lines().filter_map(move |line| {
            let mut cells = line.split('\t');
            Some(Term {
                names: cells.next()?,
                meaning: cells.next()?,
                lesson: cells.next().filter(|lesson| !lesson.is_empty()),
                aliases: cells.next(),
                is_of_kafka,
            })
        })
    })
}

#[cfg(test)]
mod tests {

    #[test]
    fn the_manual_has_this_glossary() {
        let mut rows: Vec<_> = super::terms()
            .map(|term| {
                let aliases = term.aliases.map(|aliases| format!(" Also called: {aliases}.")).unwrap_or_default();
                format!("| {} | {}{aliases} | {} |\n", term.names, term.meaning, term.lesson.unwrap_or_default())
            })
            .collect();
        rows.sort_by_key(|row| row.to_lowercase());
        let text = format!(
            "# Glossary\n\n<!-- Generated from reports/src/render/glossary.tsv. -->\n\n`trial explain WORD` prints these, and also knows \
             commands, checks, coverage points, faults, reasons for losses and error codes.\n\n\
             | term | meaning | lesson |\n|---|---|--:|\n{}",
            rows.concat()
        );
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/GLOSSARY.md");
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, &text).unwrap();
        }
        assert_eq!(std::fs::read_to_string(path).unwrap(), text, "run the tests with UPDATE_DOCS=1");
    }
}
