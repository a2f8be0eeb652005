// All tenants, and one tenant with its usage, limits and tokens.

import { useMemo, useState } from 'react';
import { dateTime } from '../data/time';
import { formatCount, formatValue } from '../data/units';
import { Notice } from '../ui/notice';
import { SortedTable, type Column } from '../ui/sorted-table';
import { QUOTA_WARNING, ShareOfLimit } from '../views/quota';
import Usage from '../views/usage';
import { Loaded } from './loaded';
import type { ListedToken, RefusedSender, Removal, SenderList, TenantList, TenantRow, TokenList } from '../data/wire';

const NEARLY_FULL = 0.9;
const DAY_SECONDS = 86_400;
const partOf = ({ stored_bytes: stored, max_stored_bytes: max }: TenantRow): number | null =>
  max && stored !== null ? stored / max : null;

const TENANTS: Column<TenantRow>[] = [
  {
    title: 'Tenant',
    value: (row) => row.tenant,
    show: ({ tenant, title }) => (
      <>
        <a href={`?${new URLSearchParams({ tenant })}`}>{tenant}</a> <span className="muted">{title}</span>
      </>
    ),
  },
  { title: 'State', value: (row) => row.state },
  { title: 'Plan', value: (row) => row.plan },
  { title: 'Stored', unit: 'bytes', value: (row) => row.stored_bytes },
  {
    title: 'Storage limit',
    unit: 'count',
    value: partOf,
    show: (row) => <ShareOfLimit used={row.stored_bytes} limit={row.max_stored_bytes} warnFrom={NEARLY_FULL} />,
  },
  {
    title: 'Quota',
    unit: 'count',
    value: ({ quota_used_bytes: used, monthly_quota_bytes: limit }) => (limit && used !== null ? used / limit : null),
    show: (row) => (
      <ShareOfLimit used={row.quota_used_bytes} limit={row.monthly_quota_bytes} warnFrom={QUOTA_WARNING} />
    ),
  },
  {
    title: 'Retention',
    unit: 'count',
    value: (row) => row.retention_seconds || Number.MAX_VALUE,
    show: ({ retention_seconds: seconds }) =>
      seconds ? `${Number((seconds / DAY_SECONDS).toFixed(2))} d` : 'for ever',
  },
  { title: 'Profiles today', unit: 'count', value: (row) => row.profiles_today },
  { title: 'Received today', unit: 'bytes', value: (row) => row.bytes_today },
  { title: 'Queries today', unit: 'count', value: (row) => row.queries_today },
  { title: 'Not stored today', unit: 'count', value: (row) => row.refused_today },
  {
    title: 'Refused now',
    value: (row) => row.refused_now,
    show: (row) => <span className="bad">{row.refused_now}</span>,
  },
];
const TOKENS: Column<ListedToken>[] = [
  { title: 'Token', value: (token) => token.name || '(no name)' },
  { title: 'State', value: (token) => token.state },
  { title: 'Tenants', value: (token) => token.tenants.join(', ') },
  { title: 'Permissions', value: (token) => token.rights.join(', ') },
  { title: 'Set by', value: (token) => (token.source === 'api' ? 'admin API' : 'auth.tokens-file') },
  { title: 'Expires', unit: 'time', value: (token) => token.expires_at_ms ?? null },
  { title: 'Last used', unit: 'time', value: (token) => token.last_used_at_ms },
  { title: 'From', value: (token) => token.last_used_from },
  { title: 'Created by', value: (token) => token.created_by ?? '' },
];
const SENDERS: Column<RefusedSender>[] = [
  { title: 'Token', value: (sender) => sender.token || '(none or unknown)' },
  { title: 'Tenant', value: (sender) => sender.tenant },
  { title: 'From', value: (sender) => sender.address },
  { title: 'Requests', unit: 'count', value: (sender) => sender.requests },
  { title: 'Last', unit: 'time', value: (sender) => sender.last_at_ms },
  { title: 'Reason', value: (sender) => sender.reason },
];

function TenantTable({ tenants }: { tenants: TenantRow[] }) {
  const [text, setText] = useState('');
  const rows = useMemo(() => {
    const found = tenants.filter(({ tenant, title, plan }) =>
      `${tenant} ${title} ${plan}`.toLowerCase().includes(text.trim().toLowerCase()),
    );
    return found.sort(
      (a, b) => Number(!a.refused_now) - Number(!b.refused_now) || (b.stored_bytes ?? 0) - (a.stored_bytes ?? 0),
    );
  }, [tenants, text]);
  return (
    <SortedTable
      title="Tenants"
      rows={rows}
      columns={TENANTS}
      empty={text ? 'No tenant has such a name.' : 'Add the first tenant with: flamelake admin tenants create NAME'}
    >
      <input
        className="input"
        type="search"
        aria-label="Find a tenant"
        placeholder="Find a tenant"
        value={text}
        onChange={(event) => setText(event.target.value)}
      />
      <span className="muted">
        {formatCount(tenants.length)} in all, {formatCount(tenants.filter((row) => row.refused_now).length)} refused in
        the last five minutes
      </span>
    </SortedTable>
  );
}

export const Tenants = () => (
  <Loaded<TenantList> path="tenants">{({ tenants }) => <TenantTable tenants={tenants} />}</Loaded>
);

export const Refused = () => (
  <Loaded<SenderList> path="refused">
    {({ senders }) => (
      <SortedTable
        title="Refused for their token or tenant"
        rows={senders}
        columns={SENDERS}
        empty="No request was refused for its token or tenant in the last hour."
      />
    )}
  </Loaded>
);

function RemovalNotice({ removal, canUndo }: { removal: Removal; canUndo: boolean }) {
  const { done_at_ms: done, objects, bytes } = removal;
  return (
    <Notice
      line
      title={
        done
          ? `Erased on ${dateTime(done)}`
          : canUndo
            ? `Its data is erased on ${dateTime(removal.erase_at_ms)}`
            : 'Its data is being erased'
      }
    >
      Requested by {removal.requested_by} on {dateTime(removal.requested_at_ms)}.{' '}
      {done && `Objects deleted: ${formatCount(objects ?? 0)}, with ${formatValue(bytes, 'bytes')}.`} {removal.kept}
      {canUndo && (
        <>
          To undo it, run <code>flamelake admin tenants resume</code>.
        </>
      )}
    </Notice>
  );
}

export function Tenant({ tenant, month }: { tenant: string; month: string }) {
  return (
    <Loaded<TenantRow> path={`tenants/${encodeURIComponent(tenant)}`}>
      {(row) => (
        <>
          {row.removal && <RemovalNotice removal={row.removal} canUndo={row.state === 'removing'} />}
          <SortedTable title="Now" rows={[row]} columns={TENANTS} empty="" />
          <Loaded<TokenList> path="tokens" params={{ tenant }}>
            {({ tokens }) => (
              <SortedTable title="Tokens" rows={tokens} columns={TOKENS} empty="No token may act for this tenant." />
            )}
          </Loaded>
          <Usage
            isOperator
            tenant={tenant}
            month={month}
            chooseMonth={(chosen) => location.assign(`?${new URLSearchParams({ tenant, month: chosen })}`)}
          />
        </>
      )}
    </Loaded>
  );
}
