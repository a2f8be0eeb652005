//! Tests requests as collectors, profilers and the specification's examples write them, in protobuf and JSON.

use serde_json::json;

use super::*;

/// Encodes a protobuf varint field.
fn number(field: u64, number: u64) -> Vec<u8> {
    [varint(field << 3), varint(number)].concat()
}

fn bytes(field: u64, bytes: &[u8]) -> Vec<u8> {
    [varint(field << 3 | 2), varint(bytes.len() as u64), bytes.to_vec()].concat()
}

fn moment(field: u64, nanos: u64) -> Vec<u8> {
    [varint(field << 3 | 1), nanos.to_le_bytes().to_vec()].concat()
}

fn varint(mut number: u64) -> Vec<u8> {
    let mut out = Vec::new();
    while number > 127 {
        out.push(number as u8 | 128);
        number >>= 7;
    }
    out.push(number as u8);
    out
}

fn written(samples: &[Vec<u8>]) -> UndecodedExportRequest {
    let value_type = |kind, unit| [number(1, kind), number(2, unit)].concat();
    let mut profile = vec![bytes(1, &value_type(1, 2)), moment(3, 5), number(4, 6), bytes(5, &value_type(3, 4))];
    profile.push(number(6, 10));
    profile.extend(samples.iter().map(|sample| bytes(2, sample)));
    raw(dictionary().encode_to_vec(), vec![profile.concat()])
}

/// Formats only the samples of the first series.
fn samples(raw: &UndecodedExportRequest) -> String {
    converted(raw)[0].rsplit(" | ").next().unwrap().to_owned()
}

#[test]
fn lists_need_not_be_packed() {
    // The cases are async-profiler's 1.10, its 1.9, and the 1.9 of its converter. The last two samples have two values each.
    let of = |fields: &[Vec<u8>]| samples(&written(&[fields.concat()]));
    assert_eq!(of(&[number(1, 1), number(4, 2)]), "main;work 20");
    assert_eq!(of(&[number(1, 1), number(2, 1), number(4, 2)]), "main;work 20 thread.name=t1");
    assert_eq!(of(&[number(1, 1), number(3, 1), number(2, 2)]), "main;work 20 thread.name=t1");
    assert_eq!(of(&[number(1, 1), number(2, 7)]), "main;work 70");
    assert_eq!(of(&[number(1, 1), number(4, 2), number(4, 3), moment(5, 1), moment(5, 2)]), "main;work 50");
    assert_eq!(of(&[number(1, 1), number(2, 1), moment(5, 1), moment(5, 2)]), "main;work 20 thread.name=t1");
}

#[test]
fn old_locations_need_not_be_packed_either() {
    let value_type = |kind, unit| [number(1, kind), number(2, unit)].concat();
    let sample = [number(1, 0), number(2, 2), number(3, 2)].concat();
    let profile = [
        bytes(1, &value_type(1, 2)),
        bytes(2, &sample),
        number(3, 1),
        number(3, 0),
        bytes(6, &value_type(3, 4)),
        number(7, 10),
    ];
    let UndecodedExportRequest { dictionary, .. } = of_1_7();
    let raw = raw(dictionary.unwrap().to_vec(), vec![profile.concat()]);
    assert_eq!(samples(&raw), "main;work 20");
}

#[test]
fn all_values_of_a_sample_count() {
    let sample = |values: &[i64], moments: &[u64]| Sample {
        stack_index: 1,
        values: values.to_vec(),
        timestamps_unix_nano: moments.to_vec(),
        ..Sample::default()
    };
    // The specification shows these three ways to encode a total of 10.
    let ways =
        [sample(&[], &[1, 2, 3, 4, 5, 6, 7, 8, 9, 10]), sample(&[10], &[]), sample(&[2, 2, 3, 3], &[1, 2, 3, 4])];
    for way in ways {
        assert_eq!(samples(&newest_raw(vec![way])), "main;work 100");
    }
}

