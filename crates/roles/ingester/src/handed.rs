//! Decoded frames of pushes from this process: they wait beside the log until their segment is applied, so that nobody decodes them again.

use std::sync::Arc;

use bytes::Bytes;
use flamelake_pprof::frame::Frame;
use hashbrown::HashMap;
use parking_lot::Mutex;

/// Encoded bytes of all that wait; decoded they are two to three times as many. What comes beyond is decoded from the log's entry, as are the frames of
/// other processes.
const BYTES_MAX: usize = 4 << 20;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Handed(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    /// By where the encoded bytes lie. They are kept, so that no other frame can come to lie there.
    frames: HashMap<usize, (Bytes, Arc<Frame>), foldhash::fast::RandomState>,
    bytes: usize,
}

impl Handed {
    /// Keeps a frame until it is taken, if there is room.
    pub(crate) fn put(&self, encoded: &Bytes, frame: Arc<Frame>) {
        let mut waiting = self.0.lock();
        if waiting.bytes + encoded.len() <= BYTES_MAX {
            let before = waiting.frames.insert(encoded.as_ptr() as usize, (encoded.clone(), frame));
            waiting.bytes += encoded.len() - before.map_or(0, |(bytes, _)| bytes.len());
        }
    }

    /// The decoded form of these very bytes, once.
    pub(crate) fn take(&self, encoded: &Bytes) -> Option<Arc<Frame>> {
        let mut waiting = self.0.lock();
        let (bytes, frame) = waiting.frames.remove(&(encoded.as_ptr() as usize))?;
        waiting.bytes -= bytes.len();
        Some(frame)
    }
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::FrameBuilder;

    use super::*;

    fn frame(service: &str) -> (Bytes, Arc<Frame>) {
        let frame = FrameBuilder::cpu(service).group(&[]).stack("main;work", &[1]).build();
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        (bytes.into(), Arc::new(frame))
    }

    #[test]
    fn a_frame_is_given_back_once_and_only_for_its_own_bytes() {
        let (handed, (a, b)) = (Handed::default(), (frame("a"), frame("b")));
        handed.put(&a.0, Arc::clone(&a.1));
        assert_eq!(handed.take(&b.0), None);
        assert_eq!(handed.take(&Bytes::copy_from_slice(&a.0)), None);
        assert_eq!(handed.take(&a.0.clone()), Some(a.1));
        assert_eq!(handed.take(&a.0), None);
        assert_eq!(handed.0.lock().bytes, 0);
    }

    #[test]
    fn what_has_no_room_is_not_kept() {
        let (handed, (_, frame)) = (Handed::default(), frame("a"));
        let large = [Bytes::from(vec![0; BYTES_MAX - 1]), Bytes::from(vec![0; 2])];
        large.iter().for_each(|bytes| handed.put(bytes, Arc::clone(&frame)));
        assert_eq!(large.each_ref().map(|bytes| handed.take(bytes).is_some()), [true, false]);
    }
}
