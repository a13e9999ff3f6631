//! The encoding of ACLs and SCRAM credentials in the metadata log and its snapshots.

use bytes::Bytes;

use crate::access::acl::{Operation, Pattern, PatternType, Permission, ResourceType};
use crate::access::{Acl, ScramCredential, ScramMechanism};
use crate::metadata::Image;
use crate::metadata::codec::{Corrupt, Reader, Writer};

impl Writer {
    pub(super) fn mechanism(&mut self, value: ScramMechanism) {
        // Kafka's mechanism ids.
        self.byte(match value {
            ScramMechanism::Sha256 => 1,
            ScramMechanism::Sha512 => 2,
        });
    }

    pub(super) fn credential(&mut self, value: &ScramCredential) {
        let ScramCredential { salt, stored_key, server_key, iterations } = value;
        self.blob(salt);
        self.blob(stored_key);
        self.blob(server_key);
        self.int(*iterations);
    }

    fn blob(&mut self, value: &Bytes) {
        self.length(value.len());
        self.bytes.extend_from_slice(value);
    }

    /// Writes an ACL using Kafka's codes, which are all positive.
    pub(super) fn acl(&mut self, value: &Acl) {
        let Acl { pattern, principal, host, operation, permission } = value;
        let codes = [pattern.kind.code(), pattern.how.code(), operation.code(), permission.code()];
        codes.into_iter().for_each(|code| self.byte(code.cast_unsigned()));
        self.text(&pattern.name);
        self.text(principal);
        self.text(host);
    }

    /// Writes an image's credentials and ACLs.
    pub(super) fn access(&mut self, image: &Image) {
        self.length(image.credentials.len());
        for ((user, mechanism), credential) in &image.credentials {
            self.text(user);
            self.mechanism(*mechanism);
            self.credential(credential);
        }
        self.length(image.acls.iter().count());
        image.acls.iter().for_each(|acl| self.acl(acl));
    }
}

impl Reader<'_> {
    pub(super) fn mechanism(&mut self) -> Result<ScramMechanism, Corrupt> {
        match self.byte()? {
            1 => Ok(ScramMechanism::Sha256),
            2 => Ok(ScramMechanism::Sha512),
            _ => Err(Corrupt),
        }
    }

    pub(super) fn credential(&mut self) -> Result<ScramCredential, Corrupt> {
        Ok(ScramCredential {
            salt: self.blob()?,
            stored_key: self.blob()?,
            server_key: self.blob()?,
            iterations: self.int()?,
        })
    }

    fn blob(&mut self) -> Result<Bytes, Corrupt> {
        let length = self.length()?;
        self.take(length).map(Bytes::copy_from_slice)
    }

    pub(super) fn acl(&mut self) -> Result<Acl, Corrupt> {
        let kind = ResourceType::from_code(self.code()?).ok_or(Corrupt)?;
        let how = PatternType::from_code(self.code()?).ok_or(Corrupt)?;
        let operation = Operation::from_code(self.code()?).ok_or(Corrupt)?;
        let permission = Permission::from_code(self.code()?).ok_or(Corrupt)?;
        let pattern = Pattern { kind, name: self.text()?, how };
        Ok(Acl { pattern, principal: self.text()?, host: self.text()?, operation, permission })
    }

    fn code(&mut self) -> Result<i8, Corrupt> {
        self.byte().map(u8::cast_signed)
    }

    /// Reads the output of [`Writer::access`].
    pub(super) fn access(&mut self, image: &mut Image) -> Result<(), Corrupt> {
        for _ in 0..self.length()? {
            let key = (self.text()?, self.mechanism()?);
            image.credentials.insert(key, self.credential()?);
        }
        for _ in 0..self.length()? {
            image.acls.insert(self.acl()?);
        }
        Ok(())
    }
}