/// A JSON request with one sample, which has the value 2 and the stack `main;work`.
fn in_json(resource: &serde_json::Value, change: impl FnOnce(&mut serde_json::Value)) -> UndecodedExportRequest {
    let mut request = json!({
        "resourceProfiles": [{
            "resource": { "attributes": resource },
            "scopeProfiles": [{ "profiles": [{
                "sampleType": { "typeStrindex": 1, "unitStrindex": 2 },
                "periodType": { "typeStrindex": 3, "unitStrindex": "4" },
                "period": "10",
                "timeUnixNano": "5",
                "samples": [{ "stackIndex": 1, "values": ["2"], "attributeIndices": [1] }],
            }] }],
        }],
        "dictionary": {
            "stringTable": ["", "samples", "count", "cpu", "nanoseconds", "main", "work", "service.name", "shop", "thread.name", "t1"],
            "functionTable": [{}, { "nameStrindex": 5 }, { "nameStrindex": 6 }],
            "locationTable": [{}, { "lines": [{ "functionIndex": 1 }] }, { "lines": [{ "functionIndex": 2 }] }, {}],
            "attributeTable": [{}, { "keyStrindex": 9, "value": { "stringValueStrindex": 10 } }],
            "stackTable": [{}, { "locationIndices": [2, 1] }],
        },
    });
    change(&mut request);
    serde_json::from_value(request).unwrap()
}

#[test]
fn keys_and_texts_may_be_references() {
    let expected = "__delta__=false,__otel__=true,__name__=process_cpu,service.name=shop,service_name=shop | cpu:nanoseconds | main;work 20 thread.name=t1";
    let by_reference = json!([{ "keyStrindex": 7, "value": { "stringValueStrindex": 8 } }]);
    assert_eq!(converted(&in_json(&by_reference, |_| ())), [expected]);

    // The indexes refer to the string table of `dictionary()`, where 5 is "main" and 9 is
    // "service.name".
    let referring = |key_strindex, text| KeyValue {
        key_strindex,
        value: Some(AnyValue { string_value_strindex: Some(text), ..AnyValue::default() }),
        ..KeyValue::default()
    };
    let sample = Sample { stack_index: 1, values: vec![1], ..Sample::default() };
    let with = |attribute: KeyValue| {
        let mut raw = newest_raw(vec![sample.clone()]);
        raw.resource_profiles[0].resource = Some(Resource { attributes: vec![attribute] });
        raw
    };
    assert!(converted(&with(referring(9, 5)))[0].contains("service_name=main |"));
    for (attribute, problem) in [
        (referring(-1, 5), "key_strindex -1 is out of range"),
        (referring(9, 99), "string_value_strindex 99 is out of range"),
    ] {
        let error = batch(&with(attribute), false, NOW).unwrap_err();
        assert!(error.message.contains(problem), "{}", error.message);
    }
}

#[test]
fn attributes_of_every_kind_are_labels() {
    let attributes = json!([
        { "key": "bool", "value": { "boolValue": true } },
        { "key": "int", "value": { "intValue": "-7" } },
        { "key": "double", "value": { "doubleValue": 0.5 } },
        { "key": "odd", "value": { "doubleValue": "Infinity" } },
        { "key": "bytes", "value": { "bytesValue": "AQID" } },
        { "key": "one", "value": { "arrayValue": { "values": [{ "stringValueStrindex": 5 }] } } },
        { "key": "two", "value": { "arrayValue": { "values": [{ "stringValue": "a\"b" }, { "intValue": 1 }] } } },
        { "key": "map", "value": { "kvlistValue": { "values": [{ "key": "k", "value": { "boolValue": false } }] } } },
        { "key": "empty", "value": { "stringValue": "" } },
        { "key": "none", "value": {} },
        { "key": "long", "value": { "arrayValue": { "values": vec![json!({ "stringValue": "-Dx=y" }); 300] } } },
    ]);
    let labels = converted(&in_json(&attributes, |_| ()))[0].clone();
    let expected = concat!(
        r#"bool=true,int=-7,double=0.5,odd=Infinity,bytes=AQID,one=main,two=["a\"b",1],map={"k":false},"#,
        "service_name=unknown_service |"
    );
    assert!(labels.contains(expected), "{labels}");
}

#[test]
fn a_frame_of_which_nothing_is_known_keeps_its_sample() {
    let nowhere = in_json(&json!([]), |request| {
        request["dictionary"]["stackTable"][1]["locationIndices"] = json!([3, 1]);
    });
    assert_eq!(samples(&nowhere), "main;[unknown] 20 thread.name=t1");
}

#[test]
fn a_profile_without_a_period_is_named_by_its_type() {
    let bare = in_json(&json!([]), |request| {
        let profile = &mut request["resourceProfiles"][0]["scopeProfiles"][0]["profiles"][0];
        profile.as_object_mut().unwrap().retain(|name, _| !name.starts_with("period"));
    });
    let line = &converted(&bare)[0];
    assert!(line.contains("__name__=samples,") && line.contains("| samples:count | main;work 2 "), "{line}");
}

