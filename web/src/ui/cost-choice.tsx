// The switch between the self cost and the total cost of functions.

import { usePage } from '../data/state';
import { Segmented } from './segmented';

export function CostChoice() {
  const { state, update } = usePage();
  return (
    <Segmented
      label="Value"
      value={state.by}
      options={[
        { value: 'self', text: 'Self', title: 'In the function itself' },
        { value: 'total', text: 'Total', title: 'Including the functions that it calls' },
      ]}
      choose={(value) => update({ by: value }, 'replace')}
    />
  );
}
