// The edge between table and graph, which the pointer or the arrow keys move.

import { setSetting, useSetting } from '../../data/settings';

/** The smallest, the largest and the default width of the table, in percent. */
const SPLIT_MIN = 15;
const SPLIT_MAX = 80;
const SPLIT_DEFAULT = 36;

export function Edge() {
  const split = useSetting('split');
  const set = (percent: number) =>
    setSetting('split', String(Math.round(Math.max(SPLIT_MIN, Math.min(SPLIT_MAX, percent)))));
  return (
    <div
      className="edge"
      role="separator"
      tabIndex={0}
      aria-orientation="vertical"
      aria-label="Width of the table"
      aria-valuenow={Number(split || SPLIT_DEFAULT)}
      aria-valuemin={SPLIT_MIN}
      aria-valuemax={SPLIT_MAX}
      title="Drag to resize; double-click to reset"
      onDoubleClick={() => setSetting('split', '')}
      onPointerDown={(event) => event.currentTarget.setPointerCapture(event.pointerId)}
      onPointerMove={(event) => {
        const box = event.currentTarget.closest('.panes')?.getBoundingClientRect();
        if (event.buttons && box) set(((event.clientX - box.left) / box.width) * 100);
      }}
      onKeyDown={(event) => {
        const by = { ArrowLeft: -2, ArrowRight: 2 }[event.key];
        if (!by) return;
        event.preventDefault();
        event.stopPropagation();
        set(Number(split || SPLIT_DEFAULT) + by);
      }}
    />
  );
}
