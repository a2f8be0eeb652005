// Components whose script is loaded only when a page first shows them.

import { useEffect, useState, type ComponentType, type ReactNode } from 'react';
import { Loading } from './progress';

/**
 * Returns a component that calls `load` when it is first shown, and then renders the loaded component. Until then, it
 * shows the `placeholder`.
 *
 * React's own `lazy` is not used. React gives its first render a low priority, and discards that render at each tick of
 * the progress box. On a slow computer, the component would then never appear.
 */
export function loadedOnUse<Props extends object>(
  load: () => Promise<ComponentType<Props>>,
  placeholder?: ReactNode,
): ComponentType<Props> {
  let loaded: ComponentType<Props> | null = null;
  return function LoadedOnUse(props: Props) {
    const [Component, setComponent] = useState(() => loaded);
    const [failure, setFailure] = useState<{ error: unknown } | null>(null);
    useEffect(() => {
      if (Component) return;
      const show = (component: ComponentType<Props>) => {
        loaded = component;
        setComponent(() => component);
      };
      load().then(show, (error: unknown) => setFailure({ error }));
    }, [Component]);
    if (failure) throw failure.error;
    return Component ? (
      <Component {...props} />
    ) : (
      <>
        <Loading />
        {placeholder}
      </>
    );
  };
}
