// Shows the parts of an overview: links to destinations, leads, own functions, and advice on SDKs. The server's
// sentences are never interpreted as markup.

import { useMemo, type ReactNode } from 'react';
import type { SmallSeries } from '../data/finding-chart';
import {
  destinationState,
  isHarmless,
  type Destination,
  type Lead,
  type MissingKind,
  type PlacedFunction,
} from '../data/overview';
import { parseMatchers } from '../data/selector';
import { usePage } from '../data/state';
import { momentText, resolve, type Instants } from '../data/time';
import { readingColumn } from '../data/units';
import type { State } from '../data/url';
import { CauseRow, periodText, type Cause } from './cause-row';
import { fileLine, Name } from './name';
import { Sentence } from './sentence';
import { SmallChart } from './small-chart';
import { StateLink } from './state-link';

/** The word in the badge of each kind of lead. */
const LEADS: Record<Lead['kind'], string> = {
  spike: 'Spike',
  rise: 'Rise',
  growth: 'Growth',
  waiting: 'Waiting',
  release: 'Release',
  silence: 'Silent',
  restarts: 'Restarts',
  fall: 'Fall',
  work: 'Note',
  warm_up: 'Note',
};

export function useRange(): Instants {
  const {
    state: { from, until },
    now,
  } = usePage();
  return useMemo(() => resolve({ from, until }, now), [from, until, now]);
}

interface LinkProps {
  to: Destination;
  /** Further parts of the address. */
  patch?: Partial<State>;
  className?: string;
  label?: string;
  children?: ReactNode;
}

export function DestinationLink({ to, patch, ...rest }: LinkProps) {
  const { state } = usePage();
  return <StateLink to={{ ...destinationState(to, state, useRange()), ...patch }} {...rest} />;
}

interface LeadProps {
  lead: Lead;
  /** The series of the lead's measurement. */
  series?: SmallSeries;
  /** Whether the sentences of the lead are elsewhere on the page. Otherwise they are below its row. */
  isToldElsewhere?: boolean;
}

/** Shows a lead in the same columns as a finding, because users need not tell the two apart. */
export function LeadRow({ lead, series, isToldElsewhere = false }: LeadProps) {
  const { state, now } = usePage();
  const range = useRange();
  const { kind, change, text, place, to, since_ms: since, ended_ms: ended } = lead;
  const isFault = !isHarmless(lead);
  const period = isFault && since ? { start: since, end: ended ?? to.until_ms } : undefined;
  const cause: Cause = {
    kind: LEADS[kind] ?? kind,
    isFault: isFault && !ended,
    harm: lead.harm,
    service: to.service,
    qualifiers: [listLabelValues(to.labels)],
    function: to.function,
    place,
    change: change || text,
    time: since ? periodText(momentText(since, now), ended, now) : '',
    chart: series && <SmallChart series={series} fault={period} />,
  };
  const hasDetails = Boolean(change) && !isToldElsewhere;
  return (
    <CauseRow cause={cause} to={destinationState(to, state, range)} className={ended ? 'resolved' : 'open'}>
      {hasDetails && (
        <p className="muted">
          <Sentence text={text} name={to.function} />
        </p>
      )}
    </CauseRow>
  );
}

/** Returns the values that a label filter asks for, such as the name of a pod. */
function listLabelValues(labels: string): string {
  const parsed = parseMatchers(labels);
  const matchers = 'matchers' in parsed ? parsed.matchers : [];
  const exact = matchers.filter(({ op }) => op === '=');
  return exact.map(({ value }) => value).join(' · ');
}

interface OwnFunctionsProps {
  functions: PlacedFunction[];
  to: Destination;
  /** The unit of the functions' values. */
  unit: string;
}

/** Lists functions of the service's own code, each with a link to its lines. */
export function OwnFunctions({ functions, to, unit }: OwnFunctionsProps) {
  const names = functions.map((each) => each.function);
  const values = functions.map(({ value }) => value);
  const format = readingColumn(values, unit);
  const hasGrown = functions.some(({ before }) => typeof before === 'number');
  return (
    <ol className="ranking" aria-label={hasGrown ? 'Own functions that grew' : 'Own functions'}>
      {functions.map(({ function: name, place, value, before }) => (
        <li key={name} title={place ? `${name}\n${place.file}` : name}>
          <DestinationLink
            to={{ ...to, function: name }}
            patch={place?.line ? { pane: 'lines' } : {}}
            className="ranking-name"
          >
            <Name of={name} among={names} file={place ? fileLine(place) : undefined} />
          </DestinationLink>
          <span className="ranking-cost">
            {typeof before === 'number' && <span className="muted">{format(before).split(' ')[0]} → </span>}
            {format(value)}
          </span>
        </li>
      ))}
    </ol>
  );
}

/** A text in which backticks enclose code. */
export function WithCode({ text }: { text: string }) {
  return text.split('`').map((part, i) => (i % 2 ? <code key={i}>{part}</code> : part));
}

export function MissingKinds({ missing, namesService = false }: { missing: MissingKind[]; namesService?: boolean }) {
  if (!missing.length) return null;
  return (
    <ul className="missing-kinds" aria-label="Not sent">
      {missing.map(({ service, topic, text }) => (
        <li key={`${service} ${topic}`}>
          {namesService && <b>{service}: </b>}
          <WithCode text={text} />
        </li>
      ))}
    </ul>
  );
}