#[test]
fn a_profile_begins_when_it_says_or_at_its_first_event() {
    let begins = |change: fn(&mut serde_json::Value)| {
        let raw = in_json(&json!([]), |request| {
            change(&mut request["resourceProfiles"][0]["scopeProfiles"][0]["profiles"][0])
        });
        let content = batch(&raw, false, NOW).unwrap().series.remove(0).profiles.remove(0).content;
        pprof::Profile::decode(content.into_pprof()).unwrap().time_nanos
    };
    assert_eq!(begins(|_| ()), 5);
    let moments = |profile: &mut serde_json::Value| {
        profile["samples"][0]["timestampsUnixNano"] = json!(["1790000000000000002", "1790000000000000001"]);
    };
    assert_eq!(begins(moments), 5);
    assert_eq!(
        begins(|profile| {
            profile["timeUnixNano"] = json!("0");
            profile["samples"][0]["timestampsUnixNano"] = json!(["1790000000000000002", "1790000000000000001"]);
        }),
        1_790_000_000_000_000_001
    );
    assert_eq!(begins(|profile| profile["timeUnixNano"] = json!(0)), NOW);
}

#[test]
fn build_ids_of_go_and_by_hash_count_where_gnu_has_none() {
    let build_id = |ids: &[(&str, &str)]| {
        let mut tables = dictionary();
        tables.attribute_table = vec![Attribute::default()];
        for (key, id) in ids {
            tables.string_table.push(format!("process.executable.build_id.{key}"));
            let key_strindex = i32::try_from(tables.string_table.len() - 1).unwrap();
            tables.attribute_table.push(Attribute { key_strindex, value: any(id) });
        }
        tables.mapping_table[1].attribute_indices = (1..=i32::try_from(ids.len()).unwrap()).collect();
        let sample = Sample { stack_index: 1, values: vec![1], ..Sample::default() };
        let raw = raw(tables.encode_to_vec(), vec![cpu(vec![sample]).encode_to_vec()]);
        let content = batch(&raw, false, NOW).unwrap().series.remove(0).profiles.remove(0).content;
        let profile = pprof::Profile::decode(content.into_pprof()).unwrap();
        profile.string_table[profile.mapping[0].build_id as usize].clone()
    };
    assert_eq!(build_id(&[("htlhash", "600D"), ("gnu", "ab12")]), "ab12");
    assert_eq!(build_id(&[("htlhash", "600D"), ("go", "foh3/kAT")]), "foh3/kAT");
    assert_eq!(build_id(&[("htlhash", "600D")]), "600D");
}

#[test]
fn who_says_its_version_is_not_guessed_at() {
    let sample = Sample { stack_index: 1, values: vec![2], ..Sample::default() };
    assert_eq!(
        text(&batch(&newest_raw(vec![sample]), true, NOW).unwrap()),
        [format!("{LABELS},service_name=shop | cpu:nanoseconds | main;work 20")]
    );
    let error = batch(&of_1_9(), true, NOW).unwrap_err();
    assert!(error.message.contains("attribute_indices 200 is out of range"), "{}", error.message);
    assert!(batch(&of_1_7(), true, NOW).is_err());
}

#[test]
fn samples_beside_their_cpu_time_are_not_time_again() {
    let one = |value| cpu(vec![Sample { stack_index: 1, values: vec![value], ..Sample::default() }]);
    let profiles = [one(2), Profile { sample_type: of(3, 4), ..one(20) }];
    let found = converted(&raw(dictionary().encode_to_vec(), profiles.iter().map(Profile::encode_to_vec).collect()));
    let values: Vec<&str> = found.iter().map(|series| series.split_once(" | ").unwrap().1).collect();
    assert_eq!(values, ["samples:count | main;work 2", "cpu:nanoseconds | main;work 20"]);
}

#[test]
fn the_size_of_an_allocation_is_not_a_label() {
    let with = |value: serde_json::Value| {
        samples(&in_json(&json!([]), |request| {
            request["dictionary"]["stringTable"][9] = json!("bytes");
            request["dictionary"]["attributeTable"][1]["value"] = value;
        }))
    };
    assert_eq!(with(json!({ "intValue": "4096" })), "main;work 20");
    assert_eq!(with(json!({ "stringValue": "many" })), "main;work 20 bytes=many");
}
