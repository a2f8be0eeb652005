//! Encodes a profile frame, the form in which a profile is sent to an ingester. The module `codec` describes the layout and decodes it.

use fearless_simd::Level;
use flamelake_model::varint::VarintWriter;

use super::codec::{FIRST_VERSION, VERSION_WITH_SIZE};
use super::{Function, Mapping, ProfileFrame, ValueType, deltas};

impl ProfileFrame {
    /// Appends this profile to `out`, in the binary encoding that is sent to ingesters.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.reserve(self.bytes_estimate());
        if self.received_bytes == 0 {
            out.push(FIRST_VERSION);
        } else {
            out.push(VERSION_WITH_SIZE);
            out.extend_from_slice(&self.received_bytes.to_le_bytes());
        }
        out.extend_from_slice(&self.id.0);
        encode_text(self.strings.get(self.service_name), out);
        VarintWriter::append(out, |out| {
            out.put_signed(self.time_ns);
            out.put_signed(self.duration_ns);
            out.put_signed(self.period);
            out.put(self.strings.len() as u64);
            encode_lengths(&self.strings.ends, out);
        });
        encode_text(&self.strings.text, out);
        VarintWriter::append(out, |out| {
            self.encode_types(out);
            encode_mappings(&self.mappings, out);
            encode_functions(&self.functions, out);
            self.encode_locations(out);
            self.encode_stack_lengths(out);
        });
        deltas::write(Level::new(), out, &self.stack_locations);
        VarintWriter::append(out, |out| {
            self.encode_groups(out);
            self.encode_samples(out);
        });
        for span in &self.sample_spans {
            out.extend_from_slice(&span.to_le_bytes());
        }
        out.extend_from_slice(self.sample_traces.as_flattened());
    }

    /// Estimates the encoded size, erring on the high side.
    fn bytes_estimate(&self) -> usize {
        let texts = self.strings.total_len_bytes() + 2 * self.strings.len();
        let symbols =
            32 * self.mappings.len() + 8 * self.functions.len() + 8 * self.locations.len() + 4 * self.lines.len();
        let stacks = 2 * (self.stack_locations.len() + self.stack_ends.len());
        let samples = 2 * self.sample_stacks.len() + 3 * self.sample_values.len();
        let labels: usize = self.groups.iter().map(|group| 4 + 4 * group.labels.len()).sum();
        256 + texts + labels + symbols + stacks + samples + 8 * self.sample_spans.len() + 16 * self.sample_traces.len()
    }

    #[inline(always)]
    fn encode_types(&self, out: &mut VarintWriter<'_>) {
        out.put(self.service_name.into());
        out.put(self.name.into());
        encode_value_type(self.period_type, out);
        out.put(self.sample_types.len() as u64);
        for sample_type in &self.sample_types {
            encode_value_type(*sample_type, out);
        }
    }

    #[inline(always)]
    fn encode_locations(&self, out: &mut VarintWriter<'_>) {
        out.put(self.locations.len() as u64);
        out.put(self.lines.len() as u64);
        let mut address = 0u64;
        let mut function = 0i64;
        let mut line = 0i64;
        for location in &self.locations {
            out.put(location.mapping.into());
            out.put_signed_branchless(location.address.wrapping_sub(address) as i64);
            address = location.address;
            let lines = self.location_lines(location);
            out.put((lines.len() as u64) << 1 | u64::from(location.is_folded));
            for at in lines {
                out.put_signed_short(i64::from(at.function) - function);
                out.put_signed_short(at.line.wrapping_sub(line));
                function = at.function.into();
                line = at.line;
            }
        }
    }

    #[inline(always)]
    fn encode_stack_lengths(&self, out: &mut VarintWriter<'_>) {
        out.put(self.stack_ends.len() as u64);
        out.put(self.stack_locations.len() as u64);
        encode_lengths(&self.stack_ends, out);
    }

    #[inline(always)]
    fn encode_groups(&self, out: &mut VarintWriter<'_>) {
        out.put(self.groups.len() as u64);
        for group in &self.groups {
            out.put(group.labels.len() as u64);
            for (name, value) in &group.labels {
                out.put((*name).into());
                out.put((*value).into());
            }
            out.put((group.samples_end - group.samples_start).into());
        }
    }

    #[inline(always)]
    fn encode_samples(&self, out: &mut VarintWriter<'_>) {
        out.put(self.sample_stacks.len() as u64);
        let mut expected = 0i64;
        for stack in &self.sample_stacks {
            out.put_signed(i64::from(*stack) - expected);
            expected = i64::from(*stack) + 1;
        }
        for value in &self.sample_values {
            out.put(*value as u64);
        }
        out.put(u64::from(!self.sample_spans.is_empty()) | u64::from(!self.sample_traces.is_empty()) << 1);
    }
}

fn encode_text(text: &str, out: &mut Vec<u8>) {
    VarintWriter::append(out, |out| out.put(text.len() as u64));
    out.extend_from_slice(text.as_bytes());
}

#[inline(always)]
fn encode_value_type(value_type: ValueType, out: &mut VarintWriter<'_>) {
    out.put(value_type.kind.into());
    out.put(value_type.unit.into());
}

/// Writes the lengths of consecutive lists, given their end offsets.
#[inline(always)]
fn encode_lengths(ends: &[u32], out: &mut VarintWriter<'_>) {
    let mut start = 0;
    for end in ends {
        out.put((end - start).into());
        start = *end;
    }
}

#[inline(always)]
fn encode_mappings(mappings: &[Mapping], out: &mut VarintWriter<'_>) {
    out.put(mappings.len() as u64);
    for mapping in mappings {
        out.put(mapping.memory_start);
        out.put(mapping.memory_limit);
        out.put(mapping.file_offset);
        out.put(mapping.filename.into());
        out.put(mapping.build_id.into());
        out.put(
            u64::from(mapping.has_functions)
                | u64::from(mapping.has_filenames) << 1
                | u64::from(mapping.has_line_numbers) << 2
                | u64::from(mapping.has_inline_frames) << 3,
        );
    }
}

#[inline(always)]
fn encode_functions(functions: &[Function], out: &mut VarintWriter<'_>) {
    out.put(functions.len() as u64);
    let mut name = 0i64;
    let mut filename = 0i64;
    for function in functions {
        out.put_signed(i64::from(function.name) - name);
        name = function.name.into();
        out.put_signed(i64::from(function.system_name) - name);
        out.put_signed_short(i64::from(function.filename) - filename);
        filename = function.filename.into();
        out.put_signed_short(function.start_line);
    }
}
