//! The greeting of a server, and the login of a client.

use std::io;

use super::packet::{Channel, Cursor, command, malformed};
use super::response::{ERROR, Outcome, parse_outcome};

pub mod capability {
    pub const FOUND_ROWS: u32 = 1 << 1;
    pub const CONNECT_WITH_DB: u32 = 1 << 3;
    pub const COMPRESS: u32 = 1 << 5;
    pub const PROTOCOL_41: u32 = 1 << 9;
    pub const SSL: u32 = 1 << 11;
    pub const TRANSACTIONS: u32 = 1 << 13;
    pub const SECURE_CONNECTION: u32 = 1 << 15;
    pub const MULTI_STATEMENTS: u32 = 1 << 16;
    pub const MULTI_RESULTS: u32 = 1 << 17;
    pub const PLUGIN_AUTH: u32 = 1 << 19;
    pub const CONNECT_ATTRS: u32 = 1 << 20;
    pub const PLUGIN_AUTH_LENENC_DATA: u32 = 1 << 21;
    pub const DEPRECATE_EOF: u32 = 1 << 24;
    /// DEPRECATE_EOF and the later flags select other formats of the same packets.
    pub const SUPPORTED: u32 = (DEPRECATE_EOF - 1) & !(COMPRESS | SSL);
}

/// MariaDB's own capability that lets a driver recognize JSON and UUID columns.
const EXTENDED_METADATA: u32 = 1 << 3;
const PROTOCOL_VERSION: u8 = 10;
const AUTH_SWITCH: u8 = 0xfe;
const FILLER: [u8; 19] = [0; 19];
const CLIENT_PACKET_LIMIT: u32 = 1 << 30;
const CACHING_SHA2: &[u8] = b"caching_sha2_password";
const SHA2_SIZE: usize = 32;
const FAST_AUTH_SUCCESS: [u8; 2] = [1, 3];

pub struct Greeting {
    /// It offers only the supported capabilities.
    pub packet: Vec<u8>,
    scramble: Vec<u8>,
    plugin: Vec<u8>,
}

impl Greeting {
    pub fn read(server: &mut Channel) -> io::Result<Greeting> {
        let packet = server.read()?;
        if packet.starts_with(&[ERROR]) {
            parse_outcome(&packet)?.map_err(io::Error::other)?;
        }
        Greeting::parse(&packet).ok_or_else(malformed)
    }

    pub fn parse(original: &[u8]) -> Option<Greeting> {
        let supported = capability::SUPPORTED.to_le_bytes();
        let mut packet = original.to_vec();
        let mut cursor = Cursor(original.strip_prefix(&[PROTOCOL_VERSION])?);
        let _version = cursor.terminated_string();
        let _connection_id = cursor.take(4)?;
        let mut scramble = cursor.take(8)?.to_vec();
        let _filler = cursor.byte()?;
        mask_field(&mut packet, &mut cursor, &supported[..2])?;
        let _collation_and_status = cursor.take(3)?;
        mask_field(&mut packet, &mut cursor, &supported[2..])?;
        let scramble_size = cursor.size(1)?;
        let _reserved = cursor.take(6)?;
        mask_field(&mut packet, &mut cursor, &EXTENDED_METADATA.to_le_bytes())?;
        scramble.extend(cursor.take(scramble_size.saturating_sub(8).max(13))?);
        Some(Greeting { packet, scramble, plugin: cursor.terminated_string().into() })
    }
}

/// Skips a field, and clears its other bits in a copy of the packet.
fn mask_field(copy: &mut [u8], cursor: &mut Cursor, mask: &[u8]) -> Option<()> {
    let offset = copy.len() - cursor.0.len();
    cursor.take(mask.len())?;
    copy[offset..].iter_mut().zip(mask).for_each(|(byte, kept)| *byte &= kept);
    Some(())
}

/// What a client asks for. Its user and password are not kept.
#[derive(Default)]
pub struct Login {
    /// It is empty if there is none.
    pub database: String,
    capabilities: u32,
    mariadb_capabilities: u32,
    collation: u16,
    plugin: Vec<u8>,
    proof_size: usize,
}

impl Login {
    pub fn new(capabilities: u32, collation: u16) -> Login {
        Login { capabilities, collation, ..Login::default() }
    }

