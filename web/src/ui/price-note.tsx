// Shows what the total of a report costs per year.

import { yearlyText, type Report } from '../data/readings';

export function PriceNote({ report }: { report: Pick<Report, 'total' | 'prices'> | undefined }) {
  if (!report?.prices) return null;
  // The text is cut off where there is little room, so the tooltip repeats it.
  return (
    <span className="price-note" title={yearlyText(report)}>
      {yearlyText(report)}
    </span>
  );
}
