//! Finds the places for mistakes in a file, and puts a switch at each. It goes by syntax alone:
//! what the compiler then refuses is taken out again.

use std::collections::BTreeSet;
use std::ops::Range;

use quote::ToTokens;
use seedlog_mutation_switch::{Kind, Mistake, hash};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Block, Expr, ReturnType, Signature, Stmt};

use crate::scope;
use crate::text::Edits;

const SWITCH: &str = "::seedlog_mutation_switch";

/// The mistakes of a tree.
#[derive(Default)]
pub struct Catalogue {
    pub mistakes: Vec<Mistake>,
    /// Names of those that do not compile.
    refused: BTreeSet<String>,
    names: BTreeSet<String>,
    numbers: BTreeSet<u16>,
}

impl Catalogue {
    pub fn without(refused: BTreeSet<String>) -> Self {
        Catalogue { refused, ..Catalogue::default() }
    }

    /// The source with its mistakes in it.
    pub fn rewrite(&mut self, file: &str, source: &str) -> syn::Result<String> {
        let edits = Edits::default();
        let mut sites = Sites { catalogue: self, file, source, function: None, edits };
        sites.visit_file(&syn::parse_file(source)?);
        Ok(sites.edits.apply(source))
    }
}

struct Sites<'a> {
    catalogue: &'a mut Catalogue,
    file: &'a str,
    source: &'a str,
    function: Option<String>,
    edits: Edits,
}

fn place(code: &impl Spanned) -> Range<usize> {
    code.span().byte_range()
}

