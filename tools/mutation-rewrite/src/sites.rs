//! Finds the mutation sites in a file and inserts a switch at each. The analysis is purely
//! syntactic; mutants that do not compile are dropped later.

use std::collections::BTreeSet;
use std::ops::Range;

use quote::ToTokens;
use seedlog_mutation_switch::{Kind, Mutant, hash};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Block, Expr, ReturnType, Signature, Stmt};

use crate::scope;
use crate::text::Edits;

const SWITCH: &str = "::seedlog_mutation_switch";

/// All mutants of a source tree.
#[derive(Default)]
pub struct Catalog {
    pub mutants: Vec<Mutant>,
    /// Names of the mutants that do not compile.
    rejected: BTreeSet<String>,
    names: BTreeSet<String>,
    numbers: BTreeSet<u16>,
}

impl Catalog {
    pub fn without(rejected: BTreeSet<String>) -> Self {
        Catalog { rejected, ..Catalog::default() }
    }

    /// Returns `source` with a switch between the expressions `old` and `new`, and adds it to the
    /// catalog. Returns `None` unless `old` occurs exactly once.
    pub fn add_harmless(
        &mut self,
        name: &str,
        file: &str,
        source: &str,
        [old, new]: [&str; 2],
    ) -> Option<String> {
        let (before, after) = source.split_once(old).filter(|(_, after)| !after.contains(old))?;
        let number = (0..=u16::MAX).find(|number| self.numbers.insert(*number))?;
        let line = before.matches('\n').count() + 1;
        let code = new.trim().replace('\n', " ");
        let source = format!("{before}{SWITCH}::either!({number}, {old}, {code}){after}");
        let name = name.to_owned();
        let file = file.to_owned();
        self.mutants.push(Mutant {
            name,
            number,
            file,
            line,
            function: String::new(),
            kind: Kind::Harmless,
            code,
        });
        Some(source)
    }

    /// Returns `source` with its mutants inserted, and adds them to the catalog.
    pub fn rewrite(&mut self, file: &str, source: &str) -> syn::Result<String> {
        let edits = Edits::default();
        let mut sites = Sites { catalog: self, file, source, function: None, edits };
        sites.visit_file(&syn::parse_file(source)?);
        Ok(sites.edits.apply(source))
    }
}

struct Sites<'a> {
    catalog: &'a mut Catalog,
    file: &'a str,
    source: &'a str,
    function: Option<String>,
    edits: Edits,
}

fn range_of(code: &impl Spanned) -> Range<usize> {
    code.span().byte_range()
}

