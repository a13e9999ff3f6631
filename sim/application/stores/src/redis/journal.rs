//! Reads the append-only file, which has only the commands that have changed something.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use seedlog_proxy::invalid;
use seedlog_proxy::resp::{Parser, number};

use super::command::Command;

const PATH: &str = "appendonlydir/appendonly.aof.1.incr.aof";
const PATH_IN_REDIS_6: &str = "appendonly.aof";

/// A command in one of the numbered databases.
#[derive(Clone, Debug)]
pub struct Located {
    pub database: u32,
    pub command: Command,
}

pub struct Journal {
    file: File,
    parser: Parser,
    database: u32,
    is_in_transaction: bool,
    open: Vec<Located>,
}

impl Journal {
    pub fn open(directory: &Path) -> io::Result<Journal> {
        let file = File::open(directory.join(PATH))
            .or_else(|_| File::open(directory.join(PATH_IN_REDIS_6)))?;
        let parser = Parser::default();
        Ok(Journal { file, parser, database: 0, is_in_transaction: false, open: Vec::new() })
    }

    /// Returns the new changes, grouped by the command, script or transaction that made them.
    pub fn read(&mut self) -> io::Result<Vec<Vec<Located>>> {
        let mut bytes = Vec::new();
        self.file.read_to_end(&mut bytes)?;
        let mut groups = Vec::new();
        for value in self.parser.parse_all(&bytes)? {
            let command = Command::from_value(&value)
                .ok_or_else(|| invalid("the append-only file has an entry that is no command"))?;
            match command.name.as_str() {
                "SELECT" => self.database = number(command.argument(0)).unwrap_or(0),
                "MULTI" => self.is_in_transaction = true,
                "EXEC" => self.is_in_transaction = false,
                _ => self.open.push(Located { database: self.database, command }),
            }
            if !self.is_in_transaction && !self.open.is_empty() {
                groups.push(std::mem::take(&mut self.open));
            }
        }
        Ok(groups)
    }
}
