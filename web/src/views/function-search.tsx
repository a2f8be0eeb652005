// The search field of the view of functions. It is part of the query bar, so it is loaded before that view.

import { usePage } from '../data/state';
import { Icon } from '../ui/icons';

/** The search field, which replaces the choice of a service in this view. */
export function FunctionSearch() {
  const { state, update } = usePage();
  return (
    <div className="search wide-search">
      <Icon name="search" />
      <input
        id="search"
        type="search"
        aria-label="Find a function in all services"
        aria-keyshortcuts="/"
        placeholder="Find a function in all services"
        title='Type a part of its name, a "whole name" or a /regular expression/'
        spellCheck={false}
        autoCapitalize="off"
        value={state.find}
        onChange={(event) => update({ find: event.target.value, func: '' }, 'replace')}
        onKeyDown={(event) => {
          if (event.key !== 'Escape') return;
          event.stopPropagation();
          if (state.find) update({ find: '', func: '' }, 'replace');
          else event.currentTarget.blur();
        }}
      />
      <kbd>/</kbd>
    </div>
  );
}
