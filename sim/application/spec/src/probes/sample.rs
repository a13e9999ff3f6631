//! Runs a probe, and reduces its rows to what the judge needs.

use std::collections::BTreeSet;

use seedlog_stores::{QueryError, ResultSet};
use serde_json::Value;

use crate::history::{Conversion, Sample, TextForm, ValueType};

const MAX_FIELDS: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Sqlite,
    Postgres,
    Mysql,
}

impl Dialect {
    /// Returns the columns of a probe: a value, whether it is text, and whether the database
    /// converts between text and numbers when it is compared.
    pub(super) fn columns(self, expression: &str) -> String {
        let columns = match self {
            // Without a conversion, every number is below every text.
            Dialect::Sqlite => {
                "(?) as probed, typeof(?) in ('text', 'blob') as is_text, case typeof(?) \
                 when 'text' then (?) = (?) + 0 else (?) > '-1e300' end as converts"
            }
            // Only within `jsonb` can text meet a number. Any other such query is an error.
            Dialect::Postgres => {
                "(?)::text as probed, pg_typeof(?)::text in ('text', 'character varying', \
                 'character') or (?)::text like '\"%' as is_text, \
                 pg_typeof(?)::text <> 'jsonb' as converts"
            }
            Dialect::Mysql => {
                "(?) as probed, json_array(?) like '[\"%' as is_text, \
                 if(json_array(?) like '[\"%', (?) = (?) + 0, true) as converts"
            }
        };
        columns.replace('?', expression)
    }
}

/// A query for the values of one part of an invariant.
#[derive(Clone, Debug)]
pub struct Probe {
    /// Its number among those of all invariants.
    pub id: usize,
    /// Whether the invariant has tested nothing until it has a value.
    pub is_required: bool,
    pub(super) dialect: Dialect,
    /// Only the database knows which table has a column, so the first query that runs counts.
    pub(super) candidates: Vec<String>,
}

fn add_fields(value: &Value, prefix: &str, fields: &mut BTreeSet<String>) {
    for item in value.as_array().into_iter().flatten() {
        add_fields(item, prefix, fields);
    }
    for (name, inner) in value.as_object().into_iter().flatten() {
        if fields.len() < MAX_FIELDS {
            fields.insert(format!("{prefix}{name}"));
            add_fields(inner, &format!("{prefix}{name}."), fields);
        }
    }
}

impl Probe {
    pub const MAX_ROWS: u8 = 200;

    pub fn run(
        &self,
        mut query: impl FnMut(&str) -> Result<ResultSet, QueryError>,
    ) -> Result<Sample, QueryError> {
        let mut result = Err(QueryError::Unavailable);
        for sql in &self.candidates {
            result = query(sql);
            if !matches!(result, Err(QueryError::Undefined(_) | QueryError::Rejected(_))) {
                break;
            }
        }
        Ok(self.sample(&result?))
    }

    fn sample(&self, result: &ResultSet) -> Sample {
        let mut sample = Sample { has_rows: !result.rows.is_empty(), ..Sample::default() };
        for row in &result.rows {
            let cell = |index: usize| row.get(index).and_then(Option::as_deref);
            let [is_text, converts] = [1, 2].map(|index| matches!(cell(index), Some(b"1" | b"t")));
            if let Some(value) = cell(0) {
                let conversion = match self.dialect {
                    _ if !converts => Conversion::Never,
                    Dialect::Sqlite if is_text => Conversion::ToText,
                    Dialect::Sqlite | Dialect::Postgres | Dialect::Mysql => Conversion::ToNumber,
                };
                let text = is_text.then(|| TextForm::of(&String::from_utf8_lossy(value)));
                sample.types.insert(ValueType { text, conversion });
            } else if sample.types.is_empty()
                && let Some(Ok(document)) = cell(3).map(serde_json::from_slice::<Value>)
            {
                add_fields(&document, "", &mut sample.fields);
            }
        }
        sample
    }
}
