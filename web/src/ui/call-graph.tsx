// A call graph as boxes and arrows. A box grows with the own cost of its function, and gets warmer with the total.

import { Graph, layout } from '@dagrejs/dagre';
import { useId, useLayoutEffect, useMemo, useRef, useState, type CSSProperties } from 'react';
import { formatCount, formatShare, formatValue } from '../data/units';
import { callGraph, type CallGraph as Calls } from '../flame/call-graph';
import { shortName, withoutArguments } from '../flame/draw';
import { matcher } from '../flame/search';
import type { FlameTree } from '../flame/tree';

const FONT_MIN = 12;
const FONT_MAX = 22;
/** The width of an average letter, and the height of a line, as parts of the font's size. */
const LETTER = 0.58;
const LINE = 1.3;
const PADDING = 8;
const NAME_MAX = 44;
const ZOOM_STEP = 1.25;

interface Point {
  x: number;
  y: number;
}

function place({ nodes, edges }: Calls, whole: number, unit: string) {
  const graph = new Graph().setGraph({ nodesep: 12, edgesep: 6, ranksep: 20, marginx: PADDING, marginy: PADDING });
  const most = Math.max(...nodes.map(({ self }) => self), Number.MIN_VALUE);
  // The head names the longest unit.
  const format = (value: number) => formatValue(value, unit).replace(' cores', '');
  const boxes = nodes.map((row) => {
    const name = withoutArguments(shortName(row.label));
    const title = name.length > NAME_MAX ? `…${name.slice(-NAME_MAX)}` : name;
    const costs = `${row.self > 0 ? format(row.self) : '0'} of ${format(row.total)} (${formatShare(row.total, whole)})`;
    const font = FONT_MIN + (FONT_MAX - FONT_MIN) * Math.sqrt(row.self / most);
    return {
      ...row,
      title,
      costs,
      font,
      x: 0,
      y: 0,
      width: LETTER * Math.max(font * title.length, FONT_MIN * costs.length) + 2 * PADDING,
      height: LINE * (font + FONT_MIN) + PADDING,
    };
  });
  const arrows = edges.map((edge) => {
    const text = format(edge.value);
    return {
      ...edge,
      text,
      x: 0,
      y: 0,
      points: [] as Point[],
      width: LETTER * FONT_MIN * text.length,
      height: FONT_MIN,
      weight: 1 + Math.round((20 * edge.value) / whole),
    };
  });
  // The library writes the places into these objects. It gets numbers as ids, because a function can have any name.
  const ids = new Map(boxes.map(({ label }, i) => [label, String(i)]));
  boxes.forEach((box) => graph.setNode(ids.get(box.label)!, box));
  arrows.forEach((arrow) => graph.setEdge(ids.get(arrow.caller)!, ids.get(arrow.callee)!, arrow));
  if (boxes.length) layout(graph);
  const { width = 0, height = 0 } = graph.graph() as { width?: number; height?: number };
  return { boxes, arrows, width, height };
}

/** A line through the ends that bends round the points between them. */
function curve(points: Point[]): string {
  const last = points.length - 1;
  const bends = points.slice(1, last).map(({ x, y }, i) => {
    const next = points[i + 2];
    return i + 2 === last ? `Q${x} ${y} ${next.x} ${next.y}` : `Q${x} ${y} ${(x + next.x) / 2} ${(y + next.y) / 2}`;
  });
  return `M${points[0].x} ${points[0].y}${bends.join('') || `L${points[last].x} ${points[last].y}`}`;
}

interface Props {
  tree: FlameTree;
  unit: string;
  search: string;
  marked: string;
  mark: (name: string) => void;
}

export function CallGraph({ tree, unit, search, marked, mark }: Props) {
  const whole = tree.total[0];
  const calls = useMemo(() => callGraph(tree), [tree]);
  const { boxes, arrows, width, height } = useMemo(() => place(calls, whole, unit), [calls, whole, unit]);
  const [zoom, setZoom] = useState(0.7);
  const scroller = useRef<HTMLDivElement>(null);
  const head = useId();
  // It opens on the marked function, or else where the costliest path ends or divides.
  const centre =
    boxes.find(({ label }) => label === marked) ??
    boxes.filter(({ total }) => total >= whole / 2).sort((a, b) => b.y - a.y)[0] ??
    boxes[0];
  useLayoutEffect(() => {
    const element = scroller.current;
    if (element && centre)
      element.scrollTo(centre.x * zoom - element.clientWidth / 2, centre.y * zoom - element.clientHeight / 2);
  }, [centre, zoom]);
  const fit = () =>
    scroller.current &&
    setZoom(Math.min(1, scroller.current.clientWidth / width, scroller.current.clientHeight / height));
  const matches = matcher(search);
  const heat = (value: number) => ({ '--heat': Math.sqrt(value / whole) }) as CSSProperties;
  return (
    <>
      <div className="call-graph-head">
        <p className="hint">
          {formatCount(boxes.length)} of {formatCount(calls.found)} functions, with own and total cost
          {unit === 'cores' && ' in cores'}. Dashed calls lead through others.
        </p>
        <button type="button" className="button small" aria-label="Zoom out" onClick={() => setZoom(zoom / ZOOM_STEP)}>
          −
        </button>
        <button type="button" className="button small" aria-label="Zoom in" onClick={() => setZoom(zoom * ZOOM_STEP)}>
          +
        </button>
        <button type="button" className="button small" onClick={fit}>
          Fit
        </button>
      </div>
      <div className="call-graph" ref={scroller} role="region" aria-label="Call graph" tabIndex={0}>
        <svg viewBox={`0 0 ${width} ${height}`} width={width * zoom} height={height * zoom} fontSize={FONT_MIN}>
          <marker
            id={head}
            markerUnits="userSpaceOnUse"
            markerWidth="10"
            markerHeight="10"
            refX="9"
            refY="5"
            orient="auto"
          >
            <path d="M0 0L10 5L0 10Z" />
          </marker>
          {arrows.map(({ caller, callee, value, isIndirect, points, text, x, y }, i) => (
            <g key={i} className="call" style={heat(value)}>
              <title>{`${caller} → ${callee}: ${text}`}</title>
              <path
                d={curve(points)}
                strokeWidth={1 + (4 * value) / whole}
                strokeDasharray={isIndirect ? '4 4' : undefined}
                markerEnd={`url(#${head})`}
              />
              <text x={x} y={y + FONT_MIN / 3}>
                {text}
              </text>
            </g>
          ))}
          {boxes.map((box) => (
            <g
              key={box.label}
              role="button"
              tabIndex={0}
              className={box.label === marked ? 'marked' : matches && !matches(box.label) ? 'faded' : undefined}
              style={heat(box.total)}
              transform={`translate(${box.x} ${box.y - box.height / 2})`}
              onClick={() => mark(box.label)}
              onKeyDown={(event) => event.key === 'Enter' && mark(box.label)}
            >
              <title>{`${box.label}: ${box.costs}`}</title>
              <rect x={-box.width / 2} width={box.width} height={box.height} rx={4} />
              <text y={PADDING / 2 + box.font} fontSize={box.font}>
                {box.title}
              </text>
              <text y={box.height - PADDING}>{box.costs}</text>
            </g>
          ))}
        </svg>
      </div>
    </>
  );
}
