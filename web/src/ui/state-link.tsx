// A link that replaces the whole state of the page, and remembers the user's time range.

import type { ReactNode } from 'react';
import { usePage, withHome } from '../data/state';
import type { State } from '../data/url';
import { PageLink } from './page-link';

interface Props {
  to: State;
  className?: string;
  label?: string;
  children?: ReactNode;
}

export function StateLink({ to, className = 'finding-link', label, children }: Props) {
  const { state } = usePage();
  return (
    <PageLink className={className} aria-label={label} title={label} patch={withHome(to, state)}>
      {children}
    </PageLink>
  );
}
