//! The two encodings of an RPC response: protobuf and JSON.

use serde::Serialize;

/// The response of an RPC method. Every generated message is one. A large response can implement this itself, to be encoded faster.
pub trait RpcResponse: Send + Sync {
    /// The number of bytes that [`Self::encode_as_protobuf`] returns.
    fn protobuf_len(&self) -> usize;

    fn encode_as_protobuf(&self) -> Vec<u8>;

    fn encode_as_json(&self) -> serde_json::Result<Vec<u8>>;
}

impl<M: prost::Message + Serialize> RpcResponse for M {
    fn protobuf_len(&self) -> usize {
        self.encoded_len()
    }

    fn encode_as_protobuf(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    fn encode_as_json(&self) -> serde_json::Result<Vec<u8>> {
        let mut json = JsonBuffer(Vec::new());
        serde_json::to_writer(&mut json, self)?;
        Ok(json.0)
    }
}

/// An output buffer for JSON that is optimised for one-byte writes. Most writes are just one byte, such as `"` or `,`, and a plain vector
/// would call `memcpy` for each of them.
struct JsonBuffer(Vec<u8>);

impl std::io::Write for JsonBuffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline(always)]
    fn write_all(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        match bytes {
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
