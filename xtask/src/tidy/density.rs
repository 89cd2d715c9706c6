//! Counts three habits that make code hard to read. Older code has them, so their numbers may fall, but not rise.

use super::Finding;
use super::sources::is_module;
use std::collections::BTreeMap;
use syn::visit::{self, Visit};
use syn::{Expr, Pat};

/// Each habit, what to write in its place, and how often the code may have it.
const HABITS: [(&str, &str, usize); 3] = [
    ("`let (a, b) = (x, y)`", "give each name its own `let`", 1542),
    ("a `filter` that ignores its argument", "write an `if`", 405),
    ("a variable named `one`", "name what it is", 835),
];

#[derive(Default)]
struct Counts {
    tuples: usize,
    filters: usize,
    ones: usize,
}

impl Visit<'_> for Counts {
    fn visit_local(&mut self, local: &syn::Local) {
        let value = local.init.as_ref().map(|init| &*init.expr);
        self.tuples += usize::from(matches!((&local.pat, value), (Pat::Tuple(_), Some(Expr::Tuple(_)))));
        visit::visit_local(self, local);
    }

    fn visit_expr_method_call(&mut self, call: &syn::ExprMethodCall) {
        if call.method == "filter"
            && let Some(Expr::Closure(closure)) = call.args.first()
        {
            self.filters += usize::from(matches!(closure.inputs.first(), Some(Pat::Wild(_))));
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_pat_ident(&mut self, pattern: &syn::PatIdent) {
        self.ones += usize::from(pattern.ident == "one");
    }
}

fn count<'a>(texts: impl Iterator<Item = &'a str>) -> [usize; 3] {
    let mut counts = Counts::default();
    for syntax in texts.filter_map(|text| syn::parse_file(text).ok()) {
        counts.visit_file(&syntax);
    }
    [counts.tuples, counts.filters, counts.ones]
}

pub(super) fn check(texts: &BTreeMap<String, String>) -> Vec<Finding> {
    let sources = texts.iter().filter(|(file, _)| file.ends_with(".rs") && is_module(file));
    let counts = count(sources.map(|(_, text)| text.as_str()));

    let risen = HABITS.into_iter().zip(counts).filter(|((.., most), found)| found > most);
    let finding = |((habit, advice, most), found)| {
        Finding::new(file!(), 0, format!("the code has {habit} {found} times, and {most} are allowed: {advice}"))
    };
    risen.map(finding).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn counts_the_habits_but_not_what_looks_like_them() {
        let dense = "fn f() { let (a, b) = (1, 2); x.filter(|_| y).map(|one| one); }";
        let plain = "fn f() { let (a, b) = pair(); x.filter(|y| y).map(|_| one()); }";
        assert_eq!([dense, plain].map(|text| super::count([text].into_iter())), [[1; 3], [0; 3]]);
    }
}
