//! Prints a descriptor as `.proto` text, without services, extensions and custom options.

use prost_reflect::{
    Cardinality, DynamicMessage, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, Syntax,
};
use serde_json::Value;

pub fn print(file: &FileDescriptor) -> String {
    let version = if file.syntax() == Syntax::Proto3 { 3 } else { 2 };
    let mut out = format!("syntax = \"proto{version}\";\n");
    if !file.package_name().is_empty() {
        out += &format!("package {};\n", file.package_name());
    }
    for import in file.dependencies() {
        let public = file.public_dependencies().any(|other| other == import);
        out += &format!("import {}{:?};\n", if public { "public " } else { "" }, import.name());
    }
    out.extend(options(&file.options()).map(|option| format!("option {option};\n")));
    out.extend(file.messages().map(|m| block(&format!("message {}", m.name()), &body(&m))));
    out.extend(file.enums().map(enumeration));
    out
}

fn block(head: &str, body: &str) -> String {
    let indented: String = body.lines().map(|line| format!("  {line}\n")).collect();
    format!("{head} {{\n{indented}}}\n")
}

fn options(options: &DynamicMessage) -> impl Iterator<Item = String> {
    options.fields().filter_map(|(field, value)| {
        let value = value.as_str().map(Value::from).or(value.as_bool().map(Value::from))?;
        Some(format!("{} = {value}", field.name()))
    })
}

fn enumeration(ty: EnumDescriptor) -> String {
    let mut out: String = options(&ty.options()).map(|o| format!("option {o};\n")).collect();
    for value in &ty.enum_descriptor_proto().value {
        out += &format!("{} = {};\n", value.name(), value.number());
    }
    block(&format!("enum {}", ty.name()), &out)
}

fn body(message: &MessageDescriptor) -> String {
    let plain = message.fields().filter(|field| !in_oneof(field));
    let mut out: String = plain.map(declaration).collect();
    for oneof in message.oneofs().filter(|oneof| oneof.fields().any(|field| in_oneof(&field))) {
        let fields: String = oneof.fields().map(declaration).collect();
        out += &block(&format!("oneof {}", oneof.name()), &fields);
    }
    let groups: Vec<_> = message.fields().filter_map(|field| group(&field)).collect();
    for child in message.child_messages().filter(|m| !m.is_map_entry() && !groups.contains(m)) {
        out += &block(&format!("message {}", child.name()), &body(&child));
    }
    out.extend(message.child_enums().map(enumeration));
    out
}

fn in_oneof(field: &FieldDescriptor) -> bool {
    field.containing_oneof().is_some() && !field.field_descriptor_proto().proto3_optional()
}

/// The message that a proto2 group declares.
fn group(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    field.kind().as_message().cloned().filter(|ty| {
        field.is_group()
            && ty.name().to_lowercase() == field.name()
            && ty.parent_message().as_ref() == Some(field.parent_message())
    })
}

fn declaration(field: FieldDescriptor) -> String {
    let proto = field.field_descriptor_proto();
    let explicit = proto.proto3_optional() || field.parent_file().syntax() == Syntax::Proto2;
    let label = match field.cardinality() {
        _ if field.is_map() || in_oneof(&field) => "",
        Cardinality::Repeated => "repeated ",
        Cardinality::Required => "required ",
        Cardinality::Optional if explicit => "optional ",
        Cardinality::Optional => "",
    };
    if let Some(group) = group(&field) {
        return block(
            &format!("{label}group {} = {}", group.name(), field.number()),
            &body(&group),
        );
    }
    let kind = field.kind();
    let ty = match kind.as_message().filter(|_| field.is_map()) {
        Some(entry) => {
            let types: Vec<_> = entry.fields().map(|field| type_name(&field.kind())).collect();
            format!("map<{}>", types.join(", "))
        }
        None => type_name(&kind),
    };
    let mut options: Vec<_> = options(&field.options()).collect();
    options.extend(proto.default_value.as_ref().map(|value| {
        if kind == Kind::String {
            format!("default = \"{}\"", value.as_bytes().escape_ascii())
        } else if kind == Kind::Bytes {
            format!("default = \"{value}\"")
        } else {
            format!("default = {value}")
        }
    }));
    let options =
        if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) };
    format!("{label}{ty} {} = {}{options};\n", field.name(), field.number())
}

fn type_name(kind: &Kind) -> String {
    let named = matches!(kind, Kind::Message(_) | Kind::Enum(_));
    format!("{}{kind:?}", if named { "." } else { "" })
}
