// Keeps the second click of a double click from reaching what the first one has uncovered or covered.

const layerOf = ({ target }: MouseEvent) => (target instanceof Element ? target.closest('dialog, .panel') : null);

/** Ignores a repeated click unless it is in the same dialog or menu as the first one, or both are outside of any. */
export function ignoreStrayClicks(): void {
  let firstLayer: Element | null = null;
  const filter = (event: MouseEvent) => {
    if (event.detail === 1) firstLayer = layerOf(event);
    if (event.detail < 2 || layerOf(event) === firstLayer) return;
    event.preventDefault();
    event.stopPropagation();
  };
  for (const type of ['click', 'dblclick'] as const) addEventListener(type, filter, { capture: true });
}
