// Shows the parts of an overview: links to destinations, leads, own functions, and advice on SDKs. The server's
// sentences are never interpreted as markup.

import { useMemo, type ReactNode } from 'react';
import { destinationState, type Destination, type Lead, type MissingKind, type PlacedFunction } from '../data/overview';
import { usePage } from '../data/state';
import { resolve, type Instants } from '../data/time';
import { readingColumn } from '../data/units';
import type { State } from '../data/url';
import { momentText, Sentence, StateLink } from './finding-row';
import { fileLine, Name } from './name';

/** The names of the kinds of leads and marks. */
export const LEADS: Partial<Record<string, string>> = {
  spike: 'Spike',
  rise: 'Rise',
  growth: 'Growth',
  waiting: 'Waiting',
  release: 'Release',
  silence: 'Silent',
  fall: 'Fall',
  work: 'More work',
  warm_up: 'Warm-up',
  pod: 'Odd pod',
};
/** These leads explain a higher cost, and blame nothing. */
export const isHarmless = ({ kind }: Pick<Lead, 'kind'>): boolean => ['work', 'warm_up'].includes(kind);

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

export function LeadRow({
  lead: { kind, text, place, to, since_ms: since },
  namesService = false,
}: {
  lead: Lead;
  namesService?: boolean;
}) {
  const { now } = usePage();
  return (
    <li className="finding open">
      <span className={isHarmless({ kind }) ? 'badge' : 'badge outlier'}>{LEADS[kind] ?? kind}</span>
      <p className="finding-text">
        <DestinationLink to={to}>
          {namesService && <b>{to.service}</b>} <Sentence text={text} name={to.function} />
        </DestinationLink>
      </p>
      <span className="finding-time muted" title={place?.file}>
        {[place && fileLine(place), since && `since ${momentText(since, now)}`].filter(Boolean).join(', ')}
      </span>
    </li>
  );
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
