// One function in the list of all services' functions: what it costs, and in which services.

import { useEffect, useRef, useState } from 'react';
import { functionShares, type Call, type Query } from '../data/api';
import type { Kind } from '../data/kinds';
import { readings, type Amount, type FunctionAmounts, type Reading } from '../data/readings';
import { queryKey } from '../data/selection';
import { selector } from '../data/selector';
import { usePage } from '../data/state';
import { dateTime } from '../data/time';
import { preferredType, typeLabel } from '../data/types';
import { OF_SERVICE } from '../data/url';
import { useQuery } from '../data/use-query';
import type { IndexedService } from '../data/wire';
import { formatCount, formatShare, readingColumn } from '../data/units';
import { shortName } from '../flame/draw';
import { packageOf } from '../flame/package';
import { Icon } from '../ui/icons';

/** How many services are named beside a function. The others are only counted. */
const SERVICES_SHOWN = 12;
/** Each service in the table is a query, so this many are added at a time. */
const SERVICES_READ = 25;
/** How many of these queries run at once. */
const AT_ONCE = 4;

/** Shows a cost, such as `0.630 cores in 21 services`, with its share of all services. */
export function Cost({ amount, total, services = 0 }: { amount: Amount; total: Reading; services?: number }) {
  // An average over the processes of all services would include those that do not run the function.
  const isAverage = total.measure === 'average';
  const value = isAverage ? amount.share * total.together : amount.value;
  const format = readingColumn([isAverage ? total.together : total.value], total.value_unit);
  return (
    <>
      <p className="ranked-cost">
        <span className="share-bar" style={{ transform: `scaleX(${Math.min(1, amount.share)})` }} aria-hidden="true" />
        <span className="value">{format(value)}</span>{' '}
        <span className="muted in-services">
          in {services === 1 ? '1 service' : `${formatCount(services)} services`}
        </span>{' '}
        <span className="muted share">{formatShare(amount.share, 1)}</span>
      </p>
      {amount.cost_per_year_text && <span className="ranked-yearly">{amount.cost_per_year_text} a year</span>}
    </>
  );
}

interface Props {
  name: string;
  /** Its costs in the chosen kind, if it has any. */
  row?: FunctionAmounts;
  /** The services that ran it, if it was searched for. */
  places?: IndexedService[];
  by: 'self' | 'total';
  /** The total of all services. */
  total?: Reading;
  kind?: Kind;
  /** Selects the chosen kind in all services. */
  query: Query;
}

export function FunctionItem({ name, row, places, by, total, kind, query }: Props) {
  const { state, update } = usePage();
  const expanded = state.func === name;
  const item = useRef<HTMLLIElement>(null);
  // If a link names this function, it is scrolled into view.
  useEffect(() => {
    if (expanded) item.current?.scrollIntoView({ block: 'nearest' });
  }, [expanded]);
  const files = [...new Set(places?.flatMap((each) => each.files))];
  const typeIn = (types: string[]) => kind?.types.find((id) => types.includes(id)) ?? preferredType(types);
  const open = ({ service_name: service, profile_types: types }: IndexedService) =>
    update({
      ...OF_SERVICE,
      view: 'explore',
      service,
      type: typeIn(types),
      pane: 'both',
      func: name,
      search: `"${name}"`,
    });
  // A function that is not in the chosen kind shows its shares of another type.
  const otherType = row || !places ? '' : typeIn(places.flatMap((each) => each.profile_types));
  const isOther = otherType !== '' && !kind?.types.includes(otherType);
  return (
    <li ref={item} className={places || expanded ? undefined : 'ranked'}>
      <div className="function-name">
        <p title={name}>
          <b>{shortName(name)}</b>{' '}
          {!shortName(name).startsWith(packageOf(name)) && <span className="muted">{packageOf(name)}</span>}
          {files[0] && (
            <span className="muted file" title={files.join('\n')}>
              {files[0].split('/').slice(-2).join('/')}
            </span>
          )}
        </p>
        {row && total && <Cost amount={row[by]} total={total} services={row.services} />}
        <button
          type="button"
          className="button quiet"
          aria-expanded={expanded}
          onClick={() => update({ func: expanded ? '' : name }, 'replace')}
        >
          <span>Shares</span> <Icon name="chevron" />
        </button>
      </div>
      {expanded &&
        (isOther ? (
          <Shares
            name={name}
            query={{ ...query, type: otherType, kind: undefined }}
            types={[otherType]}
            label={typeLabel(otherType)}
            open={open}
          />
        ) : (
          kind && <Shares name={name} query={query} types={kind.types} label={kind.label} open={open} />
        ))}
      {!expanded && places && (
        <p className="function-services">
          {places.slice(0, SERVICES_SHOWN).map((each) => (
            <button
              type="button"
              key={each.service_name}
              className="chip"
              title={`${each.profile_types.map(typeLabel).join(', ')}; last seen ${dateTime(each.last_ms)}`}
              onClick={() => open(each)}
            >
              {each.service_name}
            </button>
          ))}
          {places.length > SERVICES_SHOWN && (
            <span className="muted">and {formatCount(places.length - SERVICES_SHOWN)} more services</span>
          )}
        </p>
      )}
    </li>
  );
}

