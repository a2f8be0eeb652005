// Recognises drags and pinches among the pointer events of an element.

import { useRef, type PointerEvent } from 'react';

/** A press that moves more than this many pixels is a drag, not a click. */
const DRAG_PX = 4;

interface Drag {
  handlers: Record<
    'onPointerDown' | 'onPointerMove' | 'onPointerUp' | 'onPointerCancel',
    (event: PointerEvent<HTMLElement>) => void
  >;
  /** Whether the click that comes now ends a drag. */
  wasDrag: () => boolean;
}

interface Gestures {
  /** The pointer has moved sideways by this many pixels. */
  sideways: (by: number) => void;
  /** The mouse has moved down by this many pixels. For a finger, the browser scrolls by itself. */
  upDown: (by: number) => void;
  /** Two fingers around the position `x` have changed the visible width by this factor. */
  pinch: (factor: number, x: number) => void;
}

export function useDrag({ sideways, upDown, pinch }: Gestures): Drag {
  const pointers = useRef(new Map<number, { x: number; y: number }>());
  const moved = useRef(0);
  const end = (event: PointerEvent<HTMLElement>) => pointers.current.delete(event.pointerId);
  return {
    wasDrag: () => moved.current > DRAG_PX,
    handlers: {
      onPointerDown: (event) => {
        if (event.button !== 0) return;
        if (pointers.current.size === 0) moved.current = 0;
        pointers.current.set(event.pointerId, { x: event.clientX, y: event.clientY });
      },
      onPointerMove: (event) => {
        const before = pointers.current.get(event.pointerId);
        if (!before) return;
        if (event.pointerType === 'mouse' && !event.buttons) {
          // The button was released outside of the window.
          end(event);
          return;
        }
        const now = { x: event.clientX, y: event.clientY };
        const other = [...pointers.current].find(([id]) => id !== event.pointerId)?.[1];
        if (other) {
          const apart = (a: { x: number }) => Math.max(8, Math.abs(a.x - other.x));
          moved.current = DRAG_PX + 1;
          pinch(apart(before) / apart(now), (now.x + other.x) / 2);
        } else {
          moved.current += Math.abs(now.x - before.x) + Math.abs(now.y - before.y);
          if (moved.current <= DRAG_PX) return;
          if (!event.currentTarget.hasPointerCapture(event.pointerId))
            event.currentTarget.setPointerCapture(event.pointerId);
          if (now.x !== before.x) sideways(now.x - before.x);
          if (event.pointerType === 'mouse' && now.y !== before.y) upDown(now.y - before.y);
        }
        pointers.current.set(event.pointerId, now);
      },
      onPointerUp: end,
      onPointerCancel: end,
    },
  };
}
