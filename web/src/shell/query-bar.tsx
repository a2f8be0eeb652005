// The bar that chooses what a view shows: the service, the profile type, labels and the time range.

import { useMemo } from 'react';
import { NO_KINDS } from '../data/kinds';
import { ALL, serviceLabel } from '../data/selector';
import { withPageRange } from '../data/sides';
import { usePage } from '../data/state';
import { OF_SERVICE } from '../data/url';
import { KindPicker } from '../ui/kind-picker';
import { LabelFilter } from '../ui/label-filter';
import { LabelValues } from '../ui/label-values';
import { Picker } from '../ui/picker';
import { TimePicker } from '../ui/time-picker';
import { FunctionSearch } from '../views/function-search';
import { ServiceSearch } from '../views/services';
import { Refresh } from './refresh';
import type { Scope } from './use-scope';

const NO_NAMES: string[] = [];

export function QueryBar({ scope }: { scope: Scope }) {
  const { state, update, now } = usePage();
  const { isList, isFleet, longest } = scope;
  const isCompact = state.view === 'compare' && state.controls === 'few' && !isList;
  return (
    <div className="query" role="search" aria-label="Query">
      {isList && <ServiceSearch />}
      {isFleet && !isList && <FunctionSearch />}
      {!isFleet && <SelectionPickers scope={scope} isCompact={isCompact} />}
      <TimePicker
        id="time"
        value={state}
        now={now}
        longest={longest.data ?? Number.POSITIVE_INFINITY}
        apply={(next) => update(withPageRange(state, next, now))}
      />
      <Refresh isLive={state.until === 'now'} isCompact={isCompact} />
    </div>
  );
}

function SelectionPickers({ scope, isCompact }: { scope: Scope; isCompact: boolean }) {
  const { state, update } = usePage();
  const { known, types, kinds, range, obstacle } = scope;
  const serviceOptions = useMemo(
    () => (known.data && known.data.length > 1 ? [ALL, ...known.data] : (known.data ?? NO_NAMES)),
    [known.data],
  );
  const chooseService = (service: string) => {
    // All services together have no overview.
    const view = state.view === 'overview' ? 'explore' : state.view;
    update({ ...OF_SERVICE, service, ...(service === ALL ? { group: 'service_name', view } : {}) });
  };
  return (
    <>
      <Picker
        id="service"
        label="Service"
        shortcut="p"
        placeholder="choose"
        value={state.service}
        options={serviceOptions}
        text={serviceLabel}
        note={() => ''}
        loading={known.loading}
        choose={chooseService}
      />
      {state.view !== 'overview' && (
        <KindPicker
          label="Type"
          kinds={kinds ?? NO_KINDS}
          value={state.type}
          loading={types.loading}
          choose={(type) => update({ type, focus: '', profile: '', span: '', trace: '' })}
        />
      )}
      {!obstacle && !isCompact && state.view !== 'overview' && <LabelValues />}
      {isCompact && !state.filter ? (
        <span className="spacer" />
      ) : (
        <LabelFilter
          id="filter"
          value={state.filter}
          service={state.service}
          tenant={state.tenant}
          range={range}
          apply={(filter) => update({ filter, focus: '' })}
        />
      )}
    </>
  );
}
