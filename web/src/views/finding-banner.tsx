// Shows a finding above Compare or Explore, as a row that leads back to its page.

import { useFinding } from '../data/finding-page';
import { FindingRow } from '../ui/finding-row';

export function FindingBanner() {
  const finding = useFinding().data?.finding;
  if (!finding) return null;
  return (
    <section className="card finding-banner" aria-label="Finding">
      <ul className="finding-list">
        <FindingRow finding={finding} />
      </ul>
    </section>
  );
}
