// A link to another state of the page.

import type { ComponentProps, MouseEvent } from 'react';
import { patched, usePage } from '../data/state';
import { format, type State } from '../data/url';

interface Props extends Omit<ComponentProps<'a'>, 'href' | 'onClick'> {
  patch: Partial<State>;
  /** Called if the link is followed in this tab. */
  onFollow?: (event: MouseEvent) => void;
}

/** A real link, so that it can be copied or opened in a new tab. A plain click does not load the page again. */
export function PageLink({ patch, onFollow, ...rest }: Props) {
  const { state, update } = usePage();
  const follow = (event: MouseEvent) => {
    // A row around the link must not follow it too.
    event.stopPropagation();
    if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    update(patch);
    onFollow?.(event);
  };
  return <a {...rest} href={format(patched(state, patch)) || './'} onClick={follow} />;
}