impl Sites<'_> {
    /// Returns the source text of `code` on one line.
    fn text(&self, code: &impl Spanned) -> String {
        let words: Vec<&str> = self.source[range_of(code)].split_whitespace().collect();
        words.join(" ").replace(" .", ".")
    }

    /// Adds a mutant to the catalog and returns its switch number. Returns `None` outside a mutated
    /// function, or if the mutant does not compile.
    fn add(&mut self, kind: Kind, at: &impl Spanned) -> Option<u16> {
        let file = self.file.to_owned();
        let function = self.function.clone()?;
        let code = self.text(at);
        let Catalog { mutants, rejected, names, numbers } = &mut *self.catalog;
        let named = |nth| {
            format!("{:08x}", hash(&format!("{file} {function} {kind:?} {code} {nth}")) >> 32)
        };
        let name = (0_u32..).map(named).find(|name| names.insert(name.clone()))?;
        if rejected.contains(&name) {
            return None;
        }
        // Derive the number from the name, so that editing one file recompiles few others.
        let first = u16::try_from(hash(&name) >> 48).expect("the shift leaves 16 bits");
        let number = (first..=u16::MAX).chain(0..first).find(|number| numbers.insert(*number))?;
        let line = at.span().start().line;
        mutants.push(Mutant { name, number, file, line, function, kind, code });
        Some(number)
    }

    fn function(&mut self, attributes: &[Attribute], signature: &Signature, body: &Block) {
        if !scope::has_function(attributes, signature) {
            return;
        }
        let outer = self.function.replace(signature.ident.to_string());
        if matches!(signature.output, ReturnType::Default) && body.stmts.len() >= 3 {
            let middle = &body.stmts[body.stmts.len() / 2];
            if let Some(number) = self.add(Kind::EarlyReturn, middle) {
                let before = format!("if {SWITCH}::on({number}) {{ return; }} ");
                self.edits.wrap(range_of(middle), before, "");
            }
        }
        self.visit_block(body);
        self.function = outer;
    }

    /// Adds a mutant that replaces a condition with `value`.
    fn force(&mut self, condition: &Expr, value: bool) {
        let kind = if value { Kind::AlwaysTrue } else { Kind::AlwaysFalse };
        if !binds(condition)
            && !scope::is_zoo(&self.text(condition))
            && let Some(number) = self.add(kind, condition)
        {
            self.edits.wrap(
                range_of(condition),
                format!("{SWITCH}::force({number}, {value}, "),
                ")",
            );
        }
    }

    /// Adds a mutant for each operand of `a && b && c` or `a || b || c` that replaces it with
    /// `value`.
    fn force_parts(&mut self, all: &syn::ExprBinary, value: bool) {
        for part in [&*all.left, &*all.right] {
            let is_chain =
                matches!(part, Expr::Binary(it) if self.text(&it.op) == self.text(&all.op));
            if !is_chain {
                self.force(part, value);
            }
        }
    }

    fn negate(&mut self, comparison: &syn::ExprBinary) {
        if let Some(number) = self.add(Kind::Turned, comparison) {
            self.edits.wrap(range_of(comparison), format!("{SWITCH}::negate({number}, "), ")");
        }
    }

    fn order(&mut self, comparison: &syn::ExprBinary, holds: &str) {
        self.negate(comparison);
        if let Some(number) = self.add(Kind::OffByOne, comparison) {
            let before = format!("{SWITCH}::compare({number}, ::core::cmp::Ordering::{holds}, &(");
            self.edits.wrap(range_of(comparison), before, "))");
            self.edits.replace(range_of(&comparison.op), "), &(");
        }
    }

    /// Returns the kind of mutant that removes the statement, or `None` if it cannot be removed.
    fn removal_kind(&self, statement: &Stmt) -> Option<Kind> {
        let Stmt::Expr(expression, Some(_)) = statement else { return None };
        self.classify_removal(expression)
    }

    fn classify_removal(&self, expression: &Expr) -> Option<Kind> {
        let code = self.text(expression);
        let has_side_effect =
            matches!(expression, Expr::MethodCall(_) | Expr::Call(_) | Expr::Assign(_))
                || matches!(expression, Expr::Binary(_) | Expr::Try(_));
        let has = |parts: &[&str]| parts.iter().any(|part| code.contains(part));
        (has_side_effect && !scope::is_note(&code)).then(|| {
            if code.starts_with("out.") || has(&[" out)", "(out)", " out,", ".out)"]) {
                Kind::EffectLeftOut
            } else if has(&[".clear(", ".remove(", ".retain(", ".cancel(", "= None", "= false"]) {
                Kind::StateKept
            } else if has(&["timers.", "deadline", "_at = ", "mono + ", "now + "]) {
                Kind::TimerNotSet
            } else {
                Kind::NotUpdated
            }
        })
    }

    fn swap(&mut self, first: &Stmt, second: &Stmt) {
        let is_effect = |statement| self.removal_kind(statement) == Some(Kind::EffectLeftOut);
        let early = second.to_token_stream().to_string();
        if is_effect(first)
            && is_effect(second)
            && !early.contains('\n')
            && let Some(number) = self.add(Kind::EffectsSwapped, first)
        {
            self.edits.wrap(
                range_of(first),
                format!("if {SWITCH}::on({number}) {{ {early} }} "),
                "",
            );
            self.edits.wrap(range_of(second), format!("if !{SWITCH}::on({number}) {{ "), " }");
        }
    }

    /// Counts the iterations of a loop, because a mutant can make it infinite.
    fn count_iterations(&mut self, body: &Block) {
        self.edits.wrap(range_of(body), format!("{{ {SWITCH}::count_iteration(); "), " }");
    }
}

/// Returns whether a condition contains a `let`, and so cannot be used as a value.
fn binds(condition: &Expr) -> bool {
    matches!(condition, Expr::Let(_))
        || matches!(condition, Expr::Binary(both) if binds(&both.left) || binds(&both.right))
}

impl Visit<'_> for Sites<'_> {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if !scope::is_test_only(&module.attrs) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_const(&mut self, _: &syn::ItemConst) {}

    fn visit_type(&mut self, _: &syn::Type) {}

    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        self.function(&function.attrs, &function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &syn::ImplItemFn) {
        self.function(&function.attrs, &function.sig, &function.block);
    }

    fn visit_block(&mut self, block: &Block) {
        for pair in block.stmts.windows(2) {
            self.swap(&pair[0], &pair[1]);
        }
        for statement in &block.stmts {
            if let Some(number) =
                self.removal_kind(statement).and_then(|it| self.add(it, statement))
            {
                self.edits.wrap(
                    range_of(statement),
                    format!("if !{SWITCH}::on({number}) {{ "),
                    " }",
                );
            }
            if !scope::is_note(&self.text(statement)) {
                self.visit_stmt(statement);
            }
        }
    }

