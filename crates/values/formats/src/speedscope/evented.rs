//! Evented profiles: time between two events belongs to the stack that is open between them.
//!
//! Profilers that make events of samples close frames in any order, and now and then a moment before or after the frames above them.
//! So a frame that closes leaves the stack wherever it stands in it; those above stay open.

use super::{Frames, Profile, ROOT, Refused, Stacks};

/// Steps over frames that are closed out of order: ordinary files take a few for some of their events.
const STEPS_MAX: usize = 1 << 26;

/// Frames that are open, root first.
#[derive(Debug, Default)]
struct Open {
    /// Each with its node, which is right for the first `known` of them.
    frames: Vec<(u32, u32)>,
    known: usize,
    steps: usize,
    /// Closed at this moment and not opened yet: frames of no length, told in the wrong order.
    early: Vec<u32>,
}

impl Open {
    fn open(&mut self, frame: u32) -> Result<(), Refused> {
        self.step(self.early.len())?;
        match self.early.iter().position(|early| *early == frame) {
            Some(at) => {
                self.early.swap_remove(at);
            }
            None => self.frames.push((frame, ROOT)),
        }
        Ok(())
    }

    fn close(&mut self, frame: u32) -> Result<(), Refused> {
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

    fn step(&mut self, steps: usize) -> Result<(), Refused> {
        self.steps += steps;
        let text = "too many frames are closed in another order than they were opened";
        if self.steps > STEPS_MAX { Err(Refused::malformed(text)) } else { Ok(()) }
    }

    /// The stack, when time has passed in it.
    fn node(&mut self, frames: &mut Frames<'_>, stacks: &mut Stacks) -> Result<u32, Refused> {
        if let Some(frame) = self.early.first() {
            return Err(Refused::malformed(format!("frame {frame} is closed and was not open")));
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

/// Adds the events of a profile.
pub(super) fn read(
    profile: &Profile<'_>,
    factor: f64,
    frames: &mut Frames<'_>,
    stacks: &mut Stacks,
) -> Result<(), Refused> {
    let mut open = Open::default();
    // Moments are rounded, not lengths: what rounding takes from one, its neighbour gets.
    let moment = |at: f64| ((at - profile.start()) * factor).round() as i64;
    let mut last = i64::MIN;
    for event in &profile.events {
        let now = moment(event.at.0);
        if now < last {
            return Err(Refused::malformed("the events of a profile go back in time"));
        }
        if now > last {
            let node = open.node(frames, stacks)?;
            stacks.add(node, now.saturating_sub(last))?;
            last = now;
        }
        match &*event.kind {
            "O" => open.open(event.frame.0)?,
            "C" => open.close(event.frame.0)?,
            _ => return Err(Refused::malformed("an event is neither O nor C")),
        }
    }
    // Frames that never close are open until the profile ends.
    let node = open.node(frames, stacks)?;
    let end = profile.end.map_or(last, |end| moment(end.0));
    Ok(stacks.add(node, end.saturating_sub(last))?)
}
