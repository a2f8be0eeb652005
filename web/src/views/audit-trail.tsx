// The changes to a tenant's plan, limits and tokens. They are read only on request, because most users lack the permission `admin`.

import { useState } from 'react';
import { get } from '../data/api';
import { useQuery } from '../data/use-query';
import type { AdminChange, ChangeList } from '../data/wire';
import { Notice } from '../ui/notice';
import { SortedTable, type Column } from '../ui/sorted-table';

const COLUMNS: Column<AdminChange>[] = [
  { title: 'Time', unit: 'time', value: (change) => change.at_ms ?? null },
  { title: 'By', value: (change) => change.by ?? '' },
  { title: 'Change', value: (change) => change.action },
];

/** The server searches only a part of the trail for each request, so this skips the parts without a change of the tenant. */
async function readPage(tenant: string, before: number | undefined, signal: AbortSignal): Promise<ChangeList> {
  const params = { ...(tenant && { tenant }), ...(before !== undefined && { before: String(before) }) };
  const page = await get<ChangeList>('api/v1/admin/changes', params, { tenant: '', signal });
  return page.changes.length === 0 && page.next_before ? readPage(tenant, page.next_before, signal) : page;
}

function Changes({ tenant }: { tenant: string }) {
  const [before, setBefore] = useState<number>();
  const query = useQuery('the audit trail', `changes|${tenant}|${before}`, (signal) =>
    readPage(tenant, before, signal),
  );
  if (query.error)
    return (
      <Notice line tone="error" title="The audit trail could not be read">
        It requires a token with the permission <code>admin</code> for this tenant. {query.error}
      </Notice>
    );
  if (!query.data) return null;
  const older = query.data.next_before;
  return (
    <SortedTable title="Audit trail" rows={query.data.changes} columns={COLUMNS} empty="No change is recorded.">
      {before !== undefined && (
        <button type="button" className="button" onClick={() => setBefore(undefined)}>
          Newest
        </button>
      )}
      {older && (
        <button type="button" className="button" onClick={() => setBefore(older)}>
          Older
        </button>
      )}
    </SortedTable>
  );
}

export function AuditTrail({ tenant }: { tenant: string }) {
  const [isOpen, setIsOpen] = useState(false);
  if (isOpen) return <Changes key={tenant} tenant={tenant} />;
  return (
    <div className="sorted-head">
      <button type="button" className="button" onClick={() => setIsOpen(true)}>
        Show the audit trail
      </button>
    </div>
  );
}