impl Sites<'_> {
    /// On one line.
    fn text(&self, code: &impl Spanned) -> String {
        let words: Vec<&str> = self.source[place(code)].split_whitespace().collect();
        words.join(" ").replace(" .", ".")
    }

    /// Enters a mistake in the catalogue, and gives the number of its switch.
    fn add(&mut self, kind: Kind, at: &impl Spanned) -> Option<u16> {
        let (file, function, code) = (self.file.to_owned(), self.function.clone()?, self.text(at));
        let Catalogue { mistakes, refused, names, numbers } = &mut *self.catalogue;
        let named = |nth| {
            format!("{:08x}", hash(&format!("{file} {function} {kind:?} {code} {nth}")) >> 32)
        };
        let name = (0_u32..).map(named).find(|name| names.insert(name.clone()))?;
        if refused.contains(&name) {
            return None;
        }
        // By its name, so that a change of one file has few others compiled again.
        let first = u16::try_from(hash(&name) >> 48).expect("16 bits are left");
        let number = (first..=u16::MAX).chain(0..first).find(|number| numbers.insert(*number))?;
        let line = at.span().start().line;
        mistakes.push(Mistake { name, number, file, line, function, kind, code });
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
                self.edits.wrap(place(middle), before, "");
            }
        }
        self.visit_block(body);
        self.function = outer;
    }

    /// A condition is dropped.
    fn force(&mut self, condition: &Expr, value: bool) {
        let kind = if value { Kind::AlwaysTrue } else { Kind::AlwaysFalse };
        if !binds(condition)
            && !scope::is_of_zoo(&self.text(condition))
            && let Some(number) = self.add(kind, condition)
        {
            self.edits.wrap(place(condition), format!("{SWITCH}::force({number}, {value}, "), ")");
        }
    }

    /// Each part of `a && b && c`, or of `a || b || c`, is dropped.
    fn force_parts(&mut self, all: &syn::ExprBinary, value: bool) {
        for part in [&*all.left, &*all.right] {
            let is_chain =
                matches!(part, Expr::Binary(it) if self.text(&it.op) == self.text(&all.op));
            if !is_chain {
                self.force(part, value);
            }
        }
    }

    fn turn(&mut self, comparison: &syn::ExprBinary) {
        if let Some(number) = self.add(Kind::Turned, comparison) {
            self.edits.wrap(place(comparison), format!("{SWITCH}::turn({number}, "), ")");
        }
    }

    fn order(&mut self, comparison: &syn::ExprBinary, holds: &str) {
        self.turn(comparison);
        if let Some(number) = self.add(Kind::OffByOne, comparison) {
            let before = format!("{SWITCH}::compare({number}, ::core::cmp::Ordering::{holds}, &(");
            self.edits.wrap(place(comparison), before, "))");
            self.edits.replace(place(&comparison.op), "), &(");
        }
    }

    /// What it means to leave a statement out; None if it has to stay.
    fn left_out(&self, statement: &Stmt) -> Option<Kind> {
        let Stmt::Expr(expression, Some(_)) = statement else { return None };
        self.deed(expression)
    }

    fn deed(&self, expression: &Expr) -> Option<Kind> {
        let code = self.text(expression);
        let is_deed = matches!(expression, Expr::MethodCall(_) | Expr::Call(_) | Expr::Assign(_))
            || matches!(expression, Expr::Binary(_) | Expr::Try(_));
        let has = |parts: &[&str]| parts.iter().any(|part| code.contains(part));
        (is_deed && !scope::is_note(&code)).then(|| {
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
        let is_effect = |statement| self.left_out(statement) == Some(Kind::EffectLeftOut);
        let early = second.to_token_stream().to_string();
        if is_effect(first)
            && is_effect(second)
            && !early.contains('\n')
            && let Some(number) = self.add(Kind::EffectsSwapped, first)
        {
            self.edits.wrap(place(first), format!("if {SWITCH}::on({number}) {{ {early} }} "), "");
            self.edits.wrap(place(second), format!("if !{SWITCH}::on({number}) {{ "), " }");
        }
    }

    /// A mistake may keep a loop from ending.
    fn count_turns(&mut self, body: &Block) {
        self.edits.wrap(place(body), format!("{{ {SWITCH}::again(); "), " }");
    }
}

/// Whether a condition has a `let`, and so is no value.
fn binds(condition: &Expr) -> bool {
    matches!(condition, Expr::Let(_))
        || matches!(condition, Expr::Binary(both) if binds(&both.left) || binds(&both.right))
}

impl Visit<'_> for Sites<'_> {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if !scope::is_of_tests(&module.attrs) {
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
            if let Some(number) = self.left_out(statement).and_then(|it| self.add(it, statement)) {
                self.edits.wrap(place(statement), format!("if !{SWITCH}::on({number}) {{ "), " }");
            }
            if !scope::is_note(&self.text(statement)) {
                self.visit_stmt(statement);
            }
        }
    }

    fn visit_expr_if(&mut self, choice: &syn::ExprIf) {
        let condition = self.text(&choice.cond);
        let is_bug = scope::is_of_zoo(&condition) && !condition.contains(['!', '|']);
        let is_note = choice.then_branch.stmts.iter().all(|it| scope::is_note(&self.text(it)));
        if is_bug || is_note {
            choice.else_branch.iter().for_each(|(_, other)| self.visit_expr(other));
            return;
        }
        self.force(&choice.cond, true);
        self.force(&choice.cond, false);
        visit::visit_expr_if(self, choice);
    }

    fn visit_arm(&mut self, arm: &syn::Arm) {
        if let Some((_, guard)) = &arm.guard {
            self.force(guard, true);
            self.force(guard, false);
        }
        visit::visit_arm(self, arm);
    }

    fn visit_expr_binary(&mut self, both: &syn::ExprBinary) {
        match self.text(&both.op).as_str() {
            "&&" | "||" => self.force_parts(both, matches!(both.op, BinOp::And(_))),
            "==" | "!=" => self.turn(both),
            "<" => self.order(both, "is_lt"),
            "<=" => self.order(both, "is_le"),
            ">" => self.order(both, "is_gt"),
            ">=" => self.order(both, "is_ge"),
            "+" | "-" if self.text(&both.right) == "1" => {
                if let Some(number) = self.add(Kind::OffByOne, both) {
                    let before = format!("(if {SWITCH}::on({number}) {{ 0 }} else {{ ");
                    self.edits.wrap(place(&both.right), before, " })");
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
                    self.edits.wrap(place(call), before, "");
                    self.edits.replace(place(&call.dot_token).start..place(other).start, ", ");
                }
            }
            ("filter", Some(Expr::Closure(keeps))) => self.force(&keeps.body, true),
            _ => {}
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_while(&mut self, turns: &syn::ExprWhile) {
        self.count_turns(&turns.body);
        visit::visit_expr_while(self, turns);
    }

    fn visit_expr_loop(&mut self, turns: &syn::ExprLoop) {
        self.count_turns(&turns.body);
        visit::visit_expr_loop(self, turns);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "impl Leader {
        fn fetched(&mut self, out: &mut Effects) {
            if self.end
                < end.min(limit + 1) { self.asked = None; }
            self.retry_at = now;
            self.flush(out);
            self.answer(out);
            out.note(Event::Fetched(a == b));
            if self.defects.has(Defect::Old) { self.forget(); }
        }
        fn check(&self) { if self.a < self.b { panic!() } }
    }";

    fn mistakes(source: &str) -> Vec<Mistake> {
        let mut catalogue = Catalogue::default();
        let new = catalogue.rewrite("replica/leader.rs", source).unwrap();
        assert!(syn::parse_file(&new).is_ok(), "{new}");
        assert_eq!(new.lines().count(), source.lines().count());
        catalogue.mistakes
    }

    #[test]
    fn the_protocol_gets_every_kind_and_notes_bugs_and_self_checks_none() {
        let told = |it: &Mistake| format!("{} {}: {}", it.line, it.kind.words(), it.code);
        let expected = [
            "7 returns before: self.answer(out);",
            "6 after the next effect: self.flush(out);",
            "3 always true: self.end < end.min(limit + 1)",
            "3 always false: self.end < end.min(limit + 1)",
            "3 turned: self.end < end.min(limit + 1)",
            "3 off by one: self.end < end.min(limit + 1)",
            "4 turned: end.min(limit + 1)",
            "4 off by one: limit + 1",
            "4 state kept: self.asked = None;",
            "5 timer not set: self.retry_at = now;",
            "6 effect left out: self.flush(out);",
            "7 effect left out: self.answer(out);",
        ];
        assert_eq!(mistakes(SOURCE).iter().map(told).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_mistake_keeps_its_name_when_other_code_changes() {
        let names =
            |source: &str| mistakes(source).into_iter().map(|it| it.name).collect::<Vec<_>>();
        assert_eq!(names(&format!("fn new() {{ go(); }}\n{SOURCE}"))[1..], names(SOURCE));
    }
}
