// The loading, error and cancelled states around the result of a query.

import { TENANT_NEEDED } from '../data/api';
import type { QueryState } from '../data/use-query';
import { Notice } from './notice';
import { ChooseTenant } from './tenant-choice';

/** Stands for a result that is still loading. */
export function Skeleton() {
  return (
    <div className="skeleton" aria-hidden="true">
      {[96, 88, 71, 54, 32].map((width) => (
        <i key={width} style={{ width: `${width}%` }} />
      ))}
    </div>
  );
}

/** Shows the result of a query, and says why it is missing or outdated. */
export function GraphState<T>({ query, children }: { query: QueryState<T>; children: React.ReactNode }) {
  if (query.code === TENANT_NEEDED) return <ChooseTenant message={query.error ?? ''} />;
  const before = query.data !== undefined;
  const kept = before ? ' The previous result is still shown.' : '';
  const problem = query.error ? (
    <Notice tone="error" title="The query failed" line={before} action={{ text: 'Try again', run: query.retry }}>
      {query.error}
      {kept}
    </Notice>
  ) : query.cancelled ? (
    <Notice title="Cancelled" line={before} action={{ text: 'Run again', run: query.retry }}>
      The query was stopped before it was answered.{kept}
    </Notice>
  ) : null;
  if (!before && query.loading) return <Skeleton />;
  return (
    <>
      {problem}
      {(before || !problem) && children}
    </>
  );
}
