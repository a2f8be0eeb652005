// The row in which every page shows a finding: service, function with file and line, change, since when, and a chart.
// Its texts come from profiles and from the server, and are never interpreted as markup.

import type { ReactNode } from 'react';
import type { Harm } from '../data/findings';
import type { Place } from '../data/readings';
import { momentText } from '../data/time';
import type { State } from '../data/url';
import { shortName, withoutArguments } from '../flame/draw';
import { fileLine } from './name';
import { StateLink } from './state-link';

/** The words of the badge, so that colour is not the only sign of harm. */
export const HARMS: Record<Harm, string> = { restarts: 'Restarts', pile_up: 'Pile-up', exhaustion: 'Exhaustion' };

/** Says when a trouble has shown: `since 14:05`, or `14:05 to 14:20` if it has an `end`. */
export const periodText = (since: string, end: number | null | undefined, now: number): string =>
  end ? `${since} to ${momentText(end, now)}` : `since ${since}`;

export interface Cause {
  /** The word in the badge, such as `Leak`. */
  kind: string;
  /** Whether something is wrong now. Only then does the row have the colour of a fault. */
  isFault: boolean;
  /** The harm that it does now. Only then is the row red. */
  harm?: Harm | null;
  service: string;
  /** What narrows the service down, such as its tenant, a version or a pod. */
  qualifiers: (string | undefined)[];
  function: string;
  /** A few frames from the entry of the request to where the cost is spent. One of them is `function`. */
  path?: string[];
  place?: Place | null;
  /** The measurement before and now. */
  change: string;
  cost?: string;
  time: string;
  chart: ReactNode;
}

interface Props {
  cause: Cause;
  /** Where the row leads. */
  to: State;
  className: string;
  /** A button at the end of the row. */
  action?: ReactNode;
  /** Sentences below the row. */
  children?: ReactNode;
}

export function CauseRow({ cause, to, className, action, children }: Props) {
  return (
    <li className={`finding ${className}${cause.harm ? ' harm' : ''}`}>
      <span className={cause.isFault ? 'badge fault' : 'badge'}>{cause.harm ? HARMS[cause.harm] : cause.kind}</span>
      <StateLink to={to} className="finding-cells">
        <Cells cause={cause} />
      </StateLink>
      <span className="finding-action">{action}</span>
      {children && <div className="finding-details">{children}</div>}
    </li>
  );
}

const STEP = ' › ';
const frameText = (name: string) => withoutArguments(shortName(name));

function Cells({ cause }: { cause: Cause }) {
  const { service, function: name, path = [], place, change, cost, time, chart } = cause;
  const qualifiers = cause.qualifiers.filter(Boolean).join(' · ');
  const at = path.indexOf(name);
  const [callers, callees] = at < 0 ? [[], []] : [path.slice(0, at), path.slice(at + 1)];
  return (
    <>
      <span className="finding-service">
        <b>{service}</b> {qualifiers && <small>{qualifiers}</small>}
      </span>
      <span className="finding-function">
        {callers.length > 0 && <small title={callers.join(STEP)}>{callers.map(frameText).join(STEP) + STEP}</small>}
        {name && <code title={name}>{frameText(name)}</code>}{' '}
        {place && <small title={place.file}>{fileLine(place)}</small>}
        {callees.length > 0 && <small title={callees.join(STEP)}>{STEP + callees.map(frameText).join(STEP)}</small>}
      </span>
      <span className="finding-change">
        <span>{change}</span> {cost && <small className="finding-cost">{cost}</small>}
      </span>
      <small className="finding-time">{time}</small>
      <span className="finding-chart">{chart}</span>
    </>
  );
}
