//! Builds JSON schemas for the messages in `proto/`, following protobuf's JSON mapping.

use std::collections::BTreeMap;

use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorSet};
use serde_json::{Map, Value, json};

/// Adds the schemas of all protobuf messages to `schemas`. Returns the request and response type names of each RPC
/// method, by its URL path.
pub(crate) fn describe_messages(schemas: &mut Map<String, Value>) -> anyhow::Result<BTreeMap<String, [String; 2]>> {
    let mut methods = BTreeMap::new();
    for file in FileDescriptorSet::decode(flamelake_api::FILE_DESCRIPTOR_SET)?.file {
        add_scope(file.package(), &file.message_type, &file.enum_type, schemas);
        for (service, method) in file.service.iter().flat_map(|it| it.method.iter().map(move |method| (it, method))) {
            let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
            methods.insert(path, [method.input_type(), method.output_type()].map(|name| name[1..].to_owned()));
        }
    }
    schemas.insert("google.protobuf.Timestamp".to_owned(), json!({"type": "string", "format": "date-time"}));
    Ok(methods)
}

fn add_scope(scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto], all: &mut Map<String, Value>) {
    for one in enums {
        let names: Vec<_> = one.value.iter().map(|value| value.name()).collect();
        all.insert(format!("{scope}.{}", one.name()), json!({"type": "string", "enum": names}));
    }
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        add_scope(&name, &message.nested_type, &message.enum_type, all);
        let fields: Map<_, _> = message.field.iter().map(|it| (it.json_name().to_owned(), describe(it, all))).collect();
        // Protobuf declares a map field as a repeated message with a key and a value, but JSON represents it as an
        // object.
        let schema = match message.options.as_ref().is_some_and(prost_types::MessageOptions::map_entry) {
            true => json!({"type": "object", "additionalProperties": fields["value"]}),
            false => json!({"type": "object", "properties": fields}),
        };
        all.insert(name, schema);
    }
}

fn describe(field: &FieldDescriptorProto, all: &Map<String, Value>) -> Value {
    let name = field.type_name().trim_start_matches('.');
    let one = match field.r#type() {
        Type::Message | Type::Group | Type::Enum => crate::routes::refer_to(name),
        Type::Bool => json!({"type": "boolean"}),
        Type::String => json!({"type": "string"}),
        Type::Bytes => json!({"type": "string", "contentEncoding": "base64"}),
        Type::Double | Type::Float => json!({"type": "number"}),
        Type::Int32 | Type::Uint32 | Type::Sint32 | Type::Fixed32 | Type::Sfixed32 => json!({"type": "integer"}),
        // Protobuf's JSON mapping writes 64-bit integers as strings, and accepts both strings and numbers.
        Type::Int64 | Type::Uint64 | Type::Sint64 | Type::Fixed64 | Type::Sfixed64 => {
            json!({"type": ["string", "integer"]})
        }
    };
    let is_map = all.get(name).is_some_and(|schema| schema.get("additionalProperties").is_some());
    if field.label() == Label::Repeated && !is_map { json!({"type": "array", "items": one}) } else { one }
}
