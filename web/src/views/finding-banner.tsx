// Shows a finding above the view of its evidence.

import { findById, useFindings, type Finding, type FindingList } from '../data/findings';
import { usePage } from '../data/state';
import { FindingRow } from '../ui/finding-row';

/** Shows the finding that the address names, if there is one. */
export function FindingBanner() {
  const { state } = usePage();
  const { data } = useFindings(state.finding ? 'all' : null, state.service);
  const finding = findById(data?.findings, state.finding);
  return data && finding ? <Banner finding={finding} list={data} /> : null;
}

export function Banner({ finding, list }: { finding: Finding; list: FindingList }) {
  return (
    <section className="card finding-banner" aria-label="Finding">
      <ul className="finding-list">
        <FindingRow finding={finding} isEvidence />
      </ul>
      {finding.cost_text && <p className="price-note">{list.price_note}</p>}
    </section>
  );
}
