//! Regular expressions in RE2's syntax whose results are known.

use super::round::Round;

pub(super) const INVALID: &[&str] = &[
    "(round",
    "round)",
    "[round",
    "*round",
    "r**",
    "r{3,2}",
    "r{1001}",
    "[z-a]",
    "(?=r)",
    "(?P<>r)",
    r"(r)\1",
    r"\y",
    r"\x7",
    r"\p{Round}",
    r"\p{round}",
    "[[:round:]]",
];

/// Pairs of an expression that matches `round.` and a similar one that does not.
const PREFIXES: &[[&str; 2]] = &[
    [r"round\.", r"ound\."],
    [r"\Qround.\E", r"\Qr.und.\E"],
    [r"(?i)ROUND[.]", r"(?i:R)OUND[.]"],
    [r"(?is)R(?-i)o.nd\.", r"(?i)R(?-i)OUND\."],
    [r"^r[a-z]{4}\.", r"^r[a-z]{3}\."],
    [r"r\w{2,4}?\b\.", r"r\w{5,}\."],
    [r"(?P<name>square|round)+\.", r"(?P<name>square|oval)*\."],
    [r"r[[:lower:]]+\.", r"r[[:^lower:]]+\."],
    [r"r\pL\p{Latin}\P{Lu}\p{Any}\.", r"r\p{Greek}und\."],
    [r"\x72\x{6f}\165nd\t?\.", r"\x52ound\."],
    [r"r[^\d\s]\S\Dd\.", r"r[^\w]und\."],
    [r"(?m)\Ar\Bound\.", r"r\bound\."],
];

/// Draws an expression that matches the round's name, or one that does not. Neither matches the name of another round.
pub(super) fn draw(round: &mut Round<'_>, matches: bool) -> Option<String> {
    let prefix = round.caller.pick(PREFIXES)?[usize::from(!matches)];
    Some(round.topic.as_str().replace("round.", prefix))
}