    pub const fn has(&self, capability: u32) -> bool {
        self.capabilities & capability != 0
    }

    /// Reads a HandshakeResponse41. Returns `None` for anything else, such as a request for TLS.
    pub fn parse(packet: &[u8]) -> Option<Login> {
        let mut cursor = Cursor(packet);
        let capabilities = cursor.integer(4)?.try_into().ok()?;
        let _packet_limit = cursor.take(4)?;
        let mut login = Login::new(capabilities, cursor.byte()?.into());
        cursor.take(FILLER.len())?;
        login.mariadb_capabilities = cursor.integer(4)?.try_into().ok()?;
        let _user = cursor.terminated_string();
        let proof = if login.has(capability::PLUGIN_AUTH_LENENC_DATA) {
            cursor.encoded_string()
        } else {
            cursor.size(1).and_then(|size| cursor.take(size))
        };
        login.proof_size = proof?.len();
        if login.has(capability::CONNECT_WITH_DB) {
            login.database = String::from_utf8_lossy(cursor.terminated_string()).into();
        }
        login.plugin = cursor.terminated_string().into();
        login.has(capability::PROTOCOL_41).then_some(login)
    }

    /// Applies the arguments of COM_CHANGE_USER, after which the authentication starts again.
    pub fn change_user(&mut self, mut cursor: Cursor) -> Option<()> {
        let _user = cursor.terminated_string();
        let _proof = cursor.size(1).and_then(|size| cursor.take(size))?;
        self.database = String::from_utf8_lossy(cursor.terminated_string()).into();
        if let Some(collation) = cursor.integer(2) {
            self.collation = collation.try_into().ok()?;
        }
        self.plugin.clear();
        self.proof_size = 0;
        Some(())
    }

    /// Returns the same login for a user without a password.
    pub fn packet(&self, user: &str, greeting: &Greeting) -> Vec<u8> {
        let capabilities = (self.capabilities & capability::SUPPORTED & !capability::CONNECT_ATTRS)
            | capability::PROTOCOL_41
            | capability::CONNECT_WITH_DB
            | capability::SECURE_CONNECTION
            | capability::PLUGIN_AUTH;
        let fields: [&[u8]; _] = [
            &capabilities.to_le_bytes(),
            &CLIENT_PACKET_LIMIT.to_le_bytes(),
            &self.collation.to_le_bytes()[..1],
            &FILLER,
            &(self.mariadb_capabilities & EXTENDED_METADATA).to_le_bytes(),
            &self.identity(user),
            &greeting.plugin,
            &[0],
        ];
        fields.concat()
    }

    pub fn change_user_packet(&self, user: &str, greeting: &Greeting) -> Vec<u8> {
        let collation = self.collation.to_le_bytes();
        [&[command::CHANGE_USER][..], &self.identity(user), &collation, &greeting.plugin, &[0]]
            .concat()
    }

    /// Encodes the user, an empty proof and the database.
    fn identity(&self, user: &str) -> Vec<u8> {
        format!("{user}\0\0{}\0", self.database).into()
    }

    /// Acts as a server that accepts the client's password, up to the last packet.
    pub fn accept(&mut self, client: &mut Channel, greeting: &Greeting) -> io::Result<()> {
        let awaits_scramble = self.proof_size == 0 && self.plugin != greeting.plugin;
        if awaits_scramble && self.has(capability::PLUGIN_AUTH) {
            if self.plugin != CACHING_SHA2 {
                self.plugin.clone_from(&greeting.plugin);
            }
            client.send(&[&[AUTH_SWITCH][..], &self.plugin, &[0], &greeting.scramble].concat())?;
            self.proof_size = client.read()?.len();
        }
        if self.plugin == CACHING_SHA2 && self.proof_size == SHA2_SIZE {
            client.queue(&FAST_AUTH_SUCCESS);
        }
        Ok(())
    }
}

/// Reads the response to the login of a user without a password.
pub fn finish_login(server: &mut Channel) -> io::Result<Outcome> {
    let mut packet = server.read()?;
    if packet.starts_with(&[AUTH_SWITCH]) {
        server.send(&[])?;
        packet = server.read()?;
    }
    parse_outcome(&packet)
}
