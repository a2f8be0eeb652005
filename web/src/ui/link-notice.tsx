// Notices about a link that the web UI cannot read, or of which it ignores a part.

import { useState } from 'react';
import { ignoredParameters, type Obstacle } from '../data/link';
import { usePage } from '../data/state';
import { Notice } from './notice';

/** How many ignored parameters the notice names. */
const NAMED_MAX = 5;

/** Replaces a view whose address cannot be used. */
export function ObstacleNotice({ obstacle: { title, text, repair } }: { obstacle: Obstacle }) {
  const { update } = usePage();
  return (
    <Notice tone="error" title={title} action={{ text: repair.text, run: () => update(repair.patch) }}>
      {text}
    </Notice>
  );
}

/**
 * Stands above a view until it is dismissed. It keeps the link that opened the page, because the first change of state
 * rewrites the address.
 */
export function IgnoredNotice() {
  const [ignored, setIgnored] = useState(() => ignoredParameters(location.search));
  if (!ignored.length) return null;
  return (
    <div className="link-notice">
      <Notice title="A part of this link is ignored" line action={{ text: 'Dismiss', run: () => setIgnored([]) }}>
        {ignored.slice(0, NAMED_MAX).join(' ')}
        {ignored.length > NAMED_MAX && ` And ${ignored.length - NAMED_MAX} more.`}
      </Notice>
    </div>
  );
}
