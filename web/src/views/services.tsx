// Lists all services with their cost, its course over time, and its change since the day before. This is the start
// page.

import { useDeferredValue, useMemo } from 'react';
import { chosenKind, NO_KINDS, type Kind } from '../data/kinds';
import type { Report } from '../data/readings';
import { ALL } from '../data/selector';
import type { StartFindings } from '../data/start-findings';
import { usePage } from '../data/state';
import { describeRange, resolve } from '../data/time';
import { preferredType } from '../data/types';
import { formatCount, formatValue } from '../data/units';
import { enterTenant, OF_SERVICE, type State, type View } from '../data/url';
import type { QueryState } from '../data/use-query';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { KindPicker } from '../ui/kind-picker';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { PriceNote } from '../ui/price-note';
import { addHealth, filterServices, sortServices, type ServiceRow } from './services/rows';
import { ServiceTable } from './services/table';
import { useServices } from './services/use-services';

/** The search field, which replaces the choice of a service in this view. */
export function ServiceSearch() {
  const { state, update } = usePage();
  return (
    <div className="search wide-search">
      <Icon name="search" />
      <input
        id="search"
        type="search"
        aria-label="Find a service or a trace"
        aria-keyshortcuts="/"
        placeholder="Find a service, or paste a trace id"
        spellCheck={false}
        autoCapitalize="off"
        value={state.find}
        onChange={(event) => update({ find: event.target.value }, 'replace')}
        onKeyDown={(event) => {
          if (event.key === 'Enter') document.querySelector<HTMLElement>('.service-row a')?.click();
          else if (event.key === 'Escape' && state.find) update({ find: '' }, 'replace');
          else if (event.key === 'Escape') event.currentTarget.blur();
          else return;
          event.preventDefault();
          event.stopPropagation();
        }}
      />
      <kbd>/</kbd>
    </div>
  );
}

/** A link to another view also lists the services if it names none. The chosen service then opens in that view. */
const isStartPage = (view: View) => ['services', 'overview', 'explore'].includes(view);

export function Services({ findings }: { findings: StartFindings }) {
  const { state, now, kinds: knownKinds } = usePage();
  const { from, until, order, ascending } = state;
  const kinds = knownKinds ?? NO_KINDS;
  const kind = chosenKind(kinds, state.type);
  const range = useMemo(() => resolve({ from, until }, now), [from, until, now]);
  const { known, costs, rows: costRows } = useServices(range, kinds, kind);
  const marks = findings.markList?.marks;
  const rows = useMemo(() => addHealth(costRows, findings.all, marks ?? []), [costRows, findings.all, marks]);

  const search = useDeferredValue(state.find.trim());
  const shown = useMemo(
    () => sortServices(filterServices(rows, search), order, ascending),
    [rows, search, order, ascending],
  );
  const count = search ? `${formatCount(shown.length)} of ${formatCount(rows.length)}` : formatCount(rows.length);

  const patchOf = (row: ServiceRow): Partial<State> => {
    const view = isStartPage(state.view) ? 'overview' : state.view;
    const type = kind?.types.find((id) => row.types.includes(id)) ?? preferredType(row.types);
    return { ...OF_SERVICE, view, ...enterTenant(state, row.tenant), service: row.name, type, find: '' };
  };
  return (
    <section className={costs.stale ? 'card services stale' : 'card services'} aria-label="Services">
      <Heading count={count} costs={costs} kinds={kinds} kind={kind} />
      <Notes notes={costs.data?.notes} />
      <GraphState query={known}>
        {known.data && (
          <>
            {costs.error && (
              <Notice
                tone="error"
                title="The costs could not be loaded"
                line
                action={{ text: 'Try again', run: costs.retry }}
              >
                {costs.error}
              </Notice>
            )}
            {shown.length ? (
              <ServiceTable
                rows={shown}
                total={costs.data?.total}
                label={kind?.label ?? ''}
                range={range}
                patchOf={patchOf}
              />
            ) : (
              <p className="nothing">{search ? `No service name contains “${search}”` : 'None'}</p>
            )}
          </>
        )}
      </GraphState>
    </section>
  );
}

interface HeadingProps {
  /** The number of services, such as `3 of 120`. */
  count: string;
  costs: QueryState<Report>;
  kinds: readonly Kind[];
  kind: Kind | undefined;
}

function Heading({ count, costs, kinds, kind }: HeadingProps) {
  const { state, update, now } = usePage();
  const report = costs.stale ? undefined : costs.data;
  const total = report?.total;
  const summary = [
    count,
    describeRange(state, now).toLowerCase(),
    total && total.profiles > 0 && `${formatValue(total.together, total.value_unit)} together`,
    costs.loading && 'loading costs…',
  ];
  const openAll = () => {
    const view = isStartPage(state.view) ? 'explore' : state.view;
    update({ ...OF_SERVICE, view, service: ALL, type: kind?.id ?? '', group: 'service_name', find: '' });
  };
  return (
    <div className="card-head services-head">
      <h1>Services</h1>
      <span className="muted" role="status">
        {summary.filter(Boolean).join(' · ')}
      </span>
      <PriceNote report={report} />
      <span className="spacer" />
      <button type="button" className="button quiet" title="One flame graph of all services" onClick={openAll}>
        All services
      </button>
      <KindPicker
        label="Cost"
        align="right"
        kinds={kinds}
        value={kind?.id ?? ''}
        choose={(id) => update({ type: id }, 'replace')}
      />
    </div>
  );
}
