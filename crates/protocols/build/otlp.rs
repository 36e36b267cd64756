//! Builds the OTLP descriptors for server reflection from the table of field numbers.

use std::error::Error;

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto,
    FileDescriptorProto, FileDescriptorSet, MethodDescriptorProto, OneofDescriptorProto,
    ServiceDescriptorProto,
};

const TABLE: &str = "../../proto/otlp-fields.txt";

type Result<T> = std::result::Result<T, Box<dyn Error>>;

pub(crate) fn generate(folder: &std::path::Path) -> Result<()> {
    let table = std::fs::read_to_string(TABLE)?;
    let file = table
        .split("\nfile ")
        .skip(1)
        .map(file)
        .collect::<Result<_>>()?;
    let encoded = prost::Message::encode_to_vec(&FileDescriptorSet { file });
    std::fs::write(folder.join("otlp.bin"), encoded)?;
    println!("cargo:rerun-if-changed={TABLE}");
    Ok(())
}

fn file(section: &str) -> Result<FileDescriptorProto> {
    let lines: Vec<Vec<&str>> = section
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    let mut paths = lines[0]
        .iter()
        .map(|path| format!("opentelemetry/proto/{path}.proto"));
    let name = paths.next().ok_or("file without a path")?;
    let mut file = FileDescriptorProto {
        package: name
            .rsplit_once('/')
            .map(|(folder, _)| folder.replace('/', ".")),
        name: Some(name),
        dependency: paths.collect(),
        syntax: Some("proto3".to_owned()),
        ..Default::default()
    };
    for block in lines[1..].chunk_by(|_, next| next[0].starts_with(char::is_numeric)) {
        let (kind, name, members) = (block[0][0], block[0][1], &block[1..]);
        // A nested type follows its parent.
        let (name, messages, enums) = match name.split_once('.') {
            Some((_, name)) => {
                let parent = file
                    .message_type
                    .last_mut()
                    .ok_or("nested type without a parent")?;
                (name, &mut parent.nested_type, &mut parent.enum_type)
            }
            None => (name, &mut file.message_type, &mut file.enum_type),
        };
        match kind {
            "message" => messages.push(message(name, members)?),
            "enum" => enums.push(enumeration(name, members)),
            _ => file.service.push(service(file.package(), name)),
        }
    }
    Ok(file)
}

fn message(name: &str, fields: &[Vec<&str>]) -> Result<DescriptorProto> {
    let mut message = DescriptorProto {
        name: Some(name.to_owned()),
        ..Default::default()
    };
    for line in fields {
        let (name, kind, label) = (line[1], line[2], line.get(3).copied());
        let scalar = Type::from_str_name(&format!("TYPE_{}", kind.to_uppercase()));
        let named = if kind.starts_with("enum:") {
            Type::Enum
        } else {
            Type::Message
        };
        let mut field = FieldDescriptorProto {
            name: Some(name.to_owned()),
            number: Some(line[0].parse()?),
            type_name: scalar
                .is_none()
                .then(|| format!(".opentelemetry.proto.{}", kind.trim_start_matches("enum:"))),
            proto3_optional: (label == Some("optional")).then_some(true),
            ..Default::default()
        };
        field.set_type(scalar.unwrap_or(named));
        field.set_label(if label == Some("repeated") {
            Label::Repeated
        } else {
            Label::Optional
        });
        if matches!(label, Some("optional" | "oneof")) {
            let name = line
                .get(4)
                .map_or_else(|| format!("_{name}"), |oneof| (*oneof).to_owned());
            message.oneof_decl.push(OneofDescriptorProto {
                name: Some(name),
                options: None,
            });
            message.oneof_decl.dedup();
            field.oneof_index = Some(i32::try_from(message.oneof_decl.len())? - 1);
        }
        message.field.push(field);
    }
    Ok(message)
}

fn enumeration(name: &str, values: &[Vec<&str>]) -> EnumDescriptorProto {
    let value = |line: &Vec<&str>| EnumValueDescriptorProto {
        name: Some(line[1].to_owned()),
        number: line[0].parse().ok(),
        options: None,
    };
    EnumDescriptorProto {
        name: Some(name.to_owned()),
        value: values.iter().map(value).collect(),
        ..Default::default()
    }
}

fn service(package: &str, name: &str) -> ServiceDescriptorProto {
    let export = MethodDescriptorProto {
        name: Some("Export".to_owned()),
        input_type: Some(format!(".{package}.Export{name}Request")),
        output_type: Some(format!(".{package}.Export{name}Response")),
        ..Default::default()
    };
    ServiceDescriptorProto {
        name: Some(name.to_owned()),
        method: vec![export],
        options: None,
    }
}
