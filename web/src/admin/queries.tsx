// The running and the recently slow queries of the cluster. An operator can cancel a running one.

import { useState } from 'react';
import { postJson } from '../data/api';
import { messageOf } from '../data/use-query';
import type { ListedQuery, QueryList } from '../data/wire';
import { Notice } from '../ui/notice';
import { SortedTable, type Column } from '../ui/sorted-table';
import { Loaded } from './loaded';

const isRunning = ({ state }: ListedQuery) => state === 'queued' || state === 'running';

function CancelButton({ id }: { id: string }) {
  const [state, setState] = useState<'idle' | 'sent' | 'done'>('idle');
  const [error, setError] = useState('');
  const cancel = async () => {
    setState('sent');
    setError('');
    try {
      await postJson(`api/v1/admin/queries/${encodeURIComponent(id)}/cancel`, {}, { tenant: '' });
      setState('done');
    } catch (failure) {
      setState('idle');
      setError(messageOf(failure));
    }
  };
  if (state === 'done') return <span role="status">Cancelled</span>;
  return (
    <>
      <button
        type="button"
        className="button"
        aria-label={`Cancel query ${id}`}
        disabled={state === 'sent'}
        onClick={() => void cancel()}
      >
        Cancel
      </button>
      {error && (
        <p className="bad" role="alert">
          {error}
        </p>
      )}
    </>
  );
}

const DETAILS: Column<ListedQuery>[] = [
  { title: 'Tenant', value: (query) => query.tenant },
  {
    title: 'Selector',
    value: (query) => query.selector || null,
    show: (query) => <code>{query.selector}</code>,
  },
  {
    title: 'Range',
    unit: 'ms',
    value: ({ from_ms, until_ms }) => (from_ms == null || until_ms == null ? null : until_ms - from_ms),
  },
  { title: 'Running', unit: 'ms', value: (query) => query.running_ms },
  { title: 'Queued', unit: 'ms', value: (query) => query.queued_ms },
  { title: 'Rows read', unit: 'count', value: (query) => query.rows_read },
  { title: 'Bytes read', unit: 'bytes', value: (query) => query.bytes_read },
  { title: 'Caller', value: (query) => query.caller },
  { title: 'Method', value: (query) => query.method },
  { title: 'Started', unit: 'time', value: (query) => query.started_at_ms },
  { title: 'Querier', value: (query) => query.querier },
  { title: 'Id', value: (query) => query.id },
];

const RUNNING_COLUMNS: Column<ListedQuery>[] = [
  // The table identifies its rows by position. Without the key, sorting would move a button's state to another query.
  { title: 'Action', value: () => null, show: ({ id }) => <CancelButton key={id} id={id} /> },
  { title: 'State', value: (query) => query.state },
  ...DETAILS,
];
const SLOW_COLUMNS: Column<ListedQuery>[] = [{ title: 'Outcome', value: (query) => query.state }, ...DETAILS];

export const Queries = () => (
  <Loaded<QueryList> path="queries">
    {({ queries, unanswered }) => (
      <>
        {unanswered.length > 0 && (
          <Notice tone="error" title="The queries of some queriers are missing">
            {unanswered.join('; ')}
          </Notice>
        )}
        <SortedTable
          title="Running queries"
          rows={queries.filter(isRunning)}
          columns={RUNNING_COLUMNS}
          empty="No query is queued or running."
        />
        <SortedTable
          title="Recently slow queries"
          rows={queries.filter((query) => !isRunning(query))}
          columns={SLOW_COLUMNS}
          empty="No query has taken a second or longer since the queriers started."
        />
      </>
    )}
  </Loaded>
);
