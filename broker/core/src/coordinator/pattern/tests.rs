use super::*;
use proptest::prelude::*;

fn is_match(regex: &str, alphabet: Alphabet, name: &str) -> bool {
    Pattern::new(regex, alphabet).unwrap().matches(name, &mut 1_000_000_000).unwrap()
}

#[test]
fn expressions_mean_what_they_mean_in_re2j() {
    let table = [
        (r"\Qorders.eu\E.*", "orders.eu-1", "orders-eu"),
        (r"\Qa.", "a.", "ab"),
        (r"[\w-.]+", "a-b.c", "é"),
        (r"\pL+", "abc", "a1"),
        (r"\p{Greek}\P{^Lu}", "αA", "αa"),
        (r"orders-{env}", "orders-{env}", "orders-"),
        (r"a{,2}b{01}", "a{,2}b{01}", "ab"),
        (r"a{2,3}?", "aaa", "aaaa"),
        (r"a|ab", "ab", "abb"),
        (r"[a&&b]", "&", "c"),
        (r"[][a-]+", "][a-", "b"),
        (r"[^[:^digit:]]", "1", "a"),
        (r"\<\101\x42\x{43}", "<ABC", "ABC"),
        (r"((?i)a)b", "Ab", "AB"),
        (r"(?i)[^k]", "a", "K"),
        (r"^(?P<x>a)\b.$", "a-", "ab"),
        (r"(?s:.).", "\na", "a\n"),
    ];
    for (regex, matching, other) in table {
        for (name, expected) in [(matching, true), (other, false)] {
            assert_eq!(is_match(regex, Alphabet::Unicode, name), expected, "{regex} on {name}");
            assert_eq!(is_match(regex, Alphabet::Ascii, name), expected && name.is_ascii(), "{regex} on {name}");
        }
    }
}

#[test]
fn what_re2j_refuses_is_refused() {
    let all = r"a{1001} a{2,1} orders.*+ (?x)a (?-) (?=a) (?<!a) (?<a>)(?<a>) ( ) [ [] [b-a] [a-\d] [[:x:]] * \ \1 \e \Z \x4 \p{Letter}";
    for regex in all.split(' ') {
        assert!(Pattern::new(regex, Alphabet::Ascii).is_err(), "{regex}");
    }
}

#[test]
fn expressions_have_bounds() {
    let table = [
        ("a".repeat(32_768), "longer than"),
        ("(".repeat(30_000), "nesting"),
        (format!("a{}", "*(?i)".repeat(6000)), "nesting"),
        (r"(?i)\p{Any}".repeat(2000), "large character classes"),
        ("((a{1000}){1000}){1000}".to_owned(), "limit"),
    ];
    for (regex, cause) in table {
        let problem = Pattern::new(&regex, Alphabet::Unicode).err().unwrap();
        assert!(problem.contains(cause) && problem.len() < 500, "{problem}");
    }
    assert!(is_match(&format!("{}{}", "(a|b".repeat(50), ")*".repeat(50)), Alphabet::Ascii, "bba"));
}

#[test]
fn a_filter_gives_up_only_on_an_expensive_expression() {
    let name = "a".repeat(9000);
    let filter = |regex| Pattern::new(regex, Alphabet::Unicode).unwrap().filter([&*name, "b"].into_iter(), |it| it);
    assert_eq!(filter("a.*"), Some(vec![&*name]));
    assert_eq!(filter("((a?){100}){100}"), None);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn pauses_do_not_change_the_result(regex in r"([ab.]\*?|[ab.]|[-^$|()\[\]{}\\?1pxé]){0,6}", name in "[abé]{0,4}") {
        if let Ok(mut pattern) = Pattern::new(&regex, Alphabet::Unicode) {
            let in_steps = (0..name.len() + 2).find_map(|_| pattern.matches(&name, &mut 1));
            prop_assert_eq!(in_steps, Some(is_match(&regex, Alphabet::Unicode, &name)));
        }
    }
}
