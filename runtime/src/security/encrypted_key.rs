//! Decrypts a PKCS #8 private key (`BEGIN ENCRYPTED PRIVATE KEY`) with `ssl.key.password`.

use std::num::NonZeroU32;

use aes::{Aes128, Aes192, Aes256};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use des::{Des, TdesEde3};
use md5::{Digest, Md5};
use ring::{digest, pbkdf2};

use super::der::{Item, Items, dotted};
use crate::error::TlsError;

const PBES2: &str = "1.2.840.113549.1.5.13";
const PBKDF2: &str = "1.2.840.113549.1.5.12";
const MD5_AND_DES: &str = "1.2.840.113549.1.5.3";
const SHA1_AND_3DES: &str = "1.2.840.113549.1.12.1.3";

/// The tag of a DER sequence.
const SEQUENCE: u8 = 0x30;

/// The block size of SHA-1 in bytes.
const SHA1_BLOCK: usize = 64;

/// Decrypts data with a key and an initialization vector. Returns `None` if the padding is wrong.
type Cipher = fn(&[u8], &[u8], &[u8]) -> Option<Vec<u8>>;

/// Returns the unencrypted key in PKCS #8 format, or the reason why that is not possible.
pub fn decrypt(encrypted: &[u8], password: &str) -> Result<Vec<u8>, TlsError> {
    let parts = || {
        let mut items = Items(Items(encrypted).next()?.content);
        let scheme = items.next()?;
        let data = items.next()?;
        Some((derive(&scheme, password)?, data.content))
    };
    let ((cipher, key, iv), data) = parts().ok_or(TlsError::UnsupportedEncryption)?;
    let is_key = |plain: &Vec<u8>| Items(plain).next().is_some_and(|key| key.whole == plain);
    let plain = cipher(&key, &iv, data).filter(is_key);
    plain.ok_or(TlsError::WrongPassword)
}

/// Splits an algorithm identifier into its object ID and its parameters.
fn algorithm<'a>(identifier: &Item<'a>) -> Option<(String, &'a [u8])> {
    let mut items = Items(identifier.content);
    Some((dotted(items.next()?.content), items.next().map_or(&[], |item| item.content)))
}

/// Reads the salt and the iteration count, with which the parameters of every scheme start.
fn salt_and_count<'a>(parameters: &mut Items<'a>) -> Option<(&'a [u8], NonZeroU32)> {
    let salt = parameters.next()?.content;
    let count = parameters.next()?.content;
    let count =
        count.iter().try_fold(0_u32, |sum, byte| Some(sum.checked_mul(256)? + u32::from(*byte)));
    Some((salt, NonZeroU32::new(count?)?))
}

/// Returns the cipher, key and initialization vector of an encryption scheme.
fn derive(scheme: &Item<'_>, password: &str) -> Option<(Cipher, Vec<u8>, Vec<u8>)> {
    let (id, parameters) = algorithm(scheme)?;
    let mut parameters = Items(parameters);
    if id == PBES2 {
        return pbes2(&parameters.next()?, &parameters.next()?, password);
    }
    let (salt, count) = salt_and_count(&mut parameters)?;
    match &*id {
        // RFC 8018, section 6.1.
        MD5_AND_DES => {
            let first = [password.as_bytes(), salt].concat();
            let hash = (0..count.get()).fold(first, |hash, _| Md5::digest(hash).to_vec());
            Some((cbc::<Des>, hash[..8].to_vec(), hash[8..].to_vec()))
        }
        SHA1_AND_3DES => {
            let derive = |purpose, length| pkcs12(password, salt, count, purpose, length);
            Some((cbc::<TdesEde3>, derive(1, 24), derive(2, 8)))
        }
        _ => None,
    }
}

/// RFC 8018, section 6.2.
fn pbes2(kdf: &Item<'_>, cipher: &Item<'_>, password: &str) -> Option<(Cipher, Vec<u8>, Vec<u8>)> {
    let mut parameters = Items(algorithm(kdf).filter(|(id, _)| id == PBKDF2)?.1);
    let (salt, count) = salt_and_count(&mut parameters)?;
    let hash = parameters.find(|item| item.tag == SEQUENCE).and_then(|item| algorithm(&item));
    let hash = match hash.as_ref().map(|(id, _)| &**id) {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(_) => return None,
    };
    let (id, iv) = algorithm(cipher)?;
    let (cipher, length): (Cipher, _) = match &*id {
        "2.16.840.1.101.3.4.1.2" => (cbc::<Aes128>, 16),
        "2.16.840.1.101.3.4.1.22" => (cbc::<Aes192>, 24),
        "2.16.840.1.101.3.4.1.42" => (cbc::<Aes256>, 32),
        "1.2.840.113549.3.7" => (cbc::<TdesEde3>, 24),
        _ => return None,
    };
    let mut key = vec![0; length];
    pbkdf2::derive(hash, count, salt, password.as_bytes(), &mut key);
    Some((cipher, key, iv.to_vec()))
}

/// Derives `length` bytes for a purpose with SHA-1 (RFC 7292, appendix B.2).
fn pkcs12(password: &str, salt: &[u8], count: NonZeroU32, purpose: u8, length: usize) -> Vec<u8> {
    let fill = |bytes: &[u8]| -> Vec<u8> {
        bytes.iter().copied().cycle().take(bytes.len().next_multiple_of(SHA1_BLOCK)).collect()
    };
    let password: Vec<u8> = password.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect();
    let mut input = [fill(salt), fill(&password)].concat();
    let mut derived = Vec::new();
    while derived.len() < length {
        let sha1 = |bytes: Vec<u8>| digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &bytes);
        let first = [&[purpose; SHA1_BLOCK][..], &input].concat();
        let hash = (0..count.get()).fold(first, |hash, _| sha1(hash).as_ref().to_vec());
        // Add the repeated hash and 1 to each block, as big-endian numbers.
        let addend = fill(&hash);
        for block in input.chunks_mut(SHA1_BLOCK) {
            let mut carry = 1;
            for (byte, other) in block.iter_mut().zip(&addend).rev() {
                [carry, *byte] =
                    (u16::from(*byte) + u16::from(*other) + u16::from(carry)).to_be_bytes();
            }
        }
        derived.extend(hash);
    }
    derived.truncate(length);
    derived
}

fn cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    cbc::Decryptor::<C>::new_from_slices(key, iv).ok()?.decrypt_padded_vec::<Pkcs7>(data).ok()
}
