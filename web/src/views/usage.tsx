// A tenant's usage in one month, and its limits. Operators also see the removed tenants that had its name.

import { useState, type ReactNode } from 'react';
import { get } from '../data/api';
import { dateTime } from '../data/time';
import { formatCount, formatValue } from '../data/units';
import { useQuery } from '../data/use-query';
import type { Limit, UsageReport, UsageRow as Row } from '../data/wire';
import { Notice } from '../ui/notice';
import { SortedTable, type Column } from '../ui/sorted-table';
import { AuditTrail } from './audit-trail';
import { QuotaNotice } from './quota';

const SOURCES: Record<string, string> = {
  api: 'admin API',
  plan: 'plan',
  file: 'runtime-config.file',
  default: 'default',
};
const USUAL_LIMITS = [
  'ingestion_rate_mb',
  'max_stored_bytes',
  'monthly_quota_bytes',
  'retention_period',
  'max_global_series_per_tenant',
  'max_services_per_tenant',
  'max_profile_size_bytes',
];
const FIGURES: Column<Row>[] = [
  {
    title: 'Profiles',
    unit: 'count',
    value: (row) => row.profiles,
    show: (row) => (
      <span title={row.is_estimate ? 'Counted on arrival. The exact count follows within a day' : undefined}>
        {formatCount(row.profiles)}
      </span>
    ),
  },
  {
    title: 'Received',
    unit: 'bytes',
    value: (row) => row.bytes,
    show: (row) => (
      <span title={row.is_bytes_estimate ? 'An estimate, counted on arrival' : undefined}>
        {formatValue(row.bytes, 'bytes')}
        {row.late_bytes > 0 && (
          <span className="muted"> ({formatValue(row.late_bytes, 'bytes')} of closed months)</span>
        )}
      </span>
    ),
  },
  { title: 'Stored', unit: 'bytes', value: (row) => row.stored_bytes || null },
  { title: 'Queries', unit: 'count', value: (row) => row.queries || null },
  { title: 'Query time', unit: 'ms', value: (row) => row.query_ms || null },
  { title: 'Rows read', unit: 'count', value: (row) => row.query_rows || null },
  {
    title: 'Not stored',
    value: (row) =>
      Object.entries(row.refused)
        .map(([reason, count]) => `${formatCount(count)} ${reason}`)
        .join(', '),
  },
];

/** The server sends limits as plain text, so units and groups of digits are added here. */
function limitText({ name, value }: Limit): string {
  if (!/^[1-9]\d*$/.test(value)) return value;
  return name.includes('bytes') ? formatValue(Number(value), 'bytes') : formatCount(Number(value));
}

const LIMITS: Column<Limit>[] = [
  { title: 'Limit', value: (limit) => limit.name },
  { title: 'Value', value: (limit) => limit.value, show: limitText },
  {
    title: 'Set by',
    value: ({ source, line }) => SOURCES[source] + (source === 'plan' || line?.startsWith('~') ? `, ${line}` : ''),
  },
];

/** This month and the twelve before it, in UTC. */
function listMonths(): string[] {
  const now = new Date(Date.now());
  return Array.from({ length: 13 }, (_, ago) =>
    new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - ago)).toISOString().slice(0, 7),
  );
}

interface Props {
  tenant: string;
  /** The month that is shown, or '' for the current one. */
  month: string;
  chooseMonth: (month: string) => void;
  isOperator?: boolean;
  barred?: (code: string, message: string) => ReactNode;
}

export default function Usage({ tenant, month, chooseMonth, isOperator = false, barred }: Props) {
  // The choice is kept here, so that it outlasts a failed query.
  const [showsAll, setShowsAll] = useState(false);
  const query = useQuery('the usage', `usage|${tenant}|${month}`, (signal) => {
    const read = (by: string) =>
      get<UsageReport>(
        `api/v1/${isOperator ? 'admin/' : ''}usage`,
        { month, by, ...(isOperator && { tenant }) },
        { tenant, signal },
      );
    return Promise.all(['tenant', 'day', 'service'].map(read));
  });
  if (query.error)
    return (
      barred?.(query.code, query.error) ?? (
        <Notice tone="error" title="The usage could not be read" action={{ text: 'Try again', run: query.retry }}>
          {query.error}
        </Notice>
      )
    );
  if (!query.data) return null;
  const [total, days, services] = query.data;
  const named = (title: string, name: (row: Row) => string | undefined): Column<Row>[] => [
    {
      title,
      value: (row) => {
        const tenant = total.limits ? '' : `${row.tenant}: `;
        const life = row.is_earlier_life ? ` (earlier tenant ${row.life + 1} of this name)` : '';
        return `${tenant}${name(row)}${life}`;
      },
    },
    ...FIGURES,
  ];
  return (
    <>
      {total.quota && <QuotaNotice quota={total.quota} />}
      <SortedTable
        title="Usage"
        rows={total.rows}
        columns={named('Month', () => total.month)}
        empty="No usage is recorded for this month."
      >
        <select
          className="input"
          aria-label="Month"
          value={total.month}
          onChange={(event) => chooseMonth(event.target.value)}
        >
          {[...new Set([...listMonths(), total.month])].map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
        {total.plan && <span>Plan: {total.plan}</span>}
        <span className="muted">
          Days are in UTC.{' '}
          {total.closed_at_ms
            ? `This month was closed on ${dateTime(total.closed_at_ms)}, and no longer changes.`
            : 'An exact count of profiles and bytes is made each day.'}
        </span>
      </SortedTable>
      {total.limits && <Limits limits={total.limits} showsAll={showsAll} setShowsAll={setShowsAll} />}
      {total.rows.length > 0 && (
        <SortedTable
          title="By day"
          rows={[...days.rows].reverse()}
          columns={named('Day', (row) => row.day ?? '')}
          empty=""
        />
      )}
      {total.rows.length > 0 && (
        <SortedTable
          title="By service"
          rows={[...services.rows].sort((a, b) => b.bytes - a.bytes)}
          columns={named('Service', (row) => row.service || '(no single service)')}
          empty=""
        />
      )}
      {total.limits && <AuditTrail tenant={tenant} />}
    </>
  );
}

interface LimitsProps {
  limits: Limit[];
  /** If false, only the usual limits and those that differ from the default are listed. */
  showsAll: boolean;
  setShowsAll: (showsAll: boolean) => void;
}

function Limits({ limits, showsAll, setShowsAll }: LimitsProps) {
  const rows = limits.filter(({ name, source }) => showsAll || source !== 'default' || USUAL_LIMITS.includes(name));
  return (
    <SortedTable title="Limits" rows={rows} columns={LIMITS} empty="">
      <label>
        <input type="checkbox" checked={showsAll} onChange={(event) => setShowsAll(event.target.checked)} /> Show all
      </label>
      <span className="muted">A maximum of 0 means no limit.</span>
    </SortedTable>
  );
}
