//! Finds all mutations of a source file.

use anyhow::Result;
use std::ops::{Range, RangeInclusive};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Expr, Signature, Stmt};

/// Stands for the call of `switch::choose` up to its first argument.
const CHOOSE: &str = "CHOOSE(";

#[derive(Clone, Debug)]
pub(super) struct Mutation {
    /// Stays the same when other code changes.
    pub(super) hash: u64,
    pub(super) file: String,
    pub(super) line: usize,
    /// The lines of its function.
    pub(super) function: RangeInclusive<usize>,
    pub(super) description: String,
    pub(super) bytes: Range<usize>,
    replacement: String,
}

impl Mutation {
    pub(super) fn id(&self) -> String {
        format!("{:06x}", self.hash & 0xff_ffff)
    }

    pub(super) fn overlaps(&self, other: &Mutation) -> bool {
        self.file == other.file && self.bytes.start < other.bytes.end && other.bytes.start < self.bytes.end
    }

    /// Keeps the numbers of the lines, so that errors of the compiler can be traced back.
    pub(super) fn apply(&self, number: usize, text: &mut String) {
        let code = self.replacement.replace(CHOOSE, &format!("broker_types::mutant::choose({number}, "));
        let lost = text[self.bytes.clone()].matches('\n').count().saturating_sub(code.matches('\n').count());
        text.replace_range(self.bytes.clone(), &(code + &"\n".repeat(lost)));
    }
}

pub(super) fn find(file: &str, text: &str) -> Result<Vec<Mutation>> {
    let mut finder = Finder { file, text, function: None, found: Vec::new() };
    finder.visit_file(&syn::parse_file(text)?);
    Ok(finder.found)
}

struct Finder<'a> {
    file: &'a str,
    text: &'a str,
    function: Option<RangeInclusive<usize>>,
    found: Vec<Mutation>,
}

fn is_conditional(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident("cfg"))
}

fn is_logical(expr: &Expr) -> bool {
    matches!(expr, Expr::Binary(binary) if matches!(binary.op, BinOp::And(_) | BinOp::Or(_)))
}

