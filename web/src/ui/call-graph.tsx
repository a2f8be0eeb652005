// A call graph as boxes and arrows. A box grows with the own cost of its function, and gets warmer with the total.

import { useId, useLayoutEffect, useMemo, useRef, useState, type CSSProperties } from 'react';
import type { CallGraph as Graph } from '../data/all-stacks';
import { formatCount, formatShare, formatValue } from '../data/units';
import {
  curveThrough,
  FONT_MIN,
  layOutCalls,
  LETTER_WIDTH,
  LINE_HEIGHT,
  openingBox,
  PADDING,
  type Arrow,
  type Box,
  type CallLayout,
  type CostFormat,
  type OwnCost,
  type Point,
} from '../flame/call-layout';
import { matcher } from '../flame/search';

const ZOOM_STEP = 1.25;
/** Below this zoom, the text of the boxes cannot be read. The costliest functions then get large labels instead. */
const READABLE_ZOOM_MIN = 0.55;

interface Props {
  graph: Graph;
  unit: string;
  search: string;
  marked: string;
  /** The functions of the service's own code, if they are known. */
  ownCode: readonly OwnCost[];
  mark: (name: string) => void;
}

export function CallGraph({ graph, unit, search, marked, ownCode, mark }: Props) {
  const format = useMemo<CostFormat>(
    () => ({
      // The sentence above the graph says "in cores", which keeps the boxes narrow.
      value: (cost) => formatValue(cost, unit).replace(' cores', ''),
      share: (cost) => formatShare(cost, graph.total),
    }),
    [graph, unit],
  );
  const layout = useMemo(() => layOutCalls(graph, format), [graph, format]);
  const { boxes, arrows, width, height } = layout;
  const { scroller, zoom, zoomTo, fit } = useViewport(layout, () => openingBox(layout, marked, ownCode));
  const isOverview = zoom < READABLE_ZOOM_MIN;
  const arrowhead = useId();
  const matches = matcher(search);
  const choose = (box: Box) => {
    mark(box.function);
    if (isOverview) zoomTo(1, box);
  };
  const classOf = (box: Box) => {
    if (box.function === marked) return 'marked';
    return matches && !matches(box.function) ? 'faded' : undefined;
  };
  return (
    <>
      <div className="call-graph-head">
        <p className="hint">
          {formatCount(boxes.length)} of {formatCount(graph.functions_found)} functions
          {unit === 'cores' && ', in cores'}. The costliest path is bold. Dashed calls lead through other functions.
        </p>
        <button type="button" className="button small" aria-label="Zoom out" onClick={() => zoomTo(zoom / ZOOM_STEP)}>
          −
        </button>
        <button type="button" className="button small" aria-label="Zoom in" onClick={() => zoomTo(zoom * ZOOM_STEP)}>
          +
        </button>
        <button type="button" className="button small" onClick={fit}>
          Fit
        </button>
      </div>
      <div
        className={isOverview ? 'call-graph from-afar' : 'call-graph'}
        ref={scroller}
        role="region"
        aria-label="Call graph"
        tabIndex={0}
      >
        <svg viewBox={`0 0 ${width} ${height}`} width={width * zoom} height={height * zoom} fontSize={FONT_MIN}>
          <marker
            id={arrowhead}
            markerUnits="userSpaceOnUse"
            markerWidth="10"
            markerHeight="10"
            refX="9"
            refY="5"
            orient="auto"
          >
            <path d="M0 0L10 5L0 10Z" />
          </marker>
          {arrows.map((arrow, index) => (
            <CallArrow key={index} arrow={arrow} graph={graph} format={format} arrowhead={arrowhead} />
          ))}
          {boxes.map((box) => (
            <FunctionBox key={box.function} box={box} whole={graph.total} className={classOf(box)} choose={choose} />
          ))}
          {isOverview && <Landmarks layout={layout} zoom={zoom} />}
        </svg>
      </div>
    </>
  );
}

