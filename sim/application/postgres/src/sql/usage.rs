//! Lists what a statement or a routine mentions, including the code in its strings.

use std::collections::BTreeSet;

use super::lexer::{Operand, Token, after, before, tokenize, word};
use super::reach::{Action, Reach};

/// How many levels of code in strings are examined.
const MAX_NESTING: usize = 6;

/// An identifier that may be a relation or a function.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub schema: Option<String>,
    pub object: String,
    pub has_arguments: bool,
}

impl Name {
    /// Reads the name at the start of some tokens.
    pub fn parse(tokens: &[Token]) -> Option<Name> {
        let skipped = tokens.iter().take(3).take_while(|token| token.is("only table lateral"));
        let mut rest = &tokens[skipped.count()..];
        let mut schema = None;
        while let [qualifier, Token::Symbol(b'.'), tail @ ..] = rest {
            schema = qualifier.name();
            rest = tail;
        }
        Some(Name {
            schema: schema.map(String::from),
            object: rest.first()?.name()?.into(),
            has_arguments: rest.get(1).and_then(Token::group).is_some(),
        })
    }
}

#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Usage {
    pub names: BTreeSet<Name>,
    /// The routines that it creates.
    pub routines: Vec<String>,
    pub(crate) actions: Vec<Action>,
    pub(crate) changes_schema: bool,
    /// Whether it runs SQL that it builds from strings.
    pub(crate) is_dynamic: bool,
    /// Whether it runs a whole statement from a variable, which may be an argument.
    pub(crate) runs_variable: bool,
}

impl Usage {
    pub fn of_statement(tokens: &[Token]) -> Usage {
        let mut usage = Usage::default();
        usage.add_statement(tokens, 0);
        usage
    }

    /// Examines the body of a routine in SQL or PL/pgSQL.
    pub(crate) fn of_code(code: &[u8]) -> Usage {
        let mut usage = Usage::default();
        usage.add_code(code, 0);
        usage
    }

    fn add_statement(&mut self, tokens: &[Token], nesting: usize) {
        self.actions.extend(Action::of_statement(tokens));
        let verb = word(tokens, 0);
        let head = &tokens[..tokens.len().min(4)];
        self.changes_schema |= matches!(verb, "create" | "alter" | "drop" | "import")
            && !matches!(word(tokens, 1), "temp" | "temporary");
        let is_routine =
            verb == "create" && head.iter().any(|token| token.is("function procedure"));
        if is_routine {
            self.routines
                .extend(Name::parse(after(tokens, "function procedure")).map(|name| name.object));
        }
        if is_routine || verb == "do" {
            for token in tokens {
                if let Token::Operand(Operand::Literal(code)) = token {
                    self.add_code(code, nesting + 1);
                }
            }
        }
        if !matches!(verb, "drop" | "grant" | "revoke" | "comment") {
            self.add_names(tokens);
        }
    }

    fn add_code(&mut self, code: &[u8], nesting: usize) {
        if nesting > MAX_NESTING {
            return;
        }
        let tokens = tokenize(code);
        let first_action = self.actions.len();
        let executed: Vec<&[Token]> = statements(&tokens).map(executed).collect();
        let mut variables = Usage::default();
        executed.iter().for_each(|expression| variables.add_names(expression));
        for (statement, expression) in statements(&tokens).zip(executed) {
            self.add_statement(statement, nesting);
            self.is_dynamic |= !expression.is_empty();
            self.runs_variable |=
                matches!(expression, [Token::Word(_) | Token::Operand(Operand::Parameter(_))]);
            self.add_strings(expression, nesting);
            if variables
                .names
                .iter()
                .any(|name| assigns(statement, name.schema.as_ref().unwrap_or(&name.object)))
            {
                self.add_strings(statement, nesting);
            }
        }
        // Migrations use this function to change the settings of their own database.
        if self.names.iter().any(|name| name.object == "current_database")
            && !self.names.iter().any(|name| name.object == "pg_database")
        {
            let mut added = self.actions.split_off(first_action);
            added.retain(|action| action.reach != Reach::Database(None));
            self.actions.extend(added);
        }
    }

    /// Examines the strings of an expression as code, with a `?` for each part that is computed.
    pub(crate) fn add_strings(&mut self, expression: &[Token], nesting: usize) {
        let mut code = Vec::new();
        for token in expression {
            match token {
                Token::Operand(Operand::Literal(text)) => code.extend(text),
                Token::Symbol(b'|') => {}
                Token::Symbol(b',') => code.push(b';'),
                Token::Group(inner) => self.add_strings(inner, nesting),
                Token::Word(_) | Token::Quoted(_) | Token::Operand(_) | Token::Symbol(_) => {
                    code.extend(code.last().filter(|last| **last != b';').map(|_| b'?'));
                }
            }
        }
        if !code.is_empty() {
            self.add_code(&code, nesting + 1);
        }
    }

    fn add_names(&mut self, tokens: &[Token]) {
        for (index, token) in tokens.iter().enumerate() {
            let previous = tokens[..index].last();
            if let Token::Group(inner) = token {
                self.actions
                    .extend(previous.and_then(|function| Action::of_call(function.name()?, inner)));
                self.add_names(inner);
            } else if previous != Some(&Token::Symbol(b'.'))
                && let Some(mut name) = Name::parse(&tokens[index..])
            {
                // After these words, the parentheses have the names of columns.
                name.has_arguments &= !previous.is_some_and(|word| word.is("as copy into"));
                self.names.insert(name);
            }
        }
    }
}

/// Splits code wherever a statement of PL/pgSQL can start.
fn statements(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    tokens.split(|token| *token == Token::Symbol(b';') || token.is("begin declare else loop then"))
}

/// Returns the expression that a statement runs as SQL, or nothing.
fn executed(statement: &[Token]) -> &[Token] {
    if matches!(word(statement, 0), "create" | "grant" | "revoke" | "alter") {
        return &[];
    }
    before(after(statement, "execute"), "into using")
}

/// Returns whether a statement of PL/pgSQL may set a variable.
fn assigns(statement: &[Token], variable: &str) -> bool {
    let targets = [statement, after(statement, "into for foreach")];
    word(statement, 0) != "insert"
        && targets.iter().any(|target| target.first().and_then(Token::name) == Some(variable))
}
