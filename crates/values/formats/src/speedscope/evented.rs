//! Decodes speedscope's evented profiles, which list when each frame opens and closes. The time between two events is attributed to the
//! stack that is open between them.
//!
//! Some profilers derive the events from samples, and may close a frame slightly before or after its callees. A closing frame is therefore
//! removed from wherever it is in the stack, and its callees stay open.

use super::{FormatError, Frames, Profile, ROOT, Stacks};

/// Maximum number of search steps that are spent on frames that close out of order. It bounds the CPU time for hostile input. A normal file
/// needs at most a few steps per event.
const STEPS_MAX: usize = 1 << 26;

/// The stack of open frames, root first.
#[derive(Debug, Default)]
struct OpenFrames {
    /// The open stack frames, each with its node in the tree of stacks. The field `known` says how many entries, counted from the root,
    /// have an up-to-date node.
    frames: Vec<(u32, u32)>,
    known: usize,
    steps: usize,
    /// Stack frames whose close event was listed before their open event, with the same timestamp. Such a frame has no duration, so its
    /// open event is ignored when it is read.
    early: Vec<u32>,
}

impl OpenFrames {
    fn open(&mut self, frame: u32) -> Result<(), FormatError> {
        self.step(self.early.len())?;
        match self.early.iter().position(|early| *early == frame) {
            Some(at) => {
                self.early.swap_remove(at);
            }
            None => self.frames.push((frame, ROOT)),
        }
        Ok(())
    }

    fn close(&mut self, frame: u32) -> Result<(), FormatError> {
        match self.frames.last() {
            Some((last, _)) if *last == frame => {
                self.frames.pop();
            }
            _ => match self.frames.iter().rposition(|(open, _)| *open == frame) {
                Some(at) => {
                    self.step(self.frames.len() - at)?;
                    self.frames.remove(at);
                    self.known = self.known.min(at);
                }
                None => {
                    self.step(self.frames.len() + self.early.len())?;
                    self.early.push(frame);
                }
            },
        }
        self.known = self.known.min(self.frames.len());
        Ok(())
    }

    fn step(&mut self, steps: usize) -> Result<(), FormatError> {
        self.steps += steps;
        let text = "the speedscope profile closes too many frames out of order";
        if self.steps > STEPS_MAX { Err(FormatError::malformed(text)) } else { Ok(()) }
    }

    /// Returns the tree node for the stack that is open now. Call it only when time advances, because the stack may be inconsistent between
    /// events with the same timestamp.
    fn node(&mut self, frames: &mut Frames<'_>, stacks: &mut Stacks) -> Result<u32, FormatError> {
        if let Some(frame) = self.early.first() {
            return Err(FormatError::malformed(format!(
                "the speedscope profile closes frame {frame}, which is not open"
            )));
        }
        let mut node = self.known.checked_sub(1).map_or(ROOT, |last| self.frames[last].1);
        for (frame, own) in &mut self.frames[self.known..] {
            node = frames.child(stacks, node, *frame)?;
            *own = node;
        }
        self.known = self.frames.len();
        Ok(node)
    }
}

/// Reads the open and close events of one profile, and adds the time between them to the stacks.
pub(super) fn read(
    profile: &Profile<'_>,
    factor: f64,
    frames: &mut Frames<'_>,
    stacks: &mut Stacks,
) -> Result<(), FormatError> {
    let mut open = OpenFrames::default();
    // Round the times rather than the durations, so that rounding errors do not add up.
    let moment = |at: f64| ((at - profile.start()) * factor).round() as i64;
    let mut last = i64::MIN;
    for event in &profile.events {
        let now = moment(event.at.0);
        if now < last {
            return Err(FormatError::malformed("the events of a speedscope profile are not sorted by time"));
        }
        if now > last {
            let node = open.node(frames, stacks)?;
            stacks.add(node, now.saturating_sub(last))?;
            last = now;
        }
        match &*event.kind {
            "O" => open.open(event.frame.0)?,
            "C" => open.close(event.frame.0)?,
            _ => return Err(FormatError::malformed("a speedscope event has a type other than O (open) or C (close)")),
        }
    }
    // Frames that never close stay open until the profile ends.
    let node = open.node(frames, stacks)?;
    let end = profile.end.map_or(last, |end| moment(end.0));
    Ok(stacks.add(node, end.saturating_sub(last))?)
}
