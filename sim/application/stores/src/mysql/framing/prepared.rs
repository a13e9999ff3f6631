//! The prepared statements of the binary protocol.

use crate::mysql::statement::Parsed;
use crate::mysql::wire::packet::Cursor;
use crate::mysql::wire::values::{Type, Value, is_null};

/// The size of the command, the statement ID, the flags and the iteration count.
const EXECUTE_HEADER: usize = 10;
/// The size of the command and the statement ID.
const LONG_DATA_HEADER: usize = 5;

#[derive(Default)]
pub struct Prepared {
    pub parsed: Parsed,
    /// One for each parameter, from the last execution.
    pub parameters: Vec<Value>,
    /// The columns of its open cursor.
    pub columns: Vec<Type>,
    /// The COM_STMT_SEND_LONG_DATA packets for the next execution. They are held back, because the
    /// server would keep them after an injected error.
    pub long_data: Vec<Vec<u8>>,
    types: Vec<[u8; 2]>,
}

impl Prepared {
    pub fn new(parsed: Parsed, parameter_count: usize) -> Prepared {
        let parameters = vec![None; parameter_count];
        Prepared { parsed, parameters, ..Prepared::default() }
    }

    /// Reads the parameters of COM_STMT_EXECUTE, and returns the packet for the server.
    ///
    /// That always has the types, because a client may have sent them only with an execution that
    /// got an injected error.
    pub fn bind(&mut self, packet: &[u8]) -> Option<Vec<u8>> {
        let count = self.parameters.len();
        if count == 0 {
            return Some(packet.into());
        }
        let mut cursor = Cursor(packet);
        let header = cursor.take(EXECUTE_HEADER)?;
        let nulls = cursor.take(count.div_ceil(8))?;
        if cursor.byte()? != 0 {
            self.types = cursor.take(2 * count)?.as_chunks().0.into();
        }
        let with_types = [header, nulls, &[1], self.types.as_flattened(), cursor.0].concat();
        self.parameters.fill(None);
        for part in &self.long_data {
            let mut data = Cursor(part.get(LONG_DATA_HEADER..)?);
            self.parameters.get_mut(data.size(2)?)?.get_or_insert_default().extend(data.0);
        }
        for (index, value) in self.parameters.iter_mut().enumerate() {
            let parameter = Type::of_parameter(*self.types.get(index)?);
            if value.is_none() && !is_null(nulls, index) {
                *value = Some(parameter.read(&mut cursor)?);
            }
        }
        Some(with_types)
    }
}