    fn visit_expr_if(&mut self, choice: &syn::ExprIf) {
        let condition = self.text(&choice.cond);
        let is_bug = scope::is_zoo(&condition) && !condition.contains(['!', '|']);
        let is_note = choice.then_branch.stmts.iter().all(|it| scope::is_note(&self.text(it)));
        if is_bug || is_note {
            if let Some((_, other)) = &choice.else_branch {
                self.visit_expr(other);
            }
            return;
        }
        self.force(&choice.cond, true);
        self.force(&choice.cond, false);
        visit::visit_expr_if(self, choice);
    }

    fn visit_pat_guard(&mut self, pattern: &syn::PatGuard) {
        self.force(&pattern.guard, true);
        self.force(&pattern.guard, false);
        visit::visit_pat_guard(self, pattern);
    }

    fn visit_expr_binary(&mut self, both: &syn::ExprBinary) {
        match self.text(&both.op).as_str() {
            "&&" | "||" => self.force_parts(both, matches!(both.op, BinOp::And(_))),
            "==" | "!=" => self.negate(both),
            "<" => self.order(both, "is_lt"),
            "<=" => self.order(both, "is_le"),
            ">" => self.order(both, "is_gt"),
            ">=" => self.order(both, "is_ge"),
            "+" | "-" if self.text(&both.right) == "1" => {
                if let Some(number) = self.add(Kind::OffByOne, both) {
                    let before = format!("(if {SWITCH}::on({number}) {{ 0 }} else {{ ");
                    self.edits.wrap(range_of(&both.right), before, " })");
                }
            }
            _ => {}
        }
        visit::visit_expr_binary(self, both);
    }

    fn visit_expr_method_call(&mut self, call: &syn::ExprMethodCall) {
        match (call.method.to_string().as_str(), call.args.first()) {
            (name @ ("min" | "max"), Some(other)) => {
                if let Some(number) = self.add(Kind::Turned, call) {
                    let before = format!("{SWITCH}::extreme({number}, {}, ", name == "max");
                    self.edits.wrap(range_of(call), before, "");
                    self.edits
                        .replace(range_of(&call.dot_token).start..range_of(other).start, ", ");
                }
            }
            ("filter", Some(Expr::Closure(keeps))) => self.force(&keeps.body, true),
            _ => {}
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_while(&mut self, repetition: &syn::ExprWhile) {
        self.count_iterations(&repetition.body);
        visit::visit_expr_while(self, repetition);
    }

    fn visit_expr_loop(&mut self, repetition: &syn::ExprLoop) {
        self.count_iterations(&repetition.body);
        visit::visit_expr_loop(self, repetition);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "impl Leader {
        fn fetched(&mut self, out: &mut Effects) {
            if self.end
                < end.min(limit + 1) { self.pending = None; }
            self.retry_at = now;
            self.flush(out);
            self.respond(out);
            out.note(Event::Fetched(a == b));
            if self.defects.has(Defect::Old) { self.forget(); }
        }
        fn check(&self) { if self.a < self.b { panic!() } }
    }";

    fn mutants(source: &str) -> Vec<Mutant> {
        let mut catalog = Catalog::default();
        let new = catalog.rewrite("replica/leader.rs", source).unwrap();
        assert!(syn::parse_file(&new).is_ok(), "{new}");
        assert_eq!(new.lines().count(), source.lines().count());
        catalog.mutants
    }

    #[test]
    fn mutates_protocol_code_but_not_notes_defects_or_self_checks() {
        let describe = |it: &Mutant| format!("{} {}: {}", it.line, it.kind.description(), it.code);
        let expected = [
            "7 early return: self.respond(out);",
            "6 effects swapped: self.flush(out);",
            "3 always true: self.end < end.min(limit + 1)",
            "3 always false: self.end < end.min(limit + 1)",
            "3 inverted: self.end < end.min(limit + 1)",
            "3 off by one: self.end < end.min(limit + 1)",
            "4 inverted: end.min(limit + 1)",
            "4 off by one: limit + 1",
            "4 state not cleared: self.pending = None;",
            "5 timer not set: self.retry_at = now;",
            "6 effect removed: self.flush(out);",
            "7 effect removed: self.respond(out);",
        ];
        assert_eq!(mutants(SOURCE).iter().map(describe).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn mutant_names_are_stable_when_other_code_changes() {
        let names =
            |source: &str| mutants(source).into_iter().map(|it| it.name).collect::<Vec<_>>();
        assert_eq!(names(&format!("fn new() {{ go(); }}\n{SOURCE}"))[1..], names(SOURCE));
    }
}