interface SharesProps {
  name: string;
  query: Query;
  /** The stored types that the query reads, and their name. */
  types: string[];
  label: string;
  open: (place: IndexedService) => void;
}

interface ShareRow {
  place: IndexedService;
  amounts: FunctionAmounts;
  /** The total of the service. */
  whole: Reading;
}

/** Loads a function's costs in the `count` services where its share is largest. `more` counts the other services. */
async function loadShares(
  { name, query, types }: Pick<SharesProps, 'name' | 'query' | 'types'>,
  count: number,
  call: Call,
): Promise<{ rows: ShareRow[]; more: number }> {
  const found = await Promise.all(types.map((type) => functionShares(name, type, query, call)));
  const sorted = bySize(found.flat().filter((place) => shareOf(place) !== null));
  // A service is found once for each of its types.
  const places = [...new Map(sorted.map((place) => [place.service_name, place])).values()];
  const waiting = places.slice(0, count);
  const rows: ShareRow[] = [];
  const read = async () => {
    for (let place = waiting.shift(); place; place = waiting.shift()) {
      const ofService = { ...query, selector: selector(place.service_name, '') };
      const { functions, total } = await readings(ofService, { include: ['functions'], function: name }, call);
      if (functions[0]) rows.push({ place, amounts: functions[0], whole: total });
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, read));
  rows.sort(
    (a, b) => b.amounts.total.value - a.amounts.total.value || (a.place.service_name < b.place.service_name ? -1 : 1),
  );
  return { rows, more: Math.max(0, places.length - count) };
}

/** Lists what the function costs in each service. The numbers are those of that service's own table. */
function Shares({ name, query, types, label, open }: SharesProps) {
  const { state } = usePage();
  const [count, setCount] = useState(SERVICES_READ);
  const answer = useQuery(
    'shares of a function',
    `shares|${queryKey(state.tenant, query)}|${name}|${count}`,
    (signal) => loadShares({ name, query, types }, count, { tenant: state.tenant, signal }),
  );
  const { rows = [], more = 0 } = answer.data ?? {};
  const largest = rows[0]?.amounts.total.value ?? 0;
  const per = rows[0]?.whole.measure === 'average' ? ' per process' : '';
  return (
    <>
      {answer.error && (
        <p className="problem" role="alert">
          {answer.error}
        </p>
      )}
      <div className="scroll-x" tabIndex={0} role="region" aria-label={`Services of ${name}, scrolls sideways`}>
        <table className="exemplars">
          <thead>
            <tr>
              <th scope="col">Service</th>
              <th scope="col" className="number">
                Self{per}
              </th>
              <th scope="col" className="number">
                Total{per}
              </th>
              <th scope="col" className="number">
                Share of its {label}
              </th>
              <th scope="col">Last seen</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ place, amounts: { self, total }, whole: { value_unit: unit } }) => (
              <tr key={place.service_name} onClick={() => open(place)}>
                <td>
                  <button
                    type="button"
                    className="link plain"
                    onClick={(event) => {
                      event.stopPropagation();
                      open(place);
                    }}
                  >
                    {place.service_name}
                  </button>
                </td>
                <td className="number">{readingColumn([largest], unit)(self.value)}</td>
                <td className="number">{readingColumn([largest], unit)(total.value)}</td>
                <td className="number bar-cell">
                  <span
                    className="share-bar"
                    style={{ transform: `scaleX(${Math.min(1, total.share)})` }}
                    aria-hidden="true"
                  />
                  <span className="value">{formatShare(total.share, 1)}</span>
                </td>
                <td>{dateTime(place.last_ms)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {more > 0 && (
        <button type="button" className="more-values" onClick={() => setCount(count + SERVICES_READ)}>
          {formatCount(more)} more, in which it has a smaller share
        </button>
      )}
    </>
  );
}

/** The last point covers the whole range. */
const shareOf = ({ total }: IndexedService): number | null => total?.at(-1) ?? null;

/** Sorts services by their cost in the function, the largest first, and then by name. */
export function bySize(places: IndexedService[]): IndexedService[] {
  return [...places].sort(
    (a, b) => (shareOf(b) ?? -1) - (shareOf(a) ?? -1) || (a.service_name < b.service_name ? -1 : 1),
  );
}