/** Holds the zoom, and scrolls so that zooming keeps the middle of the view in place. */
function useViewport(layout: CallLayout, opening: () => Point | undefined) {
  const scroller = useRef<HTMLDivElement>(null);
  const [view, setView] = useState(() => ({ layout, zoom: 1, centre: opening() }));
  if (view.layout !== layout) setView({ layout, zoom: view.zoom, centre: opening() });
  useLayoutEffect(() => {
    const element = scroller.current;
    const { centre, zoom } = view;
    if (element && centre)
      element.scrollTo(centre.x * zoom - element.clientWidth / 2, centre.y * zoom - element.clientHeight / 2);
  }, [view]);

  const visibleCentre = (): Point => {
    const { scrollLeft, scrollTop, clientWidth, clientHeight } = scroller.current!;
    return {
      x: Math.min(layout.width / 2, clientWidth / 2 / view.zoom) + scrollLeft / view.zoom,
      y: Math.min(layout.height / 2, clientHeight / 2 / view.zoom) + scrollTop / view.zoom,
    };
  };
  const zoomTo = (zoom: number, centre = visibleCentre()) => setView({ layout, zoom, centre });
  const fit = () => {
    const { clientWidth, clientHeight } = scroller.current!;
    zoomTo(Math.min(1, clientWidth / layout.width, clientHeight / layout.height));
  };
  return { scroller, zoom: view.zoom, zoomTo, fit };
}

const heatOf = (share: number) => ({ '--heat': Math.sqrt(share) }) as CSSProperties;

interface ArrowProps {
  arrow: Arrow;
  graph: Graph;
  format: CostFormat;
  /** The id of the marker at the arrow's end. */
  arrowhead: string;
}

function CallArrow({ arrow, graph, format, arrowhead }: ArrowProps) {
  const share = arrow.value / graph.total;
  const caller = graph.functions[arrow.caller].function;
  const callee = graph.functions[arrow.callee].function;
  return (
    <g className={arrow.isOnCostliestPath ? 'call costliest' : 'call'} style={heatOf(share)}>
      <title>{`${caller} → ${callee}: ${format.value(arrow.value)}`}</title>
      <path
        d={curveThrough(arrow.points)}
        strokeWidth={arrow.isOnCostliestPath ? 4 : 1 + 3 * share}
        strokeDasharray={arrow.indirect ? '4 4' : undefined}
        markerEnd={`url(#${arrowhead})`}
      />
      {arrow.label && (
        <text x={arrow.x} y={arrow.y + FONT_MIN / 3}>
          {arrow.label}
        </text>
      )}
    </g>
  );
}

interface BoxProps {
  box: Box;
  whole: number;
  className: string | undefined;
  choose: (box: Box) => void;
}

function FunctionBox({ box, whole, className, choose }: BoxProps) {
  const costsTop = PADDING + LINE_HEIGHT * box.font * box.nameLines.length;
  return (
    <g
      role="button"
      tabIndex={0}
      className={className}
      style={heatOf(box.total / whole)}
      transform={`translate(${box.x} ${box.y - box.height / 2})`}
      onClick={() => choose(box)}
      onKeyDown={(event) => event.key === 'Enter' && choose(box)}
    >
      <title>{`${box.function}: ${box.costLines.join(', ')}`}</title>
      <rect x={-box.width / 2} width={box.width} height={box.height} rx={4} />
      <TextLines className="function-name" lines={box.nameLines} top={PADDING} font={box.font} />
      <TextLines lines={box.costLines} top={costsTop} font={FONT_MIN} />
    </g>
  );
}

function TextLines({
  lines,
  top,
  font,
  className,
}: {
  lines: string[];
  top: number;
  font: number;
  className?: string;
}) {
  return lines.map((line, index) => (
    <text key={index} className={className} y={top + font * (0.9 + LINE_HEIGHT * index)} fontSize={font}>
      {line}
    </text>
  ));
}

/** Names the costliest boxes in a size that can be read at any zoom, as far as the names do not cover each other. */
function Landmarks({ layout, zoom }: { layout: CallLayout; zoom: number }) {
  const font = FONT_MIN / zoom;
  const nameOf = (box: Box) => box.nameLines.join('');
  const halfWidthOf = (box: Box) => (LETTER_WIDTH * font * nameOf(box).length) / 2;
  const centreOf = (box: Box) => Math.max(halfWidthOf(box), Math.min(box.x, layout.width - halfWidthOf(box)));
  const overlap = (a: Box, b: Box) =>
    Math.abs(a.y - b.y) < LINE_HEIGHT * font && Math.abs(centreOf(a) - centreOf(b)) < halfWidthOf(a) + halfWidthOf(b);
  const named: Box[] = [];
  for (const box of [...layout.boxes].sort((a, b) => b.total - a.total))
    if (!named.some((other) => overlap(box, other))) named.push(box);
  return (
    <g className="landmarks" fontSize={font} strokeWidth={font / 3} aria-hidden="true">
      {named.map((box) => (
        <text key={box.function} x={centreOf(box)} y={box.y + font / 3}>
          {nameOf(box)}
        </text>
      ))}
    </g>
  );
}
