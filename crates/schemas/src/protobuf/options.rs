//! Removes custom options. They do not affect the encoding, and Confluent's registry accepts ones
//! that do not resolve.

use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};

/// Each kind of element has its own type of options.
macro_rules! strip {
    ($elements:expr) => {
        for options in $elements.iter_mut().filter_map(|element| element.options.as_mut()) {
            options.uninterpreted_option.retain(|o| o.name.iter().all(|part| !part.is_extension));
        }
    };
}

pub fn without_custom_options(mut file: FileDescriptorProto) -> FileDescriptorProto {
    strip!([&mut file]);
    strip!(file.extension);
    strip!(file.service);
    file.service.iter_mut().for_each(|service| strip!(service.method));
    strip_types(&mut file.message_type, &mut file.enum_type);
    file
}

fn strip_types(messages: &mut [DescriptorProto], enums: &mut [EnumDescriptorProto]) {
    strip!(messages);
    strip!(enums);
    enums.iter_mut().for_each(|ty| strip!(ty.value));
    for message in messages {
        strip!(message.field);
        strip!(message.extension);
        strip!(message.oneof_decl);
        strip_types(&mut message.nested_type, &mut message.enum_type);
    }
}