impl<'a> Finder<'a> {
    fn code(&self, node: &dyn Spanned) -> &'a str {
        &self.text[node.span().byte_range()]
    }

    fn add(&mut self, node: &dyn Spanned, change: &str, replacement: String) {
        let (code, span) = (self.code(node), node.span());
        let is_testbed = code.contains("planted(") || code.contains("invariants");
        let Some(function) = self.function.clone().filter(|_| !is_testbed) else { return };
        let short: String = code.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(90).collect();
        let (file, description) = (self.file.to_owned(), format!("`{short}` {change}"));
        let repeats = self.found.iter().filter(|other| other.description == description).count();
        let hash = xxhash_rust::xxh3::xxh3_64(format!("{file} {description} {repeats}").as_bytes());
        let (line, bytes) = (span.start().line, span.byte_range());
        self.found.push(Mutation { hash, file, line, function, description, bytes, replacement });
    }

    fn fix(&mut self, condition: &Expr, value: bool) {
        if !is_logical(condition) && !matches!(condition, Expr::Let(_)) {
            self.add(condition, &format!("is always {value}"), format!("{CHOOSE}{}, {value})", self.code(condition)));
        }
    }

    fn enter(&mut self, attributes: &[Attribute], signature: &Signature, body: &syn::Block) {
        let name = signature.ident.to_string();
        if !is_conditional(attributes) && signature.constness.is_none() && name != "fmt" && !name.contains("invariants")
        {
            let outer = self.function.replace(signature.span().start().line..=body.span().end().line);
            self.visit_block(body);
            self.function = outer;
        }
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !is_conditional(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_item_impl(&mut self, item: &'ast syn::ItemImpl) {
        if !is_conditional(&item.attrs) {
            visit::visit_item_impl(self, item);
        }
    }

    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        self.enter(&item.attrs, &item.sig, &item.block);
    }

    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        self.enter(&item.attrs, &item.sig, &item.block);
    }

    fn visit_expr_if(&mut self, branch: &'ast syn::ExprIf) {
        // The branch of a planted bug is dead code.
        let condition = self.code(&branch.cond);
        if !condition.contains("planted(") || condition.contains("!planted(") {
            self.fix(&branch.cond, false);
            self.fix(&branch.cond, true);
            visit::visit_expr_if(self, branch);
        } else if let Some((_, otherwise)) = &branch.else_branch {
            self.visit_expr(otherwise);
        }
    }

    fn visit_expr_binary(&mut self, binary: &'ast syn::ExprBinary) {
        let (left, operator, right) = (self.code(&binary.left), self.code(&binary.op), self.code(&binary.right));
        match operator {
            "&&" if left.starts_with("planted(") || right.starts_with("planted(") => return,
            "&&" | "||" => [&binary.left, &binary.right].into_iter().for_each(|side| self.fix(side, operator == "&&")),
            "<" | "<=" | ">" | ">=" => {
                let other = operator.strip_suffix('=').map_or(format!("{operator}="), str::to_owned);
                let both =
                    format!("(match (&({left}), &({right})) {{ (a, b) => {CHOOSE}*a {operator} *b, *a {other} *b) }})");
                self.add(binary, &format!("with `{other}`"), both);
            }
            "+" | "-" if right == "1" => {
                self.add(binary, "with 0", format!("{left} {operator} (if {CHOOSE}true, false) {{ 1 }} else {{ 0 }})"));
            }
            _ => {}
        }
        visit::visit_expr_binary(self, binary);
    }

    fn visit_expr_method_call(&mut self, call: &'ast syn::ExprMethodCall) {
        let method = self.code(&call.method);
        if let ("min" | "max", Some(argument)) = (method, call.args.first()) {
            let (a, b) = (self.code(&call.receiver), self.code(argument));
            let (other, own, opposite) = if method == "min" { ("max", "<", ">") } else { ("min", ">", "<") };
            let either = format!(
                "(match ({a}, {b}) {{ (a, b) => if {CHOOSE}a {own} b, a {opposite} b) {{ a }} else {{ b }} }})"
            );
            self.add(call, &format!("with `{other}`"), either);
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        use Expr::{Assign, Await, Binary, Call, MethodCall, Try};
        if let Stmt::Expr(Assign(_) | Await(_) | Binary(_) | Call(_) | MethodCall(_) | Try(_), Some(_)) = statement {
            self.add(statement, "is left out", format!("if {CHOOSE}true, false) {{ {} }}", self.code(statement)));
        }
        visit::visit_stmt(self, statement);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "fn step() { if a\n< b && c { end = end.max(last + 1); } if planted(X) { skip(); } }
        fn check_invariants() { check(); }
        #[cfg(test)] mod tests { fn test() { step(); } }";

    #[test]
    fn each_kind_is_found_in_the_product_and_none_in_its_tests() {
        let found: Vec<_> = find("a.rs", SOURCE).unwrap().into_iter().map(|one| one.description).collect();
        let expected = [
            "`a < b` is always true",
            "`c` is always true",
            "`a < b` with `<=`",
            "`end = end.max(last + 1);` is left out",
            "`end.max(last + 1)` with `min`",
            "`last + 1` with 0",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn mutated_code_parses_and_keeps_its_lines() {
        for mutation in find("a.rs", SOURCE).unwrap() {
            let mut text = SOURCE.to_owned();
            mutation.apply(7, &mut text);
            assert!(syn::parse_file(&text).is_ok() && text.contains("choose(7, "), "{text}");
            assert_eq!(text.lines().count(), SOURCE.lines().count());
        }
    }

    #[test]
    fn a_mutation_that_is_off_changes_nothing() {
        assert_eq!([true, false].map(|original| super::super::switch::choose(0, original, !original)), [true, false]);
    }
}
