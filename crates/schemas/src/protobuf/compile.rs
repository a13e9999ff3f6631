//! Compiles `.proto` files and serialized descriptors with their imports.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost::encoding::string;
use prost_reflect::prost_types::DescriptorProto;
use prost_reflect::{FileDescriptor, MessageDescriptor, Value};
use protox::file::{File, FileResolver, GoogleFileResolver};

use super::built_in;
use super::options::without_custom_options;
use crate::error::{NO_EDITIONS, SchemaError};
use crate::limits::{IMPORTS, SCHEMA_DEPTH};
use crate::source;
use crate::value::{list, shorten};

/// The text of each file, by the name that imports it.
pub type Sources = BTreeMap<String, String>;

#[derive(Debug)]
pub struct Protobuf {
    pub message: MessageDescriptor,
    /// All files except the built-in ones.
    pub sources: Sources,
}

impl Protobuf {
    pub fn load(path: &Path, text: String, name: Option<&str>) -> Result<Self, SchemaError> {
        let root = path.file_name().unwrap_or_default().to_string_lossy();
        let mut sources = Sources::new();
        read_imports(&source::directory(path), &root, text, 0, &mut sources)?;
        Ok(Self { message: choose(&compile(&root, &sources)?, name)?, sources })
    }
}

fn read_imports(
    directory: &Path,
    name: &str,
    text: String,
    depth: usize,
    sources: &mut Sources,
) -> Result<(), SchemaError> {
    if sources.len() > IMPORTS || depth > SCHEMA_DEPTH {
        return Err(SchemaError::TooManyImports);
    }
    let file = parse(name, &text)?;
    sources.insert(name.into(), text);
    for import in &file.file_descriptor_proto().dependency {
        if sources.contains_key(import) || import.starts_with("google/protobuf/") {
            continue;
        }
        if let Some(path) = directory.ancestors().map(|d| d.join(import)).find(|p| p.is_file()) {
            let text = source::read(&path).map_err(|error| error.in_file(import))?;
            read_imports(directory, import, text, depth + 1, sources)?;
        }
    }
    Ok(())
}

fn choose(file: &FileDescriptor, name: Option<&str>) -> Result<MessageDescriptor, SchemaError> {
    let all = file.parent_pool().all_messages();
    let all: Vec<_> = all.filter(|m| m.parent_file() == *file && !m.is_map_entry()).collect();
    if let Some(name) = name {
        let suffix = format!(".{}", name.trim_start_matches('.'));
        let matching = all.iter().filter(|m| format!(".{}", m.full_name()).ends_with(&suffix));
        return matching.min_by_key(|m| m.full_name().len()).cloned().ok_or_else(|| {
            let names = list(all.iter().map(MessageDescriptor::name));
            SchemaError::UnknownMessage { name: name.to_string(), names }
        });
    }
    // The second element of a path is the index of the top-level message.
    let mut used = BTreeSet::new();
    for user in file.parent_pool().all_messages() {
        let types = user.fields().filter_map(|field| field.kind().as_message().cloned());
        let others = types.filter(|ty| ty.path().get(1) != user.path().get(1));
        used.extend(others.map(|ty| ty.full_name().to_owned()));
    }
    let unused = file.messages().find(|message| !used.contains(message.full_name()));
    unused.or(file.messages().next()).ok_or(SchemaError::NoMessage)
}

pub fn compile(root: &str, sources: &Sources) -> Result<FileDescriptor, SchemaError> {
    let files = sources.iter().map(|(name, text)| Ok((name.clone(), parse(name, text)?)));
    let resolver = Resolver(files.collect::<Result<_, SchemaError>>()?);
    let mut compiler = protox::Compiler::with_file_resolver(resolver);
    // `prost-reflect` trusts the indexes in a serialized descriptor.
    let open = std::panic::AssertUnwindSafe(|| compiler.open_file(root).map(drop));
    let invalid = || SchemaError::InconsistentDescriptor;
    std::panic::catch_unwind(open).map_err(|_| invalid())?.map_err(explain)?;
    let pool = compiler.descriptor_pool();
    if let Some(entry) = pool.all_messages().find(|m| m.is_map_entry() && !is_valid_entry(m)) {
        return Err(SchemaError::InvalidMapEntry { name: entry.full_name().to_string() });
    }
    pool.get_file_by_name(root).ok_or_else(invalid)
}

/// `prost-reflect` assumes this of a map entry when it decodes one.
fn is_valid_entry(entry: &MessageDescriptor) -> bool {
    let field = |number| entry.get_field(number).filter(|f| !f.is_list() && !f.is_map());
    let key = field(1).and_then(|key| Value::default_value(&key.kind()).into_map_key());
    key.is_some() && field(2).is_some()
}

/// The bytes of a schema that is a `FileDescriptorProto` in base64.
pub fn serialized(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).ok()
}

fn parse(name: &str, text: &str) -> Result<File, SchemaError> {
    if let Some(mut bytes) = serialized(text) {
        // Renames the file: the last occurrence of a field wins.
        string::encode(1, &name.to_owned(), &mut bytes);
        if let Ok(file) = File::decode_file_descriptor_proto(bytes.as_slice()) {
            if !["", "proto2", "proto3"].contains(&file.file_descriptor_proto().syntax()) {
                return Err(SchemaError::Editions);
            }
            let shallow = nesting(&file.file_descriptor_proto().message_type) <= SCHEMA_DEPTH;
            return shallow.then_some(file).ok_or(SchemaError::TooDeep);
        }
    }
    // The parser of option values has no recursion limit.
    let mut depth = 0_usize;
    for byte in source::blank_comments(text, true) {
        match byte {
            b'{' | b'<' | b'[' if depth == SCHEMA_DEPTH => {
                return Err(SchemaError::TooDeep.in_file(name));
            }
            b'{' | b'<' | b'[' => depth += 1,
            b'}' | b'>' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    let file = File::from_source(name, text).map_err(explain)?;
    Ok(File::from_file_descriptor_proto(without_custom_options(file.into())))
}

fn nesting(messages: &[DescriptorProto]) -> usize {
    messages.iter().map(|message| 1 + nesting(&message.nested_type)).max().unwrap_or(0)
}

fn explain(error: protox::Error) -> SchemaError {
    // Only the debug format has the line and the column.
    let message = shorten(format!("{error:?}"));
    let fix = if error.is_file_not_found() {
        "put it under the schema's directory or one of its ancestors"
    } else if message.contains("'edition'") {
        NO_EDITIONS
    } else {
        "correct the schema there"
    };
    SchemaError::InvalidProtobuf { message, hint: fix }
}

struct Resolver(BTreeMap<String, File>);

impl FileResolver for Resolver {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match (self.0.get(name), built_in::source(name)) {
            (Some(file), _) => Ok(file.clone()),
            (None, Some(text)) => File::from_source(name, &text),
            (None, None) => GoogleFileResolver::new().open_file(name),
        }
    }
}
