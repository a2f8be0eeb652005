// The context menu of a block in a flame graph.

import { useEffect, useRef } from 'react';

export interface MenuItem {
  text: string;
  run: () => void;
}

/** A position in pixels from the top left corner of the graph. */
export interface Position {
  x: number;
  y: number;
}

/** The size of the menu in pixels: its width, the height of an entry, and the height of its padding. */
const WIDTH = 220;
const ENTRY_HEIGHT = 28;
const PADDING = 10;

/** Returns the position nearest to `wanted` at which a menu fits into the graph. */
export function fitMenu(wanted: Position, items: MenuItem[], graph: DOMRect): Position {
  const height = items.length * ENTRY_HEIGHT + PADDING;
  return {
    x: Math.max(0, Math.min(wanted.x, graph.width - WIDTH)),
    y: Math.max(0, Math.min(wanted.y, graph.height - height)),
  };
}

export function NodeMenu({ position, items, close }: { position: Position; items: MenuItem[]; close: () => void }) {
  const root = useRef<HTMLDivElement>(null);
  useEffect(() => root.current?.querySelector('button')?.focus(), []);
  return (
    <div
      className="menu"
      role="menu"
      ref={root}
      style={{ left: position.x, top: position.y }}
      onBlur={(event) => {
        if (!root.current?.contains(event.relatedTarget as Node)) close();
      }}
      onKeyDown={(event) => {
        const buttons = [...root.current!.querySelectorAll('button')];
        const index = buttons.indexOf(document.activeElement as HTMLButtonElement);
        if (event.key === 'ArrowDown') buttons[(index + 1) % buttons.length].focus();
        else if (event.key === 'ArrowUp') buttons[(index + buttons.length - 1) % buttons.length].focus();
        else if (event.key === 'Escape') close();
        else return;
        event.preventDefault();
        event.stopPropagation();
      }}
    >
      {items.map((item) => (
        <button
          type="button"
          role="menuitem"
          key={item.text}
          className="option"
          onClick={() => {
            item.run();
            close();
          }}
        >
          {item.text}
        </button>
      ))}
    </div>
  );
}
